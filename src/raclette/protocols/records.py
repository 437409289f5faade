"""Helpers for reading an engine's persisted records after a restart."""

from collections.abc import Callable, Mapping

from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.spelling import quoted

# Key prefix of a block body, followed by its hash. The chain itself only guarantees to keep final blocks.
BODY = b"body/"


def damaged(key: bytes, error: Exception) -> StoreDamaged:
    """Return the error to raise for an unreadable record."""
    return StoreDamaged(f"table consensus, key {quoted(key)}: {error}")


def read_records(records: Mapping[bytes, bytes], read: Callable[[bytes, bytes], None]) -> None:
    """Call `read` on each key and value, in key order. Raises StoreDamaged naming an unreadable record."""
    for key in sorted(records):
        try:
            read(key, records[key])
        except (DecodeError, ValueError) as error:
            raise damaged(key, error) from error
