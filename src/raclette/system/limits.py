"""The process's limit of open files. Its default, 256 on macOS, is too low for a database and its connections."""

import sys
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING or sys.platform != "win32":
    import resource

# macOS reports an unlimited hard limit, but by default allows a process only this many open files.
_MACOS_LIMIT = 10_240
# Windows has only the fixed limit of its C library, which sockets do not count against.
_WINDOWS_LIMIT = 8_192


def raise_limit() -> int:
    """Raise the soft limit of open files to the hard limit, or else to that of macOS. Return the resulting limit."""
    if sys.platform == "win32":
        return open_files_allowed()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for wanted in (hard, max(soft, _MACOS_LIMIT)):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            break
    return open_files_allowed()


def open_files_allowed() -> int:
    """Return how many files this process may have open now."""
    if sys.platform == "win32":
        return _WINDOWS_LIMIT
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return _MACOS_LIMIT if soft == resource.RLIM_INFINITY else soft  # macOS silently caps an "unlimited" setting
