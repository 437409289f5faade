"""Checker `liveness`: every transaction that an honest node accepted is executed at every honest node.

A run that reaches this state has *settled*. The simulation waits for that for up to `SimConfig.settle` after the last
fault. `sim.liveness` decides it, and says which nodes a fault excuses.
"""

from collections.abc import Callable

from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.world import World


class Liveness(Base):
    """Check that the run has settled at its end."""

    name = "liveness"

    def __init__(self, view_of: ViewOf, missing: Callable[[World], str]) -> None:
        """Take `missing`, which returns why the run has not settled, or an empty string."""
        super().__init__(view_of)
        self._missing = missing

    def finish(self, world: World) -> None:
        missing = self._missing(world)
        if missing:
            self.report(world, -1, missing)  # -1: the whole network
