"""Classification of RocksDB errors as data damage or operating-system failures.

RocksDB gives Python only message texts. "Corruption" and a missing file mean damage. An "IO error" ends with the
system's message and may be nested in a "Corruption"; then nothing is known to be damaged, and the database opens once
the cause is gone.

A *refusal* is a failure without damage, such as a full disk. `StoreRefused.may_pass` says that a retry can succeed.
"""

import errno
import os
from pathlib import Path

from raclette.primitives.errors import RacletteError, StoreDamaged, StoreRefused

# By errno: the cause and its remedy, as shown to the operator.
_REFUSALS = {
    errno.ENOSPC: "the disk is full: free some space",
    errno.EDQUOT: "the disk quota is used up: raise it, or free some space",
    errno.EFBIG: "the system allows no larger file: raise the limit (ulimit -f)",
    errno.EMFILE: "too many open files: raise the limit (ulimit -n)",
    errno.ENFILE: "too many open files on this machine: raise the limit (sysctl fs.file-max)",
    errno.EROFS: "the file system is read-only: mount it for writing",
    errno.EACCES: "permission denied: give this user the right to read and write there",
    errno.EPERM: "operation not permitted: give this user the right to read and write there",
    errno.ENOMEM: "out of memory",
    errno.EIO: "the disk cannot be read or written (input/output error): look at the system's log",
}
_UNHARMED = "The database is not damaged: keep it, and start again once the cause is gone"


def store_failure(where: str, error: Exception | str) -> RacletteError:
    """Return StoreDamaged or StoreRefused for a RocksDB or system error at `where`."""
    refusal = system_cause(error)
    if refusal is not None:
        return StoreRefused(f"{where}: {refusal}. {_UNHARMED}", may_pass=True)
    text = str(error)
    if text.startswith("Corruption") or _mentions_errno(text, errno.ENOENT):
        return StoreDamaged(f"{where}: {text}")
    return StoreRefused(f"{where}: {text}. {_UNHARMED}", may_pass=True)


def refused_opening(database: Path, error: OSError) -> StoreRefused:
    """Return the error for a database whose folder the system does not let the process write."""
    refusal = system_cause(error)
    return StoreRefused(f"{database}: {refusal or error.strerror or error}", may_pass=refusal is not None)


def system_cause(error: Exception | str) -> str | None:
    """Return the operating-system cause of an error with advice, or None if it has none."""
    text = str(error)
    return next((advice for number, advice in _REFUSALS.items() if _mentions_errno(text, number)), None)


def _mentions_errno(text: str, number: int) -> bool:
    """Return whether the errno's message follows a colon or "[Errno N]" in `text`, unlike in a file name."""
    message = os.strerror(number)
    return f": {message}" in text or f"] {message}" in text
