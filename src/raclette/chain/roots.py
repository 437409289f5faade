"""Roots of ordered lists: the transactions and receipts roots of a block.

Source: Ethereum Yellow Paper, section 4.3.2: the Merkle-Patricia trie of the list's items under the keys rlp(index).

The indexes are consecutive, so the trie's shape follows from their count, and only its hashes are computed. Index 0 has
the key 0x80, indexes 1 to 127 are their own one-byte keys, and a larger index follows the byte 0x80 + its length.

A *ref* is how a parent node holds a child: the child's hash, or its encoding if that is shorter than 32 bytes. A branch
node has `WIDTH` refs: one for each hex digit (nibble), and a value that is always empty here.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import TypeAlias

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.trie.nodes import EMBED_BELOW, EMPTY_REF, WIDTH, ref_of
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import PREFIXES, STRING_PREFIXES, encode_bytes, list_prefix, wrap_list

# Cached list roots: a body is hashed when it is complete and again before execution.
ROOTS_REMEMBERED = 4
# Cached leaves of lists with repeating items: enough for a large block, at half a kilobyte each.
LEAVES_REMEMBERED = 4_096
# Longer items are not cached: a receipt with logs is unique and may have megabytes.
REPEATING_BYTES_MAX = 300

# Returns the ref of an item's leaf whose remaining path is empty.
Leaves: TypeAlias = Callable[[bytes], bytes]


def ordered_root(items: Sequence[bytes], *, repeat: bool = False) -> bytes:
    """Return the trie root of non-empty `items` in order. `repeat` caches leaves that recur across lists."""
    if not items:
        return EMPTY_ROOT
    caches_leaves = repeat and max(map(len, items)) <= REPEATING_BYTES_MAX
    return _root_of(tuple(items), _known_leaf if caches_leaves else _pathless_leaf)


@lru_cache(ROOTS_REMEMBERED)
def _root_of(items: tuple[bytes, ...], leaves: Leaves) -> bytes:
    count = len(items)
    if count == 1:
        return keccak256(_leaf(items[0], rest=0x80, digits=2))
    refs = [EMPTY_REF] * WIDTH
    # The root's children 0 to 7 hold the indexes 1 to 127. Child 8 holds index 0 and those from 128 on.
    for start in range(0, min(count, 128), 16):
        refs[start >> 4] = _subtree_ref(items, max(1, start), min(count, start + 16), digits=1, leaves=leaves)
    refs[8] = ref_of(_leaf(items[0], rest=0, digits=1)) if count <= 128 else _long_keys(items, leaves)
    return keccak256(wrap_list(refs))


def _long_keys(items: tuple[bytes, ...], leaves: Leaves) -> bytes:
    """Return the ref for the keys that start with nibble 8: index 0 and the multi-byte keys."""
    refs = [EMPTY_REF] * WIDTH
    refs[0] = ref_of(_leaf(items[0], rest=0, digits=0))
    start, index_bytes = 128, 1
    while start < len(items):
        end = 1 << 8 * index_bytes
        refs[index_bytes] = _subtree_ref(items, start, min(len(items), end), 2 * index_bytes, leaves)
        start, index_bytes = end, index_bytes + 1
    return ref_of(wrap_list(refs))


def _subtree_ref(items: tuple[bytes, ...], start: int, end: int, digits: int, leaves: Leaves) -> bytes:
    """Return the ref of the subtree of items[start:end], whose paths are the last `digits` nibbles of each index."""
    if end - start == 1:
        return ref_of(_leaf(items[start], start & (1 << 4 * digits) - 1, digits))
    below = digits - 1  # becomes the number of nibbles after the first one in which the indexes differ
    while start >> 4 * below == end - 1 >> 4 * below:
        below -= 1
    refs = [EMPTY_REF] * WIDTH
    if below:
        # Each child of the branch covers one aligned run of `step` indexes.
        step = 1 << 4 * below
        while start < end:
            stop = min(end, (start | step - 1) + 1)
            refs[start >> 4 * below & 15] = _subtree_ref(items, start, stop, below, leaves)
            start = stop
    else:
        first = start & 15
        refs[first : first + end - start] = map(leaves, items[start:end])
    branch = ref_of(wrap_list(refs))
    shared = digits - 1 - below
    if not shared:
        return branch
    # The leading nibbles that all indexes share become an extension node above the branch.
    path = _path(end - 1 >> 4 * (below + 1) & (1 << 4 * shared) - 1, shared, flag=0)
    return ref_of(wrap_list((encode_bytes(path), branch)))


def _pathless_leaf(item: bytes) -> bytes:
    """Return the ref of a leaf whose remaining path is empty, the common case."""
    size = len(item)
    # Take the general path if the leaf may be too short to be hashed, or the item is too long for the table below.
    if not EMBED_BELOW <= size < PREFIXES:
        return ref_of(_leaf(item, rest=0, digits=0))
    # The same result from a table of RLP prefixes. 0x20 is a leaf's empty path, and 0xa0 the RLP prefix of a hash.
    prefix = STRING_PREFIXES[size]
    return b"\xa0" + keccak256(list_prefix(1 + len(prefix) + size) + b"\x20" + prefix + item)


_known_leaf = lru_cache(LEAVES_REMEMBERED)(_pathless_leaf)


def _leaf(item: bytes, rest: int, digits: int) -> bytes:
    """Encode a leaf whose remaining path is the `digits` hex digits of `rest`."""
    return wrap_list((encode_bytes(_path(rest, digits, flag=2)), encode_bytes(item)))


def _path(number: int, digits: int, flag: int) -> bytes:
    """Hex-prefix encode a number (Yellow Paper, appendix C): flag 2 for a leaf, 0 for an extension."""
    if digits & 1:
        return (flag + 1 << 4 * digits | number).to_bytes(digits + 1 >> 1)
    return (flag << 4 * digits + 4 | number).to_bytes((digits >> 1) + 1)
