"""Store wrappers that buffer writes in memory.

`BatchedStore` joins several writes into one atomic batch, for the development chain. `UnsavedStore` never passes its
writes on, so that a node's start can be tried without changing its database.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from heapq import merge
from operator import itemgetter

from raclette.store.contract import Batch, Reader, Store, Table


class BatchedStore:
    """A `store.contract.Store` over another one. Reads see deferred writes; snapshots do not."""

    def __init__(self, store: Store) -> None:
        self._store = store
        # The deferred operations in order; None while writes go straight to the store.
        self._batch: Batch | None = None
        # The latest deferred value of each key, for reads. None is a deletion.
        self._changes: dict[Table, dict[bytes, bytes | None]] = {table: {} for table in Table}

    @contextmanager
    def as_one(self) -> Iterator[None]:
        """Defer the writes of a `with` block, and commit them as one batch when the outermost such block ends.

        They are committed after an exception too, since the caller's state in memory already reflects them.
        """
        if self._batch is not None:
            yield
            return
        self._batch = Batch()
        try:
            yield
        finally:
            batch, self._batch = self._batch, None
            self._changes = {table: {} for table in Table}
            if batch.operations:
                self._store.write(batch)

    def get(self, table: Table, key: bytes) -> bytes | None:
        changes = self._changes[table]
        return changes[key] if key in changes else self._store.get(table, key)

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        changes, stored = self._changes[table], self._store.get_many(table, keys)
        return [changes.get(key, value) for key, value in zip(keys, stored, strict=True)] if changes else stored

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        rows = self._store.scan(table, start, stop, reverse=reverse)
        if not self._changes[table]:
            return rows
        changes = self._changes[table].copy()
        in_range = sorted((key for key in changes if start <= key and (stop is None or key < stop)), reverse=reverse)
        deferred = ((key, value) for key in in_range if (value := changes[key]) is not None)
        return merge((row for row in rows if row[0] not in changes), deferred, key=itemgetter(0), reverse=reverse)

    def write(self, batch: Batch) -> None:
        if self._batch is None:
            self._store.write(batch)
            return
        self._batch.operations += batch.operations
        for table, key, value in batch.operations:
            self._changes[table][key] = value

    def sync(self) -> None:
        self._store.sync()

    def snapshot(self) -> Reader:
        return self._store.snapshot()

    def close(self) -> None:
        self._store.close()


class UnsavedStore(BatchedStore):
    """A store whose writes stay in memory, over one that does not change."""

    def __init__(self, store: Store) -> None:
        super().__init__(store)
        self._batch = Batch()  # never committed: `as_one` takes it for the batch of an enclosing block

    def sync(self) -> None:
        """Do nothing, since no write reaches the underlying store."""

    def snapshot(self) -> Reader:
        copy = UnsavedStore(self._store)
        copy._changes = {table: dict(changes) for table, changes in self._changes.items()}
        return copy
