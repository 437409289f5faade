"""Store wrapper that defers writes into one atomic batch."""

from collections.abc import Iterator
from contextlib import contextmanager
from heapq import merge
from operator import itemgetter

from raclette.store.contract import Batch, Reader, Store, Table


class _Overlay:
    """A reader that shows `changes` over another one; None marks a deleted key."""

    def __init__(self, under: Reader, changes: dict[Table, dict[bytes, bytes | None]]) -> None:
        self._under, self._changes = under, changes

    def get(self, table: Table, key: bytes) -> bytes | None:
        changes = self._changes.get(table)
        return changes[key] if changes and key in changes else self._under.get(table, key)

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        changes, found = self._changes.get(table), self._under.get_many(table, keys)
        return [changes.get(key, value) for key, value in zip(keys, found, strict=True)] if changes else found

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        rows = self._under.scan(table, start, stop, reverse=reverse)
        if table not in self._changes:
            return rows
        changes = self._changes[table].copy()
        chosen = sorted((key for key in changes if start <= key and (stop is None or key < stop)), reverse=reverse)
        new = ((key, value) for key in chosen if (value := changes[key]) is not None)
        return merge((row for row in rows if row[0] not in changes), new, key=itemgetter(0), reverse=reverse)


class BatchedStore(_Overlay):
    """A `store.contract.Store` over another one. Between `begin` and `commit`, writes are only visible through it."""

    def __init__(self, store: Store) -> None:
        super().__init__(store, {})
        self._store = store
        self._batch: Batch | None = None

    def begin(self) -> None:
        """Defer writes from now on."""
        self._batch = Batch()

    def commit(self) -> None:
        """Write the deferred batches as one. Call it also after an error, since memory reflects them."""
        batch, self._batch = self._batch, None
        if batch is not None and batch.operations:
            try:
                self._store.write(batch)
            finally:
                self._changes = {}

    @contextmanager
    def as_one(self) -> Iterator[None]:
        """Defer the writes within the block. May be nested."""
        if self._batch is not None:
            yield
            return
        self.begin()
        try:
            yield
        finally:
            self.commit()

    def write(self, batch: Batch) -> None:
        if self._batch is None:
            self._store.write(batch)
            return
        self._batch.operations += batch.operations
        changes = self._changes
        for table, key, value in batch.operations:
            if table in changes:
                changes[table][key] = value
            else:
                changes[table] = {key: value}

    def sync(self) -> None:
        """Make the committed writes durable."""
        self._store.sync()

    def snapshot(self) -> Reader:
        frozen = self._store.snapshot()
        changes = {table: rows.copy() for table, rows in self._changes.items()}
        return _Overlay(frozen, changes) if changes else frozen

    def close(self) -> None:
        self._store.close()
