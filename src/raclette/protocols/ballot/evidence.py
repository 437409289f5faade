"""Ballot equivocation evidence: one voter's signatures over two candidates at the same (height, round).

A candidate is a block that stands for election, named by its hash. BAL-n are rules of spec/ballot.md.
"""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.ballot.messages import Vote, vote_digest


def encode_evidence(first: Vote, second: Vote) -> bytes:
    """Return the RLP of [height, round, voter, candidate, signature, candidate, signature] (BAL-19)."""
    return rlp.encode(
        [
            int_to_bytes(first.height),
            int_to_bytes(first.round),
            first.voter,
            first.block_hash,
            first.claim.signature,
            second.block_hash,
            second.claim.signature,
        ]
    )


def check_evidence(chain_id: int, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two claims (signer, digest, signature) that prove the equivocation; the caller must verify them.

    Raises DecodeError if the evidence is malformed or both votes name the same candidate.
    """
    height_item, round_item, voter_item, hash_a, sign_a, hash_b, sign_b = rlp.decode_list(evidence, 7)
    height, round_number = bytes_to_int(height_item, size_max=8), bytes_to_int(round_item, size_max=8)
    voter = as_bytes(voter_item, NODE_ID_BYTES)
    if hash_a == hash_b:
        raise DecodeError("evidence", "two votes for one candidate contradict nothing")

    def claim(block_hash: rlp.Item, signature: rlp.Item) -> Claim:
        digest = vote_digest(chain_id, height, round_number, as_bytes(block_hash, 32))
        return Claim(voter, digest, as_bytes(signature, SIGNATURE_BYTES))

    return claim(hash_a, sign_a), claim(hash_b, sign_b)
