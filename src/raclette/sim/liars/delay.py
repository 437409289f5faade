"""The Byzantine node ("liar") `delay`: sends every message late, to attack timeouts."""

from raclette.node.host import Fired, HostedNode, HostEffect, NodeEvent, SetTimer, Transmit
from raclette.primitives.units import MILLISECOND
from raclette.sim.liars.contract import LiarKind, Parameter
from raclette.sim.liars.liar import Liar

_TIMER_PREFIX = "liar/delay/"


class Delay(Liar):
    """Liar that holds back every frame of its honest `inner` node for `delay` ns."""

    def __init__(self, inner: HostedNode, delay: int) -> None:
        super().__init__(inner)
        self.delay = delay
        self._held_frames: dict[str, tuple[HostEffect, ...]] = {}  # by the timer that releases them
        self._timer_count = 0

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Fired) and event.name.startswith(_TIMER_PREFIX):
            return self._held_frames.pop(event.name)
        return super().handle(event)

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        frames = tuple(effect for effect in effects if isinstance(effect, Transmit))
        if not frames:
            return effects
        self._timer_count += 1
        name = f"{_TIMER_PREFIX}{self._timer_count}"
        self._held_frames[name] = frames
        others = tuple(effect for effect in effects if not isinstance(effect, Transmit))
        return (*others, SetTimer(name, self.delay))


KIND = LiarKind(
    "delay",
    "delays every message",
    # `make("")` creates the honest node, on its host's disk.
    lambda context: Delay(context.make(""), context.parameters["delay_ms"] * MILLISECOND),
    parameters={"delay_ms": Parameter(300, 1, 600_000, "delay of every frame, in milliseconds")},
)
