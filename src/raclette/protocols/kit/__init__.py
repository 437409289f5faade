"""Toolkit for writing committee-based consensus protocols; start with `replica`.

`example` is a minimal correct protocol, which `raclette new protocol` copies.
"""

from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.kit.replica import Parameters, Replica
from raclette.protocols.kit.words import BlockWord, Hash, Note, Quorum, Word, message
from raclette.protocols.parameters import parse_parameters

__all__ = [
    "BlockWord",
    "Hash",
    "InvalidCertificate",
    "Note",
    "Parameters",
    "Quorum",
    "Replica",
    "Word",
    "message",
    "parse_parameters",
]
