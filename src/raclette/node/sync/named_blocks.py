"""The blocks that the engine wants, listed by the peer that has *named* each as its source (RELAY-18).

A liar can name any number of blocks, so each peer has a list of its own, and the lists take turns. All peers without a
vote share one turn, since their ids are free. RELAY-n are rules of spec/relay.md.
"""

from collections.abc import Container, Iterator
from dataclasses import dataclass, field

from raclette.node.sync.limits import SyncLimits

# Stands for peers without a vote: as the key of their one turn, and as the owner of the list of those without a link.
NON_VALIDATORS = b""


@dataclass(slots=True)
class NamedBlock:
    """A wanted block, the peer that has named it, and the peers that were asked for it since."""

    hash: bytes
    owner: bytes
    asked: set[bytes] = field(default_factory=set)


@dataclass(slots=True)
class _PeerList:
    blocks: dict[bytes, NamedBlock] = field(default_factory=dict)  # by hash, oldest first
    # The newest block brings its ancestors, but the oldest must not starve. So the turns alternate between them.
    is_newest_next: bool = True


class NamedBlocks:
    """The lists of all peers."""

    def __init__(self, limits: SyncLimits) -> None:
        self._limits = limits
        self._lists: dict[bytes, _PeerList] = {}  # none is empty
        # The validators, and `NON_VALIDATORS`, that have had a turn -> the number of their last one.
        self._last_turns: dict[bytes, int] = {}
        self._turns = 0

    def __bool__(self) -> bool:
        return bool(self._lists)

    def longest(self) -> int:
        """Return the length of the longest list."""
        return max((len(own.blocks) for own in self._lists.values()), default=0)

    def add(self, owner: bytes, block_hash: bytes) -> None:
        """Put a block on the peer's list, unless it is there. A full list loses its oldest entry."""
        blocks = self._lists.setdefault(owner, _PeerList()).blocks
        blocks.setdefault(block_hash, NamedBlock(block_hash, owner))
        if len(blocks) > self._limits.fetches_per_peer:
            del blocks[next(iter(blocks))]

    def remove(self, owner: bytes, block_hash: bytes) -> None:
        """Take a block off the peer's list, if it is there."""
        own = self._lists.get(owner)
        if own is not None and own.blocks.pop(block_hash, None) is not None and not own.blocks:
            del self._lists[owner]

    def remove_everywhere(self, block_hash: bytes) -> None:
        """Take a block off all lists."""
        for owner in [owner for owner, own in self._lists.items() if block_hash in own.blocks]:
            self.remove(owner, block_hash)

    def disown(self, owner: bytes) -> None:
        """Move the blocks of a departed peer without a vote to the shared list, or each new id would leave a list."""
        for block_hash in self._lists.pop(owner, _PeerList()).blocks:
            self.add(NON_VALIDATORS, block_hash)

    def owners_in_turn(self, validators: Container[bytes]) -> list[bytes]:
        """Return the peers with a list, beginning with the one whose last turn was longest ago."""
        turns = self._last_turns
        return sorted(self._lists, key=lambda peer: turns.get(peer if peer in validators else NON_VALIDATORS, 0))

    def blocks_in_turn(self, owner: bytes) -> Iterator[NamedBlock]:
        """Yield the peer's blocks, beginning with those for which the fewest peers were asked."""
        if (own := self._lists.get(owner)) is not None:
            blocks = reversed(own.blocks.values()) if own.is_newest_next else own.blocks.values()
            yield from sorted(blocks, key=lambda block: len(block.asked))

    def note_asked(self, block: NamedBlock, peer: bytes, validators: Container[bytes]) -> None:
        """Note that `peer` is asked for a listed block, which ends the turn of that list."""
        block.asked.add(peer)
        own = self._lists[block.owner] = self._lists.pop(block.owner)
        own.is_newest_next = not own.is_newest_next
        self._turns += 1
        self._last_turns[block.owner if block.owner in validators else NON_VALIDATORS] = self._turns
