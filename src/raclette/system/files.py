"""Descriptors, syncs and permissions of files. `store/files.py` builds atomic writes from them."""

import errno
import fcntl
import os
import stat
import sys
from pathlib import Path

# How a file system says that it lacks a kind of sync. Any other error means that data may be lost.
_UNSUPPORTED = (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY)


def open_descriptor(path: Path | str, flags: int, mode: int = 0o644) -> int:
    """Open a file as `os.open` does, for bytes. Child programs do not inherit it. Raises OSError."""
    return os.open(path, flags | os.O_CLOEXEC, mode)


def read_at(fd: int, count: int, offset: int) -> bytes:
    """Return up to `count` bytes from `offset`. Threads may share the descriptor. Raises OSError."""
    return os.pread(fd, count, offset)


def write_at(fd: int, data: bytes, offset: int) -> None:
    """Overwrite a file from `offset`. Threads may share the descriptor. Raises OSError."""
    os.pwrite(fd, data, offset)


def needs_full_sync() -> bool:
    """Return whether `fsync` leaves data in the drive's cache, as on macOS."""
    return hasattr(fcntl, "F_FULLFSYNC")


def sync_file(fd: int) -> None:
    """Make an open file or folder survive a power loss. No other function calls `fsync`. Raises OSError.

    On macOS this empties the drive's cache, which also holds what was given to `fsync` for other files. A file system
    that refuses that, such as a network's, gets a plain `fsync`.
    """
    if needs_full_sync():
        try:
            fcntl.fcntl(fd, vars(fcntl)["F_FULLFSYNC"])
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
        else:
            return
    os.fsync(fd)


def sync_folder(folder: Path) -> None:
    """Sync a folder's entries to disk. Raises OSError."""
    fd = open_descriptor(folder, os.O_RDONLY)
    try:
        sync_file(fd)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
    finally:
        os.close(fd)


def set_mode(fd: int, mode: int) -> None:
    """Give an open file exactly these permissions, whatever the umask. Raises OSError."""
    os.fchmod(fd, mode)


def user_id() -> int:
    """Return the number of this process's user."""
    return os.getuid()


def is_own_folder(path: Path) -> bool:
    """Return whether `path` is a folder, not a link, that only this user can write. Raises OSError."""
    found = path.lstat()
    return stat.S_ISDIR(found.st_mode) and found.st_uid == user_id() and not found.st_mode & 0o022


def exposure(path: Path, found: os.stat_result) -> str:
    """Return why the mode of a secret file is unsafe, or "" if it is safe.

    Its group may read a file that root owns: containers mount secrets that way, and PostgreSQL has the same rule.
    """
    mode = stat.S_IMODE(found.st_mode)
    if not mode & (0o037 if found.st_uid == 0 else 0o077):
        return ""
    is_own = found.st_uid == os.geteuid()
    accepted = f"0600 (chmod 600 {path})" if is_own else "0600, or 0440 with the owner root and this user's group"
    return f"mode {mode:04o} lets others {'read' if mode & 0o044 else 'use'} it; accepted: {accepted}"


def is_mounted_read_only(path: Path) -> bool:
    """Return whether the file system of `path` is mounted read-only. Raises OSError."""
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def default_cache() -> Path | None:
    """Return the user's cache directory, or None without a home folder."""
    if base := os.environ.get("XDG_CACHE_HOME"):
        return Path(base) / "raclette"
    try:
        home = Path.home()
    except RuntimeError:
        return None
    return home / ("Library/Caches" if sys.platform == "darwin" else ".cache") / "raclette"
