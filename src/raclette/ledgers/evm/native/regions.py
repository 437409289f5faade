"""Raw memory for the compiled EVM, and Python's access to the records in it.

The compiled functions work on memory addresses. A `Record` describes a struct that they share with Python; a *word* is
a 256-bit integer in 32 bytes.
"""

import ctypes
import mmap
import struct
import sys

from raclette.primitives.kernel import Field, Record

# This flag maps memory without reserving swap space. Without it, Linux refuses to fork a process whose regions exceed
# the computer's memory.
_NO_RESERVE = getattr(mmap, "MAP_NORESERVE", 0)
# Pages are allocated on first access, so an unused large region costs nothing.
_FLAGS = getattr(mmap, "MAP_PRIVATE", 0) | getattr(mmap, "MAP_ANONYMOUS", 0) | _NO_RESERVE


class Region:
    """A zeroed block of `size` bytes at a fixed `address`, valid until the object is collected."""

    __slots__ = ("_pin", "address", "bytes", "size")

    def __init__(self, size: int) -> None:
        self.bytes = self.allot(size)
        self._pin = ctypes.c_char.from_buffer(self.bytes)  # an exported buffer cannot be resized or closed
        self.address = ctypes.addressof(self._pin)
        self.size = size

    @staticmethod
    def allot(size: int) -> mmap.mmap | memoryview:
        """Map anonymous memory."""
        if sys.platform == "win32":  # Windows takes no flags, and counts even unused pages against the paging file
            return mmap.mmap(-1, size)
        return mmap.mmap(-1, size, flags=_FLAGS)

    def release_pages_after(self, kept_bytes: int) -> None:
        """Release the pages after the first `kept_bytes` bytes, if the operating system supports that."""
        if sys.platform != "win32" and isinstance(self.bytes, mmap.mmap):
            self.bytes.madvise(mmap.MADV_DONTNEED, kept_bytes, self.size - kept_bytes)

    def write(self, address: int, data: bytes) -> None:
        """Write data at an absolute address within the region."""
        start = address - self.address
        self.bytes[start : start + len(data)] = data

    def clear(self, count: int) -> None:
        """Zero the first `count` bytes."""
        ctypes.memset(self.address, 0, count)


def field_layout(record: type[Record], first: str, last: str) -> tuple[int, struct.Struct]:
    """Return the byte offset and struct format of the record's fields from `first` to `last`, inclusive.

    Fields of up to 64 bits are packed from integers, wider ones from bytes.
    """
    names = list(record.fields)
    chosen = names[names.index(first) : names.index(last) + 1]
    return record.fields[first].offset, struct.Struct("<" + "".join(map(_format_code, map(record.fields.get, chosen))))


def _format_code(field: Field | None) -> str:
    return "Q" if field is None or field.bits <= 64 else f"{field.bits // 8}s"


def encode_word(value: int) -> bytes:
    """Encode an integer as a little-endian word."""
    return value.to_bytes(32, "little")


def decode_word(data: bytes) -> int:
    """Decode a little-endian word."""
    return int.from_bytes(data, "little")
