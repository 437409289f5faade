"""Background task that gives the space of pruned blocks back to the disk.

RocksDB drops deleted rows only when later writes make it compact their files, which a quiet chain never does. So this
task compacts a table in a *pass*, which has one *step* for each range of keys. Keys are hashes, so deleted rows are
spread over all files, and a pass rewrites all *live* (not deleted) rows. Whether a pass is worthwhile is measured in
the table itself, so the task needs no state that outlasts a restart.
"""

import asyncio
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING

from raclette.live.logs import Logger
from raclette.primitives.errors import RacletteError
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Table
from raclette.store.rocks import RocksStore
from raclette.store.stats import bytes_on_disk, live_share

if TYPE_CHECKING:
    from raclette.live.host import LiveHost

TABLES = (Table.BODIES, Table.RECEIPTS, Table.INDEX, Table.CERTIFICATES, Table.HEADERS)
CHECK_INTERVAL_S = 5.0
# A table is compacted once at most this fraction is live. That rewrites at most two bytes for each pruned byte.
LIVE_SHARE_MAX = 2 / 3
# How often the tables are measured while pruning advances by one window, the number of blocks that the node retains.
MEASURES_PER_WINDOW = 16
# The number of data files (of up to 64 MiB) in one step, besides those that RocksDB merges with them. It is small
# because a node that shuts down must wait for the running step.
STEP_FILES = 8
# A step needs free space for a copy of the table's live rows. The demand is capped at this size, since RocksDB rewrites
# no more at once.
STEP_BYTES_MAX = 2048 * MEBIBYTE
# Free space that is left for the node's own writes.
RESERVE_BYTES = 32 * MEBIBYTE

_log = Logger("compaction")


class Compaction:
    """The compaction task. It runs on the event loop of the `host`, which does the node's I/O; steps use a thread."""

    def __init__(self, host: LiveHost, store: RocksStore) -> None:
        self._host, self._store = host, store
        self._stopping = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        # The tables whose lack of room has been logged, until they have room again.
        self._logged_no_room: set[Table] = set()

    def start(self) -> None:
        """Start the task."""
        self._task = asyncio.get_running_loop().create_task(self._follow_pruning())

    async def stop(self) -> None:
        """Wait for the current step, and end the task; call before the store is closed."""
        self._stopping.set()
        if self._task is not None:
            await self._task

    async def _follow_pruning(self) -> None:
        # `view.first` is the lowest block that is not pruned; `first_measured` is its value at the last measurement.
        view, first_measured, retained_before = self._host.view, 0, None
        # The tables to compact, each with its live bytes. A table stays here until its pass is complete.
        due: dict[Table, int] = {}
        while await self._sleep_unless_stopped(CHECK_INTERVAL_S) and self._host.failure is None:
            first = view.first
            retained = view.finalized.number - first
            # While the number of retained blocks falls, pruning is catching up, and a pass would come too early.
            # The first check has nothing to compare with, so it is never steady.
            is_steady, retained_before = retained_before is not None and retained >= retained_before, retained
            try:
                # Measure as soon as anything is pruned, and then each time pruning has advanced by 1 /
                # MEASURES_PER_WINDOW of the retained blocks.
                if is_steady and first > (first_measured + retained // MEASURES_PER_WINDOW if first_measured else 0):
                    due, first_measured = await asyncio.to_thread(self._tables_to_compact), first
                # Run the passes. Only the tables whose pass was cut short remain due.
                due = {table: live for table, live in due.items() if not await self._compact(table, live)}
            except (RacletteError, OSError) as error:
                _log.error("compaction-stopped", error=str(error))
                return

    def _tables_to_compact(self) -> dict[Table, int]:
        """Return the tables that are worth a pass, each with its estimated live bytes on disk."""
        # `live_share` estimates the live fraction, and takes a table's first rows as a sample if its keys are hashes.
        # That would mislead for INDEX, which also has the address index's shorter rows, all under one prefix.
        shares = {table: live_share(self._store, table, has_hashed_keys=table is not Table.INDEX) for table in TABLES}
        sparse_tables = (table for table, share in shares.items() if share <= LIVE_SHARE_MAX)
        return {table: int(shares[table] * bytes_on_disk(self._store, table)) for table in sparse_tables}

    async def _compact(self, table: Table, live_bytes: int) -> bool:
        """Rewrite a table; return False if the disk lacks room or the task is to stop."""
        before = bytes_on_disk(self._store, table)
        for start, stop in self._store.key_ranges(STEP_FILES):
            if self._stopping.is_set() or not self._has_room(table, live_bytes):
                return False
            await asyncio.to_thread(self._store.compact, table, start, stop)
        # RocksDB's C interface discards a compaction's error, so a failure shows only in a size that has not fallen.
        after = bytes_on_disk(self._store, table)
        if after < before:
            _log.info("compacted", table=table.value, freed_bytes=before - after, kept_bytes=after)
        else:
            _log.warning("compaction-freed-nothing", table=table.value, kept_bytes=after)
        return True

    def _has_room(self, table: Table, live_bytes: int) -> bool:
        needed = min(live_bytes, STEP_BYTES_MAX) + RESERVE_BYTES
        free = shutil.disk_usage(self._store.path).free
        if free >= needed:
            self._logged_no_room.discard(table)
        elif table not in self._logged_no_room:
            self._logged_no_room.add(table)
            _log.warning("compaction-waits", table=table.value, needed_bytes=needed, free_bytes=free)
        return free >= needed

    async def _sleep_unless_stopped(self, seconds: float) -> bool:
        """Wait; return False if the task is to stop."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._stopping.wait(), seconds)
        return not self._stopping.is_set()
