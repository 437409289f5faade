"""Detection of a corrupt record length in RocksDB's manifest, the list of a database's tables and files.

RocksDB treats a length that reaches beyond the file as a crash truncation, opens an earlier version of the database and
deletes the later files. A record's checksum does not cover its length field. So if the checksum matches a prefix of the
remaining bytes, the record is complete and its length is corrupt. `store.recovery` checks this before each opening.

The manifest has the format of the write-ahead log: blocks of BLOCK_BYTES, whose records have the header PIECE
(checksum, length, kind). RocksDB's file CURRENT holds the manifest's name.

Source: RocksDB 9.8, `db/log_reader.cc`, and `util/crc32c.h` for how checksums are stored.
"""

import os
from pathlib import Path

from raclette.store.wal import BLOCK_BYTES, PIECE

# Castagnoli's polynomial, its bits in reverse.
_POLYNOMIAL = 0x82F63B78
# RocksDB stores a CRC masked: rotated right by 15 bits, plus this constant.
_MASK_DELTA = 0xA282EAD8
_UINT32 = 0xFFFFFFFF


def manifest_of(folder: Path, current: bytes) -> Path:
    """Return the manifest's path, given the content of the file CURRENT."""
    return folder / (os.fsdecode(current.strip(b"\0\n")) or "CURRENT")


def find_corrupt_length(manifest: bytes) -> int | None:
    """Return the offset of a complete record whose length reaches beyond the manifest, or None."""
    position, size = 0, len(manifest)
    while position + PIECE.size <= size:
        left_in_block = BLOCK_BYTES - position % BLOCK_BYTES
        if left_in_block < PIECE.size:
            position += left_in_block
            continue
        checksum, length, _ = PIECE.unpack_from(manifest, position)
        end = position + PIECE.size + length
        if end > size:
            # The checksum covers the record's kind, which is the header's last byte, and its data.
            return position if _prefix_has_crc(manifest[position + PIECE.size - 1 :], checksum) else None
        position = end
    return None


def _prefix_has_crc(data: bytes, masked_crc: int) -> bool:
    """Return whether a prefix of `data` has this masked CRC-32C."""
    rotated = (masked_crc - _MASK_DELTA) & _UINT32
    expected_crc = ((rotated >> 17) | (rotated << 15)) & _UINT32
    crc = _UINT32
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (_POLYNOMIAL if crc & 1 else 0)
        if crc ^ _UINT32 == expected_crc:
            return True
    return False
