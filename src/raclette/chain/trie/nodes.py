"""Nodes of a Merkle-Patricia trie and their encoding.

The trie is a key-value map whose root hash commits to all its contents (Ethereum Yellow Paper, appendices C and D).
A lookup follows the key's nibbles (hex digits). The keys 0x12 and 0x13, for example, give an `Extension` for the shared
nibble 1, which leads to a `Branch`, whose children 2 and 3 are each a `Leaf`.

- A *path* has one byte per nibble. As in geth, a key's path ends with the terminator 16: 0x12 becomes (1, 2, 16). No
  key's path is then a prefix of another's, and a key that ends at a branch is its child 16, a leaf with an empty path.
- A *ref* is the RLP item that stands for a node in its parent's encoding: the node's own encoding if that is shorter
  than 32 bytes, else its hash, which takes 33 bytes with the RLP prefix.

A parent always has its children's refs, but a child itself is None until other modules load it. Nodes are otherwise
immutable. A branch is kept encoded, because one string is copied and hashed much faster than seventeen.

RLP prefixes in this file: 0x80 is the empty string, 0xa0 begins a 32-byte hash, and 0xc0 or more begins a list.
"""

from binascii import hexlify, unhexlify
from collections.abc import Iterable

from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import encode_bytes, header_at, list_prefix

TERMINATOR = 16
WIDTH = 17  # children of a branch: one per nibble, and one for the terminator
# RLP of the empty string: an absent child.
EMPTY_REF = b"\x80"
# A shorter encoding is embedded in its parent instead of its hash.
EMBED_BELOW = 32

# Tables for `bytes.translate`, between nibble values and ASCII hex digits.
_TO_HEX = bytes(b"0123456789abcdef"[i] if i < 16 else 0 for i in range(256))
_FROM_HEX = bytes(b"0123456789abcdef".find(bytes((i,))) & 0xFF for i in range(256))
_NO_REFS = [EMPTY_REF] * WIDTH


def path_of(key: bytes) -> bytes:
    """Return the nibbles of `key`, one per byte, followed by the terminator."""
    return hexlify(key).translate(_FROM_HEX) + b"\x10"


def encode_path(path: bytes) -> bytes:
    """Pack a path into two nibbles per byte ("hex-prefix"): (1, 2, 16) gives 0x2012, and (1,) gives 0x11."""
    # The first nibble is 2 for a leaf, else 0, plus 1 if the length is odd. An even length gets a padding nibble 0.
    if path and path[-1] == TERMINATOR:
        nibbles = path[:-1].translate(_TO_HEX)
        return unhexlify((b"20" if len(nibbles) % 2 == 0 else b"3") + nibbles)
    nibbles = path.translate(_TO_HEX)
    return unhexlify((b"00" if len(nibbles) % 2 == 0 else b"1") + nibbles)


def decode_path(data: bytes) -> bytes:
    """Decode a hex-prefix encoded path. Raises DecodeError."""
    # Flags in the first byte: 0x20 marks a leaf, 0x10 an odd number of nibbles.
    if not data or data[0] >= 0x40:
        raise DecodeError("trie-path", data[:1].hex() or "empty")
    nibbles = data.hex().encode().translate(_FROM_HEX)
    if not data[0] & 0x10 and data[0] & 0x0F:
        raise DecodeError("trie-path", "padding is not zero")
    nibbles = nibbles[1:] if data[0] & 0x10 else nibbles[2:]
    return nibbles + b"\x10" if data[0] & 0x20 else nibbles


def ref_of(encoded: bytes) -> bytes:
    """Return the reference by which a parent holds the encoded node."""
    return b"\xa0" + keccak256(encoded) if len(encoded) >= EMBED_BELOW else encoded


def encode_leaf(path: bytes, value: bytes) -> bytes:
    """Return the RLP of [hex-prefixed path, value]."""
    payload = encode_bytes(encode_path(path)) + encode_bytes(value)
    return list_prefix(len(payload)) + payload


def encode_branch(refs: Iterable[bytes]) -> bytes:
    """Return the RLP of the 17 refs."""
    payload = b"".join(refs)
    return list_prefix(len(payload)) + payload


def refs_in(branch: bytes) -> list[bytes]:
    """Split an RLP list, such as a branch, into its encoded items. Raises DecodeError."""
    # `header_at` reads an RLP prefix: whether the item is a list, and where its payload starts and ends.
    is_list, position, end = header_at(branch, 0, len(branch))
    if not is_list or end != len(branch):
        raise DecodeError("trie-node", "not one list")
    refs: list[bytes] = []
    while position < end:
        stop = item_end(branch, position)
        refs.append(branch[position:stop])
        if stop > end or len(refs) > WIDTH:
            raise DecodeError("trie-node", f"cut, or more than {WIDTH} items")
        position = stop
    return refs


def item_end(encoded: bytes, position: int) -> int:
    """Return the end of the RLP item at `position`; for a truncated hash it lies past the data. Raises DecodeError."""
    # Hashes and empty strings take a shortcut. For other items, `header_at` returns the end as its third value.
    prefix = encoded[position]
    if prefix == 0xA0:
        return position + 33
    return position + 1 if prefix == 0x80 else header_at(encoded, position, len(encoded))[2]


class Leaf:
    """A non-empty value, and the rest of its key's path: terminator included, unless the leaf is child 16."""

    __slots__ = ("path", "value")

    def __init__(self, path: bytes, value: bytes) -> None:
        self.path = path
        self.value = value

    @property
    def ref(self) -> bytes:
        """The node's reference in its parent."""
        # A leaf with an empty path is a branch's own value, which the branch holds directly.
        return ref_of(encode_leaf(self.path, self.value)) if self.path else encode_bytes(self.value)

    def encode(self) -> bytes:
        """Return the RLP of [hex-prefixed path, value]."""
        return encode_leaf(self.path, self.value)


class Extension:
    """A path that several keys share, and the branch where they part: `child`, which is None until loaded."""

    __slots__ = ("child", "child_ref", "path")

    def __init__(self, path: bytes, child: Subtree | None, child_ref: bytes) -> None:
        self.path = path
        self.child = child
        self.child_ref = child_ref

    @property
    def ref(self) -> bytes:
        """The node's reference in its parent."""
        return ref_of(self.encode())

    def encode(self) -> bytes:
        """Return the RLP of [hex-prefixed path, ref of the branch]."""
        payload = encode_bytes(encode_path(self.path)) + self.child_ref
        return list_prefix(len(payload)) + payload


class Branch:
    """Sixteen children and the value of the key that ends here (child 16). `encoded` is the RLP of their refs.

    `children` has the 17 children in memory. None means absent or not loaded; the child's ref tells which.
    """

    __slots__ = ("children", "encoded")

    def __init__(self, encoded: bytes, children: list[Subtree | None]) -> None:
        self.encoded = encoded
        self.children = children

    @property
    def ref(self) -> bytes:
        """The node's reference in its parent."""
        return ref_of(self.encoded)

    @property
    def refs(self) -> list[bytes]:
        """The children's references, by nibble."""
        return refs_in(self.encoded)

    def encode(self) -> bytes:
        """Return the stored RLP."""
        return self.encoded


type Node = Leaf | Extension | Branch
# A child in memory: a node object, or a small subtree as its nodes' encodings, concatenated in pre-order (`subtrees`).
type Subtree = Node | bytes


def decode_node(data: bytes) -> Node:
    """Decode a node, leaving its children unloaded. Raises DecodeError."""
    refs = refs_in(data)
    if len(refs) == WIDTH:
        return _decode_branch(data, refs)
    if len(refs) != 2:
        raise DecodeError("trie-node", f"{len(refs)} items")
    # Two items are a leaf [path, value] or an extension [path, ref]. Only a leaf's path has the terminator.
    path = decode_path(_string_payload(refs[0]))
    if path and path[-1] == TERMINATOR:
        value = _string_payload(refs[1])
        if not value:
            raise DecodeError("trie-node", "a leaf without value")
        return Leaf(path, value)
    if not path:
        raise DecodeError("trie-node", "an extension by nothing")
    _check_child(refs[1])
    if refs[1] == EMPTY_REF:
        raise DecodeError("trie-node", "an extension to nothing")
    return Extension(path, child=None, child_ref=refs[1])


def _decode_branch(data: bytes, refs: list[bytes]) -> Branch:
    """Check the 17 `refs` of `data`. The last is the value itself, so child 16 needs no loading later."""
    for child_ref in refs[:TERMINATOR]:
        if len(child_ref) != 33 or child_ref[0] != 0xA0:  # saves the call for a hash
            _check_child(child_ref)
    children: list[Subtree | None] = [None] * WIDTH
    if refs[TERMINATOR] != EMPTY_REF:
        children[TERMINATOR] = Leaf(b"", _string_payload(refs[TERMINATOR]))
    return Branch(data, children)


def _check_child(ref: bytes) -> None:
    """Raise DecodeError unless `ref` is empty, a hash, or a list that is short enough to be embedded."""
    if ref == EMPTY_REF or (len(ref) == 33 and ref[0] == 0xA0):
        return
    if ref[0] < 0xC0 or len(ref) >= EMBED_BELOW:
        raise DecodeError("trie-node", "a child that is neither hash nor short node")


def _string_payload(item: bytes) -> bytes:
    """Return the payload of an RLP string. Raises DecodeError."""
    is_list, start, end = header_at(item, 0, len(item))
    if is_list:
        raise DecodeError("trie-node", "expected a string, got a list")
    return item[start:end]


def is_hashed(node: Node) -> bool:
    """Return whether the parent refers to the node by hash instead of embedding it."""
    # A leaf with an empty path is a branch's own value, which is embedded however long it is.
    return len(node.encode()) >= EMBED_BELOW and not (isinstance(node, Leaf) and not node.path)


def new_branch() -> tuple[list[bytes], list[Subtree | None]]:
    """Return empty lists of refs and children for a new Branch."""
    return _NO_REFS.copy(), [None] * WIDTH


__all__ = [
    "EMBED_BELOW",
    "EMPTY_REF",
    "TERMINATOR",
    "WIDTH",
    "Branch",
    "Extension",
    "Leaf",
    "Node",
    "Subtree",
    "decode_node",
    "decode_path",
    "encode_branch",
    "encode_leaf",
    "encode_path",
    "is_hashed",
    "item_end",
    "new_branch",
    "path_of",
    "ref_of",
    "refs_in",
]
