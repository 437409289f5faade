"""Buffer for proved log blocks that await their parents or more of the snail chain.

The *log* is the chain that hybrid committees order, and a block's *proof* is its committee's signatures. Checking them
needs the proof-of-work *snail chain*, which elects the committees. HYB-n are rules of spec/hybrid.md.
"""

from collections import Counter
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.protocols.hybrid.records import Proof

# Most blocks in the buffer: in total, and from one peer.
HELD_MAX = 64
HELD_PER_PEER = 8


class Held(NamedTuple):
    """A block that cannot be judged yet, and the peer that sent it."""

    peer: bytes
    block: Block
    proof: Proof


class HeldBlocks(dict[bytes, Held]):
    """Held blocks by hash."""

    def add(self, peer: bytes, block: Block, proof: Proof) -> bool:
        """Hold the block if there is room for this peer; return whether it is held."""
        if block.hash not in self and self._make_room(peer):
            self[block.hash] = Held(peer, block, proof)
        return block.hash in self

    def lowest(self) -> Held | None:
        """Return the held block with the lowest number."""
        return min(self.values(), key=lambda held: (held.block.number, held.block.hash), default=None)

    def in_order(self) -> list[Held]:
        """Return all, lowest first."""
        return sorted(self.values(), key=lambda held: (held.block.number, held.block.hash))

    def _make_room(self, peer: bytes) -> bool:
        """Return whether `peer` may add a block (HYB-24).

        If the buffer is full, evict the highest block of the peer that has the most blocks in it, provided that this
        peer has at least two more than `peer`.
        """
        counts = Counter(held.peer for held in self.values())
        if counts[peer] >= HELD_PER_PEER or len(self) < HELD_MAX:
            return counts[peer] < HELD_PER_PEER
        top_sender = max(counts, key=lambda other: (counts[other], other))
        if counts[top_sender] <= counts[peer] + 1:
            return False
        evictable = [held.block for held in self.values() if held.peer == top_sender]
        del self[max(evictable, key=lambda block: (block.number, block.hash)).hash]
        return True
