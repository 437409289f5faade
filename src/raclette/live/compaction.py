"""Background task that gives the space of pruned blocks back to the disk.

RocksDB drops deleted rows only when later writes make it compact their files, which a quiet chain never does.
"""

import asyncio
import shutil
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from raclette.live.logs import Logger
from raclette.primitives.errors import RacletteError
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Table
from raclette.store.rocks import RocksStore
from raclette.store.stats import bytes_on_disk

if TYPE_CHECKING:
    from raclette.live.host import LiveHost

TABLES = (Table.BODIES, Table.RECEIPTS, Table.INDEX, Table.CERTIFICATES, Table.HEADERS)
LOOK_SECONDS = 5.0
# The pause after a pass, as a multiple of its duration: a pass rewrites the tables.
REST = 99
# A step covers so many files of up to 64 MiB, and those that RocksDB merges with them. A stopping node waits for it.
STEP_FILES = 8
# A step needs room for a copy of the files that it merges: the whole table, but no more than RocksDB takes at once.
STEP_BYTES_MAX = 2048 * MEBIBYTE
# Free space that is left for the node's own writes.
RESERVE_BYTES = 128 * MEBIBYTE

_log = Logger("compaction")


class Compaction:
    """One task on the host's loop, whose steps run in a thread."""

    def __init__(self, host: "LiveHost", store: RocksStore) -> None:
        self._host, self._store = host, store
        self._stopping = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        # The tables whose lack of room has been logged, until they have room again.
        self._waiting: set[Table] = set()

    def start(self) -> None:
        """Start the task."""
        self._task = asyncio.get_running_loop().create_task(self._follow_pruning())

    async def stop(self) -> None:
        """Wait for the current step, and end the task; call before the store is closed."""
        self._stopping.set()
        if self._task is not None:
            await self._task

    async def _follow_pruning(self) -> None:
        view, compacted, kept_before = self._host.view, 0, None
        while await self._rest(LOOK_SECONDS) and self._host.failure is None:
            first = view.first
            kept = view.finalized.number - first
            # While the number of kept blocks falls, pruning is catching up, and a pass would come too early.
            is_due = first > compacted and kept_before is not None and kept >= kept_before
            kept_before = kept
            if is_due:
                began = time.perf_counter()
                try:
                    if await self._compact():
                        compacted = first
                except (RacletteError, OSError) as error:
                    _log.error("compaction-stopped", error=str(error))
                    return
                await self._rest(REST * (time.perf_counter() - began))

    async def _compact(self) -> bool:
        """Compact the tables for which the disk has room; return whether it had room for all."""
        is_whole, ranges = True, self._store.key_ranges(STEP_FILES)
        for table in TABLES:
            for start, stop in ranges:
                if self._stopping.is_set() or not self._has_room(table):
                    is_whole = False
                    break
                await asyncio.to_thread(self._store.compact, table, start, stop)
        return is_whole

    def _has_room(self, table: Table) -> bool:
        needed = min(bytes_on_disk(self._store, table), STEP_BYTES_MAX) + RESERVE_BYTES
        free = shutil.disk_usage(self._store.path).free
        if free >= needed:
            self._waiting.discard(table)
        elif table not in self._waiting:
            self._waiting.add(table)
            _log.warning("compaction-waits", table=table.value, needed_bytes=needed, free_bytes=free)
        return free >= needed

    async def _rest(self, seconds: float) -> bool:
        """Wait; return False if the task is to stop."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._stopping.wait(), seconds)
        return not self._stopping.is_set()
