"""The in-memory block tree: the canonical blocks above the base, and all side branches.

The *base* is the block whose state is on disk. It and its ancestors are not in the tree, so a node's parent may be
absent. `Chain` adds and removes the nodes; `state_versions` fills in their states.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import Executed
from raclette.chain.rewards import Reward
from raclette.chain.state import Changes, StateLayer
from raclette.chain.trie.state_trie import StateTrie


@dataclass(eq=False, slots=True)
class TreeNode:
    """A checked block. Fields that are None can be reloaded from the store or recomputed."""

    header: Header
    # Block reward in the ledger's smallest unit, kept so that re-execution need not ask the consensus protocol.
    reward: Reward
    block: Block | None = None
    # `executed` has its receipts and decoded transactions; `changes` has only the state values that it wrote.
    executed: Executed | None = None
    changes: Changes | None = None
    # The whole state after the block: as an overlay on the base's state, and as a Merkle trie.
    layer: StateLayer | None = None
    trie: StateTrie | None = None
    # Hashes of its transactions, computed on demand.
    contents: frozenset[bytes] | None = None
    # Bytes of its body in the store.
    size: int | None = None


class BlockTree:
    """Nodes by hash, parents before children. Call `sort` after adding a parent later than its child."""

    def __init__(self) -> None:
        self._nodes: dict[bytes, TreeNode] = {}
        # Parent's hash -> the number of its children in `_nodes`, never 0. The parent itself may be absent.
        self._children: dict[bytes, int] = {}
        # Returns the node with a hash, or None. Bound once: nearly every query of the chain begins with it.
        self.get: Callable[[bytes], TreeNode | None] = self._nodes.get

    def __len__(self) -> int:
        return len(self._nodes)

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._nodes

    def __iter__(self) -> Iterator[TreeNode]:
        return iter(self._nodes.values())

    def add(self, node: TreeNode) -> None:
        """Add a block. It must not be in the tree yet, or its parent would count it twice."""
        parent = node.header.parent_hash
        self._nodes[node.header.hash] = node
        self._children[parent] = self._children.get(parent, 0) + 1

    def remove(self, block_hash: bytes) -> None:
        """Take a block out, if present. Its children and their count stay, so it can be added again."""
        node = self._nodes.pop(block_hash, None)
        if node is not None:
            parent = node.header.parent_hash
            self._children[parent] -= 1
            if not self._children[parent]:
                del self._children[parent]

    def sort(self) -> None:
        """Restore the order of parents before children, after the base has moved down and its blocks were re-added."""
        ordered = sorted(self._nodes.items(), key=lambda item: item[1].header.number)
        # Refill the same dict, because `get` is bound to it.
        self._nodes.clear()
        self._nodes.update(ordered)

    def is_leaf(self, block_hash: bytes) -> bool:
        """Return whether the block, which need not be in the tree itself, has no children in it."""
        return block_hash not in self._children

    def descendants(self, block_hash: bytes) -> set[bytes]:
        """Return the hashes of the block's descendants, without its own. It may be outside the tree, like the base."""
        descendants: set[bytes] = set()
        # One pass is enough, since parents come before their children.
        for node_hash, node in self._nodes.items():
            parent = node.header.parent_hash
            if parent == block_hash or parent in descendants:
                descendants.add(node_hash)
        return descendants
