"""The bodies of proposals that a bridge has relayed (`vote_relay`), although its engine has not stored them.

A relayed proposal names its transactions by short ids, and a receiver that lacks some asks the bridge. The bridge's
engine may only have buffered the proposal, or have ignored it, so the bridge keeps the body here. A proposal for which
there is no room is not relayed. Each author has its own room, so a Byzantine one displaces no honest proposal.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.node.consensus.relayed_votes import REPEAT_AFTER

# The room of one author. An honest one has a few proposals in flight, which leave it once the engine stores them.
BLOCKS_PER_AUTHOR_MAX = 8
BYTES_PER_AUTHOR_MAX = 2 * BLOCK_BYTES_MAX


class _Kept(NamedTuple):
    block: Block
    size: int  # bytes of its transactions
    until: int  # the time (ns) from which it may be discarded; a later repetition counts as a new message


class RelayedBlocks:
    """Recently relayed blocks, by author."""

    def __init__(self) -> None:
        self._by_author: dict[bytes, list[_Kept]] = {}

    def get(self, block_hash: bytes) -> Block | None:
        """Return a kept block, or None."""
        blocks = (one.block for kept in self._by_author.values() for one in kept)
        return next((block for block in blocks if block.hash == block_hash), None)

    def keep(self, now: int, author: bytes, block: Block, is_stored: Callable[[bytes], bool]) -> bool:
        """Keep a block; return False if its author has no room. Blocks that are stored elsewhere make room.

        A block that is proposed again takes room again, since each copy makes the receivers ask for its body.
        """
        earlier = self._by_author.pop(author, [])
        self._by_author = {
            other: kept for other, kept in self._by_author.items() if any(now < one.until for one in kept)
        }
        kept = [one for one in earlier if now < one.until and not is_stored(one.block.hash)]
        size = sum(map(len, block.transactions))
        bytes_left = BYTES_PER_AUTHOR_MAX - sum(one.size for one in kept)
        has_room = len(kept) < BLOCKS_PER_AUTHOR_MAX and size <= bytes_left
        if has_room:
            kept.append(_Kept(block, size, now + REPEAT_AFTER))
        self._by_author[author] = kept
        return has_room
