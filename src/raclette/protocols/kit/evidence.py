"""Equivocation evidence: two signed messages that no honest replica signs together.

This serves all protocols that are built on `protocols.kit`. A `Word` is a signed message, and its `Claim` is (author,
digest, signature). `Speaker` is the base class of their engines; its `contradicts` says which pairs are forbidden.
"""

from typing import TYPE_CHECKING

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes
from raclette.primitives.signing import Claim
from raclette.protocols.kit.codec import Codec
from raclette.protocols.kit.words import Word

if TYPE_CHECKING:
    from raclette.protocols.kit.messaging import Speaker


def evidence_of(codec: Codec, first: Word, second: Word) -> bytes:
    """Return the RLP of both encoded messages. `first` must not be of a later round than `second`."""
    return rlp.encode([codec.encode(first), codec.encode(second)])


def check_evidence(engine: Speaker, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two signatures that prove the equivocation if they verify. Independent of engine state.

    Raises DecodeError if the messages show no equivocation.
    """
    first, second = (engine.codec.decode(as_bytes(item)) for item in rlp.decode_list(evidence, count=2))
    if not isinstance(first, Word) or not isinstance(second, Word) or first.sender != second.sender:
        raise DecodeError("evidence", "is not two words of one author")
    if first.round > second.round or not engine.contradicts(first, second):
        raise DecodeError("evidence", "does not show a contradiction")
    return first.claim, second.claim
