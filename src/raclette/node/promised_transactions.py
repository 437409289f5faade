"""Transactions that this node has promised a client to deliver: kept on disk until a block has them.

The promise is made when the hash is returned, so the record is written before. It is fulfilled by a block that contains
the transaction; it lapses when the transaction becomes impossible or too old. Until then it is published again, after
twice as long each time up to a minute, and soon after a link has returned. If the block leaves the head's branch, every
node that had it promises what was in it: nobody remembers whose promise that was.
"""

from collections.abc import Iterable

from raclette.chain.ledger import Transaction
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import HOUR, MINUTE, SECOND
from raclette.store.contract import Batch, Store, Table

PREFIX = b"transaction/"
# First wait before a transaction is published again: longer than a healthy network needs to decide.
FIRST_WAIT = 10 * SECOND
# Longest wait. Whoever had no use for a transaction (it was behind, or its pool full) may have one now without any link
# having changed; and a full pool sent once in this time is a few hundredths of a slow link.
WAIT_MAX = 1 * MINUTE
# A promise lapses after this, like the mempool's own memory.
AGE_MAX = 3 * HOUR
# Promises kept, in the pool or not: twice what a pool holds, 10 MB of memory.
PLEDGES_MAX = 20_000
TIME_BYTES = 8


class _Pledge:
    __slots__ = ("due", "since", "wait")

    def __init__(self, now: int) -> None:
        self.since = now
        self.wait = FIRST_WAIT
        self.due = now + FIRST_WAIT


class Pledges:
    """What is promised, in the order of the promises."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._open: dict[bytes, _Pledge] = {}

    def __len__(self) -> int:
        return len(self._open)

    def __contains__(self, transaction_hash: bytes) -> bool:
        return transaction_hash in self._open

    def hashes(self) -> tuple[bytes, ...]:
        """All that is promised."""
        return tuple(self._open)

    def recover(self, now: int) -> list[bytes]:
        """Raw transactions promised before a restart, in the order of their promises. Raises StoreDamaged."""
        kept: list[tuple[int, bytes, bytes]] = []
        for key, value in self._store.scan(Table.OUTBOX, PREFIX, PREFIX[:-1] + b"0"):
            raw = value[TIME_BYTES:]
            if keccak256(raw) != key[len(PREFIX) :]:
                raise StoreDamaged(f"table outbox, key {key.hex()}: the transaction has another hash")
            kept.append((int.from_bytes(value[:TIME_BYTES], "big"), raw, key[len(PREFIX) :]))
        kept.sort()
        self._open |= {transaction_hash: _Pledge(now) for _, _, transaction_hash in kept}
        return [raw for _, raw, _ in kept]

    def keep(self, transaction: Transaction, now: int) -> None:
        """Promise it: written when this returns, durable behind the next barrier."""
        self.keep_all((transaction,), now)

    def keep_all(self, transactions: Iterable[Transaction], now: int) -> None:
        """The same for several, one after the other."""
        batch = Batch()
        for since, transaction in enumerate(transactions, now):
            batch.put(Table.OUTBOX, PREFIX + transaction.hash, since.to_bytes(TIME_BYTES, "big") + transaction.raw)
            self._open[transaction.hash] = _Pledge(now)
        if len(batch):
            self._store.write(batch)

    def raw(self, transaction_hash: bytes) -> bytes | None:
        """A promised transaction, as it was kept."""
        kept = self._store.get(Table.OUTBOX, PREFIX + transaction_hash)
        return None if kept is None else kept[TIME_BYTES:]

    def settle(self, hashes: Iterable[bytes]) -> None:
        """These are in a block, or have become impossible."""
        batch = Batch()
        for transaction_hash in hashes:
            if self._open.pop(transaction_hash, None) is not None:
                batch.delete(Table.OUTBOX, PREFIX + transaction_hash)
        if len(batch):
            self._store.write(batch)

    def linked(self, now: int) -> None:
        """Somebody new can be told: patience starts anew."""
        for pledge in self._open.values():
            pledge.wait = FIRST_WAIT
            pledge.due = min(pledge.due, now + FIRST_WAIT)

    def lapse(self, now: int) -> list[bytes]:
        """Give up what is too old; which those are."""
        lapsed = [item for item, pledge in self._open.items() if now - pledge.since > AGE_MAX]
        self.settle(lapsed)
        return lapsed

    def due(self, now: int) -> list[bytes]:
        """What should be published again now; lapses what is too old."""
        self.lapse(now)
        due: list[bytes] = []
        for item, pledge in self._open.items():
            if pledge.due <= now:
                pledge.wait = min(2 * pledge.wait, WAIT_MAX)
                pledge.due = now + pledge.wait
                due.append(item)
        return due
