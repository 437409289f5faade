"""Fork choice of the ballot protocol: the branch with the greatest total certificate weight.

Blocks are elected by weighted votes. A block's *certificate* holds those votes, and its *weight* is their sum. The
engine reports each certificate to `certify`, also a heavier one for a known block, and then reads `head`.

A block's *total* is its parent's total plus its own weight. The head has the greatest total, here C:

    root (total 0) -+- A (weight 7, total 7)
                    +- B (weight 6, total 6) --- C (weight 5, total 11)
                    +- D (no certificate) ------ E (weight 9, no total)

D is a *gap*: its branch does not count until the engine has obtained D's certificate from a peer.

Only recent blocks are in memory. The root is the oldest of them, and need not be final: `_prune` moves it up, and
`_lower_root` moves it down to reach an older fork. Totals count from the first root, so only their differences matter.
BAL-n are rules of spec/ballot.md.
"""

from collections.abc import Callable

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.primitives.linked import Linked

# Blocks below the head that pruning keeps, unless the final block is nearer. Deeper forks are loaded from the chain.
WINDOW = 256


class Entry(Linked):
    """A block with its certificate's `weight` (0: none) and its branch's `total` (None if not all are certified).

    The base class `Linked` only affects how long chains of entries are copied.
    """

    __slots__ = ("children", "hash", "number", "parent", "total", "weight")

    def __init__(self, header: Header, parent: Entry | None) -> None:
        self.hash = header.hash
        self.number = header.number
        self.parent = parent
        self.weight = 0
        self.total: int | None = None
        self.children: list[Entry] = []


class BallotTree:
    """Blocks above some root, and the head that the fork choice prefers."""

    def __init__(
        self, head: Header, stored_weight: Callable[[Header], int], lookup: Lookup, final_height: Callable[[], int]
    ) -> None:
        """Start at `head`. `stored_weight` returns the weight of a block's certificate on disk, or 0.

        `lookup` returns the chain's header for a hash, or None, and `final_height` the last final block's number.
        """
        self._stored_weight = stored_weight
        self._lookup = lookup
        self._final_height = final_height
        self._root = self._head = Entry(head, None)
        self._root.weight = stored_weight(head)
        self._root.total = 0
        self._entries = {head.hash: self._root}
        self._head_at_last_prune = self._head

    @property
    def head(self) -> bytes:
        """Hash of the preferred block."""
        return self._head.hash

    def __len__(self) -> int:
        return len(self._entries)

    def weight(self, block_hash: bytes) -> int:
        """Return the weight of a block's certificate; 0 if none is known."""
        entry = self._entries.get(block_hash)
        return entry.weight if entry is not None else 0

    def is_heavier(self, header: Header, weight: int) -> bool:
        """Return whether `weight` exceeds that of the block's known certificate.

        For a block that is outside the tree and far below the head, the certificate in the chain's store counts.
        A recent block outside the tree counts as uncertified, whatever is stored.
        """
        is_far = header.hash not in self._entries and header.number + WINDOW < self._head.number
        return weight > (self._stored_weight(header) if is_far else self.weight(header.hash))

    def is_decided(self, block_hash: bytes) -> bool:
        """Return whether the tree has an elected (certified) child of this block. That does not imply finality."""
        entry = self._entries.get(block_hash)
        return entry is not None and any(child.weight for child in entry.children)

    def gap(self, block_hash: bytes) -> tuple[int, bytes] | None:
        """Return number and hash of the nearest uncertified block that keeps this branch from counting, if any."""
        entry = self._entries.get(block_hash)
        while entry is not None and entry.total is None:
            if not entry.weight:
                return entry.number, entry.hash
            entry = entry.parent
        return None

    def gaps(self) -> list[tuple[int, bytes]]:
        """Return (number, hash) of each gap with a certified child. The root always has a total, so it is no gap."""
        return [
            (entry.number, entry.hash)
            for entry in self._entries.values()
            if not entry.weight and entry.total is None and any(child.weight for child in entry.children)
        ]

    def certify(self, header: Header, weight: int) -> None:
        """Raise a block's certificate weight and update the head. A lighter weight is ignored."""
        entry = self._entries.get(header.hash)
        if entry is not None and weight <= entry.weight:
            return
        entry = entry or self._load_entry(header)
        if entry is None:
            return
        entry.weight = max(entry.weight, weight)  # a newly loaded entry has its stored weight, which may be greater
        if entry is not self._root:  # all branches share the root, so its weight cannot change their order
            self._update_totals(entry)
            # Prune only when the head has moved. Otherwise a deep branch of D blocks would be loaded and dropped again
            # for each of its D certificates.
            if self._head is not self._head_at_last_prune:
                self._prune()
                self._head_at_last_prune = self._head

    def _update_totals(self, entry: Entry) -> None:
        """Recompute the totals of `entry` and its descendants, and update the head (BAL-28)."""
        changed = [entry]  # grows during the loop, which thus visits parents before their children
        for current in changed:
            parent_total = current.parent.total if current.parent is not None else None
            current.total = parent_total + current.weight if parent_total is not None and current.weight else None
            changed += current.children
        # Compare only now, since the head's own total may be among those that have changed.
        for current in changed:
            self._make_head_if_better(current)

    def _make_head_if_better(self, entry: Entry) -> None:
        """Make `entry` the head if it ranks higher (BAL-29)."""
        if entry.total is not None and _rank(entry) > _rank(self._head):
            self._head = entry

    def _load_entry(self, header: Header) -> Entry | None:
        """Return a block's entry, loading it and its missing ancestors from the chain.

        Returns None if an ancestor is unknown, or if the branch forks below the final block.
        """
        missing = [header]  # the block and its ancestors that the tree lacks, newest first
        while (parent := self._entries.get(missing[-1].parent_hash)) is None:
            ancestor = self._lookup(missing[-1].parent_hash)
            if ancestor is None:
                return None
            # The branch forks below the root, so extend the tree downwards until the two meet.
            if ancestor.number <= self._root.number:
                if not self._lower_root():
                    return None
                if header.hash in self._entries:
                    # The block is an ancestor of the old root, so lowering the root has loaded it.
                    return self._entries[header.hash]
                continue
            missing.append(ancestor)
        entry = parent
        for missing_header in reversed(missing):
            entry = self._attach(missing_header, entry)
        return entry

    def _attach(self, header: Header, parent: Entry) -> Entry:
        """Add a block with its stored weight as a child of `parent`. It may become the head."""
        entry = Entry(header, parent)
        entry.weight = self._stored_weight(header)
        if entry.weight and parent.total is not None:
            entry.total = parent.total + entry.weight
        parent.children.append(entry)
        self._entries[entry.hash] = entry
        self._make_head_if_better(entry)
        return entry

    def _lower_root(self) -> bool:
        """Make the root's parent the root; return False if the root is final or its parent is unknown."""
        old_root = self._root
        if old_root.number <= self._final_height():
            return False
        header = self._lookup(old_root.hash)
        parent = self._lookup(header.parent_hash) if header is not None else None
        if parent is None or old_root.total is None:
            return False
        root = Entry(parent, None)
        root.weight = self._stored_weight(parent)
        root.total = old_root.total - old_root.weight  # Totals are relative, so this may be negative.
        root.children = [old_root]
        old_root.parent = self._root = self._entries[root.hash] = root
        return True

    def _prune(self) -> None:
        """Forget what forks below the final block, or far below the head."""
        new_root_height = self._final_height()
        if self._head.number - self._root.number > 2 * WINDOW:  # the slack spares a walk down the branch at each block
            new_root_height = max(new_root_height, self._head.number - WINDOW)
        if new_root_height <= self._root.number:
            return
        root = self._head
        while root.number > new_root_height and root.parent is not None:
            root = root.parent
        forgotten = [self._root]  # grows during the loop to all entries outside the new root's subtree
        for entry in forgotten:
            del self._entries[entry.hash]
            forgotten += [child for child in entry.children if child is not root]
        root.parent = None
        self._root = root


def _rank(entry: Entry) -> tuple[int, bytes]:
    """Return a key that is greater for the better head: the greater total, or on a tie the lower hash."""
    return entry.total or 0, bytes(255 - byte for byte in entry.hash)
