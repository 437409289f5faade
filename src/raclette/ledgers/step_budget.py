"""Budgets for all runs of user code in one turn of a node and in one block.

The limits of a single run are consensus rules in validation, and in a block that consensus has ordered. The rest is
the node's own policy for admission and proposals, so that many long actions cannot hold up one turn:

- The trial of `size_probe` pays for its slow arithmetic, and its steps count towards the budgets.
- A transaction that has exceeded a limit is refused for a while without another run.
- After such a run, further ones in the same turn or block get `STEPS_AFTER_EXCESS`. Those that need more have to wait.
- Once the runs of a turn have used half of `steps_max`, further transactions are admitted without a run.
- A proposer closes its block once the included transactions have used `steps_max`.
"""

from collections.abc import Callable
from typing import NamedTuple, TypeVar

from raclette.chain.ledger import BlockContext
from raclette.ledgers.steps import CALLS_CHECKED, CALLS_PROPOSED, CALLS_WITHOUT_STEP_LIMIT, CHECKED_FACTOR, Steps
from raclette.ledgers.user_code import TooLarge
from raclette.primitives.errors import Refused
from raclette.primitives.units import MINUTE

# Steps for each operation on a large argument in the trial of `size_probe`, where it is slower than a line.
TRIAL_SURCHARGE = 3
# A few milliseconds.
STEPS_AFTER_EXCESS = 10_000
# Runs of one turn or block that may exceed their limit; then no further run begins.
EXCESSES_MAX = 50
# Excessive transactions are forgotten at this interval, since another state may let them end; also at this number.
FORGET_INTERVAL = 10 * MINUTE
REMEMBERED_MAX = 10_000

Result = TypeVar("Result")


class Postponed(TooLarge):
    """A run that did not get the whole limit, and needs more than it got."""


class Budget:
    """The runs of one turn or block.

    `used` counts the steps of those that have returned, `wasted` of those that have raised Refused.
    """

    def __init__(self, steps_max: int, excessive: dict[bytes, str]) -> None:
        self.used = 0
        self.wasted = 0
        self.excesses = 0
        self._steps_max = steps_max
        self._excessive = excessive

    @property
    def is_spent(self) -> bool:
        """Whether a proposer closes the block. Refused transactions stay pooled for a while, so they do not count."""
        return self.used >= self._steps_max or self.excesses >= EXCESSES_MAX

    def run(self, transaction_hash: bytes, code: Callable[[Steps], Result]) -> Result:
        """Call `code` with the counter that is due to the transaction. Raises TooLarge, Postponed."""
        if (cause := self._excessive.get(transaction_hash)) is not None:
            raise TooLarge(cause)
        if self.excesses >= EXCESSES_MAX:
            raise Postponed
        limit = min(self._steps_max, STEPS_AFTER_EXCESS) if self.excesses else self._steps_max
        steps = Steps(limit, trial_surcharge=TRIAL_SURCHARGE)
        try:
            result = code(steps)
        except Refused:
            self.wasted += steps.tried + steps.used
            raise
        except TooLarge as excess:
            self.excesses += 1
            if steps.limit < min(steps.used, self._steps_max):
                raise Postponed from None
            self._excessive[transaction_hash] = str(excess)
            raise
        self.used += steps.tried + steps.used
        return result


class FixedLimits(NamedTuple):
    """Stand-in for a `Budget` where all nodes must give each run the same limits."""

    limit: int | None
    calls: int
    is_spent: bool = False

    def run(self, transaction_hash: bytes, code: Callable[[Steps], Result]) -> Result:
        """Call `code` with a new counter."""
        return code(Steps(self.limit, self.calls))


class StepPolicy:
    """The budgets of one ledger. `validates_steps`: its genesis has `stepLimit`."""

    def __init__(self, *, validates_steps: bool) -> None:
        self._validates_steps = validates_steps
        # What each transaction that has exceeded a limit needs, by its hash.
        self._excessive: dict[bytes, str] = {}
        self._forget_at = 0
        # False without a node: each admission then has a budget of its own.
        self._has_turns = False
        self._turn: Budget | None = None

    def begin_turn(self, now: int) -> None:
        """Renew the budget of admissions. `now` is the node's time in nanoseconds."""
        if now >= self._forget_at or len(self._excessive) >= REMEMBERED_MAX:
            self._excessive.clear()
            self._forget_at = now + FORGET_INTERVAL
        self._has_turns = True
        self._turn = None

    def admit(self, steps_max: int, transaction_hash: bytes, code: Callable[[Steps], Result]) -> Result | None:
        """Run `code` for an admission; return None without a run if the turn has no steps left.

        Raises TooLarge, or Refused("pool-full") if the transaction has to wait.
        """
        turn = self._turn or Budget(steps_max, self._excessive)
        if self._has_turns:
            self._turn = turn
        if 2 * (turn.used + turn.wasted) >= steps_max and transaction_hash not in self._excessive:
            return None
        try:
            return turn.run(transaction_hash, code)
        except Postponed:
            raise Refused("pool-full", "the node is busy with transactions over the step limit; send again") from None

    def for_block(self, steps_max: int, context: BlockContext, *, strict: bool) -> Budget | FixedLimits:
        """Return what limits the runs of one `Ledger.execute`."""
        if strict and self._validates_steps:
            return FixedLimits(CHECKED_FACTOR * steps_max, CALLS_CHECKED)
        if strict:
            return FixedLimits(None, CALLS_WITHOUT_STEP_LIMIT)
        if context.is_ordered:
            return FixedLimits(steps_max, CALLS_PROPOSED)
        return Budget(steps_max, self._excessive)
