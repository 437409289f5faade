"""Simplex equivocation evidence: two signatures of one replica for one iteration that no honest replica makes.

These are two VOTEs or two FINALIZEs for different blocks, or DUMMY with FINALIZE. VOTE with DUMMY is allowed.

An *iteration* is one leader's turn. VOTE supports the leader's block, DUMMY asks to skip the iteration after a timeout,
and FINALIZE promises never to send DUMMY in it. A `Claim` is (author, digest, signature), for the caller to verify.
SIM-n are rules of spec/simplex.md.
"""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.protocols.committee import decode_sender
from raclette.protocols.simplex.messages import Vote
from raclette.protocols.simplex.statements import DUMMY_HASH, Committee, Phase
from raclette.protocols.wire import u64


def contradicts(first: Phase, first_hash: bytes, second: Phase, second_hash: bytes) -> bool:
    """Return whether no honest replica makes both statements in one iteration (SIM-50).

    A `Phase` is a statement's kind: NOTARIZED for VOTE, DUMMY, or FINALIZED for FINALIZE.
    """
    if first is second:
        return first is not Phase.DUMMY and first_hash != second_hash
    return {first, second} == {Phase.DUMMY, Phase.FINALIZED}


def encode_evidence(first: Vote, second: Vote) -> bytes:
    """Return the RLP of [iteration, replica number, phase, hash, signature, phase, hash, signature]."""
    return rlp.encode(
        [
            int_to_bytes(first.iteration),
            int_to_bytes(first.sender),
            int_to_bytes(first.phase),
            first.block_hash,
            first.claim.signature,
            int_to_bytes(second.phase),
            second.block_hash,
            second.claim.signature,
        ]
    )


def check_evidence(committee: Committee, evidence: bytes) -> tuple[Claim, Claim]:
    """Return the two signatures that prove the equivocation if they verify. Raises DecodeError if none is shown."""
    items = rlp.decode_list(evidence, 8)
    iteration, sender = u64(items[0]), decode_sender(committee, items[1])
    statements: list[tuple[Phase, bytes, bytes]] = []
    # Each statement takes three items: phase, block hash and signature.
    for offset in (2, 5):
        phase_number = bytes_to_int(items[offset], size_max=1)
        if phase_number > max(Phase):
            raise DecodeError("evidence", "does not name a statement")
        phase, block_hash = Phase(phase_number), as_bytes(items[offset + 1], 32)
        if (phase is Phase.DUMMY) != (block_hash == DUMMY_HASH):
            raise DecodeError("evidence", "a dummy block has no hash, others have one")
        statements.append((phase, block_hash, as_bytes(items[offset + 2], SIGNATURE_BYTES)))
    (first_phase, first_hash, first_signature), (second_phase, second_hash, second_signature) = statements
    if not contradicts(first_phase, first_hash, second_phase, second_hash):
        raise DecodeError("evidence", "does not show a contradiction")
    author = committee.ids[sender]
    return (
        Claim(author, committee.digest(first_phase, iteration, first_hash), first_signature),
        Claim(author, committee.digest(second_phase, iteration, second_hash), second_signature),
    )
