"""Wire framing shared by the protocols: one byte for the message kind, then fixed-shape RLP of bounded size."""

from collections.abc import Callable, Mapping, Sequence

from raclette.engine.message import Message
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import Encodable, Item, bytes_to_int, decode_list, encode

# Kind byte -> (maximum payload size, decoder of the fields).
type Kinds = Mapping[int, tuple[int, Callable[[list[Item]], Message]]]


def frame(kind: int, items: Sequence[Encodable]) -> bytes:
    """Encode the kind byte followed by the RLP of the fields."""
    return bytes((kind,)) + encode(items)


def read(protocol: str, kinds: Kinds, payload: bytes) -> Message:
    """Invert `frame`. Raises DecodeError; "<protocol>-kind" and "<protocol>-size" mark a bad kind or size."""
    kind = kinds.get(payload[0]) if payload else None
    if kind is None:
        raise DecodeError(f"{protocol}-kind", payload[:1].hex())
    size_max, decoder = kind
    if len(payload) > size_max:
        raise DecodeError(f"{protocol}-size", f"{len(payload)} bytes, at most {size_max}")
    return decoder(decode_list(payload[1:]))


def expect(items: list[Item], count: int) -> list[Item]:
    """Return `items` if there are exactly `count`. Raises DecodeError."""
    if len(items) != count:
        raise DecodeError("rlp-count", f"{len(items)} items where {count} belong")
    return items


def u64(item: Item) -> int:
    """Decode a canonical integer of at most eight bytes. Raises DecodeError."""
    return bytes_to_int(item, size_max=8)
