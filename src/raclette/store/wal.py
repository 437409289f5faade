"""Gap detection and truncation of RocksDB's write-ahead log files.

After a power loss, any unsynced pages may be missing. RocksDB detects wrong checksums but not missing records: it
treats a zeroed page as padding and a short log as complete, and applies what follows. Each record has its first
sequence number and its operation count, which reveal such gaps.

A *record* is one write batch, and an *operation* is one of its puts or deletes, identified by its sequence number. A
log file consists of blocks of BLOCK_BYTES. A block's tail that is too short for a header is padding. This module
verifies no checksums; `store.recovery` leaves that to RocksDB.

Source: RocksDB 9.8, `db/log_format.h`, and the batch header in `db/write_batch.cc`.
"""

import struct
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from raclette.store.files import visible
from raclette.system.files import sync_file

BLOCK_BYTES = 32_768
# The header of a piece (fragment) of a record: checksum, length, kind. A record that crosses blocks has several pieces.
PIECE = struct.Struct("<IHB")
# The kinds of pieces: zero padding, a whole record, and the first, a middle or the last piece of a record.
_PADDING, _FULL, _FIRST, _MIDDLE, _LAST = range(5)
# A record begins with the number of its first operation and their count.
_BATCH_HEADER = struct.Struct("<QI")


@dataclass(frozen=True, slots=True)
class LogEnd:
    """The point up to which the logs have no gap: byte `offset` of the file `log`.

    `last` is the sequence number of the last operation before that point, or None if it is unknown. `whole` means that
    nothing follows, so the logs need no truncation.
    """

    last: int | None
    log: Path
    offset: int
    whole: bool


def log_files(folder: Path, first: int = 0) -> list[Path]:
    """Return the logs in `folder` from number `first` on, oldest first. Hidden files are ignored."""
    found = [file for file in visible(folder, "*.log") if file.stem.isdigit() and number_of(file) >= first]
    return sorted(found, key=number_of)


def number_of(log: Path) -> int:
    """Return a log's file number."""
    return int(log.stem)


def find_log_end(logs: Sequence[Path], before: int | None = None, until: int | None = None) -> LogEnd:
    """Return where the consecutive records of `logs` (at least one file, oldest first) end.

    `before` is the sequence number that precedes the first record, if known. Reading also stops at a record that begins
    after the sequence number `until`.
    """
    last, ending = before, LogEnd(before, logs[0], offset=0, whole=True)
    for log in logs:
        data = log.read_bytes()
        offset = 0
        for end, first, count in _records(data):
            # Stop at a gap in the sequence numbers, or beyond `until`.
            if (last is not None and first != last + 1) or (until is not None and first > until):
                return LogEnd(last, ending.log, ending.offset, whole=False)
            last, offset = first + count - 1, end
            ending = LogEnd(last, log, end, whole=True)
        # Only a few bytes of zero padding may follow a file's last complete record.
        if len(data) - offset >= PIECE.size or any(data[offset:]):
            return LogEnd(last, ending.log, ending.offset, whole=False)
    return ending


def _records(data: bytes) -> Iterator[tuple[int, int, int]]:
    """Yield (end offset, first sequence number, operation count) of each record, up to the first incomplete one."""
    # `head` collects the batch header, which may span pieces. `in_record` is true while more pieces must follow.
    position, size, head, in_record = 0, len(data), b"", False
    while position + PIECE.size <= size:
        left = BLOCK_BYTES - position % BLOCK_BYTES  # bytes up to the block's end
        if left < PIECE.size:
            position += left
            continue
        _, length, kind = PIECE.unpack_from(data, position)
        if kind == _PADDING and length == 0 and not in_record:
            position += left
            continue
        start, end = position + PIECE.size, position + PIECE.size + length
        # Stop at a piece that overruns the file or its block, has an unknown kind, or is out of order.
        if end > size or end - position > left or not _FULL <= kind <= _LAST or in_record != (kind in (_MIDDLE, _LAST)):
            return
        if len(head) < _BATCH_HEADER.size:
            head += data[start : min(end, start + _BATCH_HEADER.size - len(head))]
        in_record = kind in (_FIRST, _MIDDLE)
        if not in_record:
            if len(head) < _BATCH_HEADER.size:
                return
            yield end, *_BATCH_HEADER.unpack(head)
            head = b""
        position = end


def bytes_to_keep(logs: Sequence[Path], ending: LogEnd) -> Mapping[Path, int | None]:
    """Return the bytes to keep of each log up to `ending` (None: all), omitting later logs."""
    last = number_of(ending.log)
    return {log: ending.offset if log == ending.log else None for log in logs if number_of(log) <= last}


def with_torn_record(data: bytes) -> bytes:
    """Append an unfinished record to log data, so that RocksDB sees a truncation and checks its tables against it."""
    left = BLOCK_BYTES - len(data) % BLOCK_BYTES
    # Pad the block if no header fits, then add a header that announces 0xFFFF bytes, of which none follow.
    return data + bytes(left if left < PIECE.size else 0) + PIECE.pack(0, 0xFFFF, _FULL)


def truncate_logs(logs: Sequence[Path], ending: LogEnd) -> int:
    """Truncate the logs at `ending`, and return the number of dropped bytes.

    The newest logs are deleted first, so that a crash in between leaves no gap.
    """
    kept, dropped_bytes = bytes_to_keep(logs, ending), 0
    for log in reversed(logs):
        size = log.stat().st_size
        if log not in kept:
            log.unlink()
            dropped_bytes += size
        elif log == ending.log:
            with log.open("r+b") as file:
                file.truncate(ending.offset)
                sync_file(file.fileno())
            dropped_bytes += size - ending.offset
    return dropped_bytes
