"""Compiled routines that read, update and hash small trie subtrees, each stored as one byte string.

`subtrees` has the Python equivalents. Exported functions write their result to `to` and return its size.
"""

from __future__ import annotations

from raclette.primitives.kernel import copy, exported, fill, load8, load64, scratch, store8, store32, store64, u64
from raclette.primitives.kernel.keccak import keccak

_STRING, LIST = 0x80, 0xC0
LEAF, EXTENSION, BRANCH = 0, 1, 2
# A ref: none, or the first byte of a hash.
EMPTY, HASH = 0x80, 0xA0
# Deepest packed subtree; hashed keys never nest deeper.
DEPTH_MAX = 16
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
    for place in range(size):
        store8(to + size - place, count >> (8 * place))
    return to + 1 + size


def _put_string(to: u64, source: u64, count: u64) -> u64:
    """Write an RLP string and return its end."""
    if count != 1 or load8(source) >= _STRING:
        to = put_prefix(to, count, _STRING)
    copy(to, source, count)
    return to + count


def _put_path(to: u64, path: u64, count: u64) -> None:
    """Write a leaf's hex-prefixed path."""
    if count == 0:
        store8(to, 0)
        return
    odd = (count - 1) & 1
    store8(to, 0x20)
    if odd:
        store8(to, 0x30 | load8(path))
    for pair in range((count - 1) // 2):
        two = path + odd + 2 * pair
        store8(to + 1 + pair, load8(two) << 4 | load8(two + 1))


@exported
def encode_leaf(path: u64, nibbles: u64, value: u64, count: u64, to: u64) -> u64:
    """Write the RLP of [hex-prefixed path, value]. The payload is written first, then moved up to its prefix."""
    head = to + 10
    length = (nibbles + 1) // 2
    if nibbles == 0:
        length = 1
    end = head
    if length > 1:
        end = put_prefix(head, length, _STRING)
    _put_path(end, path, nibbles)
    end = _put_string(end + length, value, count)
    start = put_prefix(to, end - head, LIST)
    copy(start, head, end - head)
    return start + end - head - to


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
    for place in range(first - kind - 55):
        count = count << 8 | load8(item + 1 + place)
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
    """Return whether a two-item node is a leaf."""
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
    behind = _after(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return behind
        return _end(behind)
    item = _inside(node)
    for _slot in range(16):
        if load8(item) != EMPTY:
            behind = _end(behind)
        item = _after(item)
    return behind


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
    odd = load8(start) >> 4 & 1
    covered = 2 * (_after(item) - start - 1) + odd
    if covered >= nibbles:
        return 0
    if odd and load8(start) & 15 != load8(path):
        return 0
    for place in range(odd, covered):
        pair = load8(start + 1 + (place - odd) // 2)
        if (place - odd) & 1 == 0:
            pair >>= 4
        if pair & 15 != load8(path + place):
            return 0
    return covered


@exported
def put_value(
    subtree: u64, size: u64, path: u64, nibbles: u64, value: u64, count: u64, more: u64, one: u64, to: u64
) -> u64:
    """Write the subtree with the value at `path` replaced; nothing if its shape would change.

    If the byte at `more` is 1, the hashes along the path are zeroed for `settle` to compute.
    """
    refs = scratch(8 * DEPTH_MAX)
    kids = scratch(8 * DEPTH_MAX)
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
        if steps == 0 or load8(item) != HASH or depth == DEPTH_MAX:
            return 0
        store64(refs + 8 * depth, item + 1 - subtree)
        store64(kids + 8 * depth, kid - subtree)
        depth += 1
        path += steps
        nibbles -= steps
        node = kid
    before = node - subtree
    copy(to, subtree, before)
    length = encode_leaf(path, nibbles, value, count, to + before)
    old = _inside(node)
    new = _inside(to + before)
    for place in range(_after(new) - new):
        if load8(old + place) != load8(new + place):
            return 0
    if depth > 0 and length < 32:
        return 0
    behind = _after(node)
    copy(to + before + length, behind, subtree + size - behind)
    while depth > 0:
        depth -= 1
        ref = to + load64(refs + 8 * depth)
        if load8(more) != 0:
            fill(ref, 0, 32)
        else:
            kid = to + load64(kids + 8 * depth)
            keccak(kid, _after(kid) - kid, ref)
    return before + length + subtree + size - behind


def _settle_below(ref: u64, kid: u64) -> u64:
    """Compute a child's hash if its ref is zeroed. Return the end of the child's subtree."""
    if load8(ref) != HASH or load64(ref + 1) | load64(ref + 9) | load64(ref + 17) | load64(ref + 25) != 0:
        return _end(kid)
    end = _settle(kid)
    keccak(kid, _after(kid) - kid, ref + 1)
    return end


def _settle(node: u64) -> u64:
    behind = _after(node)
    item = _inside(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return behind
        return _settle_below(_after(item), behind)
    for _slot in range(16):
        if load8(item) != EMPTY:
            behind = _settle_below(item, behind)
        item = _after(item)
    return behind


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
    before = _inside(old)
    after = _inside(new)
    found: u64 = 0
    for slot in range(16):
        length = _after(before) - before
        differs = length != _after(after) - after
        for place in range(length):
            differs = differs or load8(before + place) != load8(after + place)
        if differs:
            store8(to + found, slot)
            found += 1
        before = _after(before)
        after = _after(after)
    return found


def _are_equal(one: u64, other: u64) -> bool:
    count = _after(one) - one
    if count != _after(other) - other:
        return False
    place: u64 = 0
    while place < count and load8(one + place) == load8(other + place):
        place += 1
    return place == count


def _put_renewed(old: u64, new: u64, path: u64, steps: u64, to: u64) -> u64:
    """Write a record per changed node below `path`. Return their end, or 0 if the shapes differ."""
    size = _after(new) - new
    store8(to, steps)
    copy(to + 1, path, steps)
    store32(to + 1 + steps, size)
    copy(to + 5 + steps, new, size)
    to += 5 + steps + size
    before, after = _inside(old), _inside(new)
    old_kid, new_kid = _after(old), _after(new)
    if _is_branch(old) != _is_branch(new) or steps >= STEPS_MAX:
        return 0
    if not _is_branch(new):
        if not _is_leaf(new) or not _are_equal(before, after):
            return 0
        return to
    for slot in range(16):
        if not _are_equal(before, after):
            if load8(before) != HASH or load8(after) != HASH:
                return 0
            store8(path + steps, slot)
            to = _put_renewed(old_kid, new_kid, path, steps + 1, to)
            if to == 0:
                return 0
        if load8(before) != EMPTY:
            old_kid = _end(old_kid)
            new_kid = _end(new_kid)
        before, after = _after(before), _after(after)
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
    behind = _after(item)
    before = item - first
    after = branch + count - behind
    place = put_prefix(to, before + size + after, LIST)
    copy(place, first, before)
    copy(place + before, ref, size)
    copy(place + before + size, behind, after)
    return place + before + size + after - to
