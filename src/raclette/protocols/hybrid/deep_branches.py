"""Staging of snail branches that fork far below the head, until they have more work than ours (HYB-9).

The *snail chain* is the hybrid protocol's proof-of-work chain, and the *tree* holds all its accepted blocks. The tree
cannot evict a branch (HYB-5), since the proof-of-work engine refers to its blocks by hash. Old work may be cheap, so a
deep branch is first only checked and weighed outside the tree. HYB-n are rules of spec/hybrid.md.

A branch too long to buffer is downloaded twice, as in Bitcoin Core 24 (pull request 25717, "Implement anti-DoS headers
sync"). A *span* is a run of blocks that ends with the one that overflows the buffer. The first pass sums the work, and
keeps only each span's last hash. The second adds a span to the tree if it ends in that hash, which commits to all its
ancestors. So a span that is lighter than our chain may safely enter: it is part of a branch that has proved heavier.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header

# Buffer for one peer's branch: about 1,800 typical blocks, or fifty full ones.
BRANCH_BYTES_MAX = 1024 * 1024
# Most branches staged at once, one for each peer that a node can have. The branch with the least work is evicted.
BRANCHES_MAX = 64
# Headers kept after a span is dropped: checking the next header needs its ancestors' median timestamps.
ANCESTORS_KEPT = 64


class Branch:
    """One peer's staged blocks, in order. `tip` is the last one, and `work` the total work from genesis to `tip`.

    For each block, the caller checks that its header is valid and extends `tip`, calls `add`, and then `take`. Skipping
    a `take` could miss a span's end. At most one of the two lists of span ends is non-empty.
    """

    __slots__ = (
        "blocks",
        "bytes",
        "dropped_span_ends",
        "expected_span_ends",
        "fork",
        "fork_work",
        "headers",
        "tip",
        "work",
    )

    def __init__(self, fork: Header, work: int) -> None:
        """Start at the tree's block `fork`, which has this cumulative `work`."""
        # Where a second pass would start. `take` moves both up to the last block that it has released to the tree.
        self.fork = self.tip = fork
        self.fork_work = self.work = work
        # The current span. `bytes` is its size; `headers` has its headers and those just below it, by hash.
        self.blocks: list[Block] = []
        self.headers: dict[bytes, Header] = {}
        self.bytes = 0
        # First pass: the last hash of each dropped span, oldest first.
        self.dropped_span_ends: list[bytes] = []
        # Second pass: the last hash of each span still to come, the next one last. Empty in the first pass.
        self.expected_span_ends: list[bytes] = []

    def add(self, block: Block) -> None:
        """Append the next block. Drops a full span, unless it ends as the second pass expects."""
        self.blocks.append(block)
        self.tip = self.headers[block.hash] = block.header
        self.work += block.header.difficulty
        self.bytes += block_bytes(block)
        # `expected_span_ends[-1:]` holds the expected end of this span in the second pass, and nothing in the first.
        if self.bytes > BRANCH_BYTES_MAX and block.hash not in self.expected_span_ends[-1:]:
            # If this was a second pass, the peer has changed its branch, and a new first pass begins.
            self.expected_span_ends.clear()
            self.dropped_span_ends.append(block.hash)
            self._drop_blocks()

    def take(self, work: int) -> list[Block] | None:
        """Remove and return the blocks that may enter the tree. `work` is the total of our head, not of this branch.

        The list is empty until the branch is heavier or, in the second pass, a span is complete. Returns None if it is
        heavier but spans were dropped: `tip` is then back at the fork, and the caller must download again from there.
        The second pass ignores `work`, so it goes on even if our head has overtaken the branch meanwhile.
        """
        if self.expected_span_ends:
            if self.expected_span_ends[-1] != self.tip.hash:
                return []
            self.expected_span_ends.pop()
        elif self.work <= work:
            return []
        elif self.dropped_span_ends:
            # Begin the second pass. `fromkeys` removes the duplicate if the tip also ended the last dropped span.
            self.expected_span_ends = list(dict.fromkeys([self.tip.hash, *reversed(self.dropped_span_ends)]))
            self.dropped_span_ends = []
            self._drop_blocks()
            self.tip, self.work = self.fork, self.fork_work
            return None
        taken = self.blocks
        self.fork, self.fork_work = self.tip, self.work
        self._drop_blocks()
        return taken

    def _drop_blocks(self) -> None:
        """Begin a new span. The list is replaced, not cleared, since `take` may return the old one."""
        self.blocks, self.bytes = [], 0
        for block_hash in list(self.headers)[:-ANCESTORS_KEPT]:
            del self.headers[block_hash]


class Branches:
    """At most one branch of each peer. Dropping one is safe: the tree refers to no staged block."""

    def __init__(self) -> None:
        self._by_peer: dict[bytes, Branch] = {}

    def __len__(self) -> int:
        return len(self._by_peer)

    def get(self, peer: bytes) -> Branch | None:
        """Return this peer's branch, if any."""
        return self._by_peer.get(peer)

    def add(self, peer: bytes, block: Block, branch: Branch) -> Branch | None:
        """Append a block to `branch` and make it the peer's. Return it, or None if it was evicted as the lightest."""
        branch.add(block)
        self._by_peer[peer] = branch
        if len(self._by_peer) > BRANCHES_MAX:
            del self._by_peer[min(self._by_peer, key=lambda peer: (self._by_peer[peer].work, peer))]
        return self._by_peer.get(peer)

    def forget(self, peer: bytes) -> None:
        """Drop a peer's branch."""
        self._by_peer.pop(peer, None)


def block_bytes(block: Block) -> int:
    """Return a block's approximate wire size."""
    return len(block.header.encoded) + sum(map(len, block.transactions))
