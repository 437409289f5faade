"""Bounded cache of the last blocks that left the tree for the base: clients mostly ask for the newest blocks."""

from raclette.chain.ledger import Executed
from raclette.primitives.units import MEBIBYTE

# Memory of all cached blocks: about 34,000 transfers.
BYTES_MAX = 32 * MEBIBYTE
# Approximate bytes of memory, beside their data, of a decoded transaction with its receipt, and of a log or move.
TRANSACTION_BYTES = 768
EVENT_BYTES = 384


class RecentBlocks:
    """Receipts and decoded transactions by block hash, of at most `count_max` blocks and `bytes_max` bytes."""

    def __init__(self, count_max: int, bytes_max: int = BYTES_MAX) -> None:
        self._count_max, self._bytes_max = count_max, bytes_max
        # With their sizes, oldest first.
        self._kept: dict[bytes, tuple[Executed, int]] = {}
        self._bytes = 0

    def get(self, block_hash: bytes) -> Executed | None:
        """Return a cached block, or None."""
        found = self._kept.get(block_hash)
        return None if found is None else found[0]

    def add(self, executed: Executed) -> None:
        """Cache a block, and evict the oldest ones beyond the limits."""
        kept = self._kept
        if executed.header.hash in kept:  # it settles again after a reorganisation
            return
        size = _size_of(executed)
        kept[executed.header.hash] = executed, size
        self._bytes += size
        while len(kept) > self._count_max or self._bytes > self._bytes_max:
            self._bytes -= kept.pop(next(iter(kept)))[1]


def _size_of(executed: Executed) -> int:
    """Estimate a block's bytes of memory. A transaction's data is held twice: raw and decoded."""
    size = sum([TRANSACTION_BYTES + 2 * len(transaction.raw) for transaction in executed.transactions])
    for receipt in executed.receipts:
        if receipt.logs or receipt.moves:
            size += EVENT_BYTES * (len(receipt.logs) + len(receipt.moves)) + sum(len(log.data) for log in receipt.logs)
    return size
