"""Hashes as a program prints and types them."""

from contextlib import suppress

from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.spelling import parse_hex


class Hash(bytes):
    """Bytes that print as 0x and hexadecimal digits."""

    def __repr__(self) -> str:
        return "0x" + self.hex()

    __str__ = __repr__


def read_hash(value: bytes | str, name: str) -> bytes:
    """Return the 32 bytes of a hash or node id, from bytes or hex. Raises Misuse, which calls the value `name`."""
    with suppress(ValueError):
        raw = parse_hex(value) if isinstance(value, str) else value
        if isinstance(raw, bytes) and len(raw) == HASH_BYTES:
            return bytes(raw)
    raise Misuse(f"{name} is {value!r:.80}; accepted: {HASH_BYTES} bytes, or a text of their hexadecimal digits")
