"""Chooses the exit code of a failed node or tracker, which decides whether its service manager restarts it.

The service restarts after any exit code except those for configuration errors and for damage (STORE). A full disk, too
few open files, or an address that the machine gets only later must not stop a node for good, so these give TRY_LATER. A
failed self-check is a bug, and gives STORE so that the node stays down.
"""

import errno
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from raclette.cli.output import STORE, TRY_LATER, describe_os_error, fail
from raclette.primitives.errors import MachineRefuses, RacletteError, SelfCheckFailed, StoreRefused, Unjudged

_TEMPORARY_ERRNOS = frozenset(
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
    """Exit with TRY_LATER after a temporary failure, and with STORE after a failed self-check. Re-raise the rest."""
    try:
        yield
    except SelfCheckFailed as failure:
        fail(f"{failure}. This is a bug, and the node has stopped signing: see `raclette docs troubleshooting`", STORE)
    except (RacletteError, OSError, MemoryError) as error:
        if not is_temporary(error):
            raise
        fail(describe_os_error(error) if isinstance(error, OSError) else str(error) or "out of memory", TRY_LATER)


def is_temporary(error: BaseException | None) -> bool:
    """Return whether the same start may work later, judging by the error and its chain of causes."""
    while error is not None:
        if isinstance(error, StoreRefused):
            return error.may_pass
        if isinstance(error, MachineRefuses):
            return True
        if isinstance(error, socket.gaierror):
            return error.errno == socket.EAI_AGAIN
        if isinstance(error, MemoryError | Unjudged) or (
            isinstance(error, OSError) and error.errno in _TEMPORARY_ERRNOS
        ):
            return True
        error = error.__cause__
    return False
