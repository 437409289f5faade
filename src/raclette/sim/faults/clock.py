"""Clock faults: skew, drift, and time that passes without being simulated.

Each class implements `contract.Fault` for the simulator: it begins at `at` and ends after `lasting` (virtual ns).
`on_processes` says whether it can also be applied to real processes. Nodes are named by their index.
"""

from dataclasses import dataclass
from typing import ClassVar

from raclette.sim.world import World


@dataclass(frozen=True, slots=True)
class SkewClock:
    """Jump of the clock of `node` by `skew` ns (back, if negative), reverted at the end. Several add up.

    A process whose clock is set back sees it advance at half speed.
    """

    kind: ClassVar[str] = "skew-clock"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    skew: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "clock", {"skew_ns": self.skew})  # for the event log
        world.hosts[self.node].skew += self.skew

    def end(self, world: World) -> None:
        world.hosts[self.node].skew -= self.skew


@dataclass(frozen=True, slots=True)
class DriftClock:
    """Drift of the clock and timers of `node` by `drift_ppm` (slow, if negative), corrected at the end.

    Several add up. Real clocks drift by tens of ppm; thousands show a day's effect in a minute.
    """

    kind: ClassVar[str] = "drift-clock"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    drift_ppm: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "clock", {"drift_ppm": self.drift_ppm})
        world.hosts[self.node].drifts.append((self.at, self.drift_ppm))

    def end(self, world: World) -> None:
        world.hosts[self.node].drifts.remove((self.at, self.drift_ppm))


@dataclass(frozen=True, slots=True)
class SkipTime:
    """Long outage at no cost: the `nodes` (all, if empty) are down, and meanwhile all clocks jump ahead by `by_ns`.

    The clocks stay ahead. Timers of running nodes do not notice the jump, as on a suspended machine.
    """

    kind: ClassVar[str] = "skip-time"
    on_processes: ClassVar[bool] = False
    at: int
    lasting: int
    by_ns: int
    nodes: tuple[int, ...] = ()

    @property
    def involved(self) -> tuple[int, ...]:
        return self.nodes

    def begin(self, world: World) -> None:
        for node in self.nodes or range(len(world.hosts)):
            world.crash(node, "clean")  # "clean" loses no writes
        for host in world.hosts:
            host.skew += self.by_ns

    def end(self, world: World) -> None:
        for node in self.nodes or range(len(world.hosts)):
            world.restart(node)
