"""Two-phase ballot voting: voters choose a candidate block in even rounds and confirm it in odd ones.

These are pure functions of one round's votes, used in voting version 2 with a quorum of 1/2 or more (BAL-47 to BAL-51).
`register` has the voters and their weights. `fault_bound` is the parameter `faults`: the
fraction of the weight that may be Byzantine. A *blank* vote confirms no candidate, and names their parent instead.
spec/ballot.md has the rules BAL-n and the argument for the thresholds.
"""

from bisect import bisect_right
from itertools import accumulate

from raclette.primitives.hashing import sha256
from raclette.protocols.ballot.election import Votes, support
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.weights import Register

# BAL-59: the multiples of this number are the rounds with a leader, whose choice the others follow to end a split vote.
LED_EVERY = 8
# Once such a round is open, the leader chooses at its third round timeout. Another voter waits for the leader's vote
# until its sixth.
LEADER_TIMERS, FOLLOWER_TIMERS = 3, 6


def is_confirmation(round_number: int) -> bool:
    """Return whether the votes of this round confirm, and so can elect (BAL-47)."""
    return round_number % 2 == 1


def leader_of(register: Register, parent: bytes, round_number: int) -> bytes | None:
    """Return the leader of a round on the block `parent`, drawn by weight; None if the round has none (BAL-59)."""
    if not round_number or round_number % LED_EVERY:
        return None
    # Lay the voters' weights end to end, and pick the voter at a pseudo-random point.
    point = int.from_bytes(sha256(parent + round_number.to_bytes(8, "big")), "big") % register.total
    voters = sorted(register.weights)
    return voters[bisect_right(list(accumulate(register.weights[voter] for voter in voters)), point)]


def agreed_candidate(votes: Votes, register: Register, fault_bound: Fraction) -> bytes | None:
    """Return the candidate that more than (1 + `faults`) / 2 of the weight chose in an even round (BAL-48).

    Two candidates reach that only if more than `faults` of the weight voted twice.
    """
    # `support` sums the votes' weights by candidate. A fraction is `part` / `whole`.
    for block_hash, weight in support(votes, register).items():
        if 2 * weight * fault_bound.whole > (fault_bound.whole + fault_bound.part) * register.total:
            return block_hash
    return None


def locked_candidate(votes: Votes, register: Register, fault_bound: Fraction, blank: bytes) -> bytes | None:
    """Return the candidate that more than `faults` of the weight, hence an honest voter, confirmed (BAL-50).

    Returns None if there is none. `blank` is the hash that a blank vote names.
    """
    weights = support(votes, register)
    weights.pop(blank, None)
    best = min(weights, key=lambda block_hash: (-weights[block_hash], block_hash), default=None)
    return best if best is not None and fault_bound.is_exceeded(weights[best], register.total) else None


def vote_to_copy(votes: Votes, register: Register, quorum: Fraction, fault_bound: Fraction) -> bytes | None:
    """Return the hash to vote for in an odd round by copying the `votes` of that same round, or None (BAL-56).

    This lets a voter join although it lacks the votes of the round before. It copies the heaviest choice, provided that
    more than 2 * `quorum` - 1 of the weight has voted, and more than `faults` for that choice.
    """
    weights = support(votes, register)
    if not Fraction(2 * quorum.part - quorum.whole, quorum.whole).is_exceeded(sum(weights.values()), register.total):
        return None
    best = min(weights, key=lambda block_hash: (-weights[block_hash], block_hash))
    return best if fault_bound.is_exceeded(weights[best], register.total) else None
