"""Durable record of the transactions that this node accepted from clients, kept until a block includes them.

The record is written before the hash is returned, and removed when the transaction is included, invalid or too old.
Until then it is republished with back-off up to a minute, and soon after a link comes up. After a reorganisation every
node that had a removed block records its transactions, since their origin is unknown.

Such a record is a *promise*: the node keeps trying the transaction even after a crash or an eviction from the mempool.
Its row in table OUTBOX maps PREFIX and the hash to a timestamp and the raw transaction. `transactions.py` does the
sending, and supplies `now`, in nanoseconds of its *ageing clock*. That clock stands still while the node has neither
links nor new blocks, so isolation uses up no promise's lifetime.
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
# The longest wait between republications. They go on because a peer that was behind, or had a full pool, may accept the
# transaction later. Sending a full pool once in this time takes a few percent of a slow link.
WAIT_MAX = 1 * MINUTE
# A promise expires at this age, like a transaction in the mempool.
AGE_MAX = 3 * HOUR
# The limit on promises, which `transactions.py` applies. It is twice a mempool's capacity, and takes 10 MB of memory.
PROMISES_MAX = 20_000
TIME_BYTES = 8


class _Promise:
    """When a promise was made or reloaded (`since`), its back-off (`wait`), and its next republication (`due`)."""

    __slots__ = ("due", "since", "wait")

    def __init__(self, now: int) -> None:
        self.since = now
        self.wait = FIRST_WAIT
        self.due = now + FIRST_WAIT


class PromisedTransactions:
    """The promised transactions, in order of acceptance.

    Call `recover` first. From then on `_promises`, keyed by hash, has exactly one entry for each stored row. Only the
    row has the transaction's bytes, and only the entry has its age and back-off, which a restart therefore resets.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._promises: dict[bytes, _Promise] = {}
        # The newest row's timestamp, or -1. Timestamps only order the rows for `recover`, and measure no age. They rise
        # strictly, even if the clock goes back.
        self._last_timestamp = -1

    def __len__(self) -> int:
        return len(self._promises)

    def __contains__(self, transaction_hash: bytes) -> bool:
        return transaction_hash in self._promises

    def hashes(self) -> tuple[bytes, ...]:
        """Return the hashes of all promised transactions."""
        return tuple(self._promises)

    def recover(self, now: int) -> list[bytes]:
        """Load and return the raw transactions promised before a restart, in order. Raises StoreDamaged."""
        # Each row is (timestamp, raw transaction, hash).
        rows: list[tuple[int, bytes, bytes]] = []
        # "0" is the byte after "/", so the scan covers exactly the keys with PREFIX.
        for key, value in self._store.scan(Table.OUTBOX, PREFIX, PREFIX[:-1] + b"0"):
            raw = value[TIME_BYTES:]
            if keccak256(raw) != key[len(PREFIX) :]:
                raise StoreDamaged(f"table outbox, key {key.hex()}: the transaction has another hash")
            rows.append((int.from_bytes(value[:TIME_BYTES], "big"), raw, key[len(PREFIX) :]))
        rows.sort()
        if rows:
            self._last_timestamp, _, _ = rows[-1]
        self._promises |= {transaction_hash: _Promise(now) for _, _, transaction_hash in rows}
        return [raw for _, raw, _ in rows]

    def keep(self, transaction: Transaction, now: int) -> None:
        """Record a transaction; it is durable once the store is next synced to disk."""
        self.keep_all((transaction,), now)

    def keep_all(self, transactions: Iterable[Transaction], now: int) -> None:
        """Record several transactions in order, in one write. One that is promised already starts to age anew."""
        batch = Batch()
        for stamp, transaction in enumerate(transactions, max(now, self._last_timestamp + 1)):
            self._last_timestamp = stamp
            batch.put(Table.OUTBOX, PREFIX + transaction.hash, stamp.to_bytes(TIME_BYTES, "big") + transaction.raw)
            self._promises[transaction.hash] = _Promise(now)
        if len(batch):
            self._store.write(batch)

    def raw(self, transaction_hash: bytes) -> bytes | None:
        """Return a transaction's bytes from the store; None if it is not promised."""
        row = self._store.get(Table.OUTBOX, PREFIX + transaction_hash)
        return None if row is None else row[TIME_BYTES:]

    def settle(self, hashes: Iterable[bytes]) -> None:
        """End the promises of included, invalid, replaced or expired transactions. Unknown hashes are ignored."""
        batch = Batch()
        for transaction_hash in hashes:
            if self._promises.pop(transaction_hash, None) is not None:
                batch.delete(Table.OUTBOX, PREFIX + transaction_hash)
        if len(batch):
            self._store.write(batch)

    def linked(self, now: int) -> None:
        """Reset the back-off because a new peer has connected."""
        for promise in self._promises.values():
            promise.wait = FIRST_WAIT
            # Never postpone it, or frequent new links would prevent republication.
            promise.due = min(promise.due, now + FIRST_WAIT)

    def expired(self, now: int) -> list[bytes]:
        """Return the hashes of the promises older than AGE_MAX. Read their `raw` before `due`, which deletes them."""
        return [tx_hash for tx_hash, promise in self._promises.items() if now - promise.since > AGE_MAX]

    def due(self, now: int) -> list[bytes]:
        """Remove expired promises; return the hashes to republish now, and schedule their next republication."""
        self.settle(self.expired(now))
        due: list[bytes] = []
        for tx_hash, promise in self._promises.items():
            if promise.due <= now:
                promise.wait = min(2 * promise.wait, WAIT_MAX)
                promise.due = now + promise.wait
                due.append(tx_hash)
        return due
