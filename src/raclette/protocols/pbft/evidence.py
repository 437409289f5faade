"""PBFT equivocation evidence: one replica's signatures over two blocks at the same (view, height).

Both votes are of the same phase, which is encoded as 1 for PREPARE and 0 for COMMIT. A vote's *choice* is the rest of
its signed statement after view and height: the block hash. A `Claim` is an (author, digest, signature) that the caller
must still verify.
"""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.protocols.pbft.messages import Prepare, Vote
from raclette.protocols.pbft.quorum import Committee
from raclette.protocols.pbft.statement import ITEMS, Statement

# The items of a statement after view and height: those in which the two votes may differ.
_CHOICE_ITEMS = ITEMS - 2


def encode_evidence(first: Vote, second: Vote) -> bytes:
    """Return the RLP of [phase, view, height, replica number, hash, signature, hash, signature]."""
    view, height, *choice_a = first.statement.encode()
    _, _, *choice_b = second.statement.encode()
    phase, sender = int_to_bytes(int(isinstance(first, Prepare))), int_to_bytes(first.sender)
    return rlp.encode(
        [phase, view, height, sender, *choice_a, first.claim.signature, *choice_b, second.claim.signature]
    )


def check_evidence(committee: Committee, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two signatures that prove the equivocation if they verify. Raises DecodeError if none is shown."""
    # Four common items come first; each of the two votes then has its choice and its signature.
    phase, view, height, sender_item, *votes = rlp.decode_list(evidence, 4 + 2 * (_CHOICE_ITEMS + 1))
    *choice_a, signature_a = votes[: _CHOICE_ITEMS + 1]
    *choice_b, signature_b = votes[_CHOICE_ITEMS + 1 :]
    sender, is_prepare = bytes_to_int(sender_item, size_max=2), bytes_to_int(phase, size_max=1)
    if sender >= committee.size or is_prepare > 1 or choice_a == choice_b:
        raise DecodeError("evidence", "does not show a contradiction of a replica")
    first, second = Statement.decode([view, height, *choice_a]), Statement.decode([view, height, *choice_b])
    digest = committee.prepare_digest if is_prepare else committee.commit_digest
    return (
        Claim(committee.ids[sender], digest(first), as_bytes(signature_a, SIGNATURE_BYTES)),
        Claim(committee.ids[sender], digest(second), as_bytes(signature_b, SIGNATURE_BYTES)),
    )
