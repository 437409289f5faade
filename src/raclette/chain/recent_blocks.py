"""Bounded cache of the decoded transactions and receipts of recent blocks, which clients ask for most.

`Chain` adds a block when it writes the block's state to disk and drops it from the in-memory block tree.
"""

from raclette.chain.ledger import Executed
from raclette.primitives.units import MEBIBYTE

# Memory of all cached blocks: about 34,000 transfers.
BYTES_MAX = 32 * MEBIBYTE
# Approximate memory overhead of a decoded transaction with its receipt, and of a log or move (an internal transfer).
TRANSACTION_BYTES = 768
EVENT_BYTES = 384


class RecentBlocks:
    """Receipts and decoded transactions by block hash, of at most `count_max` blocks and `bytes_max` bytes."""

    def __init__(self, count_max: int, bytes_max: int = BYTES_MAX) -> None:
        self._count_max, self._bytes_max = count_max, bytes_max
        # (block, estimated bytes) by block hash, oldest first.
        self._cache: dict[bytes, tuple[Executed, int]] = {}
        self._total_bytes = 0

    def get(self, block_hash: bytes) -> Executed | None:
        """Return a cached block, or None."""
        entry = self._cache.get(block_hash)
        return None if entry is None else entry[0]

    def add(self, executed: Executed) -> None:
        """Cache a block, and evict the oldest ones beyond the limits."""
        cache = self._cache
        if executed.header.hash in cache:  # a block can be added again after a reorganisation
            return
        size = _size_of(executed)
        cache[executed.header.hash] = executed, size
        self._total_bytes += size
        while len(cache) > self._count_max or self._total_bytes > self._bytes_max:
            self._total_bytes -= cache.pop(next(iter(cache)))[1]


def _size_of(executed: Executed) -> int:
    """Estimate a block's bytes of memory. A transaction's data is held twice: raw and decoded."""
    size = sum([TRANSACTION_BYTES + 2 * len(transaction.raw) for transaction in executed.transactions])
    for receipt in executed.receipts:
        if receipt.logs or receipt.moves:
            size += EVENT_BYTES * (len(receipt.logs) + len(receipt.moves)) + sum(len(log.data) for log in receipt.logs)
    return size
