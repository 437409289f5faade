"""Block-withholding strategies from the literature.

A *pool* of attacking miners keeps its blocks secret, and publishes them when they can displace honest blocks.

A strategy sees the lengths of the pool's branch and of the best public one since their fork, and decides how many
blocks to publish and whether to abandon its branch. It uses no network, clock or chain, so it runs both in the module
`instant` and in whole nodes (`sim.liars`).

Lengths are in blocks, as in the papers. With a changing difficulty, branches of equal length may differ in work by a
few percent; the chain always decides by work.

*Ours* is the pool's branch and *theirs* the honest one. To *show* a block is to publish it. The pool can *match* (show
as many blocks as they have, for a tie or *draw*), *override* (show more), or *adopt* their branch and give up its own.

For example, a selfish pool has two secret blocks when an honest one appears. Its strategy is called with
`heard(Fork(ours=2, theirs=1, shown=0))`, and overrides with `Move(show=2)`.
"""

from collections.abc import Callable
from enum import Enum
from typing import NamedTuple, Protocol

from raclette.primitives.errors import ConfigError


class Fork(NamedTuple):
    """Two branches since they parted, in blocks. The first `shown` of `ours` are public."""

    ours: int
    theirs: int
    shown: int

    @property
    def lead(self) -> int:
        """By how much our branch is longer; negative if it is behind."""
        return self.ours - self.theirs

    @property
    def is_refused(self) -> bool:
        """Whether ours is longer, but honest miners might keep theirs even if all of ours were shown now.

        That can happen under a fork choice other than Bitcoin's. The caller (`pool.py`) then passes a `RefusedFork`.
        """
        return isinstance(self, RefusedFork)


class RefusedFork(Fork):
    """A fork that `is_refused`. It is a subclass, not a field, since strategies unpack a fork into three lengths."""

    __slots__ = ()


class Move(NamedTuple):
    """A decision: publish the pool's first `show` blocks, or with `adopt` switch to the public branch.

    `show` counts from the fork, and includes the blocks that are public already; 0 publishes nothing.

    The strategies here leave `wins` None: the pool then expects the branch with more work to win, and `adopt` ignores
    `show`. A strategy that knows the chain's fork choice says in `wins` whether the honest miners will switch to the
    shown blocks. Those are then published even with `adopt`.
    """

    show: int = 0
    adopt: bool = False
    wins: bool | None = None


WAIT = Move()
ADOPT = Move(adopt=True)


class Strategy(Protocol):
    """The pool's reaction to each new block, which the given `fork` already includes. It may keep state."""

    name: str

    def found(self, fork: Fork) -> Move:
        """Choose a move after the pool found a block."""

    def heard(self, fork: Fork) -> Move:
        """Choose a move after the public branch grew or was replaced."""


class Honest:
    """Control strategy that publishes every block at once."""

    name = "honest"

    def found(self, fork: Fork) -> Move:
        return Move(fork.ours)

    def heard(self, fork: Fork) -> Move:
        return ADOPT if fork.lead < 0 else Move(fork.ours)


class Withhold:
    """Sabotage baseline: never publishes, and restarts from the public branch when that is longer."""

    name = "withhold"

    def found(self, fork: Fork) -> Move:
        return WAIT

    def heard(self, fork: Fork) -> Move:
        return ADOPT if fork.lead < 0 else WAIT


class Stubborn:
    """Selfish mining with three kinds of stubbornness, any of which may be off.

    Source: Nayak, Kumar, Miller and Shi, "Stubborn Mining: Generalizing Selfish Mining and Combining with an Eclipse
    Attack", EuroS&P 2016, section 3. The options have the paper's names, and are not a `Fork` or its `lead`:

    - `lead` (lead-stubborn): when the public branch has come within one block, only match it, and do not override.
    - `fork` (equal-fork stubborn): hide even the block that would win a draw.
    - `trail` (trail-stubborn): keep mining on an own branch that is at most this many blocks behind.
    """

    name = "stubborn"

    def __init__(self, *, lead: bool = True, fork: bool = False, trail: int = 0) -> None:
        self.lead = lead
        self.fork = fork
        self.trail = trail

    def found(self, fork: Fork) -> Move:
        """Publish the block that wins a draw, unless equal-fork stubborn."""
        wins_tie = fork.lead == 1 and fork.theirs > 0  # before this block, two branches had equal length
        return Move(fork.ours) if wins_tie and not self.fork else WAIT

    def heard(self, fork: Fork) -> Move:
        if fork.lead < 0:
            return ADOPT if -fork.lead > self.trail or not fork.ours else WAIT  # `-fork.lead` is our deficit
        if fork.lead == 1 and not self.lead:
            return Move(fork.ours)  # their branch is only one behind: override it
        return Move(min(fork.ours, fork.theirs))  # match their length


class Selfish(Stubborn):
    """Selfish mining: hide a lead, match each public block, and override when the lead has shrunk to one.

    Source: Eyal and Sirer, "Majority is not Enough: Bitcoin Mining is Vulnerable", FC 2014, algorithm 1 (called SM1 by
    Sapirshtein et al. 2016).
    """

    name = "selfish"

    def __init__(self) -> None:
        super().__init__(lead=False, fork=False, trail=0)


class PrivateChain:
    """Double spend: pay, mine a branch without the payment in secret, and show it once the goods are here.

    This class sends no payment: it takes the first block of their branch to contain one. The goods are delivered when
    that branch has `confirmations` blocks. From then on, the pool shows its own as soon as that is longer. It abandons
    the attempt whenever it is `give_up` blocks behind.

    The next attempt begins with the next block, or with `premined` only with one of the pool. That head start is the
    game of Rosenfeld, "Analysis of hashrate-based double spending", 2014, section 3, whose success has a closed form.
    An attempt under way counts in `attempts`, but not yet in `successes` or `failures`.
    """

    name = "private-chain"

    def __init__(self, confirmations: int = 6, give_up: int = 20, *, premined: bool = True) -> None:
        self.confirmations = confirmations
        self.give_up = give_up
        self.premined = premined
        self.attempts = 0
        self.successes = 0
        self.failures = 0

    @property
    def paying(self) -> bool:
        """Whether an attempt is under way."""
        return self.attempts > self.successes + self.failures

    def counts(self) -> dict[str, int]:
        """Return the counts for a report. `censored` is 1 if an attempt is under way: its outcome is unknown."""
        return {
            "attempts": self.attempts,
            "successes": self.successes,
            "failures": self.failures,
            "censored": int(self.paying),
        }

    def found(self, fork: Fork) -> Move:
        if not self.paying:
            self.attempts += 1
        return self._take(fork)

    def heard(self, fork: Fork) -> Move:
        if not self.paying:
            if self.premined:
                return ADOPT  # the next attempt begins only with a block of the pool
            self.attempts += 1
        return self._take(fork)

    def _take(self, fork: Fork) -> Move:
        """End the attempt by publishing or by giving up, or else wait."""
        if fork.theirs >= self.confirmations and fork.lead > 0 and not fork.is_refused:
            self.successes += 1
            return Move(fork.ours)
        if -fork.lead >= self.give_up:
            self.failures += 1
            return ADOPT
        return WAIT


class Action(Enum):
    """A pool's action (Sapirshtein et al., "Optimal Selfish Mining Strategies in Bitcoin", FC 2016, section 3)."""

    ADOPT = "adopt"
    OVERRIDE = "override"
    MATCH = "match"
    WAIT = "wait"


class Race(Enum):
    """Whether the pool can match: the third part of a state in Sapirshtein et al., besides the two lengths."""

    RELEVANT = "relevant"  # the last block is honest, so a match can still compete with it
    IRRELEVANT = "irrelevant"  # the last block is the pool's, so a match would come too late
    ACTIVE = "active"  # the pool has matched, and the honest miners are divided


class Policy:
    """Strategy from any function of (ours, theirs, race), such as an optimal policy found by value iteration.

    Equal arguments must give equal actions: the simulator `compiled_race` asks once and keeps the answer.
    """

    name = "policy"

    def __init__(self, choose: Callable[[int, int, Race], Action]) -> None:
        self._choose = choose

    def found(self, fork: Fork) -> Move:
        matched = 0 < fork.theirs <= fork.shown
        return self._move(fork, Race.ACTIVE if matched else Race.IRRELEVANT)

    def heard(self, fork: Fork) -> Move:
        return self._move(fork, Race.RELEVANT)

    def _move(self, fork: Fork, race: Race) -> Move:
        action: object = self._choose(fork.ours, fork.theirs, race)
        match action:
            case Action.ADOPT:
                return ADOPT
            case Action.OVERRIDE:
                return Move(fork.theirs + 1)
            case Action.MATCH:
                return Move(fork.theirs)
            case Action.WAIT:
                return WAIT
        raise ConfigError(
            f"the policy returned {action!r:.60} for ours={fork.ours}, theirs={fork.theirs}, race={race.name}; return "
            "Action.ADOPT, Action.OVERRIDE, Action.MATCH or Action.WAIT"
        )


class Solved:
    """Base class by which `horizon_of` recognises a solver's policy (`saved_policy.SavedPolicy`)."""

    is_stateless = False  # True if the moves depend only on the fork, and so can be cached


def cashes_in(strategy: Strategy) -> bool:
    """Return whether a pool publishes a winning lead at the end of a run, so that its blocks are counted.

    A double spend is played to its own end instead, and `Withhold` never publishes.
    """
    return not isinstance(strategy, PrivateChain | Withhold)


def horizon_of(strategy: Strategy) -> int | None:
    """Return how large a table `compiled_race` needs to cache the strategy's moves.

    - n > 0: a lead, deficit or public branch of more than n blocks is treated like one of n. It is the strategy's
      largest parameter plus 2, since even without parameters a lead of 1 may differ from a greater one.
    - 0: the moves can be cached, but no such bound is known.
    - None: the moves may depend on anything. Types are compared exactly, since a subclass may add state.
    """
    if type(strategy) in (Honest, Withhold):
        return 2
    if type(strategy) is Stubborn or type(strategy) is Selfish:
        return max(0, strategy.trail) + 2
    if type(strategy) is PrivateChain:
        return max(0, strategy.confirmations, strategy.give_up) + 2
    is_cacheable = type(strategy) is Policy or (isinstance(strategy, Solved) and strategy.is_stateless)
    return 0 if is_cacheable else None


__all__ = [
    "Action",
    "Fork",
    "Honest",
    "Move",
    "Policy",
    "PrivateChain",
    "Race",
    "Selfish",
    "Strategy",
    "Stubborn",
    "Withhold",
]
