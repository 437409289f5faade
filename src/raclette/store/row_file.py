"""A file of a database's rows that is written and read as a stream: the format of backups and snapshots.

    MAGIC | format (4 bytes) | frames
    frame = size (4) | zlib data | SHA-256 of the file up to here (32)

The first frame is a JSON object, the manifest, whose `kind` says which rows follow. Each further frame has a table's
name, a zero byte, and rows: key size (4) | value size (4) | key | value. An empty frame ends the file. Numbers are
big-endian. The checksums detect damage; they do not authenticate the writer.
"""

import json
import struct
import zlib
from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256
from typing import Any, BinaryIO

from raclette.primitives.errors import StoreRefused
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.units import KIBIBYTE, MEBIBYTE
from raclette.store.contract import Table

MAGIC, FORMAT = b"raclette-rows\r\n\0", 1
# The writer starts a new frame once the current one has FRAME_BYTES. The two maximums bound a reader's memory.
FRAME_BYTES, FRAME_BYTES_MAX, MANIFEST_BYTES_MAX = MEBIBYTE, 128 * MEBIBYTE, KIBIBYTE
# A frame unpacks to at most so many times its size, so that a small file cannot fill the disk or the memory.
RATIO_MAX = 32
_ROW_HEADER = struct.Struct(">II")  # key size, value size

Row = tuple[Table, bytes, bytes]


def write_rows(file: BinaryIO, manifest: Mapping[str, Any], rows: Iterable[Row]) -> None:
    """Write a whole file. Raises OSError, and StoreRefused for a row that no reader would accept."""
    digest = sha256()

    def put(data: bytes) -> None:
        digest.update(data)
        file.write(data)

    put(MAGIC + FORMAT.to_bytes(4))
    for frame in _frames(manifest, rows):
        packed = zlib.compress(frame, level=1)
        if len(frame) > RATIO_MAX * len(packed):
            # Readers would reject this ratio, so compress less well.
            packer = zlib.compressobj(strategy=zlib.Z_HUFFMAN_ONLY)  # at least one bit per byte
            packed = packer.compress(frame) + packer.flush()
        if (size := max(len(frame), len(packed))) > FRAME_BYTES_MAX:
            raise StoreRefused(f"a record takes {size:,} bytes; a backup or snapshot allows {FRAME_BYTES_MAX:,}")
        put(len(packed).to_bytes(4) + packed)
        put(digest.digest())


def _frames(manifest: Mapping[str, Any], rows: Iterable[Row]) -> Iterator[bytes]:
    """Yield the uncompressed frames: the manifest, the rows (one table per frame), and the empty last frame."""
    frame, current = bytearray(json.dumps(manifest).encode()), None
    for table, key, value in rows:
        if table is not current or len(frame) >= FRAME_BYTES:
            yield bytes(frame)
            frame, current = bytearray(table.encode() + b"\0"), table
        frame += _ROW_HEADER.pack(len(key), len(value)) + key + value
    yield from (bytes(frame), b"")


def manifest_of(file: BinaryIO, name: str) -> dict[str, Any] | None:
    """Return a file's manifest, {} if the manifest is damaged, or None if the file is not a row file.

    Raises StoreRefused for a later format.
    """
    if file.read(len(MAGIC)) != MAGIC:
        return None
    is_later = int.from_bytes(file.read(4)) > FORMAT
    file.seek(0)
    try:
        return RowReader(file, name, kind="").manifest
    except StoreRefused:
        if is_later:
            raise
        return {}


class RowReader:
    """A reader of a row file: `manifest` is read at once, and iteration yields (table, key, value).

    `name` is the file's name in errors. The manifest must have this `kind`, unless that is empty. `offset` counts the
    bytes read so far. Raises StoreRefused, also for a damaged file, and OSError.
    """

    def __init__(self, file: BinaryIO, name: str, kind: str) -> None:
        self._file, self._name, self._digest = file, name, sha256(MAGIC)
        self.offset = len(MAGIC)
        if file.read(len(MAGIC)) != MAGIC:
            raise StoreRefused(f"{name}: not a Raclette {kind}")
        if (version := int.from_bytes(self._read(4))) != FORMAT:
            raise StoreRefused(f"{name}: has format {version}; this version reads {FORMAT}: upgrade Raclette")
        try:
            self.manifest: dict[str, Any] = json.loads(self._read_frame(MANIFEST_BYTES_MAX))
            found_kind = self.manifest["kind"]
        except ValueError, LookupError, TypeError, RecursionError:
            raise self._damaged("its manifest is unreadable") from None
        if kind and found_kind != kind:
            raise StoreRefused(f"{name}: is a {found_kind!r:.40}; expected a {kind}")

    def __iter__(self) -> Iterator[Row]:
        while frame := self._read_frame(FRAME_BYTES_MAX):
            try:
                position = frame.index(0)  # a zero byte ends the table's name
                table, position = Table(frame[:position].decode()), position + 1
                while position < len(frame):
                    key_size, value_size = _ROW_HEADER.unpack_from(frame, position)
                    key_end = position + _ROW_HEADER.size + key_size
                    if (position := key_end + value_size) > len(frame):
                        raise self._damaged("a row is longer than its frame")
                    yield table, frame[key_end - key_size : key_end], frame[key_end:position]
            except ValueError, struct.error:
                raise self._damaged("a frame has no rows of a known table") from None
        if self._file.read(1):
            raise self._damaged("data follows its end")

    def _read_frame(self, size_max: int) -> bytes:
        """Read, verify and decompress the next frame, of at most `size_max` bytes both packed and unpacked."""
        if (size := int.from_bytes(self._read(4))) > size_max:
            raise self._damaged(f"a frame has {size:,} bytes, at most {size_max:,} are accepted")
        packed, expected = self._read(size), self._digest.digest()
        if self._read(HASH_BYTES) != expected:
            raise self._damaged("wrong checksum")
        unpacker, size_max = zlib.decompressobj(), min(size_max, RATIO_MAX * size)
        try:
            frame = unpacker.decompress(packed, size_max)
        except zlib.error as error:
            raise self._damaged(str(error)) from None
        if not unpacker.eof:
            raise self._damaged(f"a frame does not end within {size_max:,} bytes")
        return frame

    def _read(self, size: int) -> bytes:
        data = self._file.read(size)
        self.offset += len(data)
        if len(data) < size:
            raise StoreRefused(f"{self._name}: truncated after {self.offset:,} bytes")
        self._digest.update(data)
        return data

    def _damaged(self, what: str) -> StoreRefused:
        return StoreRefused(f"{self._name}: damaged before byte {self.offset:,}: {what}")
