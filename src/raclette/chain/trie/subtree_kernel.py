"""Compiled routines that read, update and hash small trie subtrees, each stored as one byte string.

A block changes a few values in each of many subtrees of Ethereum's Merkle-Patricia trie. Copying and patching a byte
string is cheaper than following node objects. `subtrees` declares these operations, and has Python fallbacks.

A packed subtree is the RLP encodings of its nodes in pre-order. A branch with two leaves is `branch | leaf | leaf`.
There is no index, so a child is found by skipping the subtrees of its earlier siblings.

- A branch is the RLP list [16 refs, value], a leaf is [path, value], and an extension is [path, ref].
- A *ref* stands for a child in its parent: the byte EMPTY, the byte HASH and a hash, or the child's own encoding if
  that has fewer than 32 bytes. Even such an *embedded* child also follows as a node.
- A path in a node has *hex-prefix* form: a flag byte, then two nibbles per byte. Flag 0x20 marks a leaf. Flag 0x10
  marks an odd length, and the flag byte's low half is then the first nibble.
- A path passed as `path, nibbles` has one byte per nibble, and then the terminator 16, which `nibbles` counts too.
  So the argument (1, 2, 3, 16) becomes 0x31 0x23 in a leaf.

This file is in the kernel language (`primitives.kernel`): it is compiled to machine code and never runs as Python.

- Nodes, items and paths are memory addresses. An *end* is the address after the last byte. `loadN` and `storeN` access
  N bits. `copy(to, source, size)` allows overlap, whereas `keccak(source, size, to)` takes its destination last.
- Python passes only byte strings to an `@exported` function, each as address and length, even a one-byte `slot`.
  The function writes its result at `out` and returns the size; "nothing" means size 0.
- No bounds are checked: the input must be well-formed, and `out` must have enough room.
"""

from __future__ import annotations

from raclette.primitives.kernel import copy, exported, fill, load8, load64, scratch, store8, store32, store64, u64
from raclette.primitives.kernel.keccak import keccak

# The lowest RLP prefixes of strings and lists. Up to 55 bytes, the length is added to the prefix; a longer length
# follows in bytes of its own.
_STRING, LIST = 0x80, 0xC0
LEAF, EXTENSION, BRANCH = 0, 1, 2  # the results of `kind_of`; they must match those in `subtrees`
# The first byte of a ref: an absent child, or a 32-byte hash.
EMPTY, HASH = 0x80, 0xA0
# Most nodes above a leaf that `put_value` tracks; it gives up on a deeper leaf.
DEPTH_MAX = 16
# Size of the path buffer of `renewed`: the nibbles of a 32-byte key.
STEPS_MAX = 64


def _length_of_length(count: u64) -> u64:
    """Return the bytes needed to encode a length of 56 or more."""
    size: u64 = 1
    while count >> (8 * size) > 0:
        size += 1
    return size


def put_prefix(out: u64, count: u64, base: u64) -> u64:
    """Write the RLP prefix for `count` bytes of payload; `base` is _STRING or LIST. Return the payload's address."""
    if count < 56:
        store8(out, base + count)
        return out + 1
    size = _length_of_length(count)
    store8(out, base + 55 + size)
    for index in range(size):
        store8(out + size - index, count >> (8 * index))
    return out + 1 + size


def _put_string(out: u64, source: u64, count: u64) -> u64:
    """Write an RLP string and return its end."""
    if count != 1 or load8(source) >= _STRING:  # a single byte below 0x80 is its own encoding
        out = put_prefix(out, count, _STRING)
    copy(out, source, count)
    return out + count


def _put_path(out: u64, path: u64, nibbles: u64) -> None:
    """Write a leaf's path in hex-prefix form, without an RLP prefix."""
    if nibbles == 0:  # not even a terminator, so there is no leaf flag
        store8(out, 0)
        return
    odd = (nibbles - 1) & 1  # the terminator is not written
    store8(out, 0x20)
    if odd:
        store8(out, 0x30 | load8(path))
    for pair in range((nibbles - 1) // 2):
        source = path + odd + 2 * pair
        store8(out + 1 + pair, load8(source) << 4 | load8(source + 1))


@exported
def encode_leaf(path: u64, nibbles: u64, value: u64, value_size: u64, out: u64) -> u64:
    """Write the RLP of [hex-prefixed path, value]. The payload is written first, since the prefix needs its size."""
    # Leave room for the list prefix, which has at most 9 bytes.
    payload = out + 10
    path_size = (nibbles + 1) // 2  # the flag byte, and the whole pairs before the terminator
    if nibbles == 0:
        path_size = 1
    end = payload
    if path_size > 1:  # a path of one byte is below 0x80, and needs no RLP prefix
        end = put_prefix(payload, path_size, _STRING)
    _put_path(end, path, nibbles)
    end = _put_string(end + path_size, value, value_size)
    start = put_prefix(out, end - payload, LIST)
    copy(start, payload, end - payload)  # close the gap after the prefix
    return start + end - payload - out


@exported
def first_of(subtree: u64, subtree_size: u64, out: u64) -> u64:
    """Write the encoding of the top node."""
    size = _item_end(subtree) - subtree
    copy(out, subtree, size)
    return size


@exported
def ref_of(subtree: u64, subtree_size: u64, out: u64) -> u64:
    """Write the reference of the top node."""
    size = _item_end(subtree) - subtree
    if size < 32:
        copy(out, subtree, size)
        return size
    store8(out, 0xA0)  # the byte HASH: RLP's prefix of a 32-byte string
    keccak(subtree, size, out + 1)
    return 33


def _item_end(item: u64) -> u64:
    """Return the end of an RLP item."""
    first = load8(item)
    if first < _STRING:
        return item + 1
    base: u64 = _STRING
    if first >= LIST:
        base = LIST
    if first - base < 56:
        return item + 1 + first - base
    # The long form: the payload's length follows in `first - base - 55` bytes.
    count: u64 = 0
    for index in range(first - base - 55):
        count = count << 8 | load8(item + 1 + index)
    return item + 1 + first - base - 55 + count


def _first_item(node: u64) -> u64:
    """Return the address of a node's first item."""
    first = load8(node)
    if first < 0xF8:  # a short list; otherwise `first - 0xF7` bytes of length follow
        return node + 1
    return node + 1 + first - 0xF7


def _payload(item: u64) -> u64:
    """Return the address of a string's payload."""
    first = load8(item)
    if first < _STRING:
        return item
    if first < 0xB8:  # a short string; otherwise `first - 0xB7` bytes of length follow
        return item + 1
    return item + 1 + first - 0xB7


def _is_branch(node: u64) -> bool:
    """Return whether the node has more than two items. The first item decides, unless it looks like a hash.

    A branch begins with a ref, and other nodes with a path. A path is never EMPTY or a list, but may have 32 bytes.
    """
    item = _first_item(node)
    first = load8(item)
    if first != HASH:
        return first == EMPTY or first >= LIST
    return _item_end(_item_end(item)) != _item_end(node)


def _is_leaf(node: u64) -> bool:
    """Return whether a two-item node is a leaf, which the bit 0x20 in the first byte of its path says."""
    return load8(_payload(_first_item(node))) & 0x20 != 0


@exported
def kind_of(subtree: u64, subtree_size: u64, out: u64) -> u64:
    """Write the kind of the top node as one byte."""
    kind: u64 = LEAF
    if _is_branch(subtree):
        kind = BRANCH
    elif not _is_leaf(subtree):
        kind = EXTENSION
    store8(out, kind)
    return 1


def _subtree_end(node: u64) -> u64:
    """Return the end of the subtree that starts with this node."""
    end = _item_end(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return end
        return _subtree_end(end)  # an extension ends with its only child
    item = _first_item(node)
    for _slot in range(16):
        if load8(item) != EMPTY:
            end = _subtree_end(end)
        item = _item_end(item)
    return end


@exported
def kid_at(subtree: u64, subtree_size: u64, slot: u64, slot_size: u64, out: u64) -> u64:
    """Write the subtree of the child at nibble `slot` of the top node, a branch; nothing if there is none."""
    item = _first_item(subtree)
    child = _item_end(subtree)
    # Skip the earlier slots: `item` moves over their refs, and `child` over their subtrees.
    for _slot in range(load8(slot)):
        if load8(item) != EMPTY:
            child = _subtree_end(child)
        item = _item_end(item)
    if load8(item) == EMPTY:
        return 0
    size = _subtree_end(child) - child
    copy(out, child, size)
    return size


def _match_extension(node: u64, path: u64, nibbles: u64) -> u64:
    """Return the number of nibbles that an extension covers; 0 if the path diverges."""
    item = _first_item(node)
    start = _payload(item)
    # In hex-prefix form, the bit 0x10 of the first byte says that its low half is already the first nibble.
    odd = load8(start) >> 4 & 1
    covered = 2 * (_item_end(item) - start - 1) + odd
    if covered >= nibbles:  # the path, less its terminator, is shorter than the extension
        return 0
    if odd and load8(start) & 15 != load8(path):
        return 0
    for index in range(odd, covered):
        pair = load8(start + 1 + (index - odd) // 2)
        if (index - odd) & 1 == 0:  # the first nibble of a pair is the high half
            pair >>= 4
        if pair & 15 != load8(path + index):
            return 0
    return covered


@exported
def put_value(
    subtree: u64, size: u64, path: u64, nibbles: u64, value: u64, value_size: u64, defer: u64, defer_size: u64, out: u64
) -> u64:
    """Write the subtree with the value at `path` replaced; nothing if the caller must unpack the subtree instead.

    Only an existing leaf that is reached through hashes is replaced. Its ancestors then keep their sizes and offsets,
    so their hashes can be overwritten in place. If the byte at `defer` is 1, those hashes are zeroed for `settle` to
    compute, so that several updates hash a shared ancestor only once.
    """
    # Descend to the leaf. For each level, record the offsets of the child's hash and of the child itself.
    hash_offsets = scratch(8 * DEPTH_MAX)  # temporary memory for one 8-byte offset per level
    child_offsets = scratch(8 * DEPTH_MAX)
    depth: u64 = 0
    node = subtree
    while _is_branch(node) or not _is_leaf(node):
        item = _first_item(node)
        child = _item_end(node)
        consumed: u64 = 1  # nibbles of the path that this node covers
        if _is_branch(node):
            if load8(path) == 16:  # the path ends at a branch
                return 0
            for _slot in range(load8(path)):
                if load8(item) != EMPTY:
                    child = _subtree_end(child)
                item = _item_end(item)
        else:
            consumed = _match_extension(node, path, nibbles)
            item = _item_end(item)  # an extension's ref is its second item
        # Give up if the path leaves an extension, the child is absent or embedded, or the leaf is too deep.
        if consumed == 0 or load8(item) != HASH or depth == DEPTH_MAX:
            return 0
        store64(hash_offsets + 8 * depth, item + 1 - subtree)
        store64(child_offsets + 8 * depth, child - subtree)
        depth += 1
        path += consumed
        nibbles -= consumed
        node = child
    # Copy everything before the leaf, and write the new leaf. If its path differs from the old one's, the key is new.
    leaf_offset = node - subtree
    copy(out, subtree, leaf_offset)
    leaf_size = encode_leaf(path, nibbles, value, value_size, out + leaf_offset)
    old_path = _first_item(node)
    new_path = _first_item(out + leaf_offset)
    for index in range(_item_end(new_path) - new_path):
        if load8(old_path + index) != load8(new_path + index):
            return 0
    # So short a leaf would be embedded in its parent instead of hashed.
    if depth > 0 and leaf_size < 32:
        return 0
    tail = _item_end(node)
    copy(out + leaf_offset + leaf_size, tail, subtree + size - tail)
    # Update the hashes from the leaf upwards.
    while depth > 0:
        depth -= 1
        hash_address = out + load64(hash_offsets + 8 * depth)
        if load8(defer) != 0:
            fill(hash_address, 0, 32)
        else:
            child = out + load64(child_offsets + 8 * depth)
            keccak(child, _item_end(child) - child, hash_address)
    return leaf_offset + leaf_size + subtree + size - tail


def _hash_child(ref: u64, child: u64) -> u64:
    """Compute a child's hash if its ref is zeroed. Return the end of the child's subtree."""
    # The four 64-bit words are the hash. `put_value` zeroes whole paths, so nothing is deferred below a nonzero hash.
    if load8(ref) != HASH or load64(ref + 1) | load64(ref + 9) | load64(ref + 17) | load64(ref + 25) != 0:
        return _subtree_end(child)
    end = _hash_deferred(child)
    keccak(child, _item_end(child) - child, ref + 1)
    return end


def _hash_deferred(node: u64) -> u64:
    """Compute the zeroed hashes in a subtree, in place and children first. Return the subtree's end."""
    end = _item_end(node)
    item = _first_item(node)
    if not _is_branch(node):
        if _is_leaf(node):
            return end
        return _hash_child(_item_end(item), end)
    for _slot in range(16):
        if load8(item) != EMPTY:
            end = _hash_child(item, end)
        item = _item_end(item)
    return end


@exported
def settle(subtree: u64, subtree_size: u64, out: u64) -> u64:
    """Write the subtree with all hashes that `put_value` deferred."""
    copy(out, subtree, subtree_size)
    _hash_deferred(out)
    return subtree_size


@exported
def differing(old: u64, old_size: u64, new: u64, new_size: u64, out: u64) -> u64:
    """Write the nibbles at which two top branches differ; nothing if either top node is not a branch."""
    if not _is_branch(old) or not _is_branch(new):
        return 0
    old_ref = _first_item(old)
    new_ref = _first_item(new)
    written: u64 = 0
    for slot in range(16):
        length = _item_end(old_ref) - old_ref
        differs = length != _item_end(new_ref) - new_ref
        for index in range(length):
            differs = differs or load8(old_ref + index) != load8(new_ref + index)
        if differs:
            store8(out + written, slot)
            written += 1
        old_ref = _item_end(old_ref)
        new_ref = _item_end(new_ref)
    return written


def _are_equal(item: u64, other: u64) -> bool:
    """Return whether two RLP items have the same bytes."""
    count = _item_end(item) - item
    if count != _item_end(other) - other:
        return False
    index: u64 = 0
    while index < count and load8(item + index) == load8(other + index):
        index += 1
    return index == count


def _put_changed(old: u64, new: u64, path: u64, depth: u64, out: u64) -> u64:
    """Write the records of `renewed` for `new`, whose `path` has `depth` nibbles, and for its changed descendants.

    `old` is the node at the same place in the old subtree. `path` is a buffer that the recursion shares, and has no
    terminator. Return the end of the records, or 0 to give up, which discards all records.
    """
    size = _item_end(new) - new
    store8(out, depth)
    copy(out + 1, path, depth)
    store32(out + 1 + depth, size)
    copy(out + 5 + depth, new, size)
    out += 5 + depth + size
    old_item, new_item = _first_item(old), _first_item(new)
    old_child, new_child = _item_end(old), _item_end(new)
    if _is_branch(old) != _is_branch(new) or depth >= STEPS_MAX:
        return 0
    if not _is_branch(new):
        # Only a leaf that has kept its path can be compared.
        if not _is_leaf(new) or not _are_equal(old_item, new_item):
            return 0
        return out
    for slot in range(16):
        if not _are_equal(old_item, new_item):
            if load8(old_item) != HASH or load8(new_item) != HASH:  # a child is absent or embedded
                return 0
            store8(path + depth, slot)
            out = _put_changed(old_child, new_child, path, depth + 1, out)
            if out == 0:
                return 0
        if load8(old_item) != EMPTY:
            old_child = _subtree_end(old_child)
            new_child = _subtree_end(new_child)
        old_item, new_item = _item_end(old_item), _item_end(new_item)
    return out


@exported
def renewed(old: u64, old_size: u64, new: u64, new_size: u64, out: u64) -> u64:
    """List the nodes of `new` that differ from `old`, in pre-order. The top node is always listed.

    Each record is: path length (1 byte), nibbles from the top to the node, node size (4 bytes), node.
    Write nothing if the shapes differ, or a changed node is an extension or embedded; the caller then compares them.
    """
    end = _put_changed(old, new, scratch(STEPS_MAX), 0, out)
    if end == 0:
        return 0
    return end - out


def _ref_address(branch: u64, slot: u64) -> u64:
    """Return the address of a branch's ref at `slot`."""
    item = _first_item(branch)
    for _before in range(slot):
        item = _item_end(item)
    return item


@exported
def ref_at(branch: u64, branch_size: u64, slot: u64, slot_size: u64, out: u64) -> u64:
    """Write the ref of the child at `slot` (a nibble in one byte)."""
    item = _ref_address(branch, load8(slot))
    size = _item_end(item) - item
    copy(out, item, size)
    return size


@exported
def put_ref(branch: u64, branch_size: u64, slot: u64, slot_size: u64, ref: u64, ref_size: u64, out: u64) -> u64:
    """Write the branch with the ref at `slot` replaced."""
    first = _first_item(branch)
    item = _ref_address(branch, load8(slot))
    tail = _item_end(item)
    head_size = item - first
    tail_size = branch + branch_size - tail
    payload = put_prefix(out, head_size + ref_size + tail_size, LIST)
    copy(payload, first, head_size)
    copy(payload + head_size, ref, ref_size)
    copy(payload + head_size + ref_size, tail, tail_size)
    return payload + head_size + ref_size + tail_size - out
