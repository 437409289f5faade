"""Inclusion and eviction order of the mempool, kept in two heaps with lazy deletion.

A sender's transactions must execute in nonce order, so they cannot simply be sorted by fee. They form a *lane*, and
only the ends of lanes compete. If a sender's next nonce is 5, and the pool has its nonces 5, 6 and 9:

- 5 and 6 are *pending* (executable), while 9 is *queued* behind a gap.
- 5 is the *head*. Blocks take heads, best first.
- 9 is the *tail*. A full pool evicts tails, worst first.

A transaction whose nonce is None has a lane of its own, and counts as nonce 0; hence `nonce or 0` throughout.

A heap item that no longer describes a head or tail is *stale*. Readers skip it, and a heap is rebuilt when most of it
is stale: amortised constant work. To read a heap in order without popping it, the code walks it as a binary tree, and
keeps the candidates for the next place in a second heap, the *frontier*.

Equal fees are ordered by arrival. On a chain with free gas, a long lane would then delay all later ones at no cost, so
lanes *take turns* instead: a new head goes behind all other heads, and its successors rank by the gas ahead of them in
their lane. Positive fees then count as 0, since otherwise an offer of one wei would beat every account without coins. A
negative fee marks a transaction that the next block cannot include, and still ranks last.
"""

from bisect import bisect_left
from collections.abc import Container, Iterator, Mapping
from heapq import heapify, heappop, heappush

from raclette.chain.ledger import Transaction
from raclette.primitives.errors import Misuse

# A heap is rebuilt when it has this many items more than two per lane. The slack spares small pools frequent rebuilds.
REBUILD_SLACK = 64
# Exceeds every turn. The sort key `gas ahead * _TURNS_END + turn` thus compares the gas first.
_TURNS_END = 1 << 64


class Entry:
    """A mempool transaction and its `fee`, the price per gas that it would pay in the next block.

    - `floor` is the lowest fee from the last nonce gap up to this entry: fees 3, 1, 9 give floors 3, 1, 1. Eviction
      ranks by it, so that one expensive tail cannot protect a cheap lane. It is invalid while the tails are outdated.
    - `turn` orders heads of equal fee, lowest first. It equals `arrival` unless lanes take turns (see `rank_head`).
    - `in_heads` says that the heap of heads has an item for this entry, possibly a stale one.
    - `tail_item` is the entry's newest item in the heap of tails, or None. Its older items are stale.
    """

    __slots__ = (
        *("arrival", "tail_item", "cost", "fee", "floor", "gone", "in_heads"),
        *("lane", "since", "transaction", "turn"),
    )

    def __init__(self, transaction: Transaction, lane: Lane, arrival: int, since: int, cost: int, fee: int) -> None:
        self.transaction = transaction
        self.fee = fee
        self.lane = lane
        # `arrival` is a sequence number, and `since` the time of arrival in nanoseconds.
        self.arrival = self.turn = arrival
        self.since = since
        # The most that the transaction can cost its sender.
        self.cost = cost
        self.floor = fee
        self.in_heads = False
        self.tail_item: _TailItem | None = None
        # True once the entry has left the pool; the heaps may still hold it.
        self.gone = False

    def compute_floor(self) -> int:
        """Compute `floor` from the predecessor's floor."""
        predecessor = self.lane.entries.get((self.transaction.nonce or 0) - 1)
        return self.fee if predecessor is None else min(self.fee, predecessor.floor)


class Lane:
    """One sender's transactions. Nonces in [next, end) are all present: they are pending."""

    __slots__ = ("bytes", "cost", "end", "entries", "key", "next", "nonces")

    def __init__(self, key: bytes, next_nonce: int) -> None:
        self.key = key  # the sender, or the hash of a transaction without a nonce
        self.next = next_nonce  # the nonce that the chain expects from the sender
        self.end = next_nonce
        # The entries by nonce, their sorted nonces, and their total size and cost.
        self.entries: dict[int, Entry] = {}
        self.nonces: list[int] = []
        self.bytes = 0
        self.cost = 0

    def set_floors(self, nonce: int) -> None:
        """Recompute the floors from `nonce` on, after that entry or its predecessor has changed."""
        if (entry := self.entries.get(nonce)) is not None:
            entry.floor = entry.compute_floor()
        # Stop at a gap or at the first floor that stays the same, since the change cannot affect later ones.
        while (entry := self.entries.get(nonce := nonce + 1)) is not None and entry.floor != entry.compute_floor():
            entry.floor = entry.compute_floor()


# (-fee, turn, entry): unique by turn, so entries are never compared.
type _HeadItem = tuple[int, int, Entry]
# (is pending, floor, -arrival, serial number, entry): the smallest is evicted first. One entry can have several items,
# so the serial number keeps them unique.
type _TailItem = tuple[bool, int, int, int, Entry]


def is_pending(entry: Entry) -> bool:
    """Return whether no nonce gap precedes the entry."""
    lane = entry.lane
    return lane.next <= (entry.transaction.nonce or 0) < lane.end


class Ranking:
    """The two heaps over a pool's `lanes`, which only the pool fills and empties.

    After a change, the pool increments `version` and calls `rank_head` for a new head, `rank_tail` for a changed lane,
    or `rerank` for changed fees. `in_order` reads the heads; `worst` and `worst_first` read the tails.
    """

    def __init__(self, lanes: Mapping[bytes, Lane], *, takes_turns: bool = False) -> None:
        self._lanes = lanes
        self._takes_turns, self._last_turn = takes_turns, 0
        self._heads: list[_HeadItem] = []
        self._tails: list[_TailItem] = []
        self._tail_serial = 0
        # Counts the changes of the pool, so that `in_order` notices one during its iteration.
        self.version = 0
        # An *outdated* heap gets no updates, and is rebuilt when it is next read. The tails start out so, which saves
        # their upkeep in a pool that never fills.
        self._heads_outdated, self._tails_outdated = False, True
        # Whether `worst` has been called since `rank_tail` last rebuilt the tails.
        self._tails_used = False

    def in_order(self, skip: Container[bytes], min_fee: int = 0) -> Iterator[Transaction]:
        """Yield executable transactions by fee and nonce, except those in `skip`, down to the fee `min_fee`.

        `skip` holds hashes; a skipped transaction's successors are still yielded. If lanes take turns, `min_fee` is
        compared with the fee capped at 0. Raises Misuse if the pool changes during iteration.
        """
        if self._heads_outdated:
            self._rebuild_heads()
        heads, version = self._heads, self.version
        # Walk the heap as a binary tree. The frontier holds (-fee, turn, index in `heads`, entry); the index is -1 for
        # a successor within a lane, which is not in `heads`.
        frontier: list[tuple[int, int, int, Entry]] = []
        if heads:
            frontier.append((heads[0][0], heads[0][1], 0, heads[0][2]))  # the root's item, with its index inserted
        while frontier:
            negated_fee, turn, index, entry = heappop(frontier)
            if -negated_fee < min_fee:
                return
            lane = entry.lane
            transaction = entry.transaction
            nonce = transaction.nonce or 0
            if index >= 0:
                for child in (2 * index + 1, 2 * index + 2):
                    if child < len(heads):
                        child_negated_fee, child_turn, child_entry = heads[child]
                        heappush(frontier, (child_negated_fee, child_turn, child, child_entry))
                if entry.gone or nonce != lane.next:  # a stale item: no longer the head of its lane
                    continue
            successor = lane.entries.get(nonce + 1)
            if successor is not None:
                if self._takes_turns:
                    # Here `turn` packs (gas ahead in the lane, the head's turn); see `_TURNS_END`. A transaction
                    # without gas counts as 1, so that its successor still ranks behind the other lanes' heads.
                    next_turn = turn + (transaction.gas or 1) * _TURNS_END
                    heappush(frontier, (-min(successor.fee, 0), next_turn, -1, successor))
                else:
                    heappush(frontier, (-successor.fee, successor.arrival, -1, successor))
            if transaction.hash in skip:
                continue
            yield transaction
            if version != self.version:
                raise Misuse("the pool changed while its candidates were read")

    def rank_head(self, entry: Entry) -> None:
        """Register the entry as its lane's head. If lanes take turns, it gets the last turn."""
        if self._takes_turns:
            entry.turn = self._last_turn = self._last_turn + 1
        if not entry.in_heads and not self._heads_outdated:
            if len(self._heads) > 2 * len(self._lanes) + REBUILD_SLACK:
                self._rebuild_heads()
                if entry.in_heads:  # the rebuild has already added it
                    return
            heappush(self._heads, self._make_head_item(entry))

    def _make_head_item(self, entry: Entry) -> _HeadItem:
        """Mark the entry as present in the heads, and return the item that the caller must add to them."""
        entry.in_heads = True
        return -(min(entry.fee, 0) if self._takes_turns else entry.fee), entry.turn, entry

    def drop_stale_heads(self) -> None:
        """Pop stale entries from the top of the heads; rebuild the heap if most of it is stale."""
        if self._heads_outdated:
            return
        heads = self._heads
        while heads:
            _, _, entry = heads[0]
            if not entry.gone and (entry.transaction.nonce or 0) == entry.lane.next:
                break
            heappop(heads)
            entry.in_heads = False
        if len(heads) > 2 * len(self._lanes) + REBUILD_SLACK:
            self._rebuild_heads()

    def rank_tail(self, lane: Lane, nonce: int) -> None:
        """Re-rank the lane's tail after a change at `nonce`."""
        if self._tails_outdated or not lane.nonces:
            return
        lane.set_floors(nonce)
        if len(self._tails) > 2 * len(self._lanes) + REBUILD_SLACK:
            # Without an eviction since the last rebuild, stop maintaining the tails until `worst` needs them.
            if not self._tails_used:
                self._tails_outdated = True
                return
            self._tails_used = False
            self._rebuild_tails()
        entry = lane.entries[lane.nonces[-1]]
        # Push a new item only if the tail's rank, (is pending, floor), has changed. That makes its old item stale.
        if entry.tail_item is None or entry.tail_item[:2] != (is_pending(entry), entry.floor):
            heappush(self._tails, self._make_tail_item(entry))

    def _make_tail_item(self, entry: Entry) -> _TailItem:
        """Set the entry's `tail_item`, and return it for the caller to add to the tails."""
        self._tail_serial += 1
        entry.tail_item = (is_pending(entry), entry.floor, -entry.arrival, self._tail_serial, entry)
        return entry.tail_item

    def worst(self) -> Entry | None:
        """Return the tail to evict first: queued before pending, then lowest floor, then newest; None if empty."""
        if self._tails_outdated:
            for lane in self._lanes.values():
                for nonce in lane.nonces:
                    lane.entries[nonce].floor = lane.entries[nonce].compute_floor()
            self._rebuild_tails()
        self._tails_used = True
        while self._tails:
            item = self._tails[0]
            entry = item[-1]
            # An item is stale if its entry has left the pool, has a newer item, or is no longer its lane's tail.
            if not entry.gone and entry.tail_item is item and entry.lane.nonces[-1] == (entry.transaction.nonce or 0):
                return entry
            heappop(self._tails)
            if entry.tail_item is item:
                entry.tail_item = None
        return None

    def worst_first(self) -> Iterator[Entry]:
        """Yield entries in eviction order. The pool must not change during iteration."""
        first, tails = self.worst(), self._tails
        if first is None:
            return
        yield first  # most callers stop here
        # Walk the heap as `in_order` does. The frontier holds (item, index in `tails`); the index is -1 for a
        # predecessor within a lane.
        frontier: list[tuple[_TailItem, int]] = [(tails[0], 0)]
        while frontier:
            item, index = heappop(frontier)
            entry = item[-1]
            lane, nonce = entry.lane, entry.transaction.nonce or 0
            if index >= 0:
                for child in (2 * index + 1, 2 * index + 2):
                    if child < len(tails):
                        heappush(frontier, (tails[child], child))
                if entry.gone or entry.tail_item is not item or lane.nonces[-1] != nonce:  # stale, as in `worst`
                    continue
            if index:  # index 0 is `first`, which was yielded above
                yield entry
            # Evicting this entry would make the one before it the lane's tail. That one enters the frontier as a valid
            # item only once, so 0 will do as its serial number.
            position = bisect_left(lane.nonces, nonce)
            if position:
                previous = lane.entries[lane.nonces[position - 1]]
                heappush(frontier, ((is_pending(previous), previous.floor, -previous.arrival, 0, previous), -1))

    def rerank(self) -> None:
        """Invalidate both heaps after fees have changed."""
        self.version += 1
        self._heads_outdated = self._tails_outdated = True

    def _rebuild_heads(self) -> None:
        self._heads_outdated = False
        for _, _, entry in self._heads:
            entry.in_heads = False
        self._heads = []
        for lane in self._lanes.values():
            head = lane.entries.get(lane.next)
            if head is not None:
                self._heads.append(self._make_head_item(head))
        heapify(self._heads)

    def _rebuild_tails(self) -> None:
        self._tails_outdated = False
        for *_, entry in self._tails:
            entry.tail_item = None
        self._tails = [self._make_tail_item(lane.entries[lane.nonces[-1]]) for lane in self._lanes.values()]
        heapify(self._tails)
