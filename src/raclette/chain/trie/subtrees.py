"""Small subtrees of Ethereum's Merkle-Patricia trie, each packed into one byte string.

A block changes a few values in each of a thousand subtrees. Copying a small subtree's bytes costs less than one cache
miss on a node object, and compiled code can update them in one call. So a `Subtree` is either a node object or
*packed*: the RLP encodings of all its nodes in pre-order. For a branch with leaves at nibbles 3 and 7, that is

    rlp(branch) + rlp(leaf 3) + rlp(leaf 7)

The nodes are encoded as usual (see `nodes`):

- A leaf is [path, value], and an extension [path, ref]. A `path` argument is not encoded: it has one byte per nibble,
  and ends with `TERMINATOR` (16).
- A branch has `WIDTH` (17) slots: a ref for each nibble, and its own value. A *step* is a slot's number as one byte.
- A *ref* stands for a child: its hash, its encoding if that is under 32 bytes, or `EMPTY_REF` if there is no child.

The functions above `SubtreeOperations` are the Python fallback for those in `subtree_kernel`, and share their calling
convention: only bytes, even for flags, with empty bytes for "no result". Call them through `operations`, which holds
the active implementation. The functions below it convert between packed subtrees and node objects.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.trie.nodes import (
    EMPTY_REF,
    TERMINATOR,
    WIDTH,
    Branch,
    Extension,
    Leaf,
    Node,
    Subtree,
    decode_node,
    encode_leaf,
    encode_path,
    item_end,
    ref_of,
    refs_in,
)
from raclette.primitives.rlp import encode_bytes, header_at, list_prefix

LEAF, EXTENSION, BRANCH = (bytes((kind,)) for kind in range(3))
STEPS = [bytes((slot,)) for slot in range(WIDTH)]
# `SubtreeOperations.most` of the compiled code: about a branch and fifteen accounts. Four times the size would
# be a fifth faster, but cost memory: each version of the trie has its own copy of the subtrees that it has changed.
SUBTREE_BYTES_MAX = 2_048


def first_of(subtree: bytes) -> bytes:
    """Return the encoding of the top node."""
    return subtree[: item_end(subtree, 0)]


def kind_of(subtree: bytes) -> bytes:
    """Return the kind of the top node: LEAF, EXTENSION or BRANCH. Raises DecodeError."""
    items = refs_in(first_of(subtree))
    if len(items) == WIDTH:
        return BRANCH
    path = items[0]
    # `header_at(...)[1]` is the offset of the first byte after the path's RLP prefix. Its bit 0x20 marks a leaf.
    return LEAF if path[header_at(path, 0, len(path))[1]] & 0x20 else EXTENSION


def ref_of_subtree(subtree: bytes) -> bytes:
    """Return the subtree's reference in its parent."""
    return ref_of(first_of(subtree))


def kid_at(subtree: bytes, step: bytes) -> bytes:
    """Return the packed child of the top branch at nibble `step` (one byte), or empty bytes if it has none."""
    refs = refs_in(first_of(subtree))
    if refs[step[0]] == EMPTY_REF:
        return b""
    # Skip the top node, and then the subtrees of the earlier children.
    start = item_end(subtree, 0)  # the offset just after the RLP item at offset 0
    for ref in refs[: step[0]]:
        if ref != EMPTY_REF:
            start = _subtree_end(subtree, start)
    return subtree[start : _subtree_end(subtree, start)]


def _subtree_end(subtree: bytes, start: int) -> int:
    """Return the end of the subtree that begins at `start`."""
    stop = item_end(subtree, start)
    node = decode_node(subtree[start:stop])
    refs = node.refs if isinstance(node, Branch) else [node.child_ref] if isinstance(node, Extension) else []
    for ref in refs:
        if ref != EMPTY_REF:
            stop = _subtree_end(subtree, stop)
    return stop


def put_value(subtree: bytes, path: bytes, value: bytes, defer_hashes: bytes) -> bytes:
    """Return the subtree with the value at `path` replaced, or empty bytes if the caller must unpack it to do so.

    If `defer_hashes` (one byte) is 1, the hashes along the path may stay outdated until the caller calls `settle`.
    This Python version ignores the flag, and handles only a subtree that is a single leaf with this very path.
    """
    encoded_path = encode_bytes(encode_path(path))
    # Skip the RLP list prefix. A first byte below 0xF8 is the whole prefix. Any other is followed by (byte - 0xF7)
    # length bytes, which makes (byte - 0xF6) in all.
    if not subtree.startswith(encoded_path, 1 if subtree[0] < 0xF8 else subtree[0] - 0xF6):
        return b""  # a leaf with another path, an extension or a branch
    payload = encoded_path + encode_bytes(value)
    return list_prefix(len(payload)) + payload


def settle(subtree: bytes) -> bytes:
    """Compute the hashes that `put_value` deferred. The Python version defers none, so nothing changes here."""
    return subtree


def differing(old: bytes, new: bytes) -> bytes:
    """Return the nibbles at which two top branches differ; empty if either top node is not a branch."""
    old_refs, new_refs = refs_in(first_of(old)), refs_in(first_of(new))
    if len(old_refs) != WIDTH or len(new_refs) != WIDTH:
        return b""
    return bytes(slot for slot in range(TERMINATOR) if old_refs[slot] != new_refs[slot])


def renewed(old: bytes, new: bytes) -> bytes:
    """List the nodes that differ between two subtrees, or return empty bytes to make the caller compare them itself.

    Only the compiled version lists them, each as: path length (1 byte), path, node size (4 bytes), node.
    """
    return b""


def ref_at(branch: bytes, step: bytes) -> bytes:
    """Return the ref in slot `step` of `branch`, the encoding of a single branch node."""
    _, start, stop = _ref_offsets(branch, step)
    return branch[start:stop]


def put_ref(branch: bytes, step: bytes, ref: bytes) -> bytes:
    """Return the branch with the ref at nibble `step` replaced."""
    first, start, stop = _ref_offsets(branch, step)
    # The payload, `branch[first:]`, loses the old ref, `branch[start:stop]`, and gains `ref`. So it needs a new prefix.
    return list_prefix(len(branch) - first + start - stop + len(ref)) + branch[first:start] + ref + branch[stop:]


def _ref_offsets(branch: bytes, step: bytes) -> tuple[int, int, int]:
    """Return the offset of the first ref, and the start and end of the ref at `step`."""
    # Skip the RLP list prefix, as `put_value` does.
    first = position = 1 if branch[0] < 0xF8 else branch[0] - 0xF6
    for _ in range(step[0]):
        position = item_end(branch, position)
    return first, position, item_end(branch, position)


class SubtreeOperations(NamedTuple):
    """An implementation of the subtree operations; the defaults are the Python fallback.

    `try_pack` packs a node only if its children's subtrees total at most `most` bytes. With 0, it packs only leaves.
    """

    most: int = 0
    first_of: Callable[[bytes], bytes] = first_of
    kind_of: Callable[[bytes], bytes] = kind_of
    ref_of: Callable[[bytes], bytes] = ref_of_subtree
    encode_leaf: Callable[[bytes, bytes], bytes] = encode_leaf
    kid_at: Callable[[bytes, bytes], bytes] = kid_at
    put_value: Callable[[bytes, bytes, bytes, bytes], bytes] = put_value
    settle: Callable[[bytes], bytes] = settle
    differing: Callable[[bytes, bytes], bytes] = differing
    renewed: Callable[[bytes, bytes], bytes] = renewed
    ref_at: Callable[[bytes, bytes], bytes] = ref_at
    put_ref: Callable[[bytes, bytes, bytes], bytes] = put_ref


# `install_operations` rebinds this, so other modules must read it as `subtrees.operations`, not import it by name.
operations = SubtreeOperations()


def install_operations(implementation: SubtreeOperations) -> None:
    """Install an equivalent, faster implementation for this process."""
    global operations
    operations = implementation


def ref_to(subtree: Subtree) -> bytes:
    """Return the reference of a node or packed subtree in its parent."""
    if isinstance(subtree, Leaf):  # it may be a branch's own value, which `Leaf.ref` encodes differently
        return subtree.ref
    return operations.ref_of(subtree if isinstance(subtree, bytes) else subtree.encode())


def decode_stored(data: bytes) -> Subtree:
    """Decode a stored node whose hash has been verified, leaving its children unloaded. Raises DecodeError."""
    kind = operations.kind_of(data)
    # A leaf's encoding is already a packed subtree. A branch without a value of its own needs no decoding.
    if kind == LEAF:
        return data
    if kind == BRANCH and operations.ref_at(data, STEPS[TERMINATOR]) == EMPTY_REF:
        return Branch(data, [None] * WIDTH)  # a `Branch` holds its encoding and its loaded children
    return decode_node(data)


def unpack_top(subtree: Subtree) -> Node:
    """Unpack the top node of a subtree; its children stay packed."""
    if not isinstance(subtree, bytes):
        return subtree
    top = operations.first_of(subtree)
    node = decode_node(top)
    if isinstance(node, Extension):
        node.child = subtree[len(top) :]
    elif isinstance(node, Branch):
        node.children = [operations.kid_at(subtree, step) or None for step in STEPS]
    return node


def _size_max(child_count: int) -> int:
    """Return the largest size of a branch with so many children: 33 bytes each, 1 per empty slot, 3 of prefix."""
    return 33 * child_count + WIDTH - child_count + 3


def try_pack(node: Node) -> Subtree:
    """Pack the node's subtree if it is small and all children are already packed; otherwise return the node.

    A branch with a value of its own is never packed, since that value stays a `Leaf` object in its last slot.
    """
    if isinstance(node, Leaf):
        # A leaf without a path is a branch's own value, which is not encoded as a node.
        return operations.encode_leaf(node.path, node.value) if node.path else node
    # A child is None both if its slot is empty and if it is not loaded. Only the final count of refs tells these apart
    # for certain; the two checks of a branch's length are shortcuts.
    if isinstance(node, Branch) and len(node.encoded) > _size_max(WIDTH - node.children.count(None)):
        return node  # too long for its loaded children alone, so it has unloaded ones
    bytes_left = operations.most
    subtrees: list[bytes] = []
    for child in [node.child] if isinstance(node, Extension) else node.children:
        if child is not None:
            if not isinstance(child, bytes) or len(child) > bytes_left:
                return node
            bytes_left -= len(child)
            subtrees.append(child)
    encoded = node.encode()
    if isinstance(node, Extension):
        child_count = 1
    elif 32 * len(subtrees) + 20 < len(encoded):  # the left side is `_size_max(len(subtrees))`, multiplied out
        return node  # a child is not loaded
    else:
        child_count = WIDTH - node.refs.count(EMPTY_REF)
    return b"".join([encoded, *subtrees]) if len(subtrees) == child_count else node


__all__ = ["SUBTREE_BYTES_MAX", "SubtreeOperations", "install_operations", "ref_to", "try_pack", "unpack_top"]
