"""Mempool transactions that depend on unconfirmed ones, such as payments from unconfirmed change.

A ledger without nonces, such as one of UTXOs, rejects such a transaction with the error `Early`, whose `needs` are the
hashes of the dependencies. The transaction is held while all of them are in the pool, and retried when one leaves. In a
series of dependent payments, each block thus confirms one, and the series can return to the pool after a
reorganisation.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from raclette.chain.ledger import Early, Transaction
from raclette.primitives.errors import Refused


class _Waiter(NamedTuple):
    """A held transaction, the hashes of its dependencies, and its time of arrival in nanoseconds."""

    transaction: Transaction
    needs: tuple[bytes, ...]
    since: int


class DependentTransactions:
    """The held transactions, in the order of the calls of `hold`. None of them is executable.

    *Pooled* (`is_pooled`) means anywhere in the mempool, held ones included, so one may wait for another. Removing a
    transaction leaves those that depend on it here until the next `take_ready`.
    """

    def __init__(self, count_max: int, sender_count_max: int) -> None:
        self._count_max = count_max
        self._sender_count_max = sender_count_max
        # By transaction hash. Only `hold` and `_drop` change it, and they keep the two totals below in step.
        self.waiters: dict[bytes, _Waiter] = {}
        # Number of held transactions by sender; a sender with none has no entry.
        self._count_by_sender: dict[bytes, int] = {}
        # Total size of the raw transactions. The mempool checks its limit on bytes before it calls `hold`.
        self.bytes = 0

    def __len__(self) -> int:
        return len(self.waiters)

    def __contains__(self, transaction_hash: bytes) -> bool:
        return transaction_hash in self.waiters

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.waiters)

    def get(self, transaction_hash: bytes) -> Transaction | None:
        waiter = self.waiters.get(transaction_hash)
        return None if waiter is None else waiter.transaction

    def hold(self, transaction: Transaction, early: Early, is_pooled: Callable[[bytes], bool], arrived_ns: int) -> None:
        """Hold a transaction that the ledger rejected with `early`, if all its dependencies are in the pool.

        It must not be held already, or it would be counted twice; `Mempool.add` refuses duplicates first. Raises
        `early` if a dependency is missing, or Refused at a limit.
        """
        # Without dependencies, `take_ready` would never release it.
        if not early.needs or not all(map(is_pooled, early.needs)):
            raise early
        if self._count_by_sender.get(transaction.sender, 0) >= self._sender_count_max:
            raise Refused("account-limit", f"account limit exceeded: {self._sender_count_max} txs wait for others")
        if len(self.waiters) >= self._count_max:
            raise Refused("pool-full", "txpool is full")
        self.waiters[transaction.hash] = _Waiter(transaction, early.needs, arrived_ns)
        self._count_by_sender[transaction.sender] = self._count_by_sender.get(transaction.sender, 0) + 1
        self.bytes += transaction.size

    def take_ready(self, is_pooled: Callable[[bytes], bool]) -> list[tuple[Transaction, int]]:
        """Remove and return, with arrival times, the transactions with a dependency that has left the pool.

        They are ready for a retry, but need not be valid: the dependency may have been dropped instead of confirmed.
        The mempool adds each anew with its old arrival time, and repeats the call, since a refusal may release more.
        """
        ready = [waiter for waiter in self.waiters.values() if not all(map(is_pooled, waiter.needs))]
        self._drop(ready)
        return [(waiter.transaction, waiter.since) for waiter in ready]

    def discard(self, transaction_hash: bytes) -> Transaction | None:
        """Remove and return a transaction, or None."""
        waiter = self.waiters.get(transaction_hash)
        if waiter is None:
            return None
        self._drop([waiter])
        return waiter.transaction

    def expire(self, cutoff_ns: int) -> list[Transaction]:
        """Remove and return the transactions that arrived before `cutoff_ns`."""
        # Scan them all: one that is held again goes last but keeps its time, so the order is not by age.
        old = [waiter for waiter in self.waiters.values() if waiter.since < cutoff_ns]
        self._drop(old)
        return [waiter.transaction for waiter in old]

    def _drop(self, waiters: Iterable[_Waiter]) -> None:
        for waiter in waiters:
            transaction = waiter.transaction
            del self.waiters[transaction.hash]
            self.bytes -= transaction.size
            self._count_by_sender[transaction.sender] -= 1
            if not self._count_by_sender[transaction.sender]:
                del self._count_by_sender[transaction.sender]
