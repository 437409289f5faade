"""Checker `finality-kept`: a node's final blocks stay on its branch, also across a crash."""

from raclette.chain.header import Header
from raclette.node.host import NewFinal, NewHead, Notice
from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.host import Host
from raclette.sim.world import World


class FinalityKept(Base):
    """Tracker of each honest node's last final block."""

    name = "finality-kept"

    def __init__(self, view_of: ViewOf) -> None:
        super().__init__(view_of)
        self._last_final: dict[int, Header] = {}  # by node index

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if not host.honest:
            return
        last = self._last_final.get(host.index)
        if isinstance(notice, NewHead) and last is not None:
            # Compare hashes, not heights: a node that restarted with an empty disk may follow and leave another branch.
            if any(header.hash == last.hash for header in notice.removed):
                lowest = min(header.number for header in notice.removed)
                self.report(world, host.index, f"height {lowest} was final and is reverted")
        elif isinstance(notice, NewFinal):
            if last is not None and notice.header.number == last.number and notice.header.hash != last.hash:
                self.report(world, host.index, f"height {last.number} has two different final blocks")
            if last is None or notice.header.number > last.number:
                self._last_final[host.index] = notice.header

    def finish(self, world: World) -> None:
        for index, last in self._last_final.items():
            host = world.hosts[index]
            canonical = self.view_of(host).canonical(last.number) if host.alive else last
            if canonical is not None and canonical.hash != last.hash:
                self.report(world, index, f"height {last.number} was final and now has another block")
