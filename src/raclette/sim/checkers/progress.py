"""Checker `progress`: at least once in a simulated run, an honest node adopts a block with a transaction.

Without that, the other checkers would pass without having tested anything.
"""

from raclette.node.host import NewHead, Notice
from raclette.sim.checkers.contract import Base, Mode, ViewOf
from raclette.sim.host import Host
from raclette.sim.world import World


class Progress(Base):
    """Count of the blocks with transactions that honest nodes adopt."""

    name = "progress"
    mode: Mode = "sometimes"

    def __init__(self, view_of: ViewOf, *, is_due: bool = True) -> None:
        """Demand progress only if it `is_due`, which it is not in a run without transactions."""
        super().__init__(view_of)
        self._is_due = is_due
        self.happened = 0

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if isinstance(notice, NewHead) and host.honest:
            self.happened += sum(1 for header in notice.added if header.gas_used)

    def finish(self, world: World) -> None:
        if self._is_due and not self.happened:
            self.report(world, -1, "no block with a transaction was ever adopted")  # -1: the whole network
