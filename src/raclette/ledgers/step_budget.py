"""A node's budget for running user code, so that many long transactions cannot hold up the node.

A *run* is one execution of a transaction's user code, such as a custom ledger's method. It may use `steps_max` *steps*:
executed lines (`ledgers.steps`). A *turn* is the node's handling of one event or submission.

Two rules apply to admission to the mempool and to the node's own proposals. First, a transaction that has exceeded a
limit is refused for a while without another run. Second, once the runs of one turn have together used `steps_max`,
further runs are *short*: they get at most `SHORT_RUN_STEPS`. A transaction that needs more is not refused: it waits in
the mempool for a later proposal.

Validation and blocks that consensus has ordered use neither rule, since all nodes must get the same result there.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from raclette.ledgers.steps import Steps
from raclette.ledgers.user_code import TooLarge
from raclette.primitives.units import MINUTE

# The step limit of a short run, which takes a few milliseconds.
SHORT_RUN_STEPS = 10_000
# All refusals are forgotten at this interval (ns), since a transaction may stay within its limits in a later state.
# They are also forgotten once there are `REMEMBERED_MAX` of them.
FORGET_INTERVAL = 10 * MINUTE
REMEMBERED_MAX = 10_000


class Undecided(TooLarge):
    """A short run that ran out of steps. The transaction may still fit into the full limit."""


class StepBudget:
    """The steps used in a node's current turn, and the transactions that recently exceeded a limit."""

    def __init__(self) -> None:
        # The message of `TooLarge` for each refused transaction, by its hash.
        self._refusals: dict[bytes, str] = {}
        self._steps_this_turn = 0
        # When to clear `_refusals` (ns). It is 0 until the first turn, which disables both rules for a ledger that is
        # used without a node.
        self._forget_at_ns = 0

    def begin_turn(self, now: int) -> None:
        """Renew the budget. `now` is the node's time in nanoseconds."""
        self._steps_this_turn = 0
        if now >= self._forget_at_ns or len(self._refusals) >= REMEMBERED_MAX:
            self._refusals.clear()
            self._forget_at_ns = now + FORGET_INTERVAL

    @contextmanager
    def run(self, transaction_hash: bytes, steps: Steps) -> Iterator[None]:
        """Apply both rules to the run in the `with` block. Raises Undecided, or TooLarge if the run exceeds a limit.

        `steps` is the run's counter, whose `limit` this may lower. The rules apply only if `steps.is_local`, which
        marks an admission or this node's own proposal.
        """
        if not (steps.is_local and self._forget_at_ns):
            yield
            return
        if (cause := self._refusals.get(transaction_hash)) is not None:
            raise TooLarge(cause)
        steps_max = steps.limit
        if self._steps_this_turn >= steps_max:
            steps.limit = min(steps_max, SHORT_RUN_STEPS)
        try:
            yield
        except TooLarge as excess:
            # The limit was lowered for a short run, and the run exceeded that lower limit.
            if steps.limit < min(steps.used, steps_max):
                raise Undecided from None
            self._refusals[transaction_hash] = str(excess)
            raise
        finally:
            self._steps_this_turn += steps.used
