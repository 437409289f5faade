"""Staging of snail branches that fork far below the head, until they have more work than ours (HYB-9).

The *snail chain* is the hybrid protocol's proof-of-work chain, and the *tree* holds all its accepted blocks. The tree
cannot evict a branch (HYB-5), since the proof-of-work engine refers to its blocks by hash. Old work may be cheap, so a
deep branch is first only checked and weighed outside the tree. HYB-n are rules of spec/hybrid.md.

A branch too long to buffer is downloaded twice, as in Bitcoin Core 24 (pull request 25717, "Implement anti-DoS headers
sync"). The first pass sums the work and notes the last hash of each `BRANCH_BYTES_MAX` span; the second adds a span to
the tree if it ends as noted.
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
    """One peer's staged blocks, in order. `tip` is the last one, and `work` the total work from genesis to `tip`."""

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
        """Remove and return the blocks that may enter the tree, whose head has `work`.

        The list is empty until the branch is heavier or, in the second pass, a span is complete. Returns None if it is
        heavier but spans were dropped: the second pass then begins, with `tip` back at the fork.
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
        self.blocks, self.bytes = [], 0
        for block_hash in list(self.headers)[:-ANCESTORS_KEPT]:
            del self.headers[block_hash]


class Branches:
    """At most one branch of each peer."""

    def __init__(self) -> None:
        self._by_peer: dict[bytes, Branch] = {}

    def __len__(self) -> int:
        return len(self._by_peer)

    def get(self, peer: bytes) -> Branch | None:
        """Return this peer's branch, if any."""
        return self._by_peer.get(peer)

    def add(self, peer: bytes, block: Block, branch: Branch) -> Branch | None:
        """Append a block to `branch` and assign it to `peer`. Returns None if it was evicted for lack of room."""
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
