"""Inclusion and eviction order of the mempool, kept in two heaps with lazy deletion.

A *lane* holds one sender's transactions. Those without a nonce gap before them are *pending*, the others *queued*. Its
*head* is the first pending transaction, and its *tail* the one with the highest nonce. Blocks take heads, best first; a
full pool evicts tails, worst first. A transaction whose nonce is None has a lane of its own, and counts as nonce 0.

Stale heap items are skipped, and a heap is rebuilt when most of it is stale: amortised constant work. Tails are
maintained only while the pool is full. To read a heap in order without popping it, the code walks it as a binary tree,
and keeps the unvisited children in a second heap, the *frontier*.

Equal fees are ordered by arrival. On a chain with free gas, a long lane would then delay all later ones at no cost, so
lanes *take turns* instead: a new head goes behind all other heads, and its successors rank by the gas ahead of them in
their lane. Positive fees then count as 0, since otherwise an offer of one wei would beat every account without coins. A
negative fee marks a transaction that the next block cannot include, and still ranks last.
"""

from bisect import bisect_left
from collections.abc import Container, Iterator, Mapping
from heapq import heapify, heappop, heappush
from typing import TypeAlias

from raclette.chain.ledger import Transaction
from raclette.primitives.errors import Misuse

# A heap is rebuilt when it exceeds twice its live entries by this much.
REBUILD_SLACK = 64
# Exceeds every turn. The sort key `gas ahead * _TURNS_END + turn` thus compares the gas first.
_TURNS_END = 1 << 64


class Entry:
    """A mempool transaction and the `fee` that it would pay in the next block.

    `floor` is the lowest fee of this entry and the gapless nonces before it. Eviction ranks by the floor, so that one
    expensive tail cannot protect a cheap lane. The floor is valid only while the heap of tails is maintained.
    `in_heads` and `tail_item` record its presence in the heaps. `turn` orders heads of equal fee.
    """

    __slots__ = (
        *("arrival", "tail_item", "cost", "fee", "floor", "gone", "in_heads"),
        *("lane", "since", "transaction", "turn"),
    )

    def __init__(self, transaction: Transaction, lane: "Lane", arrival: int, since: int, cost: int, fee: int) -> None:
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
        self.next = next_nonce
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
_HeadItem: TypeAlias = tuple[int, int, Entry]
# (is pending, floor, -arrival, serial number, entry): unique by serial number.
_TailItem: TypeAlias = tuple[bool, int, int, int, Entry]


def is_pending(entry: Entry) -> bool:
    """Return whether no nonce gap precedes the entry."""
    lane = entry.lane
    return lane.next <= (entry.transaction.nonce or 0) < lane.end


class Ranking:
    """The order of a pool's lanes. The pool reports new heads and tails, and increments `version` on each change."""

    def __init__(self, lanes: Mapping[bytes, Lane], *, takes_turns: bool = False) -> None:
        self._lanes = lanes
        self._takes_turns, self._last_turn = takes_turns, 0
        self._heads: list[_HeadItem] = []
        self._tails: list[_TailItem] = []
        self._tail_serial = 0
        # Counts the changes of the pool, so that a stale reading is noticed.
        self.version = 0
        # Whether each heap is out of date and must be rebuilt on its next use.
        self._heads_outdated, self._tails_outdated = False, True
        # Whether the tails have been used since they were last rebuilt.
        self._tails_used = False

    def in_order(self, skip: Container[bytes], min_fee: int = 0) -> Iterator[Transaction]:
        """Yield executable transactions by fee and nonce, except those in `skip`, down to the fee `min_fee`.

        Raises Misuse if the pool changes during iteration.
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
                    # Add this transaction's gas to the gas ahead, which is kept in the high bits of the turn.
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
        """Register the entry as its lane's first executable one."""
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
        # Push a new item only if the tail's rank has changed. That makes its old item stale.
        if entry.tail_item is None or entry.tail_item[:2] != (is_pending(entry), entry.floor):
            heappush(self._tails, self._make_tail_item(entry))

    def _make_tail_item(self, entry: Entry) -> _TailItem:
        self._tail_serial += 1
        entry.tail_item = (is_pending(entry), entry.floor, -entry.arrival, self._tail_serial, entry)
        return entry.tail_item

    def worst(self) -> Entry | None:
        """Return the tail to evict first: queued before pending, then lowest fee, then newest."""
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
            # Evicting this entry would make the one before it the lane's tail.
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
