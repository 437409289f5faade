"""Checker `running-quorum`: a quorum of a term's seats has run since its approvals could be complete (TERM-17)."""

from collections.abc import Collection, Mapping

from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.harness.seats import quorum_under, weigh
from raclette.sim.validator_changes import latest_terms
from raclette.sim.world import DETECT_NS, World

# Time for which a crashed node may still seem to run: until its links are cut.
UNNOTICED_NS = DETECT_NS + SECOND


class RunningQuorum(Base):
    """Record of when each node has run since the first change was due, against which each border is checked."""

    name = "running-quorum"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._model = find_protocol(subject.config.protocol).parameters
        self._due = min(change.at for change in subject.config.changes)
        self._looked, self._checked = 0, 1
        # By node id: its crashes, and the first and the last time at which it may have run.
        self._crashes: dict[bytes, int] = {}
        self._first: dict[bytes, int] = {}
        self._last: dict[bytes, int] = {}

    def look(self, world: World) -> None:
        now = world.kernel.now
        for host in world.hosts:
            if host.alive or host.crashes != self._crashes.get(host.node_id):
                self._crashes[host.node_id], self._last[host.node_id] = host.crashes, now
                if now >= self._due:
                    self._first.setdefault(host.node_id, self._looked)
        self._looked = now
        terms = latest_terms(world)
        while terms is not None and self._checked < len(terms.all):
            before, term = terms.all[self._checked - 1 : self._checked + 1]
            self._checked += 1
            if term.border is not None and not term.border.is_reset:
                self._check(world, term.number, before.record.seats, term.record.seats)

    def _check(self, world: World, number: int, old: Mapping[bytes, int], new: Mapping[bytes, int]) -> None:
        since = min((time for time in self._first.values() if self._could_approve(time, old, new)), default=0)
        ran = [node_id for node_id, last in self._last.items() if last >= since - UNNOTICED_NS]
        if not self._is_quorum(new, ran):
            seats = f"{weigh(new, ran)} of its {sum(new.values())} seats"
            self.report(world, -1, f"term {number} has begun, but only {seats} have run since its last approval")

    def _could_approve(self, time: int, old: Mapping[bytes, int], new: Mapping[bytes, int]) -> bool:
        """Return whether the nodes that have run until `time` are quorums of both sets, with every newcomer."""
        signers = {node_id for node_id, first in self._first.items() if first <= time}
        return self._is_quorum(old, signers) and self._is_quorum(new, signers) and new.keys() <= {*old, *signers}

    def _is_quorum(self, seats: Mapping[bytes, int], nodes: Collection[bytes]) -> bool:
        return weigh(seats, nodes) >= quorum_under(self._model, sum(seats.values()))
