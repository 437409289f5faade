"""Locks: that of a folder, and the lookup of the process that holds a database's RocksDB lock."""

import fcntl
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from raclette.primitives.errors import StoreRefused

# `struct flock` as the system lays it out: type, whence, start, length and process id; on macOS the numbers come first.
_FORMAT, _TYPE, _PID = ("qqihh", 3, 2) if sys.platform == "darwin" else ("hhqqi4x", 0, 4)


def lock_holder(database: Path) -> int | None:
    """Return the id of the process that has `database` open, or None.

    Never call it on a database that this process has open: closing the file would release the lock.
    """
    question: list[int] = [0] * 5
    question[_TYPE] = fcntl.F_WRLCK
    try:
        with (database / "LOCK").open("rb") as file:
            answer = fcntl.fcntl(file, fcntl.F_GETLK, struct.pack(_FORMAT, *question))
    except OSError:
        return None
    found = struct.unpack(_FORMAT, answer)
    return None if found[_TYPE] == fcntl.F_UNLCK else int(found[_PID])


@contextmanager
def folder_locked(folder: Path, refusal: str) -> Iterator[None]:
    """Hold the lock of an existing folder. Raises StoreRefused with the text `refusal` if it is taken; OSError."""
    handle = os.open(folder, os.O_RDONLY)
    try:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise StoreRefused(f"{folder}: {refusal}") from None
        yield
    finally:
        os.close(handle)
