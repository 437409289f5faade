"""What a protocol reports about committees that change, for commands, the explorer and simulations.

A protocol offers these through `Declaration.draw` or `Declaration.rotation`. No consensus rule reads them.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple, Protocol

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader
from raclette.chain.validator_registry import Member, read_roll

DayState = Literal["elected", "in charge", "handed over", "closed by force"]


class History(Protocol):
    """The part of `node.view.NodeView` from which the reports are made."""

    ledger: Ledger

    @property
    def chain_id(self) -> int: ...
    @property
    def genesis(self) -> Header: ...
    @property
    def first(self) -> int: ...
    @property
    def head(self) -> Header: ...
    def canonical(self, number: int) -> Header | None: ...
    def certificate(self, block_hash: bytes) -> bytes: ...
    def state(self, block_hash: bytes) -> StateReader | None: ...
    def consensus(self) -> dict[str, Any]: ...


class Draw(NamedTuple):
    """The committee that was drawn by stake for one block.

    `needed` of the `seats` decide. `leader` led the deciding round; it is empty if unknown. The stakes are those after
    the block with the number `staked_at`.
    """

    seats: Mapping[bytes, int]
    needed: int
    leader: bytes
    staked_at: int


class ElectedDay(NamedTuple):
    """A committee that mining elected, and its term of office.

    `owners` has a node id for each seat, and `needed` seats prove a block. `mined` are the numbers of the mined blocks
    that elected it, none for the committee of genesis. Each of them gave its miner one seat, in the order of `owners`,
    unless the seats were drawn `by_fruits` in them. `blocks` are the numbers of the blocks that it has ordered.
    """

    number: int
    owners: Sequence[bytes]
    needed: int
    mined: range
    by_fruits: bool
    blocks: range
    state: DayState

    @property
    def seats(self) -> Mapping[bytes, int]:
        """The number of seats by node id."""
        return Counter(self.owners)

    def mined_by(self, node_id: bytes) -> list[int]:
        """Return the numbers of the mined blocks that gave this node a seat; none if fruits or genesis did."""
        if self.by_fruits or not self.mined:
            return []
        return [number for number, owner in zip(self.mined, self.owners, strict=True) if owner == node_id]


class Rotation(NamedTuple):
    """The latest elected committees, oldest first, and the day `in_charge` with its `leader` (empty if unknown).

    The mined chain has the height `mined`. At the height `due` the newest committee takes over if it is only elected;
    otherwise the next election is due there.
    """

    days: Sequence[ElectedDay]
    in_charge: int
    leader: bytes
    mined: int
    due: int

    def find(self, number: int) -> ElectedDay | None:
        """Return the day with this number; None if it is not among the latest."""
        return next((day for day in self.days if day.number == number), None)


def members_after(history: History, number: int) -> list[Member]:
    """Return the enrolled nodes with their stakes after a block; none if the block or its state is pruned."""
    header = None if 0 < number < history.first else history.canonical(number)
    state = None if header is None else history.state(header.hash)
    if state is None:
        return []
    return [Member(node, account, history.ledger.stake(account, state)) for node, account in read_roll(state)]


def ends_of(numbers: range) -> list[int]:
    """Return the first and the last number, for JSON; an empty list for an empty range."""
    return [numbers[0], numbers[-1]] if numbers else []
