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


def read_hash(given: bytes | str, name: str) -> bytes:
    """Return the 32 bytes of a hash or node id, which may be in its printed form. Raises Misuse that has `name`."""
    with suppress(ValueError):
        found = parse_hex(given) if isinstance(given, str) else given
        if isinstance(found, bytes) and len(found) == HASH_BYTES:
            return bytes(found)
    raise Misuse(f"{name} is {given!r:.80}; accepted: {HASH_BYTES} bytes, or a text of their hexadecimal digits")
