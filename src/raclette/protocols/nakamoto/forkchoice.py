"""Fork choice for proof of work: most cumulative work, or heaviest subtree.

Miners build competing branches, and each node must pick the tip to follow, its *head*. The consensus engine passes each
validated header to `BlockTree.add` and then reads `BlockTree.head`. Under both rules, a tie keeps the current head:

- `heaviest` (`ghost=False`) takes the branch with the most work (Nakamoto 2008, section 4).
- `ghost` enters, at each fork, the child whose whole subtree has the most work (Sompolinsky and Zohar, "Secure
  high-rate transaction processing in Bitcoin", FC 2015, section 3).

For example, let A and B be siblings, and all blocks have equal work. A has a child and a grandchild; B has three
children. `heaviest` follows A (3 blocks against 2), and `ghost` follows B (4 against 3).

Only recent blocks are in memory: the *root* and its descendants. `_prune` raises the root as the chain grows. If a new
block forks below it (at a lower height), `_deepen` lowers it again from the stored headers, but never past the *final*
block, which cannot be reverted. That does not restore the other side branches. NAK-n are rules of spec/nakamoto.md.

Deviation: `ghost` compares forks deeper than `WINDOW` as `heaviest` does. A node that catches up downloads only a
peer's best chain, so after a long partition each half would otherwise count only its own side blocks and never switch.
"""

from collections.abc import Callable, Hashable

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.primitives.linked import Linked

# Blocks below the head that stay in memory (about 400 bytes each). Honest forks are a few blocks deep; deeper ones
# cost one walk through the chain's headers each.
WINDOW = 1_024
# Bytes of a block's hash that go into the tree's checksum (see `likeness`).
CHECKSUM_BYTES = 16


class Entry(Linked):
    """A block in the tree. The base class only keeps `deepcopy` from overflowing the stack on long chains.

    - `weight`: the block's own work.
    - `total`: the work of its branch up to it, less that of the tree's initial head; so it can be negative.
    - `subtree`: the work of the block and all its descendants, maintained only under `ghost`.
    - `parent`: None for the root. `children`: in the order of attachment, which breaks ties.
    - `checksum_term`: its summand in the tree's checksum.
    """

    __slots__ = ("checksum_term", "children", "hash", "number", "parent", "subtree", "total", "weight")

    def __init__(self, header: Header, weight: int, total: int, parent: Entry | None) -> None:
        self.hash = header.hash
        self.number = header.number
        self.weight = weight
        self.total = total
        self.subtree = weight
        self.parent = parent
        self.children: tuple[Entry, ...] = ()
        self.checksum_term = int.from_bytes(header.hash[:CHECKSUM_BYTES], "big")


class BlockTree:
    """Blocks above some root, and the head that the fork choice prefers."""

    def __init__(
        self,
        head: Header,
        *,
        ghost: bool,
        weight: Callable[[Header], int],
        lookup: Lookup,
        lowest: Callable[[], int],
        window: int = WINDOW,
    ) -> None:
        """Start with `head` as the only block.

        `weight` returns a block's own work, `lookup` a validated header by its hash (or None), and `lowest` the current
        number of the final block.
        """
        self._ghost = ghost
        self._weight = weight
        self._lookup = lookup
        self._lowest = lowest
        self._window = window
        self._root = self._head = Entry(head, weight(head), total=0, parent=None)
        self._entries = {head.hash: self._root}
        # Whether the head has moved since the last `_prune`.
        self._head_moved = False
        # Whether a block more than a window below the head was added since `_prune` last saw the head move.
        self._deep_fork_grew = False
        # Sum of the checksum terms of all entries. Two trees with the same sum hold the same blocks.
        self._checksum = self._root.checksum_term
        # Hash of the preferred block, whose entry is `_head`.
        self.head = head.hash
        # The latest block whose `total` ties with the head's; None again when the head moves. It makes an idle miner
        # mine a block that breaks the tie (NAK-53).
        self.rival: bytes | None = None

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._entries

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def root(self) -> bytes:
        """Hash of the lowest block in memory: it is on the head's branch."""
        return self._root.hash

    @property
    def work(self) -> int:
        """Work of the head's branch, less that of the head with which the tree started."""
        return self._head.total

    def is_far_below(self, number: int) -> bool:
        """Return whether a block of this number may have left the window."""
        return number + self._window < self._head.number

    def add(self, header: Header) -> bool:
        """Add a checked block with a checked parent and return whether the head moved. Ignores forks below finality."""
        if header.hash in self._entries:
            return False
        self._prune()  # acts on earlier moves of the head, so the head that this call replaces stays in the tree
        parent = self._entries.get(header.parent_hash) or self._load_entry(header.parent_hash)
        # If the block is an ancestor of the old root, loading its parent has loaded the block as well.
        if parent is None or header.hash in self._entries:
            return False
        entry = self._attach(header, parent)
        self._deep_fork_grew |= self.is_far_below(entry.number)
        best = self._best_after(entry)
        if best is self._head:
            if entry.total == best.total:
                self.rival = entry.hash
            return False
        self._head, self.rival = best, None
        self.head = best.hash
        self._head_moved = True
        return True

    def fork_depth(self, old_head: bytes) -> int:
        """Return how many blocks of `old_head`'s branch the current head abandons; 0 if it is extended or unknown."""
        old, new = self._entries.get(old_head), self._head
        depth = 0
        if new.parent is old:
            return depth
        # Walk both branches down to their common ancestor, and count the steps on the old one.
        while old is not None and old is not new:
            if new.number > old.number:
                new = _parent(new)
                continue
            if old.number == new.number:
                new = _parent(new)
            old = old.parent
            depth += 1
        return depth

    def ancestor(self, depth: int) -> bytes | None:
        """Return the hash of the block `depth` below the head; None if that is below the root."""
        entry: Entry | None = self._head
        for _ in range(depth):
            entry = entry.parent if entry is not None else None
        return entry.hash if entry is not None else None

    def likeness(self) -> Hashable:
        """Return a fingerprint that is equal for trees that behave alike, so that simulated nodes can share results.

        Under `ghost` it includes sibling order, which breaks ties; under `heaviest` the head captures that.
        """
        return self.head, self._root.hash, self._head_moved, self._deep_fork_grew, self._checksum

    def _best_after(self, entry: Entry) -> Entry:
        """Return the head after `entry` was attached."""
        if not self._ghost:
            return (
                entry if entry.total > self._head.total else self._head
            )  # most work; a tie keeps the head (NAK-2, NAK-4)
        return self._heaviest_subtree(entry)  # NAK-3

    def _heaviest_subtree(self, entry: Entry) -> Entry:
        """Apply the GHOST rule where the new block's branch leaves the head's; no other weights changed."""
        head_side, new_side = self._head, entry
        while new_side.number > head_side.number:
            new_side = _parent(new_side)
        if new_side is head_side:  # The new block descends from the head.
            return self._heaviest_leaf(head_side)
        while head_side.number > new_side.number:
            head_side = _parent(head_side)
        while head_side.parent is not new_side.parent:
            head_side, new_side = _parent(head_side), _parent(new_side)
        # `head_side` and `new_side` are now siblings. If their parent is more than a window below the higher of the two
        # tips, compare the branches alone (the module's deviation); otherwise the whole subtrees.
        best = self._heaviest_leaf(new_side)
        if _parent(head_side).number + self._window < max(self._head.number, best.number):
            is_heavier = best.total > self._head.total
        else:
            is_heavier = new_side.subtree > head_side.subtree
        return best if is_heavier else self._head  # NAK-4: a tie keeps the head.

    @staticmethod
    def _heaviest_leaf(entry: Entry) -> Entry:
        """Return the leaf that is reached by always entering the heaviest subtree."""
        while entry.children:
            entry = max(entry.children, key=lambda child: child.subtree)  # the first of equals: NAK-4
        return entry

    def _attach(self, header: Header, parent: Entry) -> Entry:
        """Create the block's entry under `parent`, and update checksum and subtree weights. The head stays."""
        weight = self._weight(header)
        entry = Entry(header, weight, parent.total + weight, parent)
        if self._ghost:
            entry.checksum_term *= len(parent.children) + 1  # makes the checksum depend on sibling order
        self._checksum += entry.checksum_term
        parent.children += (entry,)
        self._entries[entry.hash] = entry
        if self._ghost:
            ancestor: Entry | None = parent
            while ancestor is not None:
                ancestor.subtree += weight
                ancestor = ancestor.parent
        return entry

    def _load_entry(self, block_hash: bytes) -> Entry | None:
        """Return a block's entry, loading its branch (NAK-5); None if that is unknown or forks below finality."""
        missing: list[Header] = []
        cursor = block_hash
        while (entry := self._entries.get(cursor)) is None:
            header = self._lookup(cursor)
            if header is None:
                return None
            # The branch forks below the root, so lower the root by one block and try the same hash again.
            if header.number <= self._root.number:
                if not self._deepen():
                    return None
                continue
            missing.append(header)
            cursor = header.parent_hash
        for header in reversed(missing):
            entry = self._attach(header, entry)
        return entry

    def _deepen(self) -> bool:
        """Make the root's parent the root; return False if the root is final or its parent is unknown."""
        if self._root.number <= self._lowest():
            return False
        root_header = self._lookup(self._root.hash)
        header = self._lookup(root_header.parent_hash) if root_header is not None else None
        if header is None:
            return False
        old = self._root
        root = Entry(header, self._weight(header), total=old.total - old.weight, parent=None)
        root.subtree += old.subtree
        root.children = (old,)
        old.parent = self._root = self._entries[root.hash] = root
        self._checksum += root.checksum_term
        return True

    def _prune(self) -> None:
        """Raise the root to the final block, and shrink the tree to one window once it spans more than two.

        It shrinks only after the head has moved, and not while a branch below the window grows. That branch would have
        to be loaded again for each new head, which may take longer than a block interval.
        """
        lowest, root = self._lowest(), self._root  # `lowest` becomes the new root's number
        if self._head_moved:
            if self._head.number - root.number > 2 * self._window and not self._deep_fork_grew:
                lowest = max(lowest, self._head.number - self._window)
            self._deep_fork_grew = False
        self._head_moved = False
        if lowest <= root.number:
            return
        root = self._head
        while root.number > lowest:
            root = _parent(root)
        # Remove everything outside the new root's subtree, breadth first: the list grows during the loop.
        forgotten = [self._root]
        for entry in forgotten:
            del self._entries[entry.hash]
            self._checksum -= entry.checksum_term
            forgotten.extend(child for child in entry.children if child is not root)
        root.parent = None
        self._root = root


def _parent(entry: Entry) -> Entry:
    if entry.parent is None:  # both branches hang from the root, so they meet before this
        raise LookupError("a branch without a root")
    return entry.parent
