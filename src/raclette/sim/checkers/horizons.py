"""Checker `horizon`: a node warns its clients when it may be out of date, but not for long on a healthy network.

A node that is cut off would serve stale data. So peers repeat their heads in *status* messages, and a node warns
("doubts") if too few validators have confirmed its chain in the last 30 s (REP-17 of spec/repetition.md). What it tells
clients about how current it is, including that warning, is its *horizon*.

The checker computes each honest node's horizon with the node's own code (`evidence_of` and `LagWatch`), and reports:

- A missing warning: the node lacks a block that a quorum of validators finalised long ago, and does not warn.
- A needless warning: it goes on warning after the faults have ended and all nodes have the same head.
"""

from bisect import bisect_right

from raclette.node.health.assurance import seats_and_quorum
from raclette.node.health.health_facts import evidence_of
from raclette.node.health.lag_watch import LagWatch
from raclette.node.host import NewFinal, Notice
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.sim.checkers.allowances import slowdown
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.faults import DriftClock, Pause, SkewClock, SlowLink, Standstill, quiet_from
from raclette.sim.host import Host
from raclette.sim.world import World

# A node without a warning has every block that has been final for this long: REP-17's 30 s and a margin.
FINAL_AGE_NS = 35 * SECOND
# How long a warning may last on a healthy network: time for two repetitions of the status to reach every node.
HEALING_NS = 12 * SECOND
SAMPLE_INTERVAL_NS = 2 * SECOND


class Horizons(Base):
    """Comparison of each honest node's horizon with the true chain.

    The simulator calls `booted` when a node starts, `observe` for each event that a node reports, and `look` as time
    passes. A `Host` is one node's simulated machine, and the tables here are keyed by its `index`. `Base` provides
    `view_of`, which reads a host's chain, and `report`, which adds to `violations`.
    """

    name = "horizon"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        config = subject.config
        # These faults delay a status or make a clock lose time, so a status looks newer to a node than it is.
        # Each extends the allowed lag by its duration (`lasting`).
        distorting_faults = (DriftClock, Pause, SkewClock, SlowLink, Standstill)
        self._allowed_lag_ns = slowdown(config) * FINAL_AGE_NS + sum(
            fault.lasting for fault in config.faults if isinstance(fault, distorting_faults)
        )
        # Warnings must end only in a full mesh without lasting faults (`core`), Byzantine nodes or slow processors.
        can_heal = config.topology == "full" and not (config.core or config.liars or any(config.slowness))
        self._healing_ns = slowdown(config) * HEALING_NS
        self._excused = subject.excused
        # When the last fault ends (ns). None switches off the check for needless warnings.
        self._faults_end = quiet_from(config.faults) if can_heal else None
        self._watches: dict[int, LagWatch] = {}  # a watch has state, such as the height that its node must reach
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
        """Record when an honest node finalises a block."""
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
            if not (host.honest and host.alive and isinstance(node := host.node, Node)):  # a running, honest full node
                continue
            if not node.engine.needs_certificate:  # a mined chain has no evidence, as below
                continue
            # `node.out.now` is the latest time that the node has seen; the host's clock may be behind it.
            evidence = evidence_of(node, max(host.now, node.out.now))
            if evidence.age_ms is None:  # the node cannot tell when it was last current, as on a mined chain
                continue
            # Judge by the evidence alone: without other health alarms, or a wait for the first peer after a start.
            horizon = self._watches[host.index].look(evidence, conditions=(), awaits_peers=False)
            if note := horizon.note:  # the warning's text; empty if there is none
                self._check_warning(world, host, note)
                continue
            self._warns_since.pop(host.index, None)
            lacks_old_block = evidence.head < max(old_final_heights.values())  # `head` is the node's height
            if lacks_old_block and not _is_in_flight(node, old_final_heights):
                age = f"which has been final for over {self._allowed_lag_ns // SECOND} s"
                self.report(world, host.index, f"it has no doubt, and lacks block {evidence.head + 1}, {age}")

    def _lowest_final_height_since(self, host: Host, time: int) -> int:
        """Return the height that has been final at a node without interruption since `time`.

        That is a minimum, because a restart may lose blocks. It is 0 for a Byzantine node, which may deny having any.
        """
        changes = self._final_height_history[host.index]
        # Begin with the last change at or before `time`.
        first = max(0, bisect_right(changes, time, key=lambda change: change[0]) - 1)
        return min(height for _, height in changes[first:]) if host.honest else 0

    def _check_warning(self, world: World, host: Host, note: str) -> None:
        """Report a warning that lasts although all nodes run, are linked and have one head."""
        now, hosts = world.kernel.now, world.hosts
        is_linked = all(world.network.is_up(host.index, other.index) for other in hosts if other is not host)
        is_healed = self._faults_end is not None and now >= self._faults_end and is_linked and not self._excused()
        if not is_healed or len({self.view_of(other).head.hash for other in hosts}) > 1:
            self._warns_since.pop(host.index, None)  # the warning has a reason, so its time does not count
            return
        warns_since = self._warns_since.setdefault(host.index, now)
        if now - warns_since >= self._healing_ns:
            self.report(
                world, host.index, f"on a whole network, it has said for {self._healing_ns // SECOND} s: {note}"
            )


def _is_in_flight(node: Node, old_final_heights: dict[bytes, int]) -> bool:
    """Return whether less than a quorum of validators has had the node's next block as final for the allowed lag.

    The node need not warn then: the remaining validators suffice to confirm its chain, and may have done so in truth.
    """
    seats, quorum = seats_and_quorum(node.engine)  # the voting weight by node id, and the weight of a quorum
    height = node.chain.head.number
    weight_ahead = sum(weight for voter, weight in seats.items() if old_final_heights.get(voter, 0) > height)
    return weight_ahead < quorum
