"""Checker `horizon`: a node warns its clients when it may be out of date, but not for long on a healthy network.

A node's *horizon* is what it tells clients about how current its chain is. `LagWatch` computes it from the node's
*evidence*, such as the status messages in which peers report their heads. The rule is REP-17 of spec/repetition.md.
A node need not warn about a block *in flight*, which less than a quorum has finalised. It gets more time in runs whose
faults delay status messages or distort clocks.
"""

from bisect import bisect_right

from raclette.node.health.assurance import seats_and_quorum
from raclette.node.health.health_facts import evidence_of
from raclette.node.health.lag_watch import LagWatch
from raclette.node.host import NewFinal, Notice
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.faults import DriftClock, Pause, SkewClock, SlowLink, Standstill, quiet_from
from raclette.sim.host import Host
from raclette.sim.world import World

# A node without a warning has every block that has been final for this long.
FINAL_AGE_NS = 35 * SECOND
# After the last fault, two repetitions of the status reach every node of a full mesh.
HEALING_NS = 12 * SECOND
SAMPLE_INTERVAL_NS = 2 * SECOND


class Horizons(Base):
    """Comparison of each honest node's horizon with the true chain."""

    name = "horizon"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        config = subject.config
        # These faults delay a status or make a clock lose time, so evidence looks newer to a node than it is.
        distorting_faults = (DriftClock, Pause, SkewClock, SlowLink, Standstill)
        self._allowed_lag_ns = FINAL_AGE_NS + sum(
            fault.lasting for fault in config.faults if isinstance(fault, distorting_faults)
        )
        # Warnings must end only in a full mesh without lasting faults (`core`), Byzantine nodes or slow processors.
        can_heal = config.topology == "full" and not (config.core or config.liars or any(config.slowness))
        self._faults_end = quiet_from(config.faults) if can_heal else None
        self._watches: dict[int, LagWatch] = {}
        # For each node, the times at which its final height changed, with the new heights.
        self._final_height_history: list[list[tuple[int, int]]] = [[(0, 0)] for _ in range(config.nodes)]
        self._warns_since: dict[int, int] = {}  # by node: since when it has warned on a healthy network
        self._next_sample_at = 0

    def booted(self, world: World, host: Host) -> None:
        """Begin a new watch, as a new process does. The node's database may have changed meanwhile."""
        self._watches[host.index] = LagWatch()
        if isinstance(host.node, Node):
            self._final_height_history[host.index].append((world.kernel.now, host.node.chain.finalized.number))

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if isinstance(notice, NewFinal) and host.honest:
            self._final_height_history[host.index].append((world.kernel.now, notice.header.number))

    def look(self, world: World) -> None:
        """Check periodically that each honest node either warns with reason, or has all blocks that are long final."""
        now = world.kernel.now
        if now < self._next_sample_at or self.violations:
            return
        self._next_sample_at = now + SAMPLE_INTERVAL_NS
        # By node id: the height that has been final at that node for the whole allowed lag.
        old_final_heights = {
            host.node_id: self._lowest_final_height_since(host, now - self._allowed_lag_ns) for host in world.hosts
        }
        for host in world.hosts:
            if not (host.honest and host.alive and isinstance(node := host.node, Node)):
                continue
            # `node.out.now` is the latest time that the node has seen; the host's clock may be behind it.
            evidence = evidence_of(node, max(host.now, node.out.now))
            if evidence.age_ms is None:  # the node cannot tell when it was last current, as on a mined chain
                continue
            # The horizon's `note` is the warning's text, or empty.
            if note := self._watches[host.index].look(evidence, conditions=(), awaits_peers=False).note:
                self._check_warning(world, host, note)
                continue
            self._warns_since.pop(host.index, None)
            if evidence.head < max(old_final_heights.values()) and not _is_in_flight(node, old_final_heights):
                age = f"which has been final for over {self._allowed_lag_ns // SECOND} s"
                self.report(world, host.index, f"it has no doubt, and lacks block {evidence.head + 1}, {age}")

    def _lowest_final_height_since(self, host: Host, time: int) -> int:
        """Return the height that has been final at a node since `time`; 0 for a Byzantine node, which may deny it."""
        changes = self._final_height_history[host.index]
        # Begin with the last change at or before `time`.
        first = max(0, bisect_right(changes, time, key=lambda change: change[0]) - 1)
        return min(height for _, height in changes[first:]) if host.honest else 0

    def _check_warning(self, world: World, host: Host, note: str) -> None:
        """Report a warning that lasts although all nodes run, are linked and have one head."""
        now, hosts = world.kernel.now, world.hosts
        is_linked = all(world.network.is_up(host.index, other.index) for other in hosts if other is not host)
        is_healed = self._faults_end is not None and now >= self._faults_end and is_linked
        if not is_healed or len({self.view_of(other).head.hash for other in hosts}) > 1:
            self._warns_since.pop(host.index, None)
        elif now - self._warns_since.setdefault(host.index, now) >= HEALING_NS:
            self.report(world, host.index, f"on a whole network, it has said for {HEALING_NS // SECOND} s: {note}")


def _is_in_flight(node: Node, old_final_heights: dict[bytes, int]) -> bool:
    """Return whether the node's next block was final at less than a quorum of the validators that decide it."""
    seats, quorum = seats_and_quorum(node.engine)
    return (
        sum(weight for voter, weight in seats.items() if old_final_heights.get(voter, 0) > node.chain.head.number)
        < quorum
    )
