"""The process's limit of open files. Its default, 256 on macOS, is too low for a database and its connections."""

import sys
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING or sys.platform != "win32":
    import resource

# macOS says that its hard limit is none, and allows this many by default.
_MOST = 10_240
# Windows has only the fixed limit of its C library, which sockets do not count against.
_ON_WINDOWS = 8_192


def raise_limit() -> int:
    """Let this process open as many files as its hard limit allows. Return how many that are."""
    if sys.platform == "win32":
        return open_files_allowed()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for wanted in (hard, max(soft, _MOST)):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            break
    return open_files_allowed()


def open_files_allowed() -> int:
    """Return how many files this process may have open now."""
    if sys.platform == "win32":
        return _ON_WINDOWS
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return _MOST if soft == resource.RLIM_INFINITY else soft  # macOS accepts that limit, and caps it silently
