"""Vote counting for the ballot protocol: the result of a round, and which candidates remain possible without one.

All functions are pure. A *candidate* is a block that stands for election, named by its hash. `register` has the voters
and their weights, and `fault_bound` is the fraction of the weight that may be Byzantine. BAL-n are rules of
spec/ballot.md.

`quorum` is a fraction that must be strictly exceeded. From 1/2 on it is *decisive*: one set of votes cannot give it to
two candidates. From 2/3 on an election is also *final*: its block is never reverted.
"""

from collections.abc import Mapping
from typing import NamedTuple

from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.messages import Vote
from raclette.protocols.ballot.weights import Register

Votes = Mapping[bytes, Vote]
"""One vote for each voter's node id, all of one round of one height."""


class Outcome(NamedTuple):
    """The elected candidate and its weight, in the register's unit."""

    block_hash: bytes
    weight: int


def is_decisive(quorum: Fraction) -> bool:
    """Return whether the quorum is too high for two candidates to reach it (BAL-24)."""
    return quorum.is_at_least(1, 2)


def makes_final(quorum: Fraction) -> bool:
    """Return whether an election with this quorum is final (BAL-30)."""
    return quorum.is_at_least(2, 3)


def support(votes: Votes, register: Register) -> dict[bytes, int]:
    """Return the weight of registered votes by candidate."""
    weights: dict[bytes, int] = {}
    for voter, vote in votes.items():
        weight = register.weights.get(voter)
        if weight is not None:
            weights[vote.block_hash] = weights.get(vote.block_hash, 0) + weight
    return weights


def tally(votes: Votes, register: Register, quorum: Fraction) -> Outcome | None:
    """Return the candidate that these votes elect, or None (BAL-22 to BAL-24).

    More than the quorum must have voted. The heaviest candidate wins, and the lower hash breaks a tie. With a quorum of
    1/2 or more, the winner itself needs more than the quorum of the total weight.
    """
    if not register.has_turnout(votes, quorum):  # by number of voters (BAL-22) or by stake (BAL-46)
        return None
    weights = support(votes, register)
    # `weights` is not empty: even a quorum of 0 is exceeded only if a registered voter has voted.
    elected = min(weights, key=lambda block_hash: (-weights[block_hash], block_hash))  # BAL-23
    if is_decisive(quorum) and not quorum.is_exceeded(weights[elected], register.total):  # BAL-24
        return None
    return Outcome(elected, weights[elected])


def is_split(votes: Votes, register: Register, quorum: Fraction) -> bool:
    """Return whether more than the quorum of the weight has voted without electing a candidate (BAL-32).

    Unlike the turnout in `tally`, this always measures weight, even if the register counts turnout by voters.
    """
    voted = sum(support(votes, register).values())
    return quorum.is_exceeded(voted, register.total) and tally(votes, register, quorum) is None


def possibly_elected(votes: Votes, register: Register, quorum: Fraction, fault_bound: Fraction) -> list[bytes]:
    """Return, sorted, the candidates that missing and double votes could have elected at another node (BAL-33).

    That node may have the votes that we lack, and Byzantine voters may have sent it other votes than they sent us. Only
    candidates with a vote here are considered, so call this for a split round. Less than 1 - quorum is missing then,
    and no other candidate can have won as long as `fault_bound` is at most 2 * quorum - 1.
    """
    weights = support(votes, register)
    missing = register.total - sum(weights.values())
    total = register.total

    def may_have_quorum(weight: int) -> bool:
        # weight + missing + fault_bound * total > quorum * total, in integers. A fraction is `part` / `whole`.
        scaled_support = (weight + missing) * fault_bound.whole + fault_bound.part * total
        return scaled_support * quorum.whole > quorum.part * total * fault_bound.whole

    return sorted(block_hash for block_hash, weight in weights.items() if may_have_quorum(weight))
