"""Persistent (immutable) Merkle-Patricia trie whose versions share unchanged nodes.

Each block needs a root hash of the whole state, but changes few keys. So `update` copies only the nodes above changed
keys, in one pass that hashes each once. Nodes are loaded lazily from `source`, which checks their hashes, and cached in
their parents; such caching never changes a version's contents. Source: Ethereum Yellow Paper, appendix D.

Keys may have any length; the state trie uses keccak256 of the ledger's keys ("secure" trie).

Terms from `nodes` and `subtrees`:

- A *path* has one byte per nibble of a key, then the terminator 16: the key 0xAB has the path (10, 11, 16). So no key's
  path is a prefix of another's. A node's `depth` is the number of nibbles above it.
- A `Leaf` holds the rest of one path and its value. An `Extension` holds nibbles that all keys below it share.
- A `Branch` has 17 *slots*, one for each next nibble and one for the terminator. `encoded` is its RLP, with a ref for
  each slot. `children` is only a cache: None there means absent if the slot has `EMPTY_REF`, and else not loaded.
- A *ref* stands for a node in its parent: 33 bytes (0xa0 and its hash), or the node's own RLP if under 32 bytes.
- A `Subtree` is a node object, or *packed*: the encodings of all its nodes in one `bytes`, which is faster to update.
  `try_pack` packs a node if its subtree is small and fully loaded, and else returns the node. `unpack_top` returns
  any subtree's top node as an object. Packing affects no hash.
- `subtrees.operations` holds the functions, compiled if possible, that work directly on encoded nodes. They take only
  bytes, so a slot or a flag is passed as a string of one byte.
"""

from collections.abc import Mapping
from typing import Protocol

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.trie import subtrees as subtrees
from raclette.chain.trie.nodes import (
    EMPTY_REF,
    TERMINATOR,
    Branch,
    Extension,
    Leaf,
    Node,
    Subtree,
    decode_node,
    encode_branch,
    is_hashed,
    new_branch,
    path_of,
    refs_in,
)
from raclette.chain.trie.subtrees import ref_to, try_pack, unpack_top
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import keccak256

# (path with terminator, value; None removes), sorted by path.
type Change = tuple[bytes, bytes | None]


class NodeSource(Protocol):
    """The storage from which a trie loads its nodes."""

    def load(self, path: bytes, ref: bytes) -> Subtree:
        """Load the node at `path` (nibbles from the root) with the hash in `ref`. Raises StoreDamaged."""


class NoSource:
    """The source of a trie that is entirely in memory."""

    def load(self, path: bytes, ref: bytes) -> Subtree:
        raise InvariantBroken(f"trie node {path.hex()} is neither in memory nor in a store")


class Trie:
    """One version of a trie. `root` is None for the empty trie."""

    __slots__ = ("root", "source")

    def __init__(self, root: Subtree | None = None, source: NodeSource | None = None) -> None:
        self.root = root
        self.source: NodeSource = NoSource() if source is None else source

    @property
    def root_hash(self) -> bytes:
        """keccak256 of the root node, or of the empty string's RLP."""
        if self.root is None:
            return EMPTY_ROOT
        ref = ref_to(self.root)
        return ref[1:] if len(ref) == 33 else keccak256(ref)  # a root is hashed even if it is short

    def get(self, key: bytes) -> bytes | None:
        """Return the value of `key`, or None."""
        return self.get_path(path_of(key))

    def get_path(self, path: bytes) -> bytes | None:
        """Return the value at a nibble path, or None."""
        nodes, depth = self._walk(path)
        last = nodes[-1] if nodes else None
        return last.value if isinstance(last, Leaf) and path[depth:] == last.path else None

    def prove(self, key: bytes) -> list[bytes]:
        """Return the encoded nodes from the root towards `key`, in eth_getProof's order; also proves absence.

        A short node is embedded in its parent's encoding, so it is not listed. The proof of an empty trie is empty.
        """
        nodes, _ = self._walk(path_of(key))
        return [node.encode() for index, node in enumerate(nodes) if index == 0 or is_hashed(node)]

    def update(self, changes: Mapping[bytes, bytes | None]) -> Trie:
        """Return a new version with the changes applied. An empty value or None removes the key."""
        return self.update_paths([(path_of(key), value or None) for key, value in changes.items()])

    def update_paths(self, changes: list[Change]) -> Trie:
        """Return a new version from (path, value) pairs with distinct paths. Sorts `changes` in place."""
        if not changes:
            return self
        changes.sort()  # the paths are distinct, so a value is never compared with None
        return Trie(_update(self.root, changes, 0, len(changes), depth=0, source=self.source), self.source)

    def _walk(self, path: bytes) -> tuple[list[Node], int]:
        """Return the nodes along `path` and the number of nibbles that they cover, excluding a leaf's own path."""
        nodes: list[Node] = []
        subtree, depth = self.root, 0
        while subtree is not None:
            node = unpack_top(subtree)
            nodes.append(node)
            if isinstance(node, Leaf):
                break
            if isinstance(node, Extension):
                if not path.startswith(node.path, depth):
                    break
                depth += len(node.path)
                subtree = extension_child(node, path[:depth], self.source)
            else:
                slot = path[depth]
                depth += 1
                subtree = branch_child(node, slot, path[:depth], self.source)
        return nodes, depth


def branch_child(branch: Branch, slot: int, path: bytes, source: NodeSource) -> Subtree | None:
    """Return a branch's child, loading it if needed. `path` is the child's path."""
    child = branch.children[slot]
    if child is None:
        ref = subtrees.operations.ref_at(branch.encoded, path[-1:])  # the path's last nibble is `slot`
        if ref != EMPTY_REF:
            child = branch.children[slot] = _load(path, ref, source)
    return child


def extension_child(extension: Extension, path: bytes, source: NodeSource) -> Subtree:
    """Return an extension's child, loading it if needed. `path` is the child's path."""
    if extension.child is None:
        extension.child = _load(path, extension.child_ref, source)
    return extension.child


def _load(path: bytes, ref: bytes, source: NodeSource) -> Subtree:
    """Decode a node that is embedded in its ref, or else load it from `source`."""
    # A first byte of 0xC0 or more begins an RLP list.
    return try_pack(decode_node(ref)) if ref[0] >= 0xC0 else source.load(path, ref)


def build(items: list[tuple[bytes, bytes]], low: int, high: int, depth: int) -> Subtree:
    """Build the subtree of the (path, value) items[low:high]: not empty, sorted, distinct, sharing `depth` nibbles."""
    first = items[low][0]
    if high - low == 1:
        return try_pack(Leaf(first[depth:], items[low][1]))
    last = items[high - 1][0]
    # Find the first nibble at which the items differ. They are sorted, so comparing the first and last suffices.
    split = depth
    while first[split] == last[split]:
        split += 1
    refs, children = new_branch()  # two lists by slot, all empty
    # Each pass builds one child from items[low:end], whose paths have the same nibble at `split`.
    while low < high:
        slot = items[low][0][split]
        end = low + 1
        while end < high and items[end][0][split] == slot:
            end += 1
        child = build(items, low, end, split + 1)
        refs[slot] = ref_to(child)
        children[slot] = child
        low = end
    return _prepend(first[depth:split], try_pack(Branch(encode_branch(refs), children)))


def _update(
    node: Subtree | None, changes: list[Change], low: int, high: int, depth: int, source: NodeSource
) -> Subtree | None:
    """Return the subtree `node` after changes[low:high], which share `depth` nibbles.

    None is the empty subtree. An unchanged subtree is returned as the same object, which callers test with `is`. The
    `_update_*` functions below do the same for one kind of node each.
    """
    if isinstance(node, bytes):
        return _update_packed(node, changes, low, high, depth, source)
    if isinstance(node, Branch):
        return _update_branch(node, changes, low, high, depth, source)
    if isinstance(node, Extension):
        return _update_extension(node, changes, low, high, depth, source)
    if node is not None:
        return _update_leaf(node, changes, low, high, depth)
    items = [(path, value) for path, value in changes[low:high] if value is not None]
    return build(items, 0, len(items), depth) if items else None


def _update_packed(
    subtree: bytes, changes: list[Change], low: int, high: int, depth: int, source: NodeSource
) -> Subtree | None:
    """Apply the changes directly to the packed bytes, or to node objects if any change needs that."""
    new, put_value = subtree, subtrees.operations.put_value
    # With several changes, `put_value` leaves the hashes above each value stale, and `settle` computes them once.
    defer_hashes = b"\x01" if high - low > 1 else b"\x00"
    for index in range(low, high):
        path, value = changes[index]
        new = put_value(new, path[depth:], value, defer_hashes) if value else b""
        # Empty bytes mean that the packed form cannot take this change, as with any removal. Discard the work so far,
        # and apply all changes to the unpacked original.
        if not new:
            node = unpack_top(subtree)
            updated = _update(node, changes, low, high, depth, source)
            if updated is node:
                return subtree
            return updated if updated is None or isinstance(updated, bytes) else try_pack(updated)
    if high - low > 1:
        new = subtrees.operations.settle(new)
    return subtree if new == subtree else new


def _update_branch(
    branch: Branch, changes: list[Change], low: int, high: int, depth: int, source: NodeSource
) -> Subtree | None:
    encoded, children = branch.encoded, branch.children.copy()
    # `put_ref` returns a new encoding with one slot's ref replaced. `path` is needed after the loop too: the first
    # `depth` nibbles of any change are the path of this branch.
    put_ref, path = subtrees.operations.put_ref, b""
    # Packing is tried only if a child was loaded, added or removed, or changed its type, as from object to packed.
    removed = may_pack = False
    # Each pass takes changes[low:end], which all fall into one slot, and applies them to that child.
    while low < high:
        path = changes[low][0]
        slot = path[depth]
        end = low + 1
        while end < high and changes[end][0][depth] == slot:
            end += 1
        child = children[slot]
        if child is None:
            may_pack = True
            child = children[slot] = branch_child(branch, slot, path[: depth + 1], source)
        if type(child) is bytes:  # a shortcut: `_update` would make the same call
            new = _update_packed(child, changes, low, end, depth + 1, source)
        else:
            new = _update(child, changes, low, end, depth + 1, source)
        if new is not child:
            children[slot] = new
            removed = removed or new is None
            may_pack = may_pack or type(new) is not type(child)
            encoded = put_ref(encoded, path[depth : depth + 1], EMPTY_REF if new is None else ref_to(new))
        low = end
    if encoded is branch.encoded:  # no child has changed
        return branch
    # A branch needs two or more children. TERMINATOR is the count 16 here: at most one of the 17 slots is in use.
    if removed and (refs := refs_in(encoded)).count(EMPTY_REF) >= TERMINATOR:
        return _collapse(refs, children, path[:depth], source)
    return try_pack(Branch(encoded, children)) if may_pack else Branch(encoded, children)


def _collapse(refs: list[bytes], children: list[Subtree | None], prefix: bytes, source: NodeSource) -> Subtree | None:
    """Replace the branch at the path `prefix`, which has at most one child, by that child."""
    for slot, ref in enumerate(refs):
        if ref != EMPTY_REF:
            step = bytes((slot,))
            child = children[slot]
            return _prepend(step, _load(prefix + step, ref, source) if child is None else child)
    return None


def _prepend(path: bytes, subtree: Subtree) -> Subtree:
    """Put the nibbles `path` above `subtree`: a leaf or extension absorbs them, and a branch gets a new extension."""
    if not path:
        return subtree
    node = unpack_top(subtree)
    if isinstance(node, Leaf):
        return try_pack(Leaf(path + node.path, node.value))
    if isinstance(node, Extension):
        return try_pack(Extension(path + node.path, node.child, node.child_ref))
    return try_pack(Extension(path, subtree, ref_to(subtree)))


def _update_leaf(leaf: Leaf, changes: list[Change], low: int, high: int, depth: int) -> Subtree | None:
    path, value = changes[low]
    rest = leaf.path
    if high - low == 1 and path[depth:] == rest:
        if value is None:
            return None
        return leaf if value == leaf.value else try_pack(Leaf(rest, value))
    # Merge the leaf's own entry into the sorted changes, unless one of them replaces it, and rebuild from the result.
    items: list[tuple[bytes, bytes]] = []
    leaf_path = path[:depth] + rest
    unmerged: tuple[bytes, bytes] | None = (leaf_path, leaf.value)  # None once it is in `items` or overridden
    for path, value in changes[low:high]:
        if unmerged is not None and path >= leaf_path:
            if path != leaf_path:
                items.append(unmerged)
            unmerged = None
        if value is not None:
            items.append((path, value))
    if unmerged is not None:
        items.append(unmerged)
    if items == [(leaf_path, leaf.value)]:
        return leaf
    return build(items, 0, len(items), depth) if items else None


def _update_extension(
    extension: Extension, changes: list[Change], low: int, high: int, depth: int, source: NodeSource
) -> Subtree | None:
    path = extension.path
    first, last = changes[low][0], changes[high - 1][0]
    # How many of the extension's nibbles all changes follow. They are sorted, so the first or last diverges earliest.
    common = min(_common_nibbles(path, first, depth), _common_nibbles(path, last, depth))
    if common == len(path):  # all changes lie below the extension's child
        child_depth = depth + common
        child = extension_child(extension, first[:child_depth], source)
        new = _update(child, changes, low, high, child_depth, source)
        if new is child:
            return extension
        return None if new is None else _prepend(path, new)
    # Drop removals of keys outside the extension: those keys are absent, and must not split its path.
    effective = [change for change in changes[low:high] if change[1] is not None or change[0].startswith(path, depth)]
    if len(effective) < high - low:
        return _update_extension(extension, effective, 0, len(effective), depth, source) if effective else extension
    # A new key diverges inside the path. Put a branch there whose only child is the old subtree; applying the changes
    # adds the others. Inserting (1, 5, ...) splits the extension (1, 2, 3) into (1), a branch, and (3) in its slot 2.
    refs, children = new_branch()
    # The branch consumes the nibble `path[common]`. Any nibbles after it remain as a shorter extension.
    if common + 1 < len(path):
        shorter = Extension(path[common + 1 :], extension.child, extension.child_ref)
        refs[path[common]], children[path[common]] = shorter.ref, try_pack(shorter)
    else:
        refs[path[common]], children[path[common]] = extension.child_ref, extension.child
    new = _update_branch(Branch(encode_branch(refs), children), changes, low, high, depth + common, source)
    return None if new is None else _prepend(path[:common], new)


def _common_nibbles(path: bytes, other: bytes, depth: int) -> int:
    """Count the leading nibbles of `path` that match `other` from `depth` on."""
    for index, nibble in enumerate(path):
        if other[depth + index] != nibble:
            return index
    return len(path)


def root_of_mapping(mapping: Mapping[bytes, bytes], *, secure: bool = True) -> bytes:
    """Return the root hash of a trie of these pairs. `secure` hashes the keys, as the state trie does."""
    return trie_of_mapping(mapping, secure=secure).root_hash


def trie_of_mapping(mapping: Mapping[bytes, bytes], *, secure: bool = True) -> Trie:
    """Build an in-memory trie of these pairs, without empty values."""
    items = sorted((path_of(keccak256(key) if secure else key), value) for key, value in mapping.items() if value)
    return Trie(build(items, 0, len(items), depth=0) if items else None)


__all__ = [
    "NoSource",
    "NodeSource",
    "Trie",
    "branch_child",
    "build",
    "extension_child",
    "root_of_mapping",
    "trie_of_mapping",
]
