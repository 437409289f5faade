"""Detection of a corrupt record length in RocksDB's manifest, the list of a database's tables and files.

RocksDB treats a length that reaches beyond the file as a crash truncation, opens an earlier version of the database and
deletes the later files. The checksum does not cover the length, so it tells the two cases apart.

Source: RocksDB 9.8, `db/log_reader.cc`, and `util/crc32c.h` for how checksums are stored.
"""

import os
from pathlib import Path

from raclette.store.wal import BLOCK_BYTES, PIECE

# Castagnoli's polynomial, its bits in reverse.
_POLYNOMIAL = 0x82F63B78
_MASK_DELTA = 0xA282EAD8
_WORD = 0xFFFFFFFF


def manifest_of(folder: Path, current: bytes) -> Path:
    """Return the manifest's path, given the content of the file CURRENT."""
    return folder / (os.fsdecode(current.strip(b"\0\n")) or "CURRENT")


def wrong_length(manifest: bytes) -> int | None:
    """Return the offset of a complete record whose length reaches beyond the manifest, or None."""
    position, size = 0, len(manifest)
    while position + PIECE.size <= size:
        left = BLOCK_BYTES - position % BLOCK_BYTES
        if left < PIECE.size:
            position += left
            continue
        check, length, _ = PIECE.unpack_from(manifest, position)
        end = position + PIECE.size + length
        if end > size:
            # The checksum begins with the record's kind, the last byte of what is in front of it.
            return position if _begins_with(manifest[position + PIECE.size - 1 :], check) else None
        position = end
    return None


def _begins_with(data: bytes, check: int) -> bool:
    """Return whether a prefix of `data` has this masked CRC-32C."""
    rotated = (check - _MASK_DELTA) & _WORD
    wanted = ((rotated >> 17) | (rotated << 15)) & _WORD
    crc = _WORD
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (_POLYNOMIAL if crc & 1 else 0)
        if crc ^ _WORD == wanted:
            return True
    return False
