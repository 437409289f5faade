"""ABI types with their encoders and decoders.

Ethereum's contract ABI encodes values in words of 32 bytes. A *group* is the items of a tuple or array, encoded as all
their *heads* and then all their *tails*. A static value is its own head. A dynamic value (`bytes`, `string`, an array
without a length, or anything that contains one) is a tail, and its head is its offset from the start of the group.

For example, `encode(["string", "uint8"], ["hi", 7])` gives four words: the heads 64 (an offset in bytes) and 7, then
the string's tail, which is its length 2 and "hi" padded with zeros.

`parse_type` turns a name such as "(address,uint8[])" into a tree of `Type` objects, which encode and decode
recursively. A caller's wrong type name or value raises Misuse; malformed data raises DecodeError.

In Python an integer is `int`, an address and `bytesN` are `bytes`, an array is a list and a tuple a tuple. Invalid
UTF-8 in a string becomes U+FFFD.

Source: Solidity documentation, Contract ABI Specification.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from raclette.primitives.errors import DecodeError, Misuse

type Value = Any
"""int, bool, bytes, str, or a list or tuple of such."""

WORD_BYTES = 32
# Sizes in bytes. A value of type `function` is a contract's address and the 4 bytes that select one of its functions.
_FIXED_SIZES = {"address": 20, "function": 24}
# Maximum nesting of arrays and tuples, to protect Python's stack.
_NESTING_MAX = 16
# Maximum bytes read per byte of input. Many offsets may point to the same tail, so without this limit a short input
# could decode into values that fill the memory.
_READ_MAX = 8
# Each pattern captures a base type and an optional number: uint256 or bytes, and address[3] or address[].
# A number is never 0. Of several dimensions, the last is the outermost: uint8[2][3] is three items of uint8[2].
_ELEMENTARY = re.compile(r"(uint|int|bytes|string)([1-9][0-9]{0,2})?")
_ARRAY = re.compile(r"(.+)\[([1-9][0-9]{0,8})?\]")


class _Reader:
    """Bounds-checked reader of untrusted data. All methods raise DecodeError."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self._read_budget = _READ_MAX * len(data)

    def bytes(self, offset: int, count: int) -> bytes:
        """Return `count` bytes at `offset`, and charge them to the budget that `_READ_MAX` sets."""
        self.require(offset, count)
        self._read_budget -= count
        if self._read_budget < 0:
            raise DecodeError("abi-overlap", "too many values in the ABI data point to the same bytes")
        return self.data[offset : offset + count]

    def number(self, offset: int) -> int:
        """Read the word at `offset` as an unsigned big-endian integer."""
        return int.from_bytes(self.bytes(offset, WORD_BYTES))

    def require(self, offset: int, count: int) -> None:
        """Check that the data has `count` bytes at `offset`, without charging for them."""
        if offset + count > len(self.data):
            raise DecodeError(
                "abi-short", f"the data has {len(self.data)} bytes, too few to read {count} bytes at offset {offset}"
            )


class Type(ABC):
    """An ABI type with its canonical `name`."""

    name: str  # as in function signatures: "uint256", never "uint"
    # The size of a value's head in an enclosing group. Only a static array or tuple can take more than one word.
    head_bytes = WORD_BYTES
    is_dynamic = False

    @abstractmethod
    def encode(self, value: Value) -> bytes:
        """Return a static value's head, or a dynamic value's tail. Raises Misuse if it does not have this type."""

    @abstractmethod
    def decode(self, reader: _Reader, offset: int) -> Value:
        """Decode what `encode` returns, found `offset` bytes from the start of all the data. Raises DecodeError."""

    def _type_error(self, value: Value) -> Misuse:
        text = repr(value)
        return Misuse(f"{text if len(text) < 100 else text[:100] + '…'} is not a valid {self.name}")


class _Integer(Type):
    """An integer with `_min <= value < _end`. Whatever its `bits`, it fills a word: big-endian, two's complement."""

    def __init__(self, bits: int, *, signed: bool) -> None:
        self.name = f"{'' if signed else 'u'}int{bits}"
        if signed:
            self._end = 1 << (bits - 1)
            self._min = -self._end
        else:
            self._end = 1 << bits
            self._min = 0
        self._signed = signed

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, int) or isinstance(value, bool) or not self._min <= value < self._end:
            raise self._type_error(value)
        return value.to_bytes(WORD_BYTES, signed=self._signed)

    def decode(self, reader: _Reader, offset: int) -> int:
        value = int.from_bytes(reader.bytes(offset, WORD_BYTES), signed=self._signed)
        if not self._min <= value < self._end:
            raise DecodeError("abi-range", f"{value} is not a valid {self.name}")
        return value


class _Bool(Type):
    name = "bool"

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, bool):
            raise self._type_error(value)
        return value.to_bytes(WORD_BYTES)

    def decode(self, reader: _Reader, offset: int) -> bool:
        value = reader.number(offset)
        if value > 1:
            raise DecodeError("abi-range", f"{value} is not a valid bool")
        return value == 1


class _FixedBytes(Type):
    """Fixed-size bytes, left-aligned in their word; addresses are right-aligned."""

    def __init__(self, name: str, count: int) -> None:
        self.name = name
        self._count = count
        self._start = WORD_BYTES - count if name == "address" else 0

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, bytes) or len(value) != self._count:
            raise self._type_error(value)
        return (bytes(self._start) + value).ljust(WORD_BYTES, b"\0")

    def decode(self, reader: _Reader, offset: int) -> bytes:
        word = reader.bytes(offset, WORD_BYTES)
        value = word[self._start : self._start + self._count]
        if self.encode(value) != word:  # the padding is not all zeros
            raise DecodeError("abi-range", f"0x{word.hex()} is not a valid {self.name}")
        return value


class _Bytes(Type):
    """`bytes`, or `string` in UTF-8: a length word, the bytes, and zeros up to a whole word.

    Decoding neither checks nor requires that padding.
    """

    is_dynamic = True

    def __init__(self, name: str) -> None:
        self.name = name

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, str if self.name == "string" else bytes):
            raise self._type_error(value)
        try:
            data = value.encode() if isinstance(value, str) else value
        except UnicodeEncodeError:
            raise self._type_error(value) from None
        padding = bytes(-len(data) % WORD_BYTES)
        return len(data).to_bytes(WORD_BYTES) + data + padding

    def decode(self, reader: _Reader, offset: int) -> bytes | str:
        length = reader.number(offset)
        data = reader.bytes(offset + WORD_BYTES, length)
        return data.decode("utf-8", "replace") if self.name == "string" else data


class _Array(Type):
    """An array of `length` items. If `length` is None, a word with the number of items precedes them."""

    def __init__(self, item: Type, length: int | None) -> None:
        self.name = f"{item.name}[{length or ''}]"
        self._item, self._length = item, length
        self.is_dynamic = length is None or item.is_dynamic
        # A static array always has a length; `or 0` is for the type checker.
        self.head_bytes = WORD_BYTES if self.is_dynamic else item.head_bytes * (length or 0)

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, (list, tuple)) or self._length not in (None, len(value)):
            raise self._type_error(value)
        prefix = len(value).to_bytes(WORD_BYTES) if self._length is None else b""
        return prefix + _encode_group([self._item] * len(value), value)

    def decode(self, reader: _Reader, offset: int) -> list[Value]:
        length = self._length
        if length is None:
            length = reader.number(offset)
            offset += WORD_BYTES
        # Check the untrusted length before a list of that size is allocated.
        reader.require(offset, length * self._item.head_bytes)
        return list(_decode_group([self._item] * length, reader, offset))


class Tuple(Type):
    """A tuple type, also used for the arguments of a call."""

    def __init__(self, parts: Sequence[Type]) -> None:
        self.name = f"({','.join(part.name for part in parts)})"
        self._parts = parts
        self.is_dynamic = any(part.is_dynamic for part in parts)
        self.head_bytes = WORD_BYTES if self.is_dynamic else sum(part.head_bytes for part in parts)

    def encode(self, value: Value) -> bytes:
        if not isinstance(value, (list, tuple)) or len(value) != len(self._parts):
            raise self._type_error(value)
        return _encode_group(self._parts, value)

    def decode(self, reader: _Reader, offset: int) -> tuple[Value, ...]:
        return tuple(_decode_group(self._parts, reader, offset))


def _encode_group(kinds: Sequence[Type], values: Sequence[Value]) -> bytes:
    """Return the heads and then the tails of `values`, whose types are `kinds`."""
    heads, tails = [], []
    tail_offset = sum(kind.head_bytes for kind in kinds)  # the first tail follows the last head
    for kind, value in zip(kinds, values, strict=True):
        encoded = kind.encode(value)
        if kind.is_dynamic:
            heads.append(tail_offset.to_bytes(WORD_BYTES))
            tails.append(encoded)
            tail_offset += len(encoded)
        else:
            heads.append(encoded)
    return b"".join([*heads, *tails])


def _decode_group(kinds: Iterable[Type], reader: _Reader, start: int) -> Iterator[Value]:
    """Yield the values of the group whose first head is at `start`."""
    head_offset = start
    for kind in kinds:
        value_offset = start + reader.number(head_offset) if kind.is_dynamic else head_offset
        yield kind.decode(reader, value_offset)
        head_offset += kind.head_bytes


@lru_cache(maxsize=1_024)
def parse_type(name: str, nesting: int = 0) -> Type:
    """Parse a type name that lies within `nesting` arrays or tuples. Raises Misuse if it is unknown or too deep."""
    if nesting > _NESTING_MAX:
        raise Misuse(f"an ABI type cannot be nested within more than {_NESTING_MAX} arrays or tuples")
    if array := _ARRAY.fullmatch(name):
        item_name, length = array.groups()
        return _Array(parse_type(item_name, nesting + 1), int(length) if length else None)
    if name.startswith("(") and name.endswith(")"):
        return Tuple([parse_type(part, nesting + 1) for part in split_types(name[1:-1])])
    match = _ELEMENTARY.fullmatch(name)
    base_name = match[1] if match else ""
    # The name's number: bits for an integer, bytes for `bytesN`, and 0 if it has none.
    size = int(match[2]) if match and match[2] else 0
    if base_name in ("uint", "int") and size % 8 == 0 and size <= 256:
        return _Integer(size or 256, signed=base_name == "int")
    if base_name == "bytes" and 0 < size <= WORD_BYTES:
        return _FixedBytes(name, size)
    if base_name in ("bytes", "string") and not size:
        return _Bytes(base_name)
    if name in _FIXED_SIZES:
        return _FixedBytes(name, _FIXED_SIZES[name])
    if name == "bool":
        return _Bool()
    raise Misuse(f"{name[:100]!r} is not a known ABI type")


def split_types(names: str) -> Iterator[str]:
    """Split a list of types at the commas outside tuples: "bool,(int,int)" yields "bool" and "(int,int)".

    An empty text yields one empty name, so `parse_type` rejects "()".
    """
    depth = start = 0
    for index, letter in enumerate(names):
        if letter == "(":
            depth += 1
        elif letter == ")":
            depth -= 1
        elif letter == "," and not depth:
            yield names[start:index]
            start = index + 1
    yield names[start:]


def encode(types: Iterable[str], values: Sequence[Value]) -> bytes:
    """Encode values like the arguments of a call. Raises Misuse."""
    return Tuple([parse_type(name) for name in types]).encode(values)


def decode(types: Iterable[str], data: bytes) -> tuple[Value, ...]:
    """Decode values, ignoring trailing bytes. Malformed data raises only DecodeError."""
    return Tuple([parse_type(name) for name in types]).decode(_Reader(data), 0)
