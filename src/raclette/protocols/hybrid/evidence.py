"""Encoding and checking of evidence that a member of a hybrid committee has equivocated.

A *day* is the term of one committee, and its *election* is the hash of the proof-of-work block that chose it. An
*entry* is what a member signs for a block that the committee has ordered. Evidence is either two different entries for
one day, election and height (five RLP items), or wraps evidence from the *inner* BFT engine that the committee runs
(two items). HYB-n are rules of spec/hybrid.md.
"""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.rlp import as_bytes, as_list
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.hybrid.messages import Signed, entry_digest
from raclette.protocols.hybrid.records import decode_entry, encode_entry


def encode_evidence(first: Signed, second: Signed) -> bytes:
    """Return the RLP of [signer, [day, election, number, hash, ends], signature, [...], signature] (HYB-27)."""
    items: list[rlp.Encodable] = [first.signer]
    for signed in (first, second):
        items += [encode_entry(signed.entry), signed.claim.signature]
    return rlp.encode(items)


def check_evidence(chain_id: int, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two signatures that prove the equivocation if they verify. Raises DecodeError if none is shown.

    The caller must verify the signatures. Whether the signer was a committee member is not checked.
    """
    signer_item, *entries_and_signatures = rlp.decode_list(evidence, 5)
    signer = as_bytes(signer_item, NODE_ID_BYTES)
    entries = [decode_entry(as_list(item)) for item in entries_and_signatures[::2]]
    positions = [(entry.day, entry.election, entry.number) for entry in entries]
    if positions[0] != positions[1] or entries[0] == entries[1]:
        raise DecodeError("evidence", "two entries for two places, or twice the same, contradict nothing")
    first, second = (
        Claim(signer, entry_digest(chain_id, entry), as_bytes(signature, SIGNATURE_BYTES))
        for entry, signature in zip(entries, entries_and_signatures[1::2], strict=True)
    )
    return first, second


def encode_inner(election: bytes, evidence: bytes) -> bytes:
    """Return the RLP of [election, evidence of the inner engine] (HYB-39)."""
    return rlp.encode([election, evidence])


def decode_inner(evidence: bytes) -> tuple[bytes, bytes]:
    """Invert `encode_inner`. Raises DecodeError."""
    election, inner = rlp.decode_list(evidence, 2)
    return as_bytes(election, HASH_BYTES), as_bytes(inner)
