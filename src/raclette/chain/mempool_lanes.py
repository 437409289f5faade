"""The mempool's data structure: per-sender lanes with their conflict keys, totals and ranking kept consistent.

`mempool` decides what enters and leaves; this module does the bookkeeping. In a lane, the gapless nonces from
`lane.next` (the account's next nonce) up to but excluding `lane.end` are *pending*: a block could include them. The
*head* is the entry at `lane.next`, the *tail* the one with the highest nonce; `Ranking` orders heads for inclusion and
tails for eviction. A conflict key, or *claim*, names a resource that only one transaction can consume, such as a UTXO.
"""

from bisect import bisect_left, insort

from raclette.chain.ledger import Standing, Transaction
from raclette.chain.mempool_order import Entry, Lane, Ranking

# Bytes of a transaction hash that name it in a compact block (see `compact.py`).
SHORT_ID_BYTES = 8


class Lanes:
    """All lanes. A lane holds one sender's transactions by nonce; a transaction without a nonce has its own.

    Such a *loose* transaction is filed under nonce 0. Between calls, `lane.nonces` is the sorted keys of
    `lane.entries`, none is below `lane.next`, and `pending` is the sum of `lane.end - lane.next`. A lane whose next
    nonce is missing has no head, and `end == next`. A lane that becomes empty is discarded and must not be reused.
    """

    def __init__(self, *, takes_turns: bool = False) -> None:
        """Create empty lanes. With `takes_turns` (free gas), senders rank in rotation instead of by fee."""
        # By short id, in order of arrival.
        self.entries: dict[bytes, Entry] = {}
        # The lanes by `lane_key`. `ranking` shares this dict, so it must not be replaced.
        self.by_key: dict[bytes, Lane] = {}
        # The entry that holds each conflict key.
        self.claims: dict[bytes, Entry] = {}
        # [count, total bytes] of each sender's transactions that have no nonce.
        self.loose: dict[bytes, list[int]] = {}
        self.ranking = Ranking(self.by_key, takes_turns=takes_turns)
        # The total size of all raw transactions, and the number of pending ones.
        self.bytes = 0
        self.pending = 0
        self._arrivals = 0  # counts insertions, to number the entries in order of arrival

    def insert(self, transaction: Transaction, standing: Standing, now_ns: int, fee: int) -> None:
        """Add a transaction. The caller ensures that its short id, nonce and conflict keys are free.

        `fee` is its price in the next block, which ranks it. `standing` is the ledger's report of its cost to the
        sender and of the sender's next nonce. Only a new lane takes that nonce; for others, call `set_next_nonce`
        first.
        """
        key, nonce, size = lane_key(transaction), transaction.nonce or 0, len(transaction.raw)
        ranking, cost = self.ranking, standing.cost
        lane = self.by_key.get(key)
        if lane is None:
            lane = self.by_key[key] = Lane(key, standing.next_nonce or 0)
        self._arrivals += 1
        ranking.version += 1  # lets a running iteration over the ranking notice the change
        entry = Entry(transaction, lane, self._arrivals, now_ns, cost, fee)
        self.entries[transaction.hash[:SHORT_ID_BYTES]] = lane.entries[nonce] = entry
        self.bytes += size
        lane.bytes += size
        lane.cost += cost
        if transaction.nonce is None:
            totals = self.loose.setdefault(transaction.sender, [0, 0])
            totals[0] += 1
            totals[1] += size
        for claim in transaction.conflicts:
            self.claims[claim] = entry
        # A new tail can make only itself pending. A lower nonce may close a gap, and make later ones pending too.
        if not lane.nonces or nonce > lane.nonces[-1]:
            lane.nonces.append(nonce)
            if nonce == lane.end:
                lane.end += 1
                self.pending += 1
        else:
            insort(lane.nonces, nonce)
            if nonce == lane.end:
                self._extend_pending(lane)
        # `rank_head` enters a new head into the inclusion order. `rank_tail` updates the lane's rank for eviction,
        # which depends on the fees from the given nonce upwards.
        if nonce == lane.next:
            ranking.rank_head(entry)
        ranking.rank_tail(lane, nonce)

    def remove(self, entry: Entry) -> None:
        """Remove an entry. Later nonces of its lane stop being pending. The ranking's heaps drop it lazily."""
        transaction, lane = entry.transaction, entry.lane
        nonce = transaction.nonce or 0
        del lane.nonces[bisect_left(lane.nonces, nonce)]
        if lane.next <= nonce < lane.end:
            self.pending -= lane.end - nonce
            lane.end = nonce
        self._forget(entry, nonce)
        # Re-rank from the entries above the removed one. This does nothing for an empty lane.
        self.ranking.rank_tail(lane, nonce + 1)
        if not lane.nonces:
            del self.by_key[lane.key]

    def set_next_nonce(self, lane: Lane, next_nonce: int) -> None:
        """Set the next nonce (a reorganisation may lower it), remove lower nonces and recompute the pending range."""
        used_count = bisect_left(lane.nonces, next_nonce)
        self.pending -= lane.end - lane.next
        for nonce in lane.nonces[:used_count]:
            self._forget(lane.entries[nonce], nonce)
        del lane.nonces[:used_count]
        moved_up = next_nonce > lane.next
        lane.next = next_nonce
        # If the next nonce rose within the pending range, the range keeps its end. Otherwise search for the end anew.
        if moved_up and lane.end >= next_nonce:
            self.pending += lane.end - next_nonce
        else:
            lane.end = next_nonce
            self._extend_pending(lane)
        if not lane.nonces:
            self.by_key.pop(lane.key, None)
            return
        self.ranking.rank_tail(lane, lane.nonces[0])
        head = lane.entries.get(next_nonce)
        if head is not None:
            self.ranking.rank_head(head)

    def drop(self, lane: Lane) -> None:
        """Remove a sender's whole lane. `set_next_nonce` could do that too, but takes twice as long.

        Not for the lane of a loose transaction, since `loose` is not updated.
        """
        del self.by_key[lane.key]
        self.pending -= lane.end - lane.next
        self.bytes -= lane.bytes
        while lane.entries:
            _, entry = lane.entries.popitem()
            entry.gone = True  # the ranking's heaps still hold the entry, and will skip it
            self.ranking.version += 1
            del self.entries[entry.transaction.hash[:SHORT_ID_BYTES]]
            for claim in entry.transaction.conflicts:
                if self.claims.get(claim) is entry:
                    del self.claims[claim]

    def _forget(self, entry: Entry, nonce: int) -> None:
        """Remove an entry from the maps and totals. The caller updates `lane.nonces` and the pending range."""
        transaction, lane = entry.transaction, entry.lane
        size = len(transaction.raw)
        entry.gone = True
        self.ranking.version += 1
        self.bytes -= size
        lane.bytes -= size
        lane.cost -= entry.cost
        del lane.entries[nonce]
        del self.entries[transaction.hash[:SHORT_ID_BYTES]]
        if transaction.nonce is None:
            totals = self.loose[transaction.sender]
            totals[0] -= 1
            totals[1] -= size
            if not totals[0]:
                del self.loose[transaction.sender]
        for claim in transaction.conflicts:
            if self.claims.get(claim) is entry:
                del self.claims[claim]

    def _extend_pending(self, lane: Lane) -> None:
        """Extend the lane's pending range up to its next nonce gap."""
        end = lane.end
        entries = lane.entries
        while end in entries:
            end += 1
        self.pending += end - lane.end
        lane.end = end


def lane_key(transaction: Transaction) -> bytes:
    """Return the key of the transaction's lane."""
    return transaction.hash if transaction.nonce is None else transaction.sender
