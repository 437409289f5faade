"""Strict and bounded RLP, Ethereum's encoding of nested byte strings.

Source: Ethereum Yellow Paper, appendix B. Decoding rejects non-canonical items, trailing bytes and nesting beyond
`RLP_DEPTH_MAX`.

The first byte of an item gives its form. Below 0x80, it is a string of that one byte. Otherwise it is an offset (0x80
for a string, 0xC0 for a list) plus either the payload's length, up to 55, or 55 plus the size of a big-endian length
that follows.
"""

from collections.abc import Sequence

from raclette.primitives.errors import DecodeError

# Deepest nesting we ever produce is an access list inside a transaction inside a block (4); twice that is ample.
RLP_DEPTH_MAX = 8

Item = bytes | list["Item"]
Encodable = bytes | Sequence["Encodable"]


def encode_length(length: int, offset: int) -> bytes:
    """Return the prefix of a string (offset 0x80) or list (offset 0xc0) of `length` bytes."""
    if length < 56:
        return bytes((offset + length,))
    size = (length.bit_length() + 7) // 8
    return bytes((offset + 55 + size,)) + length.to_bytes(size, "big")


# Prefixes are precomputed for payloads shorter than this. It covers a full branch node of a Merkle trie, of 529 bytes.
PREFIXES = 600
STRING_PREFIXES = [encode_length(length, 0x80) for length in range(PREFIXES)]
_LIST_PREFIXES = [encode_length(length, 0xC0) for length in range(PREFIXES)]


def list_prefix(length: int) -> bytes:
    """Return the prefix of a list of `length` bytes."""
    return _LIST_PREFIXES[length] if length < PREFIXES else encode_length(length, 0xC0)


def encode_bytes(data: bytes) -> bytes:
    """Encode one byte string."""
    length = len(data)
    if length == 1 and data[0] < 0x80:
        return data
    return (STRING_PREFIXES[length] if length < PREFIXES else encode_length(length, 0x80)) + data


def encode(item: Encodable) -> bytes:
    """Encode a byte string or a nested sequence of them. Convert integers with `int_to_bytes` first."""
    if isinstance(item, (bytes, bytearray)):
        return encode_bytes(bytes(item))
    # `encode_bytes` is inlined here, which saves a call and a copy for each string.
    parts: list[bytes] = []
    for part in item:
        if type(part) is not bytes:
            parts.append(encode(part))
            continue
        length = len(part)
        if length != 1 or part[0] >= 0x80:
            parts.append(STRING_PREFIXES[length] if length < PREFIXES else encode_length(length, 0x80))
        parts.append(part)
    return wrap_list(parts)


def wrap_list(encoded: Sequence[bytes]) -> bytes:
    """Encode a list of already encoded items."""
    payload = b"".join(encoded)
    length = len(payload)
    return (_LIST_PREFIXES[length] if length < PREFIXES else encode_length(length, 0xC0)) + payload


# Precomputed encodings of 0 to 255, since most integers in messages are small.
_SMALL_INTEGERS = [b"", *(bytes((value,)) for value in range(1, 256))]


def int_to_bytes(value: int) -> bytes:
    """Encode big-endian without leading zeros; zero is empty. Raises OverflowError if negative."""
    return _SMALL_INTEGERS[value] if 0 <= value < 256 else value.to_bytes((value.bit_length() + 7) // 8, "big")


def bytes_to_int(data: Item, *, size_max: int = 32) -> int:
    """Decode a canonical integer of at most `size_max` bytes. Raises DecodeError."""
    if not isinstance(data, bytes):
        raise DecodeError("rlp-type", "expected an integer, got a list")
    if len(data) > size_max:
        raise DecodeError("rlp-integer", f"{len(data)} bytes, at most {size_max}")
    if data and data[0] == 0:
        raise DecodeError("rlp-integer", "leading zero")
    return int.from_bytes(data, "big")


def decode(data: bytes) -> Item:
    """Decode the single item that fills `data`. Raises DecodeError."""
    item, end = _decode_at(data, 0, len(data), RLP_DEPTH_MAX)
    if end != len(data):
        raise DecodeError("rlp-trailing", f"{len(data) - end} spare bytes")
    return item


def decode_list(data: bytes, count: int | None = None) -> list[Item]:
    """Decode a list, of `count` items if given. Raises DecodeError."""
    item = decode(data)
    if not isinstance(item, list):
        raise DecodeError("rlp-type", "expected a list, got a string")
    if count is not None and len(item) != count:
        raise DecodeError("rlp-count", f"{len(item)} items, expected {count}")
    return item


def as_bytes(item: Item, size: int | None = None) -> bytes:
    """Return `item` if it is a byte string, of `size` bytes if given. Raises DecodeError otherwise."""
    if not isinstance(item, bytes):
        raise DecodeError("rlp-type", "expected a string, got a list")
    if size is not None and len(item) != size:
        raise DecodeError("rlp-size", f"{len(item)} bytes, expected {size}")
    return item


def as_list(item: Item) -> list[Item]:
    """Return `item` if it is a list. Raises DecodeError otherwise."""
    if not isinstance(item, list):
        raise DecodeError("rlp-type", "expected a list, got a string")
    return item


def header_at(data: bytes, start: int, end: int) -> tuple[bool, int, int]:
    """Return (is list, payload start, payload end) of the item at `start`, within `end`. Raises DecodeError."""
    if start >= end:
        raise DecodeError("rlp-truncated", f"nothing at byte {start}")
    prefix = data[start]
    if prefix < 0x80:
        return False, start, start + 1
    is_list = prefix >= 0xC0
    length_code = prefix - (0xC0 if is_list else 0x80)
    if length_code < 56:
        payload_start, length = start + 1, length_code
    else:
        length_size = length_code - 55
        payload_start = start + 1 + length_size
        if payload_start > end:
            raise DecodeError("rlp-truncated", f"length at byte {start}")
        if data[start + 1] == 0:
            raise DecodeError("rlp-canonical", f"leading zero in the length at byte {start}")
        length = int.from_bytes(data[start + 1 : payload_start], "big")
        if length < 56:
            raise DecodeError("rlp-canonical", f"long form of a short item at byte {start}")
    if payload_start + length > end:
        raise DecodeError("rlp-truncated", f"item at byte {start} says {length} bytes")
    if not is_list and length == 1 and data[payload_start] < 0x80:
        raise DecodeError("rlp-canonical", f"prefixed single byte at byte {start}")
    return is_list, payload_start, payload_start + length


def _decode_at(data: bytes, start: int, end: int, depth_left: int) -> tuple[Item, int]:
    """Decode the item at `start`, which must not extend beyond `end`; return it and the offset after it."""
    is_list, offset, stop = header_at(data, start, end)
    if not is_list:
        return data[offset:stop], stop
    if depth_left == 0:
        raise DecodeError("rlp-depth", f"nested deeper than {RLP_DEPTH_MAX}")
    items: list[Item] = []
    while offset < stop:
        prefix = data[offset]
        # Fast paths for strings of up to 255 bytes, the common case. Below 0xB8, `prefix - 0x7F` is the item's size
        # with its prefix. 0x81 takes the general path, which checks that its single byte needed a prefix.
        if prefix < 0x80:
            items.append(data[offset : offset + 1])
            offset += 1
        elif prefix < 0xB8 and prefix != 0x81 and offset + prefix - 0x7F <= stop:
            items.append(data[offset + 1 : offset + prefix - 0x7F])
            offset += prefix - 0x7F
        elif prefix == 0xB8 and offset + 1 < stop and 56 <= (length := data[offset + 1]) <= stop - offset - 2:
            # One length byte follows 0xB8. The test above ensures that it exists, is canonical, and fits the list.
            offset += 2 + length
            items.append(data[offset - length : offset])
        else:
            item, offset = _decode_at(data, offset, stop, depth_left - 1)
            items.append(item)
    return items, stop
