"""What a protocol with a committee needs and need not write: see `replica`. `example` is the smallest one that is
right, and what `raclette new protocol` writes."""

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
