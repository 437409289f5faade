"""Signed statements of Simplex, leader rotation, and the encoding of a block's iteration.

VOTE: this block was proposed for iteration h. DUMMY: iteration h timed out. FINALIZE: this block was notarized in h,
and the sender never votes DUMMY there. Safety rests on no honest replica sending DUMMY and FINALIZE in one iteration.

An *iteration* is one leader's turn. A block is *notarized* by a quorum of VOTEs; a quorum of DUMMYs notarizes the
*dummy block*, which skips the iteration. *Seats* are voting weights. SIM-n are rules of spec/simplex.md.
"""

from enum import IntEnum
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import NODE_ID_BYTES, digest_of
from raclette.protocols import committee
from raclette.protocols.committee import Votes

ITERATION_BYTES = 8
EXTRA_BYTES = NODE_ID_BYTES + ITERATION_BYTES
# What a vote for the dummy block names: no block has this hash.
DUMMY_HASH = ZERO_HASH


class Phase(IntEnum):
    """Kind of a certificate, and of the statements in it: VOTE, DUMMY and FINALIZE, in this order."""

    NOTARIZED = 0
    DUMMY = 1
    FINALIZED = 2


# Domain separation: a signature for one kind of statement is not valid for another.
_DOMAINS = {
    Phase.NOTARIZED: "raclette/simplex/vote",
    Phase.DUMMY: "raclette/simplex/dummy",
    Phase.FINALIZED: "raclette/simplex/finalize",
}


class Committee(committee.Committee):
    """Committee with Simplex's leader rotation and message digests (SIM-1, SIM-75)."""

    __slots__ = ()

    def leader(self, iteration: int) -> int:
        """Return the leader of `iteration`: round robin by seats (SIM-2, SIM-75)."""
        # `turns` lists the replica numbers of one rotation, with one entry per seat.
        return self.turns[iteration % self.seats]

    def digest(self, phase: Phase, iteration: int, block_hash: bytes) -> bytes:
        """Return the digest to sign: chain, phase, iteration and block hash or DUMMY_HASH (SIM-3)."""
        return digest_of(_DOMAINS[phase], self.chain_id, iteration, block_hash)


class Certificate(NamedTuple):
    """SIM-4: equal statements of a quorum: a notarized block, a notarized dummy block, or a finalization."""

    phase: Phase
    iteration: int
    block_hash: bytes
    # Pairs of replica number and signature, in ascending order.
    votes: Votes


def extra_data(node_id: bytes, iteration: int) -> bytes:
    """Return a header's extra data: the proposer's node id and the iteration (8 bytes, big-endian; SIM-5)."""
    return node_id + iteration.to_bytes(ITERATION_BYTES, "big")


def iteration_of(header: Header, start: int = 0) -> int:
    """Return a block's iteration; 0 if it names none or is not above `start`, the starting block's number (SIM-74)."""
    extra = header.extra_data
    if header.number <= start or len(extra) != EXTRA_BYTES:
        return 0
    return int.from_bytes(extra[NODE_ID_BYTES:], "big")
