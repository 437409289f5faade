"""Background task that gives the space of pruned blocks back to the disk.

RocksDB drops deleted rows only when later writes make it compact their files, which a quiet chain never does. Keys are
hashes, so a pass rewrites all rows that stay. Its gain is measured in the table itself, so a restart forgets none.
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
LOOK_SECONDS = 5.0
# A table is rewritten once at most this part of it stays: at most two bytes for each byte that was pruned.
LIVE_SHARE_MAX = 2 / 3
# The tables are measured so often while pruning passes over as many blocks as the node keeps.
MEASUREMENTS = 16
# A step covers so many files of up to 64 MiB, and those that RocksDB merges with them. A stopping node waits for it.
STEP_FILES = 8
# A step needs room for a copy of the rows that stay: those of the whole table, but no more than RocksDB takes at once.
STEP_BYTES_MAX = 2048 * MEBIBYTE
# Free space that is left for the node's own writes.
RESERVE_BYTES = 32 * MEBIBYTE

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
        view, measured, kept_before = self._host.view, 0, None
        # The tables to rewrite, with the bytes that stay of each.
        due: dict[Table, int] = {}
        while await self._rest(LOOK_SECONDS) and self._host.failure is None:
            first = view.first
            kept = view.finalized.number - first
            # While the number of kept blocks falls, pruning is catching up, and a pass would come too early.
            is_steady, kept_before = kept_before is not None and kept >= kept_before, kept
            try:
                if is_steady and first > (measured + kept // MEASUREMENTS if measured else 0):
                    due, measured = await asyncio.to_thread(self._measure), first
                due = {table: staying for table, staying in due.items() if not await self._compact(table, staying)}
            except (RacletteError, OSError) as error:
                _log.error("compaction-stopped", error=str(error))
                return

    def _measure(self) -> dict[Table, int]:
        """Return the tables that are worth a pass, with the bytes on disk that stay of each."""
        # The index also has the shorter rows of the address index, all under one prefix.
        shares = {table: live_share(self._store, table, has_hashed_keys=table is not Table.INDEX) for table in TABLES}
        worth = (table for table, share in shares.items() if share <= LIVE_SHARE_MAX)
        return {table: int(shares[table] * bytes_on_disk(self._store, table)) for table in worth}

    async def _compact(self, table: Table, staying: int) -> bool:
        """Rewrite a table; return False if the disk lacks room or the task is to stop."""
        before = bytes_on_disk(self._store, table)
        for start, stop in self._store.key_ranges(STEP_FILES):
            if self._stopping.is_set() or not self._has_room(table, staying):
                return False
            await asyncio.to_thread(self._store.compact, table, start, stop)
        # RocksDB's C interface discards the error of a compaction, so only the size shows it.
        after = bytes_on_disk(self._store, table)
        if after < before:
            _log.info("compacted", table=table.value, freed_bytes=before - after, kept_bytes=after)
        else:
            _log.warning("compaction-freed-nothing", table=table.value, kept_bytes=after)
        return True

    def _has_room(self, table: Table, staying: int) -> bool:
        needed = min(staying, STEP_BYTES_MAX) + RESERVE_BYTES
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
