"""Gap detection and truncation of RocksDB's write-ahead log files.

After a power loss, any unsynced pages may be missing. RocksDB detects wrong checksums but not missing records: it
treats a zeroed page as padding and a short log as complete, and applies what follows. Each record has its first
sequence number and its operation count, which reveal such gaps.

Source: RocksDB 9.8, `db/log_format.h`, and the batch header in `db/write_batch.cc`.
"""

import struct
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from raclette.store.files import visible
from raclette.system.files import sync_file

BLOCK_BYTES = 32_768
# A piece of a record: checksum, length, kind. A record that crosses blocks has several.
PIECE = struct.Struct("<IHB")
_NOTHING, _FULL, _FIRST, _MIDDLE, _LAST = range(5)
# A record begins with the number of its first operation and their count.
_BATCH = struct.Struct("<QI")


@dataclass(frozen=True, slots=True)
class LogEnd:
    """The end of the gapless logs: operation `last` (or None) ends at `offset` of `log`; `whole` if nothing follows."""

    last: int | None
    log: Path
    offset: int
    whole: bool


def log_files(folder: Path, first: int = 0) -> list[Path]:
    """Return the logs in `folder` from number `first` on, oldest first."""
    found = [file for file in visible(folder, "*.log") if file.stem.isdigit() and number_of(file) >= first]
    return sorted(found, key=number_of)


def number_of(log: Path) -> int:
    """Return a log's file number."""
    return int(log.stem)


def follow(logs: Sequence[Path], before: int | None = None, until: int | None = None) -> LogEnd:
    """Read `logs` (at least one) up to the first gap or operation `until`. `before` is the preceding operation."""
    last, ending = before, LogEnd(before, logs[0], 0, True)
    for log in logs:
        data = log.read_bytes()
        offset = 0
        for end, first, count in _records(data):
            if (last is not None and first != last + 1) or (until is not None and first > until):
                return LogEnd(last, ending.log, ending.offset, False)
            last, offset = first + count - 1, end
            ending = LogEnd(last, log, end, True)
        if len(data) - offset >= PIECE.size or any(data[offset:]):
            return LogEnd(last, ending.log, ending.offset, False)
    return ending


def _records(data: bytes) -> Iterator[tuple[int, int, int]]:
    """Yield (end, first operation, count) of each record, up to the first incomplete one."""
    position, size, head, inside = 0, len(data), b"", False
    while position + PIECE.size <= size:
        left = BLOCK_BYTES - position % BLOCK_BYTES
        if left < PIECE.size:
            position += left
            continue
        _, length, kind = PIECE.unpack_from(data, position)
        if kind == _NOTHING and length == 0 and not inside:
            position += left
            continue
        start, end = position + PIECE.size, position + PIECE.size + length
        if end > size or end - position > left or not _FULL <= kind <= _LAST or inside != (kind in (_MIDDLE, _LAST)):
            return
        if len(head) < _BATCH.size:
            head += data[start : min(end, start + _BATCH.size - len(head))]
        inside = kind in (_FIRST, _MIDDLE)
        if not inside:
            if len(head) < _BATCH.size:
                return
            yield end, *_BATCH.unpack(head)
            head = b""
        position = end


def kept_parts(logs: Sequence[Path], ending: LogEnd) -> Mapping[Path, int | None]:
    """Return the bytes to keep of each log up to `ending` (None: all), omitting later logs."""
    last = number_of(ending.log)
    return {log: ending.offset if log == ending.log else None for log in logs if number_of(log) <= last}


def torn(data: bytes) -> bytes:
    """Append an unfinished record to log data, so that RocksDB sees a truncation and checks its tables against it."""
    left = BLOCK_BYTES - len(data) % BLOCK_BYTES
    return data + bytes(left if left < PIECE.size else 0) + PIECE.pack(0, 0xFFFF, _FULL)


def cut(logs: Sequence[Path], ending: LogEnd) -> int:
    """Truncate the logs at `ending` and return the dropped bytes. Later logs go first, so a crash leaves no gap."""
    kept, lost = kept_parts(logs, ending), 0
    for log in reversed(logs):
        size = log.stat().st_size
        if log not in kept:
            log.unlink()
            lost += size
        elif log == ending.log:
            with log.open("r+b") as file:
                file.truncate(ending.offset)
                sync_file(file.fileno())
            lost += size - ending.offset
    return lost
