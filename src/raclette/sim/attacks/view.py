"""A light chain for one group of miners: headers, and which is the head. Blocks are empty and nothing is executed.

In the attack simulation of `instant`, each group's consensus engine uses a `View` in place of a real chain. A *race* is
the contest between the attacker's branch and the public one.
"""

from collections.abc import Callable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.primitives.errors import UnknownParent
from raclette.sim.stateless import Stateless

# Headers are kept for this many heights below the head, or below the race's fork if that is lower. This is deeper than
# the fork choice tracks blocks.
KEPT = 4_096


class View(Stateless):
    """The chain as one engine sees it (`engine.contract.ChainView`)."""

    def __init__(self, genesis: Header, chain_id: int, fork: Callable[[], int] | None = None) -> None:
        """Start at genesis; `fork` returns the lowest height at which the current race can fork."""
        self._lowest_fork_height = fork
        self._prune_threshold = 2 * KEPT  # the number of headers above which old ones are dropped
        self.chain_id = chain_id
        self.genesis = self.head = self.finalized = genesis
        # The header that `build` made last.
        self.built = genesis
        self._headers: dict[bytes, Header] = {genesis.hash: genesis}
        self.header: Callable[[bytes], Header | None] = self._headers.get

    def block(self, block_hash: bytes) -> Block | None:
        """Return the block with an empty body, or None."""
        header = self.header(block_hash)
        return None if header is None else Block(header)

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build an empty block on `parent`."""
        header = Header(
            parent_hash=parent.hash,
            number=parent.number + 1,
            timestamp=draft.timestamp,
            beneficiary=draft.beneficiary,
            difficulty=draft.difficulty,
            extra_data=draft.extra_data,
        )
        self.built = header
        return Block(header)

    def check(self, block: Block) -> None:
        """Store the header without validating it, and prune old ones from time to time. Raises UnknownParent."""
        headers = self._headers
        if block.parent_hash not in headers:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        headers.setdefault(block.hash, block.header)
        if len(headers) > self._prune_threshold:
            lowest = (
                min(self.head.number, self._lowest_fork_height() if self._lowest_fork_height else self.head.number)
                - KEPT
            )
            for old in [header.hash for header in headers.values() if header.number < lowest]:
                del headers[old]
            self._prune_threshold = 2 * max(KEPT, len(headers))

    def adopt(self, block_hash: bytes) -> int:
        """Make the block the head; return the depth of the reorganisation."""
        new, old = self._headers[block_hash], self.head
        self.head = new
        depth = 0
        while old.hash != new.hash:
            if new.number > old.number:
                new = self._headers[new.parent_hash]
                continue
            if old.number == new.number:
                new = self._headers[new.parent_hash]
            old = self._headers[old.parent_hash]
            depth += 1
        return depth
