"""The process's limit of open files. Its default, 256 on macOS, is too low for a database and its connections."""

import resource
import sys
from contextlib import suppress

# macOS says that its hard limit is none, and allows this many by default.
_MOST = 10_240


def raise_limit() -> int:
    """Let this process open as many files as its hard limit allows. Return how many that are."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for wanted in (hard, max(soft, _MOST)):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            break
    return open_files_allowed()


def open_files_allowed() -> int:
    """Return how many files this process may have open now."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft
