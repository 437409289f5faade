"""Checker `running-quorum`: a new validator set takes over only if a quorum of it runs (TERM-17 of spec/terms.md).

A *term* is the period of one validator set, and its last block is its *border*. A *seat* is a unit of voting weight. A
new term needs the *approvals* (signatures) of quorums of the old and the new seats, and of every new validator.

The checker sees only which nodes are up. From that it derives the earliest time at which the approvals could be
complete, and requires that a quorum of the new seats has been up since about then. Terms that operators impose by a
*reset* are exempt.
"""

from collections.abc import Collection, Mapping

from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.sim.checkers.allowances import slowdown
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.harness.seats import quorum_under, weigh
from raclette.sim.validator_changes import latest_terms
from raclette.sim.world import DETECT_NS, World

# Time for which a crashed node may still seem to run: until its links are cut.
UNNOTICED_NS = DETECT_NS + SECOND


class RunningQuorum(Base):
    """Records when each node was up, and checks the start of each new term against those times."""

    name = "running-quorum"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._parameter_class = find_protocol(subject.config.protocol).parameters
        self._unnoticed_ns = slowdown(subject.config) * UNNOTICED_NS
        self._first_change_at = min(change.at for change in subject.config.changes)
        # The time of the previous `look`, and the number of the next term to check.
        self._sampled_at, self._next_term = 0, 1
        # By node id: its crash count, and the first and the last time (ns) at which it may have been up. The first time
        # counts from when the first change was due.
        self._crashes: dict[bytes, int] = {}
        self._first_up: dict[bytes, int] = {}
        self._last_up: dict[bytes, int] = {}

    def look(self, world: World) -> None:
        now = world.kernel.now
        for host in world.hosts:
            # A node whose crash count has changed was up at some time since the previous `look`.
            if host.alive or host.crashes != self._crashes.get(host.node_id):
                self._crashes[host.node_id], self._last_up[host.node_id] = host.crashes, now
                if now >= self._first_change_at:
                    self._first_up.setdefault(host.node_id, self._sampled_at)
        self._sampled_at = now
        terms = latest_terms(world)
        while terms is not None and self._next_term < len(terms.all):
            before, term = terms.all[self._next_term - 1 : self._next_term + 1]
            self._next_term += 1
            if term.border is not None and not term.border.is_reset:
                self._check(world, term.number, before.record.seats, term.record.seats)

    def _check(self, world: World, number: int, old: Mapping[bytes, int], new: Mapping[bytes, int]) -> None:
        """Check the start of term `number`; `old` and `new` are the seats by node id before it and in it."""
        earliest_approval = min(
            (time for time in self._first_up.values() if self._could_approve(time, old, new)), default=0
        )
        recently_up = [
            node_id for node_id, last in self._last_up.items() if last >= earliest_approval - self._unnoticed_ns
        ]
        if not self._is_quorum(new, recently_up):
            seats = f"{weigh(new, recently_up)} of its {sum(new.values())} seats"
            self.report(world, -1, f"term {number} has begun, but only {seats} have run since its last approval")

    def _could_approve(self, time: int, old: Mapping[bytes, int], new: Mapping[bytes, int]) -> bool:
        """Return whether the nodes that have run until `time` are quorums of both sets, with every newcomer."""
        signers = {node_id for node_id, first in self._first_up.items() if first <= time}
        return self._is_quorum(old, signers) and self._is_quorum(new, signers) and new.keys() <= {*old, *signers}

    def _is_quorum(self, seats: Mapping[bytes, int], nodes: Collection[bytes]) -> bool:
        return weigh(seats, nodes) >= quorum_under(self._parameter_class, sum(seats.values()))
