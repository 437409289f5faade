"""Bounds on the ballot candidates that a node executes and stores without a certificate (BAL-40, BAL-54, BAL-58).

A *candidate* is a mined block that stands for election, and a *certificate* holds the votes that elected one.
Candidates are cheap to make, but executing one may need an old state, and storing one may evict another side block. So
`Polls`, which collects candidates and votes, asks `Admission.choose_budget` which budget admits a candidate, and calls
`charge` if the candidate proves valid. A candidate far from the head is refused. For the others, these are tried:

1. `FREE`, for children of the head, up to `CANDIDATES_MAX`.
2. `BESIDE`, for children of other blocks that have no elected child yet, up to `BESIDE_MAX`.
3. `VOTED`, so that a flood that fills those two cannot shut out a candidate with real support. At each height a voter
   has an allowance equal to its voting weight, from which it *pays* for candidates that it voted for. No money moves.
   With a total weight of 640 a candidate costs 10, so a voter of weight 25 can bring in two on its own.

The genesis file selects *voting version* 1, in which voters prefer the earliest candidate, or 2 (`core.by_stake` is
True), in which they prefer the highest difficulty. BAL-n are rules of spec/ballot.md.
"""

from collections import Counter, deque
from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.units import SECOND
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.tree import BallotTree
from raclette.protocols.ballot.vote_store import HEIGHTS_KEPT, ROUNDS_KEPT

# Most children of the head that are admitted without votes. An honest miner makes only a few.
CANDIDATES_MAX = 512
# BAL-54: in voting version 2, once a parent has this many candidates, a new one must outrank them all or be paid for.
OUTDONE_MAX = 16
# Most candidates, in total, whose parent is not the head and has no elected child. Few are needed: an honest miner
# builds on an elected block, and sends that block's certificate with its candidate.
BESIDE_MAX = 64
# BAL-58: the candidates of one height that all voters together can pay for. Each costs 1/64 of the total weight.
VOTED_MAX = 64
# Most candidates of one peer that users' code may dispute in one period. Such a candidate costs its sender no penalty.
DISPUTED_MAX, DISPUTE_PERIOD = 16, 10 * SECOND


class RankedCandidate(NamedTuple):
    """A candidate and its rank; voters prefer the smaller tuple, so the hash breaks ties.

    In version 1, `rank` is the creation time that the miner claims (ms), but at most `claim_bound_ms` before the
    candidate's arrival (BAL-14). In version 2 it is the negated difficulty (BAL-53).
    """

    rank: int
    block_hash: bytes


class Budget(Enum):
    """The budget that a candidate is charged to."""

    FREE = auto()  # Nothing to record: `Polls` lists the head's children. It also uses this for known or elected ones.
    BESIDE = auto()  # Its parent is not the head; it counts against `BESIDE_MAX`.
    VOTED = auto()  # Its voters pay for it.


class Admission:
    """Budgets for candidates without a certificate.

    `core` gives the stored chain and the voters' weights. `tree` is the fork choice among the elected blocks.
    """

    def __init__(self, core: Core, tree: BallotTree) -> None:
        self._core = core
        self._tree = tree
        # The height of each candidate that was admitted as `Budget.BESIDE`. It takes up room until `forget`.
        self._side_heights: list[int] = []
        # height -> voter -> weight that it has paid for candidates.
        self._paid: dict[int, dict[bytes, int]] = {}
        # `Polls` appends the hash of each candidate that it requests because this node would vote for it. On the
        # head, these are exempt from all limits. As many are kept as rounds of a voter's votes; older ones drop out.
        self.required: deque[bytes] = deque(maxlen=ROUNDS_KEPT)
        self._disputed, self._dispute_period = Counter[bytes | None](), 0

    def choose_budget(
        self, parent: Header, new: RankedCandidate, siblings: Sequence[RankedCandidate], voters: Sequence[bytes]
    ) -> Budget | None:
        """Return the budget that admits the candidate `new` on `parent`, or None to refuse it.

        `siblings` are the known candidates on that parent. `voters` are the node ids that voted for `new`.
        Nothing is charged yet.
        """
        is_on_head = parent.hash == self._tree.head
        if not is_on_head and not self.is_near_head(parent):
            return None
        if is_on_head and new.block_hash in self.required:
            return Budget.FREE
        # BAL-54: in version 2, a candidate that is worse than the best of many can enter only through votes.
        is_outdone = self._core.by_stake and len(siblings) >= OUTDONE_MAX and min(siblings) < new
        if not is_outdone:
            if is_on_head and len(siblings) < CANDIDATES_MAX:
                return Budget.FREE
            if not is_on_head and not self._is_decided(parent) and len(self._side_heights) < BESIDE_MAX:
                return Budget.BESIDE
        can_voters_pay = bool(self.split_cost(parent.number + 1, voters))
        return Budget.VOTED if can_voters_pay else None

    def charge(self, budget: Budget, height: int, voters: Sequence[bytes]) -> None:
        """Count a valid candidate against the budget that admitted it."""
        if budget is Budget.BESIDE:
            self._side_heights.append(height)
        elif budget is Budget.VOTED:
            paid = self._paid.setdefault(height, {})
            for voter, share in self.split_cost(height, voters).items():
                paid[voter] = paid.get(voter, 0) + share

    @property
    def disputed(self) -> Counter[bytes | None]:
        """Each peer's number of disputed candidates in the present period."""
        if (period := self._core.now // DISPUTE_PERIOD) != self._dispute_period:
            self._disputed, self._dispute_period = Counter(), period
        return self._disputed

    def is_near_head(self, parent: Header) -> bool:
        """Return whether `parent` and the head have a common ancestor within `HEIGHTS_KEPT` blocks of each (BAL-57)."""
        chain = self._core.chain
        ancestor: Header | None = parent
        for _ in range(HEIGHTS_KEPT + 1):
            if ancestor is None or ancestor.number + HEIGHTS_KEPT < chain.head.number:
                return False
            if self._core.is_canonical(ancestor):
                return True
            ancestor = chain.header(ancestor.parent_hash)
        return False

    def _is_decided(self, parent: Header) -> bool:
        """Return whether `parent` has an elected child."""
        # Every ancestor of the head has one. Ask the chain about those, since the tree lacks them after a restart.
        is_ancestor = parent.number < self._core.chain.head.number and self._core.is_canonical(parent)
        return is_ancestor or self._tree.is_decided(parent.hash)

    def split_cost(self, height: int, voters: Sequence[bytes]) -> dict[bytes, int]:
        """Return the weight that each voter would pay for one more candidate; empty if they cannot (BAL-58)."""
        # The voters' weights and their `total` at the head, whatever `height` is. None if its state is unavailable.
        register = self._core.register(self._core.chain.head)
        if register is None:
            return {}
        paid = self._paid.get(height, {})
        shares: dict[bytes, int] = {}
        unpaid = -(-register.total // VOTED_MAX)  # the candidate's cost, rounded up
        # Each distinct voter in turn pays as much as is left of its allowance.
        for voter in dict.fromkeys(voters):
            allowance_left = max(0, register.weights.get(voter, 0) - paid.get(voter, 0))
            shares[voter] = min(unpaid, allowance_left)
            unpaid -= shares[voter]
        return {} if unpaid else shares

    def forget(self, below: int) -> None:
        """Release the budgets of the heights under `below`, where no candidate is admitted any more."""
        self._side_heights = [height for height in self._side_heights if height >= below]
        self._paid = {height: paid for height, paid in self._paid.items() if height >= below}
