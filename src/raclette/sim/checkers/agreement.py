"""Checker `agreement`: no two honest nodes finalise different blocks at one height."""

from raclette.chain.header import Header
from raclette.node.host import NewFinal, Notice
from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.host import Host
from raclette.sim.log import short_hash
from raclette.sim.world import World


class Agreement(Base):
    """Comparison of each honest node's final blocks with the first one seen at their height."""

    name = "agreement"

    def __init__(self, view_of: ViewOf) -> None:
        super().__init__(view_of)
        # Height -> (hash of the first block finalised there, index of the node that did so).
        self._first_finalised: dict[int, tuple[bytes, int]] = {}
        # (node index, its crash count) -> the height up to which it is checked. After a crash, checking starts over.
        self._checked_heights: dict[tuple[int, int], int] = {}

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if not isinstance(notice, NewFinal) or not host.honest:
            return
        view = self.view_of(host)
        process = (host.index, host.crashes)
        checked_height = self._checked_heights.get(process, 0)
        # A notice also finalises the block's ancestors.
        header: Header | None = notice.header
        while header is not None and header.number > checked_height:
            first_hash, first_node = self._first_finalised.setdefault(header.number, (header.hash, host.index))
            if first_hash != header.hash:
                here, there = short_hash(header.hash), short_hash(first_hash)
                self.report(
                    world, host.index, f"height {header.number}: {here} final here, {there} at n{first_node:02d}"
                )
            header = view.header(header.parent_hash)
        self._checked_heights[process] = max(checked_height, notice.header.number)
