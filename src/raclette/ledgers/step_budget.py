"""Two rules that keep long actions from holding up a node. They apply to admission and to the node's own proposals.

- A transaction that has exceeded a limit is refused for a while without another run.
- Once the runs of one turn have used `steps_max`, further ones are short. A transaction that needs more is
  not refused: it waits in the mempool for a later proposal.

Validation and blocks that consensus has ordered use neither rule, since all nodes must get the same result there.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from raclette.ledgers.steps import Steps
from raclette.ledgers.user_code import TooLarge
from raclette.primitives.units import MINUTE

# A few milliseconds.
SHORT_RUN_STEPS = 10_000
# Refusals are forgotten at this interval, since another state may let a transaction end; also at this number.
FORGET_INTERVAL = 10 * MINUTE
REMEMBERED_MAX = 10_000


class Undecided(TooLarge):
    """A short run that needs more steps."""


class StepBudget:
    """The runs of a node's current turn."""

    def __init__(self) -> None:
        # What each transaction that has exceeded a limit needs, by its hash.
        self._excessive: dict[bytes, str] = {}
        self._used = 0
        # 0 for a ledger without a node, whose calls are independent of each other.
        self._forget_at = 0

    def begin_turn(self, now: int) -> None:
        """Renew the budget. `now` is the node's time in nanoseconds."""
        self._used = 0
        if now >= self._forget_at or len(self._excessive) >= REMEMBERED_MAX:
            self._excessive.clear()
            self._forget_at = now + FORGET_INTERVAL

    @contextmanager
    def run(self, transaction_hash: bytes, steps: Steps) -> Iterator[None]:
        """Apply both rules to the run in the `with` block if `steps.is_local`. Raises TooLarge, Undecided."""
        if not (steps.is_local and self._forget_at):
            yield
            return
        if (cause := self._excessive.get(transaction_hash)) is not None:
            raise TooLarge(cause)
        steps_max = steps.limit
        if self._used >= steps_max:
            steps.limit = min(steps_max, SHORT_RUN_STEPS)
        try:
            yield
        except TooLarge as excess:
            if steps.limit < min(steps.used, steps_max):
                raise Undecided from None
            self._excessive[transaction_hash] = str(excess)
            raise
        finally:
            self._used += steps.used
