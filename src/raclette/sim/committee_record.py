"""The part of a run's record about committees that are drawn by stake or elected by mining.

`record.Recorder` feeds it during a simulation. A *committee* is the set of voters, and a member's *seats* are its
voting weight. A protocol's `Declaration` may offer `draw`, which returns the committee that stake drew for one block,
or `rotation`, which returns the latest committees that mining elected. An elected committee's period is a *day*.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.node.view import NodeView
from raclette.protocols import Declaration
from raclette.protocols.committee_reports import Draw, ends_of, members_after

# Shares are integers in billionths: this value stands for 100 %.
PARTS = 10**9


@dataclass(slots=True)
class HolderRecord:
    """One stakeholder's totals over all final blocks.

    `stake` and `seats` sum the node's share at each block, in `PARTS`. `led` counts the blocks for which it was the
    drawn leader, and `made` those that it actually proposed.
    """

    stake: int = 0
    seats: int = 0
    led: int = 0
    made: int = 0


class DayRecord(NamedTuple):
    """The committee of one day, with its `seats` by node number and its `state` as the protocol reports it.

    `mined` is the range of mined blocks that elected it, and `ordered` that of the transaction blocks that it decided.
    Each is [first height, last height], or empty.
    """

    day: int
    seats: list[int]
    mined: list[int]
    ordered: list[int]
    state: str


class CommitteeRecorder:
    """Collector of committees during a run, since nodes neither keep old stakes nor report old days."""

    def __init__(self, declared: Declaration, nodes: Sequence[bytes]) -> None:
        self._declared = declared
        self._nodes = nodes
        # The final height up to which committees have been read.
        self._height = 0
        self.holders = [HolderRecord() for _ in nodes] if declared.draw else []
        self.days: dict[int, DayRecord] = {}

    def wants(self, final: Header) -> bool:
        """Return whether `read` could learn something from a node with this final block."""
        return bool(self._declared.draw or self._declared.rotation) and final.number > self._height

    def read(self, view: NodeView) -> None:
        """Add an honest node's committees, unless it is behind a node that was read before."""
        if view.finalized.number < self._height:
            return
        if self._declared.draw is not None:
            for number in range(self._height + 1, view.finalized.number + 1):
                if (header := view.canonical(number)) and (draw := self._declared.draw(view, header)):
                    self._count(view, header, draw)
        if self._declared.rotation is not None:
            days = self._declared.rotation(view).days
            # The new report replaces all days from its first one on.
            self.days = {number: day for number, day in self.days.items() if number < days[0].number}
            for day in days:
                seats = [day.owners.count(node) for node in self._nodes]  # `owners` has one node id per seat
                # A mined block can record the end of a day whose blocks no honest node has.
                ordered = range(day.blocks.start, min(day.blocks.stop, view.head.number + 1))
                self.days[day.number] = DayRecord(day.number, seats, ends_of(day.mined), ends_of(ordered), day.state)
        self._height = view.finalized.number

    def _count(self, view: NodeView, header: Header, draw: Draw) -> None:
        """Add one final block to every holder's totals."""
        # The draw used the stakes as they were after block number `staked_at`.
        stakes = {member.node_id: member.stake for member in members_after(view, draw.staked_at)}
        total_stake, total_seats = sum(stakes.values()), sum(draw.seats.values())
        if not total_stake:  # the state with the stakes is pruned, so this block is left out of all totals
            return
        proposer = self._declared.proposer(header, self._nodes)
        for node, holder in zip(self._nodes, self.holders, strict=True):
            holder.stake += PARTS * stakes.get(node, 0) // total_stake
            holder.seats += PARTS * draw.seats.get(node, 0) // total_seats
            holder.led += node == draw.leader
            holder.made += node == proposer
