"""Checker `periodic-timers`: the timers by which an honest node repeats its messages are always set (REP-1).

A timer that has stopped does harm only in a run that also loses the last frames, which is rare. So the timers
themselves are checked. REP-n are rules of spec/repetition.md.
"""

from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.faults import DriftClock
from raclette.sim.host import Host
from raclette.sim.world import World

# The periods of `spec/repetition.md`, by the timer's name.
PERIODS = {"sync/repeat": 5 * SECOND, "transactions/sweep": 10 * SECOND}


class PeriodicTimers(Base):
    """Checks the timers at the end of a run. It skips nodes that still have an event or effect waiting."""

    name = "periodic-timers"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._has_drift = any(isinstance(fault, DriftClock) for fault in subject.config.faults)
        self._started: set[int] = set()

    def booted(self, world: World, host: Host) -> None:
        """Note that a node starts."""
        self._started.add(host.index)

    def finish(self, world: World) -> None:
        for host in world.hosts:
            if host.index in self._started and host.honest and host.is_idle and isinstance(host.node, Node):
                self._check(world, host)

    def _check(self, world: World, host: Host) -> None:
        # Clock drift and a suspended process (`still_until` is then set) postpone timers, even after the fault has
        # ended.
        is_punctual = not (self._has_drift or host.still_until)
        for name, period in PERIODS.items():
            due = host.due_at(name)
            if due is None:
                self.report(world, host.index, f"its timer {name} has stopped")
            elif is_punctual and due - world.kernel.now > period:
                wait_ms = (due - world.kernel.now) // MILLISECOND
                self.report(
                    world, host.index, f"its timer {name} is due in {wait_ms} ms; its period is {period // SECOND} s"
                )
