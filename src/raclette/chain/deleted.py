"""Blocks that `Chain.remove_idle` has deleted from the store, kept in memory for reading only.

Filters and subscriptions walk a reverted branch to find the common ancestor and to report removed logs.
"""

from collections.abc import Iterable
from itertools import islice

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.receipt import Receipt

# More than a governor's vote of 50,400 blocks; some 50 MB of empty ones.
DELETED_BLOCKS_MAX = 65_536


class DeletedBlocks:
    """The most recently deleted blocks by hash: an empty one as its header's RLP, any other with its receipts."""

    def __init__(self) -> None:
        self._kept: dict[bytes, bytes | tuple[Block, tuple[Receipt, ...]]] = {}

    def add(self, blocks: Iterable[tuple[bytes, bytes | tuple[Block, tuple[Receipt, ...]]]]) -> None:
        """Add blocks and evict the oldest beyond `DELETED_BLOCKS_MAX`."""
        for block_hash, kept in blocks:
            self._kept.pop(block_hash, None)
            self._kept[block_hash] = kept
        for block_hash in list(islice(self._kept, max(0, len(self._kept) - DELETED_BLOCKS_MAX))):
            del self._kept[block_hash]

    def block(self, block_hash: bytes) -> Block | None:
        """Return the block, or None if it is not kept."""
        kept = self._kept.get(block_hash)
        return Block(Header.decode(kept)) if isinstance(kept, bytes) else None if kept is None else kept[0]

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        """Return the block's receipts, or None if it is not kept."""
        kept = self._kept.get(block_hash)
        return () if isinstance(kept, bytes) else None if kept is None else kept[1]
