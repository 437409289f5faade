"""The calls of Windows that the standard library lacks. Names and numbers are those of Microsoft's Win32 reference."""

import ctypes
import errno
import msvcrt
import os
import sys
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPDWORD, LPVOID
from pathlib import Path
from typing import Any

assert sys.platform == "win32"  # mypy skips the rest for other systems

ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION, ERROR_BROKEN_PIPE = 32, 33, 109
GENERIC_READ, GENERIC_WRITE = 0x8000_0000, 0x4000_0000
# FILE_APPEND_DATA, FILE_READ_ATTRIBUTES and SYNCHRONIZE: without FILE_WRITE_DATA, each write goes to the end.
APPEND_ONLY = 0x0010_0084
OPEN_EXISTING, OPEN_ALWAYS = 3, 4
SHARE_NOTHING, SHARE_ALL = 0, 7
# It lets CreateFile open a folder.
FILE_FLAG_BACKUP_SEMANTICS = 0x0200_0000
_LOCKFILE_FAIL_IMMEDIATELY, _LOCKFILE_EXCLUSIVE_LOCK = 1, 2
# Locks on Windows also block reads of the locked range, so only this one byte, far beyond any file's end, is locked.
_LOCKED_BYTE = 1 << 62


class _Overlapped(ctypes.Structure):
    _fields_ = (("internal", LPVOID), ("internal_high", LPVOID), ("offset", ctypes.c_uint64), ("event", HANDLE))


_kernel = ctypes.WinDLL("kernel32", use_last_error=True)


def _function(name: str, result: Any, *arguments: Any) -> Any:
    """Return a function of kernel32, declared with the C types of its result and arguments."""
    function = getattr(_kernel, name)
    function.restype, function.argtypes = result, arguments
    return function


_create_file = _function("CreateFileW", HANDLE, LPCWSTR, DWORD, DWORD, LPVOID, DWORD, DWORD, HANDLE)
_flush_file_buffers = _function("FlushFileBuffers", BOOL, HANDLE)
_lock_file = _function("LockFileEx", BOOL, HANDLE, DWORD, DWORD, DWORD, DWORD, ctypes.POINTER(_Overlapped))
_unlock_file = _function("UnlockFileEx", BOOL, HANDLE, DWORD, DWORD, DWORD, ctypes.POINTER(_Overlapped))
_peek_named_pipe = _function("PeekNamedPipe", BOOL, HANDLE, LPVOID, DWORD, LPDWORD, LPDWORD, LPDWORD)
_get_console_mode = _function("GetConsoleMode", BOOL, HANDLE, LPDWORD)


def _last_error(path: Path | None = None) -> OSError:
    code = ctypes.get_last_error()
    # Python ignores the errno 0, and derives the real one from the fourth argument, the Windows error code.
    return OSError(0, ctypes.FormatError(code), path and str(path), code)


def create_file(path: Path, access: int, sharing: int, disposition: int, flags: int = 0) -> int:
    """Open a file or folder with CreateFile, and return a binary descriptor. Raises OSError."""
    handle = _create_file(str(path), access, sharing, None, disposition, flags, None)
    if handle == HANDLE(-1).value:  # INVALID_HANDLE_VALUE
        raise _last_error(path)
    return msvcrt.open_osfhandle(handle, os.O_NOINHERIT)


def flush(fd: int) -> None:
    """Write a file or folder to disk. Raises OSError with the cause, which `os.fsync` would lose."""
    if not _flush_file_buffers(msvcrt.get_osfhandle(fd)):
        raise _last_error()


def lock(fd: int, *, waits: bool, is_shared: bool) -> None:
    """Lock a file. Raises BlockingIOError if it is locked, unless `waits`; OSError."""
    flags = (0 if is_shared else _LOCKFILE_EXCLUSIVE_LOCK) | (0 if waits else _LOCKFILE_FAIL_IMMEDIATELY)
    # Here and in `unlock`, 0, 1, 0 are a reserved argument, and the low and high halves of the range's length.
    if not _lock_file(msvcrt.get_osfhandle(fd), flags, 0, 1, 0, _Overlapped(offset=_LOCKED_BYTE)):
        error = _last_error()
        raise BlockingIOError(errno.EAGAIN, error.strerror) if error.winerror == ERROR_LOCK_VIOLATION else error


def unlock(fd: int) -> None:
    """Release the lock of a file. Raises OSError."""
    if not _unlock_file(msvcrt.get_osfhandle(fd), 0, 1, 0, _Overlapped(offset=_LOCKED_BYTE)):
        raise _last_error()


def is_pipe_open(fd: int) -> bool:
    """Return False if a descriptor is a pipe without a writer. It does not block."""
    peek_succeeded = _peek_named_pipe(msvcrt.get_osfhandle(fd), None, 0, None, None, None)
    return bool(peek_succeeded) or ctypes.get_last_error() != ERROR_BROKEN_PIPE


def is_console(fd: int) -> bool:
    """Return whether a descriptor is a console. `isatty` says so of every device, also of NUL."""
    return bool(_get_console_mode(msvcrt.get_osfhandle(fd), DWORD()))
