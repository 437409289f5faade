"""Locks between processes, which the system releases when their holder exits.

Each kind is part of the data formats: a process of an earlier release must be excluded, too. Files and folders use
`flock`, and a database uses the record lock that RocksDB takes.
"""

import fcntl
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from raclette.system.files import open_descriptor

# `struct flock` as the system lays it out: type, whence, start, length and process id; on macOS the numbers come first.
_FORMAT, _TYPE, _PID = ("qqihh", 3, 2) if sys.platform == "darwin" else ("hhqqi4x", 0, 4)


def lock(fd: int, *, waits: bool = False, is_shared: bool = False) -> None:
    """Lock an open file until it is closed. Raises BlockingIOError if it is locked, unless `waits`; OSError."""
    fcntl.flock(fd, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | (0 if waits else fcntl.LOCK_NB))


def unlock(fd: int) -> None:
    """Release a lock, even if a process that was forked meanwhile has the file open, too. Raises OSError."""
    fcntl.flock(fd, fcntl.LOCK_UN)


@contextmanager
def lockable_folder(folder: Path) -> Iterator[int]:
    """Yield the descriptor whose `lock` is that of an existing folder. Raises OSError."""
    fd = open_descriptor(folder, os.O_RDONLY)
    try:
        yield fd
    finally:
        os.close(fd)


@contextmanager
def lock_file(path: Path) -> Iterator[None]:
    """Lock a private, empty file that exists only meanwhile. Raises BlockingIOError if it is locked; OSError."""
    with ExitStack() as held:
        while True:
            fd = open_descriptor(path, os.O_WRONLY | os.O_CREAT, 0o600)
            held.callback(os.close, fd)
            lock(fd)
            if os.fstat(fd).st_nlink:  # else its last holder has deleted it meanwhile
                break
        held.callback(_delete_lock, path)
        yield


def _delete_lock(path: Path) -> None:
    with suppress(OSError):  # an unlocked file has no meaning
        path.unlink()


@contextmanager
def published(path: Path, data: bytes) -> Iterator[None]:
    """Create a file that is locked and exists only meanwhile; readers may delete an unlocked one. Raises OSError."""
    draft = path.with_suffix(".part")  # it gets its name once it is locked
    with draft.open("xb") as file:
        lock(file.fileno(), waits=True)
        file.write(data)
        file.flush()
        draft.rename(path)
        try:
            yield
        finally:
            path.unlink(missing_ok=True)


def lock_database(database: Path) -> int:
    """Take RocksDB's lock; return the descriptor that holds it. Raises BlockingIOError if it is taken; OSError.

    This process must not have the database open, since closing the file would release its lock.
    """
    fd = open_descriptor(database / "LOCK", os.O_RDWR | os.O_CREAT)
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BaseException as error:
        os.close(fd)
        if isinstance(error, PermissionError):  # POSIX allows either errno for a lock that is taken
            raise BlockingIOError(*error.args) from None
        raise
    return fd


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
