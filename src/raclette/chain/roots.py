"""Roots of ordered lists: the transactions and receipts roots of a block.

Source: Ethereum Yellow Paper, section 4.3.2: the Merkle-Patricia trie of the list's items under the keys rlp(index).

The indexes are consecutive, so the trie's shape follows from their count, and only its hashes are computed. Index 0 has
the key 0x80, indexes 1 to 127 are their own one-byte keys, and a larger index follows the byte 0x80 + its length.

For example, three items have the keys 0x80, 0x01 and 0x02. The root's child 8 is the leaf of item 0, and its child 0 a
branch with the other two. A node's *path* is the part of the key that the nodes above it have not consumed.

A *ref* is how a parent node holds a child: the child's hash, or its encoding if that is shorter than 32 bytes. A branch
node has `WIDTH` refs: one for each hex digit (nibble), and a value, which is empty since no key is a prefix of another.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.trie.nodes import EMBED_BELOW, EMPTY_REF, WIDTH, ref_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import PREFIXES, STRING_PREFIXES, encode_bytes, list_prefix, wrap_list

# Cached list roots: a body is hashed when it is complete and again before execution.
ROOTS_CACHED = 4
# Cached leaves of lists with repeating items: enough for a large block, at half a kilobyte each.
LEAVES_CACHED = 4_096
# Longer items are not cached: a receipt with logs is unique and may have megabytes.
REPEATING_BYTES_MAX = 300

# Returns the ref of an item's leaf whose remaining path is empty.
type LeafRef = Callable[[bytes], bytes]


def ordered_root(items: Sequence[bytes], *, repeat: bool = False) -> bytes:
    """Return the trie root of `items`. No item may be b"", which in a trie means that the key is absent.

    `repeat` says that equal items recur, as plain receipts do, and caches their leaves. It never changes the result.
    """
    if not items:
        return EMPTY_ROOT
    caches_leaves = repeat and max(map(len, items)) <= REPEATING_BYTES_MAX
    return _root_of(tuple(items), _known_leaf if caches_leaves else _pathless_leaf_ref)


@lru_cache(ROOTS_CACHED)
def _root_of(items: tuple[bytes, ...], leaf_ref: LeafRef) -> bytes:
    """Return the root of one or more items. Unlike a ref, a root is a hash however short its node is."""
    count = len(items)
    if count == 1:
        return keccak256(_encode_leaf(items[0], path=0x80, nibbles=2))
    refs = [EMPTY_REF] * WIDTH
    # The keys 0x80 and 0x01 differ in their first nibble, so the root is a branch. Its children 0 to 7 hold the indexes
    # 1 to 127, hence `max(1, start)`. Child 8 holds index 0 and those from 128 on.
    for start in range(0, min(count, 128), 16):
        refs[start >> 4] = _subtree_ref(items, max(1, start), min(count, start + 16), nibbles=1, leaf_ref=leaf_ref)
    refs[8] = ref_of(_encode_leaf(items[0], path=0, nibbles=1)) if count <= 128 else _child_8_ref(items, leaf_ref)
    return keccak256(wrap_list(refs))


def _child_8_ref(items: tuple[bytes, ...], leaf_ref: LeafRef) -> bytes:
    """Return the ref for the keys that start with nibble 8: index 0 and the multi-byte keys."""
    refs = [EMPTY_REF] * WIDTH
    refs[0] = ref_of(_encode_leaf(items[0], path=0, nibbles=0))
    # The second nibble is the index's length in bytes: child 1 holds 128 to 255, child 2 holds 256 to 65,535, etc.
    start, index_bytes = 128, 1
    while start < len(items):
        end = 1 << 8 * index_bytes
        refs[index_bytes] = _subtree_ref(items, start, min(len(items), end), 2 * index_bytes, leaf_ref)
        start, index_bytes = end, index_bytes + 1
    return ref_of(wrap_list(refs))


def _subtree_ref(items: tuple[bytes, ...], start: int, end: int, nibbles: int, leaf_ref: LeafRef) -> bytes:
    """Return the ref of the subtree of items[start:end], whose paths are the last `nibbles` nibbles of each index.

    The range must not be empty, and its indexes must agree in all higher nibbles.
    """
    if end - start == 1:
        return ref_of(_encode_leaf(items[start], start & ((1 << 4 * nibbles) - 1), nibbles))
    # The branch is at the first nibble in which the indexes differ. Count the nibbles that follow that one.
    # They are consecutive, so it suffices to compare the first and the last. Those differ, so the count stays >= 0.
    child_nibbles = nibbles - 1
    while start >> (4 * child_nibbles) == (end - 1) >> (4 * child_nibbles):
        child_nibbles -= 1
    refs = [EMPTY_REF] * WIDTH
    if child_nibbles:
        # Each child of the branch covers one aligned run of `step` indexes.
        step = 1 << 4 * child_nibbles
        while start < end:
            stop = min(end, (start | (step - 1)) + 1)
            refs[(start >> 4 * child_nibbles) & 15] = _subtree_ref(items, start, stop, child_nibbles, leaf_ref)
            start = stop
    else:
        # The branch consumes the last nibble, so its children are leaves with empty paths.
        first = start & 15
        refs[first : first + end - start] = map(leaf_ref, items[start:end])
    branch = ref_of(wrap_list(refs))
    shared = nibbles - 1 - child_nibbles
    if not shared:
        return branch
    # The leading nibbles that all indexes share become an extension node above the branch. They are cut out of the
    # last index, since `start` may have moved.
    path = _encode_path(((end - 1) >> 4 * (child_nibbles + 1)) & ((1 << 4 * shared) - 1), shared, flag=0)
    return ref_of(wrap_list((encode_bytes(path), branch)))


def _pathless_leaf_ref(item: bytes) -> bytes:
    """Return the ref of a leaf whose remaining path is empty, the common case."""
    size = len(item)
    # Take the general path if the leaf may be too short to be hashed, or the item is too long for the table below.
    if not EMBED_BELOW <= size < PREFIXES:
        return ref_of(_encode_leaf(item, path=0, nibbles=0))
    # The same result from a table of RLP prefixes. 0x20 is a leaf's empty path, and 0xa0 the RLP prefix of a hash.
    prefix = STRING_PREFIXES[size]
    return b"\xa0" + keccak256(list_prefix(1 + len(prefix) + size) + b"\x20" + prefix + item)


_known_leaf = lru_cache(LEAVES_CACHED)(_pathless_leaf_ref)


def _encode_leaf(item: bytes, path: int, nibbles: int) -> bytes:
    """Encode a leaf whose remaining path is the number `path`, written with `nibbles` hex digits."""
    return wrap_list((encode_bytes(_encode_path(path, nibbles, flag=2)), encode_bytes(item)))


def _encode_path(number: int, nibbles: int, flag: int) -> bytes:
    """Hex-prefix encode a number (Yellow Paper, appendix C): flag 2 for a leaf, 0 for an extension."""
    if nibbles & 1:  # an odd length adds 1 to the flag; an even one is padded with a zero nibble
        return ((flag + 1) << (4 * nibbles) | number).to_bytes((nibbles + 1) >> 1)
    return (flag << (4 * nibbles + 4) | number).to_bytes((nibbles >> 1) + 1)
