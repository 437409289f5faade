"""Locks between processes, which the system releases when their holder exits.

Each kind is part of the data formats: a process of an earlier release must be excluded, too. Files and folders use
`flock`, and a database uses the record lock that RocksDB takes. On Windows, files use `LockFileEx`, a folder
is locked by its file `.lock`, and RocksDB opens its file `LOCK` without sharing it.
"""

import errno
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from raclette.system.files import delete, open_descriptor, when_free

if sys.platform == "win32":
    from raclette.system import windows
if TYPE_CHECKING or sys.platform != "win32":
    import fcntl

# The holder of a lock on Windows, which does not tell its id.
UNKNOWN_PROCESS = -1
# `struct flock` as the system lays it out: type, whence, start, length and process id; on macOS the numbers come first.
_FORMAT, _TYPE, _PID = ("qqihh", 3, 2) if sys.platform == "darwin" else ("hhqqi4x", 0, 4)


def lock(fd: int, *, waits: bool = False, is_shared: bool = False) -> None:
    """Lock an open file until it is closed. Raises BlockingIOError if it is locked, unless `waits`; OSError."""
    if sys.platform == "win32":
        windows.lock(fd, waits=waits, is_shared=is_shared)
    else:
        fcntl.flock(fd, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | (0 if waits else fcntl.LOCK_NB))


def unlock(fd: int) -> None:
    """Release a lock, even if a process that was forked meanwhile has the file open, too. Raises OSError."""
    if sys.platform == "win32":
        windows.unlock(fd)
    else:
        fcntl.flock(fd, fcntl.LOCK_UN)


@contextmanager
def lockable_folder(folder: Path) -> Iterator[int]:
    """Yield the descriptor whose `lock` is that of an existing folder. Raises OSError."""
    if sys.platform == "win32":
        fd = open_descriptor(folder / ".lock", os.O_RDWR | os.O_CREAT)
    else:
        fd = open_descriptor(folder, os.O_RDONLY)
    try:
        yield fd
    finally:
        os.close(fd)


@contextmanager
def lock_file(path: Path) -> Iterator[None]:
    """Lock a private, empty file that exists only meanwhile. Raises BlockingIOError if it is locked; OSError."""
    with ExitStack() as held:
        if sys.platform == "win32":  # it deletes only a file that no process has open, so this comes after the closing
            held.callback(_delete_lock, path)
        while True:
            # Windows refuses to open it while its last holder is deleting it.
            fd = when_free(lambda: open_descriptor(path, os.O_WRONLY | os.O_CREAT, 0o600))
            held.callback(os.close, fd)
            lock(fd)
            if os.fstat(fd).st_nlink:  # else its last holder has deleted it meanwhile
                break
        if sys.platform != "win32":
            held.callback(_delete_lock, path)
        yield


def _delete_lock(path: Path) -> None:
    with suppress(OSError):  # an unlocked file has no meaning
        path.unlink()


@contextmanager
def published(path: Path, data: bytes) -> Iterator[None]:
    """Create a file that is locked and exists only meanwhile; readers may delete an unlocked one. Raises OSError."""
    with ExitStack() as held:
        if sys.platform == "win32":  # an open file can be neither renamed nor deleted
            draft = path
            held.callback(_delete_lock, path)
        else:
            draft = path.with_suffix(".part")  # it gets its name once it is locked
        file = held.enter_context(draft.open("xb"))
        lock(file.fileno(), waits=True)
        file.write(data)
        file.flush()
        if draft != path:
            draft.rename(path)
            held.callback(delete, path)
        yield


def lock_database(database: Path) -> int:
    """Take RocksDB's lock; return the descriptor that holds it. Raises BlockingIOError if it is taken; OSError.

    This process must not have the database open, since closing the file would release its lock.
    """
    if sys.platform == "win32":
        return _open_alone(database / "LOCK", windows.OPEN_ALWAYS)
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
    """Return the id of the process that has `database` open, UNKNOWN_PROCESS, or None.

    Never call it on a database that this process has open: closing the file would release the lock.
    """
    if sys.platform == "win32":
        try:
            os.close(_open_alone(database / "LOCK", windows.OPEN_EXISTING))
        except OSError as error:
            return UNKNOWN_PROCESS if isinstance(error, BlockingIOError) else None
        return None
    question: list[int] = [0] * 5
    question[_TYPE] = fcntl.F_WRLCK
    try:
        with (database / "LOCK").open("rb") as file:
            answer = fcntl.fcntl(file, fcntl.F_GETLK, struct.pack(_FORMAT, *question))
    except OSError:
        return None
    found = struct.unpack(_FORMAT, answer)
    return None if found[_TYPE] == fcntl.F_UNLCK else int(found[_PID])


def process_called(holder: int) -> str:
    """Return the result of `lock_holder` for a message."""
    return "another process" if holder == UNKNOWN_PROCESS else f"process {holder}"


if sys.platform == "win32":

    def _open_alone(path: Path, disposition: int) -> int:
        """Open a file as RocksDB opens its lock. Raises BlockingIOError if any process has it open; OSError."""
        try:
            return windows.create_file(path, windows.GENERIC_READ, windows.SHARE_NOTHING, disposition)
        except OSError as error:
            if error.winerror == windows.ERROR_SHARING_VIOLATION:
                raise BlockingIOError(errno.EAGAIN, error.strerror, str(path)) from None
            raise
