"""File in the data folder that keeps a node from starting again after a failed self-check.

A node checks the output of its own consensus engine, and stops if that breaks a safety rule (spec/self-checks.md,
CHECK-7). An exit code is not enough: Docker and some service managers restart a process whatever its code.
"""

from pathlib import Path

from raclette.live.logs import Logger
from raclette.primitives.errors import SelfCheckFailed, StoreRefused
from raclette.store.files import write_file

_log = Logger("host")

FILE = "self-check-failed.txt"


def record_failure(folder: Path, failure: SelfCheckFailed) -> None:
    """Write the file. An error is only logged, since the node is stopping."""
    try:
        write_file(folder / FILE, f"{failure}\n")
    except OSError as error:
        _log.error("self-check-not-recorded", file=str(folder / FILE), error=str(error))


def refuse_if_failed(folder: Path) -> None:
    """Raise StoreRefused if the file exists."""
    file = folder / FILE
    if file.exists():
        raise StoreRefused(
            f"{file}: this node has failed a self-check, and signs nothing until that file is deleted. "
            "The file has the reason; see `raclette docs troubleshooting` first"
        )
