"""What a protocol reports about committees that change, for commands, the explorer and simulations.

A protocol offers these as `draw` or `rotation` in the `Declaration` that registers it. No consensus rule reads them.

Committees change in two ways. Stake draws one for each block (`Draw`, as in `senate`). Or a separate mined chain elects
one for each *day*, a committee's period of office (`Rotation`, as in `hybrid`). A *seat* is one unit of voting weight.
A *fruit* is a small proof of work that a mined block includes. An *enrolled* node is in the validator registry
(*roll*), which links it to the account whose stake it votes with.

A rotation involves two chains, numbered separately: `mined` and `due` refer to the mined chain, and `blocks` to the
chain of transactions that the committees order. Days have a third numbering.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple, Protocol

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader
from raclette.chain.validator_registry import Member, read_roll

# A day's committee waits for its turn, orders blocks now, has ended its day itself, or did not hand over in time.
DayState = Literal["elected", "in charge", "handed over", "closed by force"]


class History(Protocol):
    """The part of `node.view.NodeView` from which the reports are made.

    Blocks below the number `first` are pruned, except block 0. `consensus` returns the engine's status.
    `canonical` (the head's chain by number) and `state` (after a block) return None for what the node lacks.
    """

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

    `seats` has the number of seats by node id, and `needed` is the quorum in seats. `leader` is the node id of the
    deciding round's leader, or empty if unknown. The stakes are those after the block with the number `staked_at`.
    """

    seats: Mapping[bytes, int]
    needed: int
    leader: bytes
    staked_at: int


class ElectedDay(NamedTuple):
    """A committee that mining elected, and the day for which it holds office."""

    number: int
    # The node id of each seat's holder; a node with several seats appears several times.
    owners: Sequence[bytes]
    # The number of seats whose signatures prove a block.
    needed: int
    # The numbers of the mined blocks that elected the committee; empty for the committee of genesis.
    mined: range
    # True: the seats went to fruits in those blocks. False: each block gave its miner one seat, in the order of
    # `owners`.
    by_fruits: bool
    # The numbers of the transaction blocks that the committee has ordered.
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
        # Here each mined block gave exactly one seat, so the lengths are equal.
        return [number for number, owner in zip(self.mined, self.owners, strict=True) if owner == node_id]


class Rotation(NamedTuple):
    """The latest elected committees, oldest first, and the progress towards the next change."""

    days: Sequence[ElectedDay]
    # The number of the day whose committee orders blocks now, and its leader's node id (empty if unknown).
    in_charge: int
    leader: bytes
    # The height of the mined chain.
    mined: int
    # The mined height at which the newest committee takes over if its state is "elected"; otherwise the height of the
    # next election.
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
