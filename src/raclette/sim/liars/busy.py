"""Base class of *liars* (simulated Byzantine nodes) that act on a timer of their own, beside their honest node."""

from collections.abc import Sequence

from raclette.node.host import Fired, HostedNode, HostEffect, NodeEvent, NodeStarted, SetTimer
from raclette.sim.liars.liar import Liar


class PeriodicLiar(Liar):
    """Liar that calls `act` every `period` ns from its start."""

    def __init__(self, inner: HostedNode, name: str, period: int) -> None:
        super().__init__(inner)
        self._timer = f"liar/{name}"
        self._period = period

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Fired) and event.name == self._timer:
            return (*self.act(event.now), SetTimer(self._timer, self._period))
        effects = super().handle(event)
        if isinstance(event, NodeStarted):
            effects = (*effects, SetTimer(self._timer, self._period))
        return effects

    def act(self, now: int) -> Sequence[HostEffect]:
        """Return the liar's own effects for one period."""
        return ()
