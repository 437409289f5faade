"""Staging of snail branches that fork far below the head, until they have more work than ours (HYB-9).

Snail blocks are kept for ever (HYB-5), and old work may be cheap, so such branches are only checked and counted outside
the tree. Pruning instead would break the proof-of-work engine, which refers to its blocks by hash.

A branch too long to buffer is downloaded twice, as in Bitcoin Core 24 (pull request 25717, "Implement anti-DoS headers
sync"). The first pass sums the work and notes the last hash of each `BRANCH_BYTES_MAX` span; the second adds a span to
the tree if it ends as noted.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header

# Of one peer's branch: some 1,800 usual blocks, or fifty that are full of fruits and signatures.
BRANCH_BYTES_MAX = 1024 * 1024
# Peers whose branches are learned at once: as many as a node has. The branch with the least work is evicted.
BRANCHES_MAX = 64
# Headers kept of what was dropped: a header is judged by the two medians of eleven below it.
ANCESTORS_KEPT = 64


class Branch:
    """Blocks from one peer in order. `work` is that of the last of them, `tip`, and all its ancestors."""

    __slots__ = ("blocks", "bytes", "fork", "fork_work", "headers", "marks", "noted", "tip", "work")

    def __init__(self, fork: Header, work: int) -> None:
        """Start at the tree's block `fork`, which has this cumulative `work`."""
        self.fork = self.tip = fork
        self.fork_work = self.work = work
        self.blocks: list[Block] = []
        self.headers: dict[bytes, Header] = {}
        self.bytes = 0
        # First pass: the last hash of each span that was dropped. Second pass: of those still to come.
        self.noted: list[bytes] = []
        self.marks: list[bytes] = []

    def add(self, block: Block) -> None:
        """Append the next block."""
        self.blocks.append(block)
        self.tip = self.headers[block.hash] = block.header
        self.work += block.header.difficulty
        self.bytes += block_bytes(block)
        if self.bytes > BRANCH_BYTES_MAX and block.hash not in self.marks[-1:]:
            # In a second pass: the peer has changed its branch since, and what it shows now is weighed like any other.
            self.marks.clear()
            self.noted.append(block.hash)
            self._drop_blocks()

    def take(self, work: int) -> list[Block] | None:
        """Remove and return the blocks that may enter the tree, whose head has `work`.

        Returns None if they were dropped: the second pass then begins, with `tip` back at the fork.
        """
        if self.marks:
            if self.marks[-1] != self.tip.hash:
                return []
            self.marks.pop()
        elif self.work <= work:
            return []
        elif self.noted:
            self.marks = [self.tip.hash, *reversed(self.noted)]
            self.noted = []
            self._drop_blocks()
            self.tip, self.work = self.fork, self.fork_work
            return None
        taken = self.blocks
        self.fork, self.fork_work = self.tip, self.work
        self._drop_blocks()
        return taken

    def _drop_blocks(self) -> None:
        self.blocks, self.bytes = [], 0
        for block_hash in list(self.headers)[:-ANCESTORS_KEPT]:
            del self.headers[block_hash]


class Branches:
    """At most one branch of each peer."""

    def __init__(self) -> None:
        self._of: dict[bytes, Branch] = {}

    def __len__(self) -> int:
        return len(self._of)

    def get(self, peer: bytes) -> Branch | None:
        """Return this peer's branch, if any."""
        return self._of.get(peer)

    def add(self, peer: bytes, block: Block, branch: Branch) -> Branch | None:
        """Append a block to `branch` and assign it to `peer`. Returns None if it was evicted for lack of room."""
        branch.add(block)
        self._of[peer] = branch
        if len(self._of) > BRANCHES_MAX:
            del self._of[min(self._of, key=lambda peer: (self._of[peer].work, peer))]
        return self._of.get(peer)

    def forget(self, peer: bytes) -> None:
        """Drop a peer's branch."""
        self._of.pop(peer, None)


def block_bytes(block: Block) -> int:
    """Return a block's approximate wire size."""
    return len(block.header.encoded) + sum(map(len, block.transactions))
