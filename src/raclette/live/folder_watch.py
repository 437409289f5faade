"""Watchdog that exits a node's process if its database folder is deleted, moved or exchanged.

Otherwise the node would keep writing to its open files, and all its later blocks would vanish at the next start.
"""

import asyncio
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from raclette.live.logs import Logger

_log = Logger("process")
_INTERVAL_SECONDS = 0.25
# The exit code for a refused database, after which the node's service is not restarted.
_EXIT_CODE = 3


@contextmanager
def exit_if_removed(database: Path) -> Iterator[None]:
    """Exit the process as soon as this open database has left its path. Needs a running event loop.

    The process exits without any cleanup, since closing the database would write into whatever is now at its path.
    """
    lock = database.absolute() / "LOCK"  # RocksDB keeps it open, so no other file gets its inode
    original_stat = lock.stat()

    def check() -> None:
        if _is_gone_or_replaced(lock, original_stat):
            _log.critical(
                "node-failed",
                error=f"{lock.parent}: was deleted, moved or exchanged while the node ran. "
                "Put it back or restore a backup, then start the node",
                kind="StoreRefused",
            )
            os._exit(_EXIT_CODE)

    async def watch() -> None:
        while True:
            await asyncio.sleep(_INTERVAL_SECONDS)
            check()

    task = asyncio.create_task(watch())
    try:
        yield
    finally:
        task.cancel()
        check()


def _is_gone_or_replaced(path: Path, original_stat: os.stat_result) -> bool:
    """Return whether `path` no longer leads to the file whose status was `original_stat`."""
    try:
        return not os.path.samestat(path.stat(), original_stat)
    except FileNotFoundError, NotADirectoryError:
        return True
    except OSError:  # a failing disk, which the database reports itself
        return False
