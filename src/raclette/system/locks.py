"""Locks between processes, which the operating system releases when their holder exits.

Files and folders use `flock`, and a database uses the POSIX record lock that RocksDB takes. On Windows, files use
`LockFileEx`, a folder is locked by its file `.lock`, and RocksDB opens its file `LOCK` without sharing it. Do not
change these mechanisms: a lock must also exclude processes of earlier Raclette releases.
"""

import errno
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from raclette.system.files import delete, open_descriptor, retry_while_busy

if sys.platform == "win32":
    from raclette.system import windows
if TYPE_CHECKING or sys.platform != "win32":
    import fcntl

# Stands for the process id of a lock's holder on Windows, which does not report it.
UNKNOWN_PROCESS = -1
# The format of `struct flock`, and the indexes of its fields for lock type and process id. The fields are (type,
# whence, start, length, pid), but on macOS (start, length, pid, type, whence).
_FLOCK_FORMAT, _TYPE_INDEX, _PID_INDEX = ("qqihh", 3, 2) if sys.platform == "darwin" else ("hhqqi4x", 0, 4)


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
    """Yield the descriptor to pass to `lock` in order to lock an existing folder. Raises OSError."""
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
    """Create and lock an empty file for the duration of the block, then delete it.

    Raises BlockingIOError if the file is already locked, and OSError for other failures.
    """
    with ExitStack() as cleanup:
        if sys.platform == "win32":  # Windows cannot delete an open file; registered first, this runs after the close
            cleanup.callback(_delete_lock, path)
        while True:
            # Windows refuses to open the file while its last holder is deleting it; `retry_while_busy` waits for that.
            fd = retry_while_busy(lambda: open_descriptor(path, os.O_WRONLY | os.O_CREAT, 0o600))
            cleanup.callback(os.close, fd)
            lock(fd)
            if os.fstat(fd).st_nlink:  # 0 means that the previous holder deleted the file after we opened it
                break
        # Elsewhere, delete the file while it is still locked, so that the next holder's check above notices that.
        if sys.platform != "win32":
            cleanup.callback(_delete_lock, path)
        yield


def _delete_lock(path: Path) -> None:
    with suppress(OSError):  # a leftover file is harmless, since only the lock on it counts
        path.unlink()


@contextmanager
def published(path: Path, data: bytes) -> Iterator[None]:
    """Offer `data` to other processes in a file that exists and is locked during the block. Raises OSError.

    The lock shows that the writer is alive. An unlocked file is a leftover, which readers may delete.
    """
    with ExitStack() as cleanup:
        if sys.platform == "win32":  # an open file can be neither renamed nor deleted
            draft = path
            cleanup.callback(_delete_lock, path)
        else:
            draft = path.with_suffix(".part")  # renamed once it is locked, so that readers never see it unlocked
        file = cleanup.enter_context(draft.open("xb"))
        lock(file.fileno(), waits=True)
        file.write(data)
        file.flush()
        if draft != path:
            draft.rename(path)
            cleanup.callback(delete, path)
        yield


def lock_database(database: Path) -> int:
    """Take RocksDB's lock; return the descriptor that holds it. Raises BlockingIOError if it is taken; OSError.

    This process must not have the database open, since closing the file would release its lock.
    """
    if sys.platform == "win32":
        return _open_exclusively(database / "LOCK", windows.OPEN_ALWAYS)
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
            os.close(_open_exclusively(database / "LOCK", windows.OPEN_EXISTING))
        except OSError as error:
            return UNKNOWN_PROCESS if isinstance(error, BlockingIOError) else None
        return None
    # Ask which lock would block a write lock on the whole file (start and length 0). This takes no lock.
    query: list[int] = [0] * 5
    query[_TYPE_INDEX] = fcntl.F_WRLCK
    try:
        with (database / "LOCK").open("rb") as file:
            answer = fcntl.fcntl(file, fcntl.F_GETLK, struct.pack(_FLOCK_FORMAT, *query))
    except OSError:
        return None
    fields = struct.unpack(_FLOCK_FORMAT, answer)
    return None if fields[_TYPE_INDEX] == fcntl.F_UNLCK else int(fields[_PID_INDEX])


def process_called(holder: int) -> str:
    """Describe a process id from `lock_holder` for an error message."""
    return "another process" if holder == UNKNOWN_PROCESS else f"process {holder}"


if sys.platform == "win32":

    def _open_exclusively(path: Path, disposition: int) -> int:
        """Open a file as RocksDB opens its lock. Raises BlockingIOError if any process has it open; OSError."""
        try:
            return windows.create_file(path, windows.GENERIC_READ, windows.SHARE_NOTHING, disposition)
        except OSError as error:
            if error.winerror == windows.ERROR_SHARING_VIOLATION:
                raise BlockingIOError(errno.EAGAIN, error.strerror, str(path)) from None
            raise
