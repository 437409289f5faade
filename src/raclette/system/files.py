"""File operations that hide the differences between Linux, macOS and Windows.

They cover opening and positioned I/O, renaming and deleting (which fail on Windows while a file is open), making data
survive a power loss (a *sync*), and checking that a file or folder is private. `store/files.py` builds atomic writes
from them. The module `windows` wraps the Win32 calls that `os` lacks; its `create_file` returns an ordinary descriptor.
"""

import errno
import os
import re
import shutil
import stat
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

if sys.platform == "win32":
    from raclette.system import windows
if TYPE_CHECKING or sys.platform != "win32":
    import fcntl
    import grp
    import pwd


# How long to retry a file operation on Windows while another program, such as a virus scanner, has the file open.
HELD_SECONDS_MAX = 5.0
_HELD_PAUSE_SECONDS = 0.02
# How a file system says that it lacks a kind of sync. Any other error means that data may be lost.
_UNSUPPORTED = (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY)
# Names that Windows does not take literally: those with a reserved character, with a final dot or space (which it
# strips), or of a device, even with an extension ("NUL.txt").
# Source: Microsoft, "Naming Files, Paths, and Namespaces".
_SPECIAL_ON_WINDOWS = re.compile(r'[<>:"|?*]|[. ]$|^(CON|CONIN\$|CONOUT\$|PRN|AUX|NUL|(COM|LPT)[\d¹²³]) *(\.|$)', re.I)
# Windows has no `pread` and `pwrite`; this lock makes a seek and the following read or write atomic among threads.
_seeking = threading.Lock()


def open_descriptor(path: Path | str, flags: int, mode: int = 0o644) -> int:
    """Open a file as `os.open` does, for bytes. Child programs do not inherit it. Raises OSError."""
    if sys.platform == "win32":
        return os.open(path, flags | os.O_BINARY, mode)
    return os.open(path, flags | os.O_CLOEXEC, mode)


def open_log(path: Path) -> BinaryIO:
    """Open a log for a child process, whose writes then always append, even after a truncation. Raises OSError."""
    if sys.platform == "win32":  # its C library only emulates the mode "a", which a child does not inherit
        return open(windows.create_file(path, windows.APPEND_ONLY, windows.SHARE_ALL, windows.OPEN_ALWAYS), "wb")
    return path.open("ab")


def read_at(fd: int, count: int, offset: int) -> bytes:
    """Return up to `count` bytes from `offset`. Threads may share the descriptor. Raises OSError."""
    if sys.platform == "win32":
        with _seeking:
            os.lseek(fd, offset, os.SEEK_SET)
            return os.read(fd, count)
    return os.pread(fd, count, offset)


def write_at(fd: int, data: bytes, offset: int) -> None:
    """Overwrite a file from `offset`. Threads may share the descriptor. Raises OSError."""
    if sys.platform == "win32":
        with _seeking:
            os.lseek(fd, offset, os.SEEK_SET)
            os.write(fd, data)
    else:
        os.pwrite(fd, data, offset)


def rename(source: Path, target: Path) -> None:
    """Rename a closed file over a file, or a folder over an empty folder. Raises OSError."""
    if sys.platform == "win32" and source.is_dir() and target.is_dir():
        retry_while_busy(target.rmdir)  # Windows cannot replace a folder, so this case is not atomic
    retry_while_busy(lambda: source.replace(target))


def delete(path: Path) -> None:
    """Delete a closed file, if it exists. Raises OSError."""
    retry_while_busy(lambda: path.unlink(missing_ok=True))


def delete_folder(folder: Path) -> None:
    """Delete a folder with all that is in it. Raises OSError."""
    retry_while_busy(lambda: shutil.rmtree(folder))


def retry_while_busy[T](operation: Callable[[], T]) -> T:
    """Call a file operation, and return its result.

    On Windows, a file that another program has open causes PermissionError, so the call is retried for up to
    HELD_SECONDS_MAX.
    """
    if sys.platform == "win32":
        deadline = time.monotonic() + HELD_SECONDS_MAX
        while time.monotonic() < deadline:
            try:
                return operation()
            except PermissionError:
                time.sleep(_HELD_PAUSE_SECONDS)
    return operation()  # the only attempt, or on Windows the last, whose error reaches the caller


def is_special_name(name: str) -> bool:
    """Return whether a file name without slashes is reserved or invalid here, such as NUL or "a:b" on Windows."""
    return sys.platform == "win32" and _SPECIAL_ON_WINDOWS.search(name) is not None


def needs_full_sync() -> bool:
    """Return whether `fsync` leaves data in the drive's cache, as on macOS."""
    if sys.platform == "win32":
        return False
    return hasattr(fcntl, "F_FULLFSYNC")


def sync_file(fd: int) -> None:
    """Make an open file or folder survive a power loss. No other function calls `fsync`. Raises OSError.

    On macOS, F_FULLFSYNC flushes the drive's whole cache, including data that `fsync` left there for other files. If
    the file system does not support it, as on a network drive, this falls back to a plain `fsync`.
    """
    if sys.platform == "win32":
        windows.flush(fd)
        return
    if needs_full_sync():
        try:
            fcntl.fcntl(fd, vars(fcntl)["F_FULLFSYNC"])  # mypy knows this attribute only on macOS
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
        else:
            return
    os.fsync(fd)


def sync_folder(folder: Path) -> None:
    """Make the creation, renaming and deletion of a folder's files survive a power loss. Raises OSError.

    Syncing a file does not cover its name. Does nothing if the file system cannot sync folders.
    """
    if sys.platform == "win32":
        try:
            # Windows flushes only a handle with write access, and opens a folder only with the backup flag.
            access = windows.GENERIC_WRITE, windows.SHARE_ALL, windows.OPEN_EXISTING
            fd = windows.create_file(folder, *access, windows.FILE_FLAG_BACKUP_SEMANTICS)
        except PermissionError:  # a user may create folders in C:\, but not sync it
            return
    else:
        fd = open_descriptor(folder, os.O_RDONLY)
    try:
        sync_file(fd)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
    finally:
        os.close(fd)


def set_mode(fd: int, mode: int) -> None:
    """Give an open file exactly these permissions, whatever the umask. Raises OSError.

    Windows has no modes: there a file inherits the permissions of its folder.
    """
    if sys.platform != "win32":
        os.fchmod(fd, mode)


def user_id() -> int:
    """Return the owner that `stat` reports for this user's files. On Windows that is 0 for all users."""
    if sys.platform == "win32":
        return 0
    return os.getuid()


def is_own_folder(path: Path) -> bool:
    """Return whether `path` is a folder, not a link, that only this user can write. Raises OSError.

    On Windows, permissions are not checked: callers pass folders in the user's profile, which is private.
    """
    status = path.lstat()
    others_can_write = sys.platform != "win32" and status.st_mode & 0o022  # the write bits of group and others
    return stat.S_ISDIR(status.st_mode) and status.st_uid == user_id() and not others_can_write


def writable_by_others(path: Path) -> Path | None:
    """Return `path` or a folder above it through which a user other than this one and root can change it; else None.

    `path` must exist, and have no symbolic links. Windows' access lists are not read. Raises OSError.
    """
    if sys.platform == "win32":
        return None
    for each in (path, *path.parents):
        status = each.lstat()
        is_shared = status.st_mode & stat.S_IWOTH or (
            status.st_mode & stat.S_IWGRP and not _is_own_group(status.st_gid)
        )
        # In a sticky folder, such as /tmp, others can add entries but cannot replace ours.
        is_guarded = each != path and status.st_mode & stat.S_ISVTX
        if status.st_uid not in (0, os.geteuid()) or (is_shared and not is_guarded):
            return each
    return None


def _is_own_group(group_id: int) -> bool:
    """Return whether this is the user's private group, which has write access to new files under `umask 002`."""
    if sys.platform != "win32":
        with suppress(KeyError):
            group, user = grp.getgrgid(group_id), pwd.getpwuid(os.geteuid())
            return group_id == user.pw_gid and {group.gr_name, *group.gr_mem} == {user.pw_name}
    return False


def unsafe_mode_reason(path: Path, status: os.stat_result) -> str:
    """Return why the mode of a secret file is unsafe, or "" if it is safe. `status` is the file's `stat` result.

    A file that root owns may be group-readable: containers mount secrets that way, and PostgreSQL has the same rule.
    Windows has no modes, and its access lists are not read.
    """
    if sys.platform == "win32":
        return ""
    mode = stat.S_IMODE(status.st_mode)
    # The forbidden bits are all those of group and others (0o077), or all but the group's read bit (0o037).
    if not mode & (0o037 if status.st_uid == 0 else 0o077):
        return ""
    is_own = status.st_uid == os.geteuid()
    accepted = f"0600 (chmod 600 {path})" if is_own else "0600, or 0440 with the owner root and this user's group"
    if mode == 0o777:  # what a file system without modes shows for every file
        accepted += "; if chmod has no effect, as under /mnt/c in WSL, move the folder into your home directory"
    # 0o044 are the read bits of group and others; without them, the fault is a write or execute bit.
    return f"mode {mode:04o} lets others {'read' if mode & 0o044 else 'use'} it; accepted: {accepted}"


def is_mounted_read_only(path: Path) -> bool:
    """Return whether the file system of `path` is mounted read-only. Raises OSError."""
    if sys.platform == "win32":  # unknown there: it has no `statvfs`, and `os.access` ignores the mount
        return False
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def default_cache() -> Path | None:
    """Return Raclette's folder in the user's cache, which may not exist yet; None without a home folder."""
    # The XDG specification says to ignore a relative path.
    if (base := os.environ.get("XDG_CACHE_HOME")) and Path(base).is_absolute():
        return Path(base) / "raclette"
    if sys.platform == "win32" and (base := os.environ.get("LOCALAPPDATA")):
        return Path(base) / "raclette"
    try:
        home = Path.home()
    except RuntimeError:
        return None
    return home / ("Library/Caches" if sys.platform == "darwin" else ".cache") / "raclette"
