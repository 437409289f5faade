"""An in-memory store for tests and the simulator, with an optional model of power loss.

With `crash_model=True` the store keeps undo data for each batch since the last `sync`. `crash` returns the store as a
restart would find it: all synced batches and a prefix of the unsynced ones, as a write-ahead log guarantees.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from heapq import merge
from itertools import groupby
from threading import Lock
from weakref import ref

from raclette.primitives.errors import Misuse, StoreRefused
from raclette.primitives.randomness import Random
from raclette.store.contract import Batch, Reader, Table

# For each operation of a batch: (table, key, value before the batch, or None if the key was absent).
_Undo = list[tuple[Table, bytes, bytes | None]]
_TABLES = tuple(Table)


class MemoryStore:
    """A store of dictionaries, sorted on the first scan. Snapshots are copy-on-write."""

    def __init__(self, *, crash_model: bool = False) -> None:
        self._rows: dict[Table, dict[bytes, bytes]] = {table: {} for table in _TABLES}
        # A cache of the sorted keys of each scanned table, and the keys added since. A deletion drops a table's cache.
        self._order: dict[Table, list[bytes]] = {}
        self._added: dict[Table, list[bytes]] = {}
        self._lock = Lock()  # snapshots are read in other threads
        # Weak references to the live snapshots. Iterating over a WeakSet would take longer than a small write.
        self._snapshots: set[ref[_Snapshot]] = set()
        # The undo data of each batch since the last `sync`, oldest first.
        self._unsynced: list[_Undo] = []
        self._crash_model = crash_model
        self._closed = False
        # Set this to simulate a full disk: every write is then refused.
        self.full = False

    def get(self, table: Table, key: bytes) -> bytes | None:
        return self._rows[table].get(key)

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        rows = self._rows[table]
        return [rows.get(key) for key in keys]

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        return self.snapshot().scan(table, start, stop, reverse=reverse)

    def write(self, batch: Batch) -> None:
        if self._closed:
            raise Misuse("cannot write to a closed store")
        if self.full:
            raise StoreRefused("the store in memory: the disk is full")
        tables, order, operations = self._rows, self._order, batch.operations
        # Save the old values, which `crash` and snapshots need. An unknown table raises here, before any change.
        undo: _Undo = [(table, key, tables[table].get(key)) for table, key, _ in operations]
        if self._snapshots:
            self._keep_for_snapshots(undo)
        if self._crash_model:
            self._unsynced.append(undo)
        with self._lock:
            for table, key, value in operations:  # a value of None deletes the key
                rows = tables[table]
                if value is not None:
                    if table in order and key not in rows:
                        self._added[table].append(key)
                    rows[key] = value
                elif rows.pop(key, None) is not None and table in order:
                    del order[table]

    def _keep_for_snapshots(self, undo: _Undo) -> None:
        """Give each live snapshot the values about to be overwritten, unless it has an older value of the key."""
        for reference in self._snapshots.copy():
            if (snapshot := reference()) is not None:
                for table, key, before in undo:
                    snapshot.before[table].setdefault(key, before)

    def sync(self) -> None:
        self._unsynced = []

    def snapshot(self) -> Reader:
        snapshot = _Snapshot(self)
        self._snapshots.add(ref(snapshot, self._snapshots.discard))
        return snapshot

    def close(self) -> None:
        self._closed = True

    @property
    def unsynced(self) -> int:
        """Batches written since the last `sync` (0 without the crash model)."""
        return len(self._unsynced)

    def crash(self, keep: int | Random = 0) -> MemoryStore:
        """Close this store and return it as after a power loss, with the first `keep` unsynced batches.

        A `Random` draws `keep` uniformly. Raises Misuse without the crash model, or if `keep` is negative.
        """
        if not self._crash_model:
            raise Misuse("crash() needs MemoryStore(crash_model=True)")
        keep_count = keep if isinstance(keep, int) else keep.below(len(self._unsynced) + 1)
        if keep_count < 0:
            raise Misuse(f"keep must be at least 0, not {keep_count}")
        survivor = MemoryStore(crash_model=True)
        survivor._rows = {table: dict(rows) for table, rows in self._rows.items()}
        for undo in reversed(self._unsynced[keep_count:]):
            for table, key, before in reversed(undo):
                if before is None:
                    survivor._rows[table].pop(key, None)
                else:
                    survivor._rows[table][key] = before
        self.close()
        return survivor

    def sorted_keys(self, table: Table) -> list[bytes]:
        """Return the sorted keys of `table`. The list is never mutated afterwards."""
        with self._lock:
            order = self._order.get(table)
            if order is None or self._added[table]:
                # Python's sort is fast on a list that is mostly sorted already.
                order = self._order[table] = sorted(self._rows[table] if order is None else order + self._added[table])
                self._added[table] = []
            return order


class _Snapshot:
    """A read-only view of the store at one moment.

    `before` has the original value of each key that was written since (None: absent). Other keys are read live.
    """

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self.before: dict[Table, dict[bytes, bytes | None]] = {table: {} for table in _TABLES}

    def get(self, table: Table, key: bytes) -> bytes | None:
        before, live_value = self.before[table], self._store.get(table, key)
        # Look in `before` last: a concurrent writer saves the old value there before it changes the store.
        return before.get(key, live_value)

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        return [self.get(table, key) for key in keys]

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        live = self._store.sorted_keys(table)
        low = bisect_left(live, start)
        high = len(live) if stop is None else bisect_left(live, stop)
        keys: Iterable[bytes] = map(live.__getitem__, range(high - 1, low - 1, -1) if reverse else range(low, high))
        before = self.before[table].copy()  # others may write meanwhile
        changed = (
            key for key, old in before.items() if old is not None and key >= start and (stop is None or key < stop)
        )
        # Merge in the changed keys, since the live store lacks the deleted ones. `groupby` removes duplicates.
        if changed_keys := sorted(changed, reverse=reverse):
            keys = (key for key, _ in groupby(merge(keys, changed_keys, reverse=reverse)))
        return self._pairs(table, keys)

    def _pairs(self, table: Table, keys: Iterable[bytes]) -> Iterator[tuple[bytes, bytes]]:
        """Yield the pairs, skipping keys that were added after the snapshot."""
        for key in keys:
            value = self.get(table, key)
            if value is not None:
                yield key, value
