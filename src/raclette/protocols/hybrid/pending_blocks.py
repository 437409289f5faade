"""Buffer for proved log blocks that await their parents or more of the snail chain."""

from collections import Counter
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.protocols.hybrid.records import Proof

# Blocks held, of all peers and of each.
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
        """Return whether `peer` may add a block. If full, evict the highest of a peer that holds more (HYB-24)."""
        places = Counter(held.peer for held in self.values())
        if places[peer] >= HELD_PER_PEER or len(self) < HELD_MAX:
            return places[peer] < HELD_PER_PEER
        greedy = max(places, key=lambda other: (places[other], other))
        if places[greedy] <= places[peer] + 1:
            return False
        given_up = [held.block for held in self.values() if held.peer == greedy]
        del self[max(given_up, key=lambda block: (block.number, block.hash)).hash]
        return True
