"""Checker `left-behind`: a node catches up soon after an outage, even under load and on a slow processor.

`liveness` checks only at the end, when the load has stopped.
"""

from raclette.primitives.units import SECOND
from raclette.sim.checkers.allowances import slowdown
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.faults import Fault, SlowProcessor
from raclette.sim.world import World

# A node has caught up when it is at most this many blocks behind: two seconds at five blocks a second.
CAUGHT_UP_BLOCKS = 10
# The least time that a node gets to catch up.
CATCH_UP_MIN_NS = 20 * SECOND


def time_to_level(outage_ns: int) -> int:
    """Return the ns that a node may take to catch up after an outage of `outage_ns` ns."""
    return max(CATCH_UP_MIN_NS, outage_ns // 2)


class LeftBehind(Base):
    """Checks once a second which nodes have caught up. It starts when all faults but slow processors have ended."""

    name = "left-behind"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        outages = [fault for fault in subject.config.faults if not isinstance(fault, SlowProcessor)]
        # Starting at the end of the last fault postpones the first check until then.
        self._checked_at = max((_end_of(fault) for fault in outages), default=0)
        longest_outage_ns = max((fault.lasting for fault in outages), default=0)
        self._deadline = self._checked_at + slowdown(subject.config) * time_to_level(longest_outage_ns)
        self._excused = subject.excused
        # The nodes that have not caught up yet. With a `core`, only its nodes must: the others' faults may never end.
        self._behind = set(subject.config.core or range(subject.config.nodes)) if outages else set()

    def look(self, world: World) -> None:
        now = world.kernel.now
        if not self._behind or now < self._checked_at + SECOND:
            return
        self._checked_at = now
        judged = [host for host in world.hosts if host.honest and host.alive and host.index not in self._excused()]
        heights = {host.index: self.view_of(host).head.number for host in judged}
        highest = max(heights.values(), default=0)
        self._behind = {node for node in self._behind & heights.keys() if heights[node] < highest - CAUGHT_UP_BLOCKS}
        if now >= self._deadline:
            for node in sorted(self._behind):
                self.report(world, node, f"at height {heights[node]} of {highest}; never caught up after the fault")
            self._behind = set()


def _end_of(fault: Fault) -> int:
    return fault.at + fault.lasting
