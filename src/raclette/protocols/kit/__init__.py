"""Toolkit for writing committee-based consensus protocols; start with `replica`.

`example` is a minimal correct protocol, which `raclette new protocol` copies.
"""

from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.kit.history import FinalBlock, History
from raclette.protocols.kit.lemmas import lemma
from raclette.protocols.kit.replica import Parameters, Replica
from raclette.protocols.kit.words import BlockWord, Hash, Note, Quorum, Word, message
from raclette.protocols.parameters import parse_parameters

__all__ = [
    "BlockWord",
    "FinalBlock",
    "Hash",
    "History",
    "InvalidCertificate",
    "Note",
    "Parameters",
    "Quorum",
    "Replica",
    "Word",
    "lemma",
    "message",
    "parse_parameters",
]
