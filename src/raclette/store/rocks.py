"""The on-disk store: RocksDB through rocksdict, with one column family per table.

`RocksStore` implements `store.contract.Store`, which documents the methods. `write` appends a batch atomically to the
write-ahead log, and `sync` makes it durable. A `_Scan` reads a key range through a `_Cursor`, which sees its table as
it was at the cursor's creation. Each scan of the store has its own cursor; a `_Snapshot`'s scans share one per table.

Workarounds for rocksdict 0.3.29, whose objects are called `native` here:
- It raises plain `Exception` for most failures, so calls catch that, and `convert_error` classifies it.
- Its build for macOS lacks F_FULLFSYNC, so `SyncNoteWriter.advance` empties the drive's cache.
- `items()` stops silently at a damaged block, so scans use the raw iterator and check its status.
- Snapshot iterators show later writes, so a snapshot creates its iterators up front.
- Any reference to the database keeps it locked, so `close` releases every scan and snapshot.
"""

from collections.abc import Iterator
from itertools import groupby, pairwise
from operator import itemgetter
from pathlib import Path
from threading import Lock
from typing import Any, Self
from weakref import WeakSet

from rocksdict import DbClosedError, Rdict, WriteBatch

from raclette.primitives.errors import Misuse, RacletteError, StoreRefused
from raclette.store.contract import Batch, Reader, Table
from raclette.store.counts import CountsFile, DatabaseCounts, TableCounts, read_counts
from raclette.store.failures import refused_opening, store_failure
from raclette.store.files import make_folder, make_private
from raclette.store.recovery import open_to_read, open_to_write
from raclette.store.synced import SyncNoteWriter
from raclette.store.tables import BUILT_IN, StoreOptions
from raclette.store.view import View

# Keeps two threads from opening one database: `open_to_write` detects an earlier opening only by its `SyncNoteWriter`,
# so opening and creating that must be one step.
_OPENING = Lock()


class RocksStore:
    """One database directory. Used from one thread, but `sync`, `compact` and `save_counts` may run in another.

    `read_only` needs only read permission and works beside a writer, seeing its earlier writes. `options` apply to new
    files. `dropped_bytes` is the unusable log tail dropped after a power loss. `counts` has each table's reads and
    writes since this opening.

    Raises StoreRefused (locked, written by a newer version, missing, or a system error), StoreDamaged.
    """

    def __init__(self, path: str | Path, *, read_only: bool = False, options: StoreOptions = BUILT_IN) -> None:
        self.path = Path(path)
        self.options = options
        self.is_read_only = read_only
        self.counts = {table: TableCounts() for table in Table}
        self.dropped_bytes = 0
        # Whether each `sync` also writes `counts` to their file. A running node syncs for every vote, so it turns this
        # off to save time, and calls `save_counts` itself.
        self.sync_saves_counts = True
        # Only if read-only: a scratch folder of links to the database's files, which is opened in its place. rocksdict
        # writes into every folder that it opens, and a concurrent writer deletes files.
        self._view: View | None = None
        # Only if writable: two files. The *note* records how far the log is synced, so that recovery can tell a
        # harmless torn tail from lost data. The other file shows `counts` to other processes.
        self._note: SyncNoteWriter | None = None
        self._counts_file: CountsFile | None = None
        self._db = self._open_to_read() if read_only else self._open_to_write()
        # rocksdict has two objects per column family: one for reading, and a handle that names it in a write batch.
        self._tables = {table: self._db.get_column_family(table.value) for table in Table}
        self._handles = {table: self._db.get_column_family_handle(table.value) for table in Table}
        # The cursors and snapshots that `close` must release.
        self._readers: WeakSet[_Cursor | _Snapshot] = WeakSet()
        self._closed = False
        # Set by `convert_error`. `close` then suppresses its own errors, which would hide the first one.
        self._failed = False

    def _open_to_read(self) -> Rdict:
        if not (self.path / "CURRENT").exists():  # every RocksDB database has this file
            raise StoreRefused(f"{self.path}: no database here")
        native, self._view = open_to_read(self.path)
        return native

    def _open_to_write(self) -> Rdict:
        try:
            make_folder(self.path)
            make_private(self.path)
            with _OPENING:
                native, self.dropped_bytes = open_to_write(self.path, self.options)
                self._note = SyncNoteWriter(self.path, native.latest_sequence_number())
            self._counts_file = CountsFile(self.path, self.counts)
        except OSError as error:
            raise refused_opening(self.path, error) from error
        return native

    def get(self, table: Table, key: bytes) -> bytes | None:
        try:
            value: bytes | None = self._tables[table].get(key)
        except Exception as error:
            raise self.convert_error(error, table, key) from error
        # `TableCounts.count_read` is inlined here, since the call would add 5 % to a lookup.
        counts = self.counts[table]
        counts.reads += 1
        if value is None:
            counts.misses += 1
        else:
            size = len(value)
            counts.read_bytes += size
        return value

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        try:
            values: list[bytes | None] = self._tables[table].get(keys)
        except Exception as error:
            raise self.convert_error(error, table) from error
        self.counts[table].count_reads(values)
        return values

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        return _Scan(self.cursor(table), start, stop, reverse)

    def cursor(self, table: Table) -> _Cursor:
        """Return an iterator over the current state of `table`, released when the store closes."""
        try:
            cursor = _Cursor(self, table, self._tables[table].iter())
        except Exception as error:
            raise self.convert_error(error, table) from error
        self._readers.add(cursor)
        return cursor

    def write(self, batch: Batch) -> None:
        native = WriteBatch(raw_mode=True)  # keys and values are plain bytes
        # (table, puts, deletes, bytes) of each run of operations on one table; counted once the write has succeeded.
        runs: list[tuple[Table, int, int, int]] = []
        count, size = 0, native.size_in_bytes()  # the native batch's operations and bytes before the current run
        try:
            for table, run in groupby(batch.operations, itemgetter(0)):  # an operation is (table, key, value or None)
                native.set_default_column_family(self._handles[table])
                deletes = 0
                for _, key, value in run:
                    if value is None:
                        del native[key]
                        deletes += 1
                    else:
                        native[key] = value
                new_count, new_size = len(native), native.size_in_bytes()
                runs.append((table, new_count - count - deletes, deletes, new_size - size))
                count, size = new_count, new_size
        except KeyError as error:
            raise Misuse(f"a batch names an unknown table, or has a key or value that is not bytes: {error}") from error
        try:
            self._db.write(native)
        except Exception as error:
            raise self.convert_error(error) from error
        for table, writes, deletes, size in runs:
            self.counts[table].count_writes(writes, deletes, size)

    def sync(self) -> None:
        try:
            # Read the number before syncing, so that the note never covers a concurrent write that the sync missed.
            last = self._db.latest_sequence_number()
            self._db.flush_wal(sync=True)
            if self._note is not None:
                self._note.advance(last)
        except Exception as error:
            raise self.convert_error(error) from error
        if self.sync_saves_counts:
            self.save_counts()

    def key_ranges(self, files: int) -> list[tuple[bytes | None, bytes | None]]:
        """Split all keys into (start, stop) ranges of about `files` data files each. None is an open end."""
        # Cut at the first key of every `files`th file, over all tables, so that `compact` can work in small steps.
        starts = sorted({file["start_key"] for file in self._db.live_files()})
        return list(pairwise([None, *starts[files::files], None]))

    def compact(self, table: Table, start: bytes | None, stop: bytes | None) -> None:
        """Rewrite the files of a key range without deleted rows. May run in another thread, until `close`."""
        try:
            self._tables[table].compact_range(start, stop)
        except Exception as error:
            raise self.convert_error(error, table) from error

    def save_counts(self) -> None:
        """Write the counters for `raclette db stats`, as `sync` and `close` do. Thread-safe."""
        if self._counts_file is not None:
            self._counts_file.save()

    def counted(self) -> DatabaseCounts | None:
        """Return this store's counters or, if read-only, those of the last writer; None if unknown."""
        if self._counts_file is not None:
            return DatabaseCounts(self._counts_file.since, self.counts)
        return read_counts(self.path)

    @property
    def counted_since(self) -> int | None:
        """When the counters of `counted()` began at zero, in seconds since 1970; None if unknown."""
        counted = self.counted()
        return None if counted is None else counted.since

    def snapshot(self) -> Reader:
        try:
            sources = {table: source.snapshot() for table, source in self._tables.items()}
        except Exception as error:
            raise self.convert_error(error) from error
        snapshot = _Snapshot(self, sources, {table: self.cursor(table) for table in Table})
        self._readers.add(snapshot)
        return snapshot

    def close(self) -> None:
        """Flush and release everything. Raises StoreRefused or StoreDamaged, unless an earlier call has raised one."""
        if self._closed:
            return
        for reader in list(self._readers):
            reader.release()
        self._handles.clear()
        errors, failed_earlier = [], self._failed
        for database in (*self._tables.values(), self._db):  # each table's object also keeps the database open
            try:
                database.close()
            except Exception as error:
                errors.append(error)
        if self._view is not None:
            self._view.close()
        if self._note is not None:
            self._note.close()
        if self._counts_file is not None:
            self._counts_file.save()
            self._counts_file.close()
        # Convert the error before setting `_closed`, after which `convert_error` reports only that the store is closed.
        first_error = self.convert_error(errors[0]) if errors else None
        self._closed = True
        if first_error is not None and not failed_earlier:
            raise first_error from errors[0]

    def property(self, table: Table, name: str) -> str:
        """Return a table's RocksDB property, or "". This name hides `@property` in the rest of the class."""
        return self._tables[table].property_value(name) or ""

    def convert_error(self, error: Exception, table: Table | None = None, key: bytes | None = None) -> RacletteError:
        """Convert a rocksdict exception into a Raclette error with path, table and key.

        Any error but a `Misuse` also marks the store as failed.
        """
        where = str(self.path) if table is None else f"{self.path}, table {table.value}"
        if key is not None:
            where += f", key {key.hex() or '(empty)'}"
        if isinstance(error, DbClosedError) or self._closed:
            return Misuse(f"{where}: the store is closed")
        if isinstance(error, (KeyError, TypeError)):
            return Misuse(f"{where}: {error}")
        self._failed = True
        # Show the user's path in the message, not the scratch folder.
        text = str(error) if self._view is None else str(error).replace(str(self._view.folder), str(self.path))
        return store_failure(where, text)


class _Cursor:
    """A rocksdict iterator that several scans and threads may share. `native` is None after `release`."""

    def __init__(self, store: RocksStore, table: Table, native: Any) -> None:
        self.store, self.table, self.native = store, table, native
        self.counts = store.counts[table]
        self.last_scan: object = None  # the token of the scan that moved it last; any other must seek first
        self.lock = Lock()

    def release(self) -> None:
        """Drop the reference to the database."""
        self.native = None


class _Scan:
    """An iterator over the rows with start <= key < stop, in either direction. A `stop` of None is the table's end."""

    def __init__(self, cursor: _Cursor, start: bytes, stop: bytes | None, reverse: bool) -> None:
        self._cursor, self._start, self._stop, self._reverse = cursor, start, stop, reverse
        self._done = False
        # Identifies this scan in `cursor.last_scan`. Storing the scan itself would form a reference cycle, which keeps
        # the iterator, and with it obsolete files, alive until the garbage collector runs.
        self._token = object()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> tuple[bytes, bytes]:
        with self._cursor.lock:
            return self._next()

    def _next(self) -> tuple[bytes, bytes]:
        native = self._cursor.native
        if native is None:
            raise Misuse(f"scan of {self._cursor.table.value} after the store was closed")
        if self._done:
            raise StopIteration
        if self._cursor.last_scan is not self._token:
            self._cursor.last_scan = self._token
            self._seek(native)
        if not native.valid():
            self._check_status(native)
            self._done = True
            raise StopIteration
        key: bytes = native.key()
        # `_seek` has applied the bound at which the scan begins, so only the opposite one needs a check.
        if (key < self._start) if self._reverse else (self._stop is not None and key >= self._stop):
            self._done = True
            raise StopIteration
        value: bytes = native.value()
        self._cursor.counts.count_row(key, value)
        # Shrink the remaining range, so that `_seek` can resume after another scan has moved the shared cursor.
        if self._reverse:
            self._stop = key
            native.prev()
        else:
            self._start = key + b"\0"  # the smallest key after this one
            native.next()
        return key, value

    def _seek(self, native: Any) -> None:
        """Seek to the first remaining pair."""
        if not self._reverse:
            native.seek(self._start)
        elif self._stop is None:
            native.seek_to_last()
        else:
            native.seek_for_prev(self._stop)  # the last key <= `_stop`, but `_stop` itself is excluded
            if native.valid() and native.key() == self._stop:
                native.prev()

    def _check_status(self, native: Any) -> None:
        """Raise if the iterator has stopped because of an error, and not at the end of the table."""
        try:
            native.status()
        except Exception as error:
            raise self._cursor.store.convert_error(error, self._cursor.table) from error


class _Snapshot:
    """A snapshot of all tables. Look-ups use rocksdict's snapshots, and scans use cursors created at the same time."""

    def __init__(self, store: RocksStore, sources: dict[Table, Any], cursors: dict[Table, _Cursor]) -> None:
        self._store, self._sources, self._cursors = store, sources, cursors

    def get(self, table: Table, key: bytes) -> bytes | None:
        if not self._sources:  # the native snapshots by table, which `release` has dropped
            raise Misuse("snapshot used after its store was closed")
        try:
            value: bytes = self._sources[table][key]
        except Exception as error:
            if str(error) == "key not found":  # a native snapshot reports an absent key only by this text
                self._store.counts[table].count_read(None)
                return None
            raise self._store.convert_error(error, table, key) from error
        self._store.counts[table].count_read(value)
        return value

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        return [self.get(table, key) for key in keys]

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        return _Scan(self._cursors[table], start, stop, reverse)

    def release(self) -> None:
        """Drop the native snapshots. The store releases the cursors itself."""
        self._sources = {}
