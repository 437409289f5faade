"""Roots of ordered lists: the transactions and receipts roots of a block.

Source: Ethereum Yellow Paper, section 4.3.2: the trie of the list's items under the keys rlp(index).

The keys are numbers one after the other, so the shape of the trie follows from how many there are, and nothing but its
hashes has to be made. Index 0 has the key 80, those below 128 are their own, all others stand behind 81, 82...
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
    is_known = repeat and max(map(len, items)) <= REPEATING_BYTES_MAX
    return _root_of(tuple(items), _known_leaf if is_known else _leaf_in_place)


@lru_cache(ROOTS_REMEMBERED)
def _root_of(items: tuple[bytes, ...], leaves: Leaves) -> bytes:
    count = len(items)
    if count == 1:
        return keccak256(_leaf(items[0], 0x80, 2))
    refs = [EMPTY_REF] * WIDTH
    for start in range(0, min(count, 128), 16):
        refs[start >> 4] = _part(items, max(1, start), min(count, start + 16), 1, leaves)
    refs[8] = ref_of(_leaf(items[0], 0, 1)) if count <= 128 else _long_keys(items, leaves)
    return keccak256(wrap_list(refs))


def _long_keys(items: tuple[bytes, ...], leaves: Leaves) -> bytes:
    """Return the ref for the keys that start with nibble 8: index 0 and the multi-byte keys."""
    refs = [EMPTY_REF] * WIDTH
    refs[0] = ref_of(_leaf(items[0], 0, 0))
    start, size = 128, 1
    while start < len(items):
        end = 1 << 8 * size
        refs[size] = _part(items, start, min(len(items), end), 2 * size, leaves)
        start, size = end, size + 1
    return ref_of(wrap_list(refs))


def _part(items: tuple[bytes, ...], start: int, end: int, digits: int, leaves: Leaves) -> bytes:
    """Return the ref for items[start:end], whose indexes have `digits` hex digits left of their paths."""
    if end - start == 1:
        return ref_of(_leaf(items[start], start & (1 << 4 * digits) - 1, digits))
    below = digits - 1  # digits that follow the one in which they differ
    while start >> 4 * below == end - 1 >> 4 * below:
        below -= 1
    refs = [EMPTY_REF] * WIDTH
    if below:
        step = 1 << 4 * below
        while start < end:
            stop = min(end, (start | step - 1) + 1)
            refs[start >> 4 * below & 15] = _part(items, start, stop, below, leaves)
            start = stop
    else:
        first = start & 15
        refs[first : first + end - start] = map(leaves, items[start:end])
    branch = ref_of(wrap_list(refs))
    shared = digits - 1 - below
    if not shared:
        return branch
    path = _path(end - 1 >> 4 * (below + 1) & (1 << 4 * shared) - 1, shared, 0)
    return ref_of(wrap_list((encode_bytes(path), branch)))


def _leaf_in_place(item: bytes) -> bytes:
    """Return the ref of a leaf whose remaining path is empty, the common case."""
    size = len(item)
    if not EMBED_BELOW <= size < PREFIXES:
        return ref_of(_leaf(item, 0, 0))
    prefix = STRING_PREFIXES[size]
    return b"\xa0" + keccak256(list_prefix(1 + len(prefix) + size) + b"\x20" + prefix + item)


_known_leaf = lru_cache(LEAVES_REMEMBERED)(_leaf_in_place)


def _leaf(item: bytes, rest: int, digits: int) -> bytes:
    """Encode a leaf whose remaining path is the `digits` hex digits of `rest`."""
    return wrap_list((encode_bytes(_path(rest, digits, 2)), encode_bytes(item)))


def _path(number: int, digits: int, flag: int) -> bytes:
    """Hex-prefix encode a number (Yellow Paper, appendix C): flag 2 for a leaf, 0 for an extension."""
    if digits & 1:
        return (flag + 1 << 4 * digits | number).to_bytes(digits + 1 >> 1)
    return (flag << 4 * digits + 4 | number).to_bytes((digits >> 1) + 1)
