"""Exit code for failures of a node that pass by themselves or once an operator has acted.

Services restart a node after any exit code but those for mistakes in its files, for damage and for a failed self-check.
A full disk, too few open files, or an address that the machine gets only later must not end a node for good.
"""

import errno
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from raclette.cli.output import STORE, TRY_LATER, describe_os_error, fail
from raclette.primitives.errors import MachineRefuses, RacletteError, SelfCheckFailed, StoreRefused

# Errors of the operating system that may be temporary.
_PASSING = frozenset(
    {
        errno.ENOSPC,
        errno.EDQUOT,
        errno.EMFILE,
        errno.ENFILE,
        errno.ENOMEM,
        errno.ENOBUFS,
        errno.EAGAIN,
        errno.EIO,
        errno.EROFS,
        errno.ESTALE,
        errno.EADDRNOTAVAIL,
        errno.ENETDOWN,
        errno.ENETUNREACH,
    }
)


@contextmanager
def restartable() -> Iterator[None]:
    """End the command with TRY_LATER if what fails may pass, and with STORE after a failed self-check."""
    try:
        yield
    except SelfCheckFailed as failure:
        fail(f"{failure}. This is a bug, and the node has stopped signing: see `raclette docs troubleshooting`", STORE)
    except (RacletteError, OSError, MemoryError) as error:
        if not may_pass(error):
            raise
        fail(describe_os_error(error) if isinstance(error, OSError) else str(error) or "out of memory", TRY_LATER)


def may_pass(error: BaseException | None) -> bool:
    """Return whether the same start may work later: the error, or one that caused it, is the machine's refusal."""
    while error is not None:
        if isinstance(error, StoreRefused):
            return error.may_pass
        if isinstance(error, MachineRefuses):
            return True
        if isinstance(error, socket.gaierror):
            return error.errno == socket.EAI_AGAIN
        if isinstance(error, MemoryError) or (isinstance(error, OSError) and error.errno in _PASSING):
            return True
        error = error.__cause__
    return False
