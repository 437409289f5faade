"""Relayed transactions that the mempool has refused, but may accept soon (REP-13).

An honest peer's transaction is *early* if it has overtaken its parent, or the block that brings its money or makes room
in the pool. The peer does not send it again for ten seconds, so this node keeps it and retries it.

A refusal does not show whether a transaction is early or worthless, so memory and failed retries are both bounded. The
peer with the most kept transactions loses them first and is served last, so a flood harms only its sender.
"""

from bisect import insort
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from raclette.chain.ledger import Transaction
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

# The bytes of all kept transactions. Each counts as at least its decoded form, so there are at most 16,384.
BYTES_MAX, ITEM_BYTES_MIN = 16 * MEBIBYTE, 1 * KIBIBYTE
# A call of `retry` ends after so many failures; one peer's turn ends after the second number.
FAILURES_MAX, PEER_FAILURES_MAX = 32, 8
# After so many failures, a queue is retried only when its cause arrives, and no longer at each head.
QUEUE_FAILURES_MAX = 16


@dataclass(slots=True)
class _Queue:
    """One peer's transactions that wait for the same cause, by nonce."""

    transactions: list[Transaction] = field(default_factory=list)
    # Failed retries and sweeps since a transaction last left the queue.
    failures: int = 0
    sweeps: int = 0


@dataclass(slots=True)
class _Share:
    """One peer's queues by their cause. `hashes` and `size` always cover exactly the queued transactions."""

    queues: dict[bytes, _Queue] = field(default_factory=dict)
    hashes: set[bytes] = field(default_factory=set)
    size: int = 0

    def remove(self, cause: bytes, index: int) -> None:
        waiting = self.queues[cause].transactions
        transaction = waiting.pop(index)
        self.hashes.remove(transaction.hash)
        self.size -= max(transaction.size, ITEM_BYTES_MIN)
        if not waiting:
            del self.queues[cause]


class EarlyTransactions:
    """The early transactions of all peers. Each waits for a *cause*: a parent's hash, or else its sender."""

    def __init__(self) -> None:
        self._shares: dict[bytes, _Share] = {}

    def __len__(self) -> int:
        return sum(len(share.hashes) for share in self._shares.values())

    def keep(self, peer: bytes, transaction: Transaction, cause: bytes) -> None:
        """Keep a refused transaction. At the limit, the largest share loses its last ones."""
        share = self._shares.setdefault(peer, _Share())
        if transaction.hash in share.hashes:
            return
        insort(share.queues.setdefault(cause, _Queue()).transactions, transaction, key=lambda one: one.nonce or 0)
        share.hashes.add(transaction.hash)
        share.size += max(transaction.size, ITEM_BYTES_MIN)
        while sum(one.size for one in self._shares.values()) > BYTES_MAX:
            largest = max(self._shares.values(), key=lambda one: one.size)
            largest.remove(next(reversed(largest.queues)), index=-1)

    def retry(
        self,
        arrived: Collection[Transaction],
        attempt: Callable[[bytes, Transaction], bytes | None],
        *,
        is_new_head: bool,
    ) -> None:
        """Retry the transactions that waited for the `arrived` ones; after a new head, the others too.

        `attempt(peer, transaction)` offers one to the pool, and returns its present cause if it is still early.
        """
        causes = dict.fromkeys(cause for one in arrived for cause in (one.hash, one.sender))
        failures = 0
        for peer, share in sorted(self._shares.items(), key=lambda item: item[1].size):
            due = [cause for cause in causes if cause in share.queues]
            if is_new_head:
                others = (cause for cause, queue in share.queues.items() if queue.failures < QUEUE_FAILURES_MAX)
                due += [cause for cause in others if cause not in causes]
            limit = min(FAILURES_MAX, failures + PEER_FAILURES_MAX)
            for cause in due:  # grows by the children of each settled transaction
                while failures < limit and (queue := share.queues.get(cause)):
                    transaction = queue.transactions[0]
                    new_cause = attempt(peer, transaction)
                    failures += new_cause is not None
                    if new_cause == cause:
                        queue.failures += 1
                        share.queues[cause] = share.queues.pop(cause)  # the other queues come first next time
                        break
                    queue.failures = queue.sweeps = 0
                    share.remove(cause, index=0)
                    if new_cause is None:
                        due.append(transaction.hash)
                    else:
                        self.keep(peer, transaction, new_cause)

    def sweep(self) -> None:
        """Forget the queues that have not advanced since the sweep before. Their peers have repeated them by now."""
        for share in self._shares.values():
            for cause, queue in list(share.queues.items()):
                queue.sweeps += 1
                while queue.sweeps > 1 and queue.transactions:
                    share.remove(cause, index=-1)
        self._shares = {peer: share for peer, share in self._shares.items() if share.queues}
