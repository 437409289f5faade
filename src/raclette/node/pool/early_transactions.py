"""Relayed transactions that the mempool has refused, but may accept soon (REP-13 in spec/repetition.md).

An honest peer's transaction is *early* if it has overtaken its *parent* (a transaction that it depends on), or the
block that brings its money or makes room in the pool. The peer does not send it again for ten seconds, so the
transaction handler keeps it here. It is filed under its *cause*: the parent's hash, or else its own sender. It is
retried when a transaction with that hash or sender arrives, and at a new head. A periodic *sweep* drops stale ones.

A refusal does not show whether a transaction is early or worthless, so memory and costly retries are both bounded.
Validators have priority, and then the peers with the fewest kept bytes. A transaction that Byzantine peers still crowd
out must wait until it is sent again.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from raclette.chain.ledger import Transaction
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

# The limit on the bytes of all kept transactions. Each counts as at least ITEM_BYTES_MIN, for its decoded form.
BYTES_MAX, ITEM_BYTES_MIN = 16 * MEBIBYTE, 1 * KIBIBYTE
# The most costly attempts (see `Attempt`) in one call of `retry`: in total, and for one peer.
COSTLY_MAX, PEER_COSTLY_MAX = 32, 8
# After so many failures, a queue is retried only when its cause arrives, and no longer at each head.
QUEUE_FAILURES_MAX = 16

# Offers (peer, transaction) to the pool, and returns (cause, is costly). The cause is None if the transaction is
# *settled*: accepted, already known or refused for good. A *costly* attempt verified proofs, or checked a new
# transaction without making the pool larger.
type Attempt = Callable[[bytes, Transaction], tuple[bytes | None, bool]]


@dataclass(slots=True)
class _Queue:
    """One peer's transactions that wait for the same cause, by nonce."""

    transactions: list[Transaction] = field(default_factory=list)
    # Failed retries, and sweeps, since the queue was created or last *advanced*: a retry removed its first transaction.
    # Adding a transaction resets neither, so a peer cannot keep a stuck queue alive that way.
    failures: int = 0
    sweeps: int = 0


@dataclass(slots=True)
class _PeerBuffer:
    """One peer's queues by their cause. `hashes` and `size` always cover exactly the queued transactions."""

    queues: dict[bytes, _Queue] = field(default_factory=dict)
    hashes: set[bytes] = field(default_factory=set)
    size: int = 0

    def remove(self, cause: bytes, index: int) -> None:
        """Remove a transaction, and its queue if that was the last one: no queue in `queues` stays empty."""
        waiting = self.queues[cause].transactions
        transaction = waiting.pop(index)
        self.hashes.remove(transaction.hash)
        self.size -= max(transaction.size, ITEM_BYTES_MIN)
        if not waiting:
            del self.queues[cause]


def _has_retry_budget(peer: bytes, costly: Counter[bytes]) -> bool:
    return costly[peer] < PEER_COSTLY_MAX and costly.total() < COSTLY_MAX


class EarlyTransactions:
    """The early transactions of all peers. Each waits for a *cause*: a parent's hash, or else its sender."""

    def __init__(self, validators: Callable[[], Collection[bytes]] = tuple) -> None:
        self._validators = validators  # returns the current validators' node ids; by default none
        # By peer. Only `sweep` removes empty buffers, so `retry` can rely on them even if it causes evictions.
        self._buffers: dict[bytes, _PeerBuffer] = {}

    def __len__(self) -> int:
        return sum(len(buffer.hashes) for buffer in self._buffers.values())

    def _rank(self, peer: bytes) -> tuple[bool, int]:
        """Return a key by which the lowest peer is served first, and the highest loses its transactions first."""
        return peer not in self._validators(), self._buffers[peer].size

    def keep(self, peer: bytes, transaction: Transaction, cause: bytes) -> None:
        """Keep a refused transaction, in place of the peer's earlier one with the same cause and nonce."""
        buffer = self._buffers.setdefault(peer, _PeerBuffer())
        if transaction.hash in buffer.hashes:
            return
        waiting = buffer.queues.setdefault(cause, _Queue()).transactions
        # On a ledger without nonces, `nonce` is None, and the queue is in order of arrival.
        index = bisect_right(waiting, transaction.nonce or 0, key=lambda queued: queued.nonce or 0)
        waiting.insert(index, transaction)
        buffer.hashes.add(transaction.hash)
        buffer.size += max(transaction.size, ITEM_BYTES_MIN)
        # `bisect_right` has put the new transaction directly after the one that it replaces, if any.
        if index and transaction.nonce is not None and waiting[index - 1].nonce == transaction.nonce:
            buffer.remove(cause, index - 1)
        # Evict from the peer with the lowest priority: the last transaction of its last queue, which may be the one
        # just added. The highest nonce goes first, since the lower ones do not depend on it.
        while sum(other.size for other in self._buffers.values()) > BYTES_MAX:
            victim = self._buffers[max((one for one in self._buffers if self._buffers[one].size), key=self._rank)]
            victim.remove(next(reversed(victim.queues)), index=-1)

    def retry(self, arrived: Collection[Transaction], attempt: Attempt, *, is_new_head: bool) -> None:
        """Retry the transactions that waited for the `arrived` ones; after a new head, the others too."""
        costly: Counter[bytes] = Counter()
        # A chain of payments may have come from several peers, so each round's settled transactions count as arrived in
        # the next. They have left their queues, so the loop ends. All rounds share the budget `costly`.
        while self._buffers and (arrived or is_new_head):
            causes = dict.fromkeys(cause for parent in arrived for cause in (parent.hash, parent.sender))
            settled: list[Transaction] = []
            for peer in sorted(self._buffers, key=self._rank):
                queues = self._buffers[peer].queues
                due = [cause for cause in causes if cause in queues]
                if is_new_head:
                    due += [key for key in queues if key not in causes and queues[key].failures < QUEUE_FAILURES_MAX]
                for cause in due:
                    if not _has_retry_budget(peer, costly):
                        break
                    settled += self._retry_queue(peer, cause, attempt, costly)
            arrived, is_new_head = settled, False

    def _retry_queue(self, peer: bytes, cause: bytes, attempt: Attempt, costly: Counter[bytes]) -> list[Transaction]:
        """Retry a queue in nonce order until a transaction still has the same cause; return those no longer early."""
        buffer, settled = self._buffers[peer], []
        # Look the queue up each time: `remove`, or an eviction by `keep`, may have deleted it.
        while _has_retry_budget(peer, costly) and (queue := buffer.queues.get(cause)):
            transaction = queue.transactions[0]
            new_cause, is_costly = attempt(peer, transaction)
            costly[peer] += is_costly
            if new_cause == cause:
                queue.failures += 1
                buffer.queues[cause] = buffer.queues.pop(cause)  # the other queues come first next time
                break
            queue.failures = queue.sweeps = 0
            buffer.remove(cause, index=0)
            if new_cause is None:
                settled.append(transaction)
            else:
                self.keep(peer, transaction, new_cause)
        return settled

    def sweep(self) -> None:
        """Drop the queues that have not advanced since the previous sweep. Their peers send such transactions again."""
        for buffer in self._buffers.values():
            for cause, queue in list(buffer.queues.items()):
                queue.sweeps += 1
                # Sweeps are ten seconds apart. The first may come just after `keep`, so only the second drops.
                while queue.sweeps > 1 and queue.transactions:
                    buffer.remove(cause, index=-1)
        self._buffers = {peer: buffer for peer, buffer in self._buffers.items() if buffer.queues}
