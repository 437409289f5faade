"""Bounded buffers for blocks that cannot be validated yet: orphans and future-dated blocks.

The engine has one `WaitingRoom` for each kind:

- An *orphan* lacks its parent. `take_children` releases it when the parent has been accepted.
- An *early* block is dated too far ahead of our clock. The engine sets a timer by `earliest`, and calls `take_until`
  when it fires. If that block was evicted meanwhile, the call finds nothing and the timer is set for the next.

Both evict the first arrival first. That is safe: the block is not marked invalid, and can be fetched again. The engine
checks the proof of work before `put`; without the parent, it can demand only the chain's minimum difficulty.
"""

from collections.abc import Iterator
from typing import NamedTuple

from raclette.chain.block import Block

# An honest node is rarely more than a few blocks out of order; block sync fills longer gaps.
ORPHANS_MAX = 64
# Clocks differ by seconds; a handful of blocks per node can be early at once.
EARLY_MAX = 16
# Total bytes per buffer: eight full blocks.
WAITING_BYTES_MAX = 16 * 1024 * 1024
# The engine drops an early block that would have to wait longer than this, which clock skew does not explain.
EARLY_SECONDS_MAX = 600


class Waiting(NamedTuple):
    """A buffered block and the peer that delivered it (None: this node)."""

    block: Block
    peer: bytes | None


class WaitingRoom:
    """Blocks by hash in order of arrival, bounded in number and bytes."""

    __slots__ = ("_blocks", "_bytes", "_bytes_max", "_count_max")

    def __init__(self, count_max: int, bytes_max: int = WAITING_BYTES_MAX) -> None:
        self._count_max = count_max
        self._bytes_max = bytes_max
        self._blocks: dict[bytes, Waiting] = {}
        self._bytes = 0  # always the sum of `_size` over `_blocks`, so remove blocks only through `take`

    def __len__(self) -> int:
        return len(self._blocks)

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._blocks

    def __iter__(self) -> Iterator[bytes]:
        """Iterate over the hashes in order of arrival."""
        return iter(self._blocks)

    def get(self, block_hash: bytes) -> Waiting | None:
        """Return a buffered block without removing it."""
        return self._blocks.get(block_hash)

    def put(self, block: Block, peer: bytes | None) -> None:
        """Buffer a block, evicting the oldest as needed. Ignores a block larger than the buffer.

        Such a block would evict all others and then itself. A duplicate keeps its first peer and its place in line.
        """
        if block.hash in self._blocks or _size(block) > self._bytes_max:
            return
        self._blocks[block.hash] = Waiting(block, peer)
        self._bytes += _size(block)
        while len(self._blocks) > self._count_max or self._bytes > self._bytes_max:
            self.take(next(iter(self._blocks)))

    def take(self, block_hash: bytes) -> Waiting | None:
        """Remove and return a buffered block; None if it is not buffered."""
        waiting = self._blocks.pop(block_hash, None)
        if waiting is not None:
            self._bytes -= _size(waiting.block)
        return waiting

    def take_children(self, parent_hash: bytes) -> list[Waiting]:
        """Remove and return the blocks on `parent_hash`, in order of arrival."""
        return self._take_all([key for key, value in self._blocks.items() if value.block.parent_hash == parent_hash])

    def take_until(self, timestamp: int) -> list[Waiting]:
        """Remove and return the blocks whose time (s) is at most `timestamp`, in order of arrival."""
        return self._take_all([key for key, value in self._blocks.items() if value.block.header.timestamp <= timestamp])

    def earliest(self) -> int | None:
        """Return the lowest header timestamp (s), which need not be the first arrival's; None if the room is empty."""
        return min((waiting.block.header.timestamp for waiting in self._blocks.values()), default=None)

    def _take_all(self, hashes: list[bytes]) -> list[Waiting]:
        return [waiting for key in hashes if (waiting := self.take(key)) is not None]


def _size(block: Block) -> int:
    return len(block.encoded_body) + len(block.header.encoded)
