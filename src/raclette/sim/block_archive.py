"""The simulator's own copy of every block that an honest node has adopted, so that no checker depends on pruning.

Nodes may delete old blocks, but the checkers of a run need whole chains. They read a node through `view_of`, which adds
the archived blocks to the node's read-only `NodeView`. A *whole node* is a real `Node`, as opposed to a Byzantine
wrapper or a stub.
"""

from collections.abc import Iterator
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.receipt import Receipt
from raclette.node.host import NewHead, Notice
from raclette.node.node import Node
from raclette.node.view import Located, NodeView
from raclette.primitives.errors import Misuse
from raclette.sim.host import Host
from raclette.sim.world import World


class BlockArchive:
    """Blocks and their receipts by block hash.

    It must be first in `World.observers`, so that a new block is archived before other observers look for it.
    """

    def __init__(self) -> None:
        self.blocks: dict[bytes, Block] = {}
        self.receipts: dict[bytes, tuple[Receipt, ...]] = {}

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Copy the blocks that an honest node has adopted."""
        if isinstance(notice, NewHead) and notice.added:
            self._copy(host, notice.added[-1].hash)

    def view_of(self, host: Host) -> NodeView:
        """Return an honest node's view, with the archive's blocks. Raises Misuse if it is not a whole node."""
        if not isinstance(host.node, Node):
            raise Misuse(f"node {host.index} has no chain to read: it is not running as an ordinary `Node`")
        # `observe` may not have seen this head: its `NewHead` notice can wait for an fsync, or be lost in a crash.
        self._copy(host, host.node.chain.head.hash)
        return self.view(host.node)

    def view(self, node: Node) -> NodeView:
        """Return the view of a node whose head is archived."""
        return cast(NodeView, _ArchivedView(self, node))

    def header(self, block_hash: bytes) -> Header | None:
        """Return the header of an archived block."""
        block = self.blocks.get(block_hash)
        return None if block is None else block.header

    def branch(self, head: Header) -> Iterator[Block]:
        """Yield the archived blocks from `head` down to block 0."""
        block = self.blocks.get(head.hash)
        while block is not None:
            yield block
            block = self.blocks.get(block.header.parent_hash)

    def _copy(self, host: Host, block_hash: bytes) -> None:
        """Copy a block and its new ancestors."""
        if host.honest and isinstance(host.node, Node):
            chain = host.node.chain
            while block_hash not in self.blocks and (block := chain.block(block_hash)) is not None:
                self.blocks[block_hash] = block
                self.receipts[block_hash] = chain.receipts(block_hash) or ()
                block_hash = block.header.parent_hash


class _ArchivedView:
    """A node's view as if it had never pruned; states and certificates are the node's own."""

    def __init__(self, archive: BlockArchive, node: Node) -> None:
        self._archive, self._node = archive, node

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node.view, name)

    def header(self, block_hash: bytes) -> Header | None:
        return self._archive.header(block_hash) or self._node.chain.header(block_hash)

    def block(self, block_hash: bytes) -> Block | None:
        return self._archive.blocks.get(block_hash) or self._node.chain.block(block_hash)

    def receipts(self, block_hash: bytes) -> tuple[Receipt, ...] | None:
        archived = self._archive.receipts.get(block_hash)
        return self._node.chain.receipts(block_hash) if archived is None else archived

    def canonical(self, number: int) -> Header | None:
        if not 0 < number < self._node.chain.first:  # not pruned
            return self._node.chain.canonical(number)
        return next((block.header for block in self._pruned() if block.number == number), None)

    def locate(self, transaction_hash: bytes) -> Located | None:
        for block in self._pruned():
            if transaction_hash in block.transaction_hashes:
                index = block.transaction_hashes.index(transaction_hash)
                return Located(block.header, index, self._node.decode(block.transactions[index]))
        return self._node.view.locate(transaction_hash)

    def _pruned(self) -> Iterator[Block]:
        """Return the blocks of the node's branch below `chain.first`, the oldest that it stores; newest first."""
        chain = self._node.chain
        branch = self._archive.branch(chain.head) if chain.first else ()
        return (block for block in branch if block.number < chain.first)
