"""Checkers `validity`, `exactly-once` and `supply`, which share one re-execution of each honest chain (`sim.replay`).

The audit of a chain ends at its first fault, which the checker of the violated property reports.
"""

from raclette.chain.header import Header
from raclette.node.view import NodeView
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.replay import Property, ReplayFailed
from raclette.sim.world import World


class Audit:
    """Cache that executes each chain once for all three checkers."""

    def __init__(self, subject: Subject) -> None:
        self.subject = subject
        # Hash of a head -> the first fault of its chain, or None if it has none.
        self._fault_by_head: dict[bytes, ReplayFailed | None] = {}

    def fault(self, view: NodeView, head: Header) -> ReplayFailed | None:
        """Return the first fault from genesis to `head`, or None."""
        if head.hash not in self._fault_by_head:
            try:
                self.subject.replayer.check(view, head, self.subject.submitted)
                self._fault_by_head[head.hash] = None
            except ReplayFailed as fault:
                self._fault_by_head[head.hash] = fault
        return self._fault_by_head[head.hash]


class _Audited(Base):
    """Base of checkers that report the audit's faults against the property named `broken`, once per chain."""

    broken: Property

    def __init__(self, audit: Audit) -> None:
        super().__init__(audit.subject.view_of)
        self._audit = audit

    def finish(self, world: World) -> None:
        audited_heads: set[bytes] = set()
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            view = self.view_of(host)
            head = view.head
            if head.hash in audited_heads:
                continue
            audited_heads.add(head.hash)
            fault = self._audit.fault(view, head)
            if fault is not None and fault.broken == self.broken:
                self.report(world, host.index, str(fault))


class Validity(_Audited):
    """Every transaction was sent by a client and is valid in its block, and the state root matches the state."""

    name = "validity"
    broken: Property = "validity"


class ExactlyOnce(_Audited):
    """No chain holds a transaction twice."""

    name = "exactly-once"
    broken: Property = "exactly-once"


class Supply(_Audited):
    """There is no money beside that of genesis and the rewards that consensus pays."""

    name = "supply"
    broken: Property = "supply"
