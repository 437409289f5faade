"""Stores one version of the state's Merkle Patricia trie in a database table.

Keying nodes by hash would leave old versions behind as garbage. Here a node's key is its *path* from the root, one
nibble per byte, so a new version overwrites the old. The version on disk is the *base*. Later versions keep their
changed nodes in memory, and load the others from the base, at the same path. To advance the base, `TrieTable.write`
applies the `difference` of two versions. A contract's storage trie is in the same table, below its account's path.

A parent names each child by a *ref*, which has one of three forms:

- 33 bytes, 0xa0 and the child's hash. Only such children, and roots, are *stored*: they have a row in the table.
- The child's own RLP encoding, if it is short. This is a list, so its first byte is 0xc0 or more.
- `EMPTY_REF`, if there is no child.

A `Branch` has `refs` and `children`, each indexed by a *slot*: the nibble, below `TERMINATOR` (16). An `Extension` has
one `child_ref` and `child`, reached by the nibbles of its `path`. A child that is None but has a ref is not loaded.

A `Subtree` is a node object or, for speed, a small subtree *packed* into `bytes`: its encoded nodes in pre-order.
`subtrees.operations` reads packed subtrees, and `unpack_top` gives the top node of either form as an object.
"""

from collections.abc import Iterator

from raclette.chain.trie import subtrees as subtrees
from raclette.chain.trie.nodes import EMPTY_REF, TERMINATOR, Branch, Extension, Node, Subtree, decode_node, is_hashed
from raclette.chain.trie.persistent import NodeSource, Trie
from raclette.chain.trie.state_trie import StateTrie
from raclette.chain.trie.subtrees import decode_stored, ref_to, unpack_top
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.hashing import keccak256
from raclette.store.contract import Batch, Reader, Table

# How many nodes of the base stay loaded, at about 300 bytes each. Beyond that, `trim` unloads the lower levels.
LOADED_NODES_MAX = 300_000
# How many levels of branches below the root `trim` leaves loaded. The lowest has at most 16^3 branches.
LEVELS_KEPT = 3


# Most storage tries that are cached. A full cache is emptied altogether.
STORAGES_OPEN_MAX = 1_024


class _StorageSource:
    """The node source of one account's storage trie, whose keys in the table begin with the account's path."""

    def __init__(self, table: TrieTable, path: bytes) -> None:
        self._table = table
        self._path = path

    def load(self, path: bytes, ref: bytes) -> Subtree:
        return self._table.load(self._path + path, ref)


class TrieTable:
    """The reader and writer of the base. It is also the `NodeSource` from which state tries load their nodes."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        # Open storage tries by account path.
        self._storages: dict[bytes, Trie] = {}
        # Nodes loaded or written since `trim` last unloaded any: an estimate of what the base holds in memory.
        self.resident = 0

    def load(self, path: bytes, ref: bytes) -> Subtree:
        """Load the node at `path` and verify it against the hash in its 33-byte `ref`. Raises StoreDamaged."""
        data = self._reader.get(Table.TRIE, path)
        if data is None:
            raise StoreDamaged(f"table trie, key {path.hex() or 'root'}: missing")
        if keccak256(data) != ref[1:]:
            raise StoreDamaged(f"table trie, key {path.hex() or 'root'}: does not hash to {ref[1:].hex()}")
        self.resident += 1
        try:
            return decode_stored(data)
        except DecodeError as error:
            raise StoreDamaged(f"table trie, key {path.hex() or 'root'}: {error}") from error

    def open(self, root_hash: bytes, empty_root: bytes) -> StateTrie:
        """Open the base trie, whose root must be `root_hash`. Raises StoreDamaged."""
        if root_hash == empty_root:  # the hash of an empty trie, which has no row
            return StateTrie(root=None, source=self)
        return StateTrie(self.load(b"", b"\xa0" + root_hash), self)

    def storage(self, path: bytes, root: bytes) -> Trie:
        """Open the storage trie of the account at `path`, whose root must be `root`. Raises StoreDamaged."""
        trie = self._storages.get(path)
        if trie is None or trie.root_hash != root:
            source = _StorageSource(self, path)
            trie = Trie(source.load(b"", b"\xa0" + root), source)
            self._cache_storage(path, trie)
        return trie

    def _cache_storage(self, path: bytes, storage: Trie) -> None:
        if len(self._storages) >= STORAGES_OPEN_MAX:
            self._storages.clear()
        self._storages[path] = storage

    def write(self, batch: Batch, old: StateTrie, new: StateTrie) -> None:
        """Add to `batch` the writes that turn the base `old` into `new`. The caller must commit the batch."""
        writes = difference(old, new)
        # `storages` has the contracts' storage tries that differ from the base's, by the path of their account.
        for account, storage in new.storages.items():
            writes += [(account + path, encoded) for path, encoded in difference(old.storage(account), storage)]
        for path, encoded in writes:
            if encoded is None:
                batch.delete(Table.TRIE, path)
            else:
                batch.put(Table.TRIE, path, encoded)
                self.resident += 1
        for account, storage in new.storages.items():
            self._cache_storage(account, Trie(storage.root, _StorageSource(self, account)))

    def trim(self, trie: Trie, loaded_max: int = LOADED_NODES_MAX) -> None:
        """Forget the lower levels of the stored `trie` if too much of it may be in memory."""
        if self.resident > loaded_max:
            _drop_below(trie.root, LEVELS_KEPT)
            self._storages.clear()
            self.resident = 0


def _drop_below(node: Subtree | None, levels: int) -> None:
    """Unload everything below `node` except the next `levels` levels of branches and their extensions."""
    # This changes nodes in place, but not the trie's content: the refs stay, so the children can be loaded again.
    if isinstance(node, Extension):
        _drop_below(node.child, levels)
    elif isinstance(node, Branch):
        for slot in range(TERMINATOR):
            child = node.children[slot]
            if levels and isinstance(child, (Branch, Extension)):
                _drop_below(child, levels - 1)
            else:
                node.children[slot] = None


def difference(old: Trie, new: Trie) -> list[tuple[bytes, bytes | None]]:
    """Return the writes that turn `old` into `new`: (path, encoding), or (path, None) to delete a node."""
    writes: list[tuple[bytes, bytes | None]] = []
    _Difference(old.source, new.source, writes).compare(b"", _root_cursor(old.root), _root_cursor(new.root))
    return writes


class _Cursor:
    """The position that a path reaches in one version of a trie.

    `node` is None if it is absent or not yet loaded from `ref`. `stored` says whether this version has a row here.

    One version may have a branch where the other is in the middle of an extension. `skipped` counts the extension's
    nibbles already passed: if one at the root spans 1, 2, 3, then the path 1, 2 gives that extension with `skipped` 2.
    No node begins at such a position, so `ref` is `EMPTY_REF` and `stored` is False.
    """

    __slots__ = ("node", "ref", "skipped", "stored")

    def __init__(self, node: Subtree | None, ref: bytes, stored: bool, skipped: int = 0) -> None:
        self.node = node
        self.ref = ref
        self.stored = stored
        self.skipped = skipped


_ABSENT = _Cursor(None, EMPTY_REF, stored=False)


def _root_cursor(root: Subtree | None) -> _Cursor:
    return _ABSENT if root is None else _Cursor(root, ref_to(root), stored=True)


class _Difference:
    """A simultaneous walk of two versions that descends only where they differ, and appends the result to `writes`."""

    def __init__(self, old: NodeSource, new: NodeSource, writes: list[tuple[bytes, bytes | None]]) -> None:
        self._old_source = old
        self._new_source = new
        self._writes = writes

    def compare(self, path: bytes, old: _Cursor, new: _Cursor) -> None:
        """Collect the differences at and below `path`."""
        # Equal refs mean equal subtrees, except within an extension, where the ref is only a placeholder.
        if old.ref == new.ref and old.skipped == new.skipped == 0:
            return
        before, after = _node_at(old, path, self._old_source), _node_at(new, path, self._new_source)
        # Fast path: `renewed` lists all changed nodes of two packed subtrees of equal shape. An empty result means that
        # it cannot compare them, not that they are equal.
        if isinstance(before, bytes) and isinstance(after, bytes) and old.stored and new.stored:
            records = subtrees.operations.renewed(before, after)
            if records:
                self._add_records(path, records)
                return
        # Write the new version's row at this path. If only the old version has a row here, delete it. `first_of`
        # returns the encoded top node of a packed subtree.
        if new.stored and after is not None and new.skipped == 0:
            encoded = subtrees.operations.first_of(after) if isinstance(after, bytes) else after.encode()
            self._writes.append((path, encoded))
        elif old.stored and old.skipped == 0:
            self._writes.append((path, None))
        # Two more shortcuts. For two branches, `_compare_branches` recurses and collects all writes below `path`. Two
        # packed leaves have nothing below them.
        if (
            isinstance(before, (bytes, Branch))
            and isinstance(after, (bytes, Branch))
            and (self._compare_branches(path, before, after) or (_is_leaf(before) and _is_leaf(after)))
        ):
            return
        # General case: the shapes may differ, so advance both versions by one nibble at a time.
        # `was` and `now` are the top nodes of `before` and `after` as objects.
        was = before if before is None else unpack_top(before)
        now = after if after is None else unpack_top(after)
        for slot in sorted({*_child_slots(was, old.skipped), *_child_slots(now, new.skipped)}):
            self.compare(path + bytes((slot,)), _descend(was, old.skipped, slot), _descend(now, new.skipped, slot))

    def _add_records(self, path: bytes, records: bytes) -> None:
        """Add the records that `renewed` returned for the subtrees at `path`.

        A record is: length of the relative path (1 byte), that path, size of the node (4 bytes), the encoded node.
        """
        offset = 0
        while offset < len(records):
            size_at = offset + 1 + records[offset]
            start = size_at + 4
            stop = start + int.from_bytes(records[size_at:start], "little")
            self._writes.append((path + records[offset + 1 : size_at], records[start:stop]))
            offset = stop

    def _compare_branches(self, path: bytes, before: bytes | Branch, after: bytes | Branch) -> bool:
        """Compare the differing children of two branches. Return False if none differ, or a node is not a branch."""
        old_encoded, new_encoded = _encoding(before), _encoding(after)
        slots = subtrees.operations.differing(old_encoded, new_encoded)  # empty if either top node is not a branch
        for slot in slots:
            step = subtrees.STEPS[slot]  # the nibble as a byte string
            self.compare(path + step, _child_cursor(before, old_encoded, step), _child_cursor(after, new_encoded, step))
        return bool(slots)


def _encoding(node: bytes | Branch) -> bytes:
    """Return bytes that begin with the node's encoding."""
    return node if isinstance(node, bytes) else node.encoded


def _child_cursor(node: bytes | Branch, encoded: bytes, step: bytes) -> _Cursor:
    """Return the position of a branch's child at the nibble `step`. `encoded` is `_encoding(node)`."""
    ref = subtrees.operations.ref_at(encoded, step)
    # `kid_at` cuts the child's subtree out of a packed branch; it returns b"" for an empty slot.
    child = (subtrees.operations.kid_at(node, step) or None) if isinstance(node, bytes) else node.children[step[0]]
    return _Cursor(child, ref, stored=len(ref) == 33)


def _is_leaf(node: bytes | Branch) -> bool:
    return isinstance(node, bytes) and subtrees.operations.kind_of(node) == subtrees.LEAF


def _node_at(cursor: _Cursor, path: bytes, source: NodeSource) -> Subtree | None:
    """Return the cursor's node, loading it if needed; None if the trie has nothing there."""
    if cursor.node is None and cursor.ref != EMPTY_REF:
        cursor.node = decode_node(cursor.ref) if cursor.ref[0] >= 0xC0 else source.load(path, cursor.ref)
    return cursor.node


def _child_slots(node: Node | None, skipped: int) -> list[int]:
    """Return the nibbles that lead to child nodes."""
    if isinstance(node, Branch):
        return [slot for slot, ref in enumerate(node.refs[:TERMINATOR]) if ref != EMPTY_REF]
    return [node.path[skipped]] if isinstance(node, Extension) else []


def _descend(node: Node | None, skipped: int, slot: int) -> _Cursor:
    """Return the position one nibble (`slot`) further down. A leaf has nothing stored below it."""
    if isinstance(node, Branch):
        ref = node.refs[slot]
        return _Cursor(node.children[slot], ref, stored=len(ref) == 33)
    if isinstance(node, Extension) and node.path[skipped] == slot:
        if skipped + 1 < len(node.path):
            return _Cursor(node, EMPTY_REF, stored=False, skipped=skipped + 1)
        return _Cursor(node.child, node.child_ref, stored=len(node.child_ref) == 33)
    return _ABSENT


def walk(trie: Trie) -> Iterator[tuple[bytes, Node]]:
    """Yield (path, node) of every stored node in key order, without caching loaded nodes."""
    stack = [] if trie.root is None else [(b"", unpack_top(trie.root))]
    while stack:
        path, node = stack.pop()
        if path == b"" or is_hashed(node):  # any other node is embedded in its parent's row
            yield path, node
        if isinstance(node, Extension):
            child_path = path + node.path
            stack.append((child_path, _peek(node.child, node.child_ref, child_path, trie.source)))
        elif isinstance(node, Branch):
            refs = node.refs
            for slot in reversed(range(TERMINATOR)):
                if refs[slot] != EMPTY_REF:
                    child_path = path + bytes((slot,))
                    stack.append((child_path, _peek(node.children[slot], refs[slot], child_path, trie.source)))


def _peek(node: Subtree | None, ref: bytes, path: bytes, source: NodeSource) -> Node:
    """Return a child as a node object, loading it if needed without attaching it to its parent."""
    if node is not None:
        return unpack_top(node)
    return decode_node(ref) if ref[0] >= 0xC0 else unpack_top(source.load(path, ref))
