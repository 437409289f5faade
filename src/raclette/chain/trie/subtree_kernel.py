"""Compiled routines that read, update and hash small trie subtrees, each stored as one byte string.

This is the kernel language (`primitives.kernel`): it is compiled to machine code and never runs as Python. `subtrees`
has the Python equivalents.

A packed subtree is the RLP encodings of its Merkle-Patricia nodes in pre-order, so a node's first child (*kid*) follows
it directly. A *ref* is the item that stands for a child in its parent: EMPTY, HASH and 32 bytes, or a short node's own
encoding. A *path* has one byte per nibble and ends with the terminator 16.

Nodes, items and paths are passed as memory addresses. An exported function gets each byte string as two arguments,
address and length, even if it ignores the length. The length is named `count`, `size` or `nibbles`, or `one` for a
string of one byte. The function writes its result to the address `to` and returns the result's size.
"""

from __future__ import annotations

from raclette.primitives.kernel import copy, exported, fill, load8, load64, scratch, store8, store32, store64, u64
from raclette.primitives.kernel.keccak import keccak

# The lowest RLP prefixes of strings and lists. Up to 55 bytes, the length is added to the prefix; a longer length
# follows in bytes of its own.
_STRING, LIST = 0x80, 0xC0
LEAF, EXTENSION, BRANCH = 0, 1, 2
# The first byte of a ref: an absent child, or a 32-byte hash.
EMPTY, HASH = 0x80, 0xA0
# Most nodes above a leaf that `put_value` tracks; it gives up on a deeper leaf.
DEPTH_MAX = 16
# Size of the path buffer of `renewed`, in nibbles.
STEPS_MAX = 64


def _size_bytes(count: u64) -> u64:
    """Return the bytes needed to encode a length of 56 or more."""
    size: u64 = 1
    while count >> (8 * size) > 0:
        size += 1
    return size


def put_prefix(to: u64, count: u64, kind: u64) -> u64:
    """Write the RLP prefix of a string or list of `count` bytes. Return the payload's address."""
    if count < 56:
        store8(to, kind + count)
        return to + 1
    size = _size_bytes(count)
    store8(to, kind + 55 + size)
    for index in range(size):
        store8(to + size - index, count >> (8 * index))
    return to + 1 + size


def _put_string(to: u64, source: u64, count: u64) -> u64:
    """Write an RLP string and return its end."""
    if count != 1 or load8(source) >= _STRING:
        to = put_prefix(to, count, _STRING)
    copy(to, source, count)
    return to + count


def _put_path(to: u64, path: u64, count: u64) -> None:
    """Write a leaf's path in hex-prefix form: the flag 0x20, or 0x30 and an odd nibble, then the pairs of nibbles."""
    if count == 0:
        store8(to, 0)
        return
    odd = (count - 1) & 1
    store8(to, 0x20)
    if odd:
        store8(to, 0x30 | load8(path))
    for pair in range((count - 1) // 2):
        source = path + odd + 2 * pair
        store8(to + 1 + pair, load8(source) << 4 | load8(source + 1))


@exported
def encode_leaf(path: u64, nibbles: u64, value: u64, count: u64, to: u64) -> u64:
    """Write the RLP of [hex-prefixed path, value]. The payload is written first, then moved up to its prefix."""
    # Leave room for the longest list prefix.
    payload = to + 10
    path_size = (nibbles + 1) // 2
    if nibbles == 0:
        path_size = 1
    end = payload
    if path_size > 1:
        end = put_prefix(payload, path_size, _STRING)
    _put_path(end, path, nibbles)
    end = _put_string(end + path_size, value, count)
    start = put_prefix(to, end - payload, LIST)
    copy(start, payload, end - payload)
    return start + end - payload - to


@exported
def first_of(subtree: u64, count: u64, to: u64) -> u64:
    """Write the encoding of the top node."""
    size = _after(subtree) - subtree
    copy(to, subtree, size)
    return size


@exported
def ref_of(subtree: u64, count: u64, to: u64) -> u64:
    """Write the reference of the top node."""
    size = _after(subtree) - subtree
    if size < 32:
        copy(to, subtree, size)
        return size
    store8(to, 0xA0)
    keccak(subtree, size, to + 1)
    return 33


def _after(item: u64) -> u64:
    """Return the end of an RLP item."""
    first = load8(item)
    if first < _STRING:
        return item + 1
    kind: u64 = _STRING
    if first >= LIST:
        kind = LIST
    if first - kind < 56:
        return item + 1 + first - kind
    count: u64 = 0
    for index in range(first - kind - 55):
        count = count << 8 | load8(item + 1 + index)
    return item + 1 + first - kind - 55 + count


def _inside(node: u64) -> u64:
    """Return the address of a node's first item."""
    first = load8(node)
    if first < 0xF8:
        return node + 1
    return node + 1 + first - 0xF7


def _text(item: u64) -> u64:
    """Return the address of a string's payload."""
    first = load8(item)
    if first < _STRING:
        return item
    if first < 0xB8:
        return item + 1
    return item + 1 + first - 0xB7


def _is_branch(node: u64) -> bool:
    """Return whether the node has more than two items. The first item decides, unless it looks like a hash."""
    item = _inside(node)
    first = load8(item)
    if first != HASH:
        return first == EMPTY or first >= LIST
    return _after(_after(item)) != _after(node)


def _is_leaf(node: u64) -> bool:
    """Return whether a two-item node is a leaf, which the bit 0x20 in the first byte of its path says."""
    return load8(_text(_inside(node))) & 0x20 != 0


@exported
def kind_of(subtree: u64, count: u64, to: u64) -> u64:
    """Write the kind of the top node as one byte."""
    kind: u64 = LEAF
    if _is_branch(subtree):
        kind = BRANCH
    elif not _is_leaf(subtree):
        kind = EXTENSION
    store8(to, kind)
    return 1


def _end(node: u64) -> u64:
    """Return the end of the subtree that starts with this node."""
    end = _after(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return end
        return _end(end)
    item = _inside(node)
    for _slot in range(16):
        if load8(item) != EMPTY:
            end = _end(end)
        item = _after(item)
    return end


@exported
def kid_at(subtree: u64, count: u64, step: u64, one: u64, to: u64) -> u64:
    """Write the subtree below a branch at nibble `step`; nothing if there is none."""
    item = _inside(subtree)
    kid = _after(subtree)
    for _slot in range(load8(step)):
        if load8(item) != EMPTY:
            kid = _end(kid)
        item = _after(item)
    if load8(item) == EMPTY:
        return 0
    size = _end(kid) - kid
    copy(to, kid, size)
    return size


def _match(node: u64, path: u64, nibbles: u64) -> u64:
    """Return the number of nibbles that an extension covers; 0 if the path diverges."""
    item = _inside(node)
    start = _text(item)
    # In hex-prefix form, the bit 0x10 of the first byte says that its low half is already the first nibble.
    odd = load8(start) >> 4 & 1
    covered = 2 * (_after(item) - start - 1) + odd
    if covered >= nibbles:
        return 0
    if odd and load8(start) & 15 != load8(path):
        return 0
    for index in range(odd, covered):
        pair = load8(start + 1 + (index - odd) // 2)
        if (index - odd) & 1 == 0:
            pair >>= 4
        if pair & 15 != load8(path + index):
            return 0
    return covered


@exported
def put_value(
    subtree: u64, size: u64, path: u64, nibbles: u64, value: u64, count: u64, more: u64, one: u64, to: u64
) -> u64:
    """Write the subtree with the value at `path` replaced; nothing if its shape would change.

    If the byte at `more` is 1, the hashes along the path are zeroed for `settle` to compute.
    """
    # Descend to the leaf. For each level, record the offsets of the child's hash and of the child itself.
    hash_offsets = scratch(8 * DEPTH_MAX)  # temporary memory for one 8-byte offset per level
    kid_offsets = scratch(8 * DEPTH_MAX)
    depth: u64 = 0
    node = subtree
    while _is_branch(node) or not _is_leaf(node):
        item = _inside(node)
        kid = _after(node)
        steps: u64 = 1
        if _is_branch(node):
            if load8(path) == 16:
                return 0
            for _slot in range(load8(path)):
                if load8(item) != EMPTY:
                    kid = _end(kid)
                item = _after(item)
        else:
            steps = _match(node, path, nibbles)
            item = _after(item)
        # Give up if the path leaves an extension, the child is absent or embedded, or the leaf is too deep.
        if steps == 0 or load8(item) != HASH or depth == DEPTH_MAX:
            return 0
        store64(hash_offsets + 8 * depth, item + 1 - subtree)
        store64(kid_offsets + 8 * depth, kid - subtree)
        depth += 1
        path += steps
        nibbles -= steps
        node = kid
    # Copy everything before the leaf, and write the new leaf. If its path differs from the old one's, the key is new.
    leaf_at = node - subtree
    copy(to, subtree, leaf_at)
    leaf_size = encode_leaf(path, nibbles, value, count, to + leaf_at)
    old = _inside(node)
    new = _inside(to + leaf_at)
    for index in range(_after(new) - new):
        if load8(old + index) != load8(new + index):
            return 0
    # So short a leaf would be embedded in its parent instead of hashed.
    if depth > 0 and leaf_size < 32:
        return 0
    tail = _after(node)
    copy(to + leaf_at + leaf_size, tail, subtree + size - tail)
    # Update the hashes from the leaf upwards.
    while depth > 0:
        depth -= 1
        ref = to + load64(hash_offsets + 8 * depth)
        if load8(more) != 0:
            fill(ref, 0, 32)
        else:
            kid = to + load64(kid_offsets + 8 * depth)
            keccak(kid, _after(kid) - kid, ref)
    return leaf_at + leaf_size + subtree + size - tail


def _settle_below(ref: u64, kid: u64) -> u64:
    """Compute a child's hash if its ref is zeroed. Return the end of the child's subtree."""
    if load8(ref) != HASH or load64(ref + 1) | load64(ref + 9) | load64(ref + 17) | load64(ref + 25) != 0:
        return _end(kid)
    end = _settle(kid)
    keccak(kid, _after(kid) - kid, ref + 1)
    return end


def _settle(node: u64) -> u64:
    """Compute the zeroed hashes in a subtree, in place and children first. Return the subtree's end."""
    end = _after(node)
    item = _inside(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return end
        return _settle_below(_after(item), end)
    for _slot in range(16):
        if load8(item) != EMPTY:
            end = _settle_below(item, end)
        item = _after(item)
    return end


@exported
def settle(subtree: u64, count: u64, to: u64) -> u64:
    """Write the subtree with all hashes that `put_value` deferred."""
    copy(to, subtree, count)
    _settle(to)
    return count


@exported
def differing(old: u64, size: u64, new: u64, count: u64, to: u64) -> u64:
    """Write the nibbles at which two top branches differ; nothing if either top node is not a branch."""
    if not _is_branch(old) or not _is_branch(new):
        return 0
    old_ref = _inside(old)
    new_ref = _inside(new)
    written: u64 = 0
    for slot in range(16):
        length = _after(old_ref) - old_ref
        differs = length != _after(new_ref) - new_ref
        for index in range(length):
            differs = differs or load8(old_ref + index) != load8(new_ref + index)
        if differs:
            store8(to + written, slot)
            written += 1
        old_ref = _after(old_ref)
        new_ref = _after(new_ref)
    return written


def _are_equal(item: u64, other: u64) -> bool:
    """Return whether two RLP items have the same bytes."""
    count = _after(item) - item
    if count != _after(other) - other:
        return False
    index: u64 = 0
    while index < count and load8(item + index) == load8(other + index):
        index += 1
    return index == count


def _put_renewed(old: u64, new: u64, path: u64, steps: u64, to: u64) -> u64:
    """Write the records of `renewed` for `new`, whose `path` has `steps` nibbles, and for its changed descendants.

    Return the end of the records, or 0 if the subtrees cannot be compared in this way.
    """
    size = _after(new) - new
    store8(to, steps)
    copy(to + 1, path, steps)
    store32(to + 1 + steps, size)
    copy(to + 5 + steps, new, size)
    to += 5 + steps + size
    old_item, new_item = _inside(old), _inside(new)
    old_kid, new_kid = _after(old), _after(new)
    if _is_branch(old) != _is_branch(new) or steps >= STEPS_MAX:
        return 0
    if not _is_branch(new):
        if not _is_leaf(new) or not _are_equal(old_item, new_item):
            return 0
        return to
    for slot in range(16):
        if not _are_equal(old_item, new_item):
            if load8(old_item) != HASH or load8(new_item) != HASH:
                return 0
            store8(path + steps, slot)
            to = _put_renewed(old_kid, new_kid, path, steps + 1, to)
            if to == 0:
                return 0
        if load8(old_item) != EMPTY:
            old_kid = _end(old_kid)
            new_kid = _end(new_kid)
        old_item, new_item = _after(old_item), _after(new_item)
    return to


@exported
def renewed(old: u64, size: u64, new: u64, count: u64, to: u64) -> u64:
    """Write a record per node that differs from `old`; nothing if the shapes differ or include an extension.

    A record is the path length (one byte), the path, the node's size (four bytes) and the node.
    """
    end = _put_renewed(old, new, scratch(STEPS_MAX), 0, to)
    if end == 0:
        return 0
    return end - to


def _child(branch: u64, slot: u64) -> u64:
    """Return the address of a branch's ref at `slot`."""
    item = _inside(branch)
    for _before in range(slot):
        item = _after(item)
    return item


@exported
def ref_at(branch: u64, count: u64, slot: u64, one: u64, to: u64) -> u64:
    """Write the ref of the child at `slot` (a nibble in one byte)."""
    item = _child(branch, load8(slot))
    size = _after(item) - item
    copy(to, item, size)
    return size


@exported
def put_ref(branch: u64, count: u64, slot: u64, one: u64, ref: u64, size: u64, to: u64) -> u64:
    """Write the branch with the ref at `slot` replaced."""
    first = _inside(branch)
    item = _child(branch, load8(slot))
    tail = _after(item)
    head_size = item - first
    tail_size = branch + count - tail
    payload = put_prefix(to, head_size + size + tail_size, LIST)
    copy(payload, first, head_size)
    copy(payload + head_size, ref, size)
    copy(payload + head_size + size, tail, tail_size)
    return payload + head_size + size + tail_size - to
