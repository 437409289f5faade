"""Builds a new database beside a stopped node's own, and swaps the two as `live.database_swap` describes."""

import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from raclette.live.database_swap import COMPLETE, DISCARDED, STAGING, finish_swap, remove_leftovers
from raclette.live.folder_metadata import SERIES_FILE
from raclette.primitives.errors import StoreRefused
from raclette.store.files import write_file
from raclette.store.rocks import RocksStore
from raclette.store.tables import StoreOptions
from raclette.system.files import sync_folder
from raclette.system.locks import lock_database


@contextmanager
def replacing(data_dir: Path, options: StoreOptions, keep_as: str = "") -> Iterator[tuple[RocksStore, RocksStore]]:
    """Yield the old database and an empty one, which replaces it unless the caller raises.

    The old one is renamed to `keep_as`, or else deleted. Raises StoreRefused, OSError.
    """
    database = (data_dir / "db").resolve()
    staging, complete = database.with_name(STAGING), database.with_name(COMPLETE)
    # Hold RocksDB's own lock throughout. Otherwise a node could start on the old database and vote after the caller has
    # copied the stored votes, and the new database would lack that vote.
    try:
        lock = lock_database(database)
    except BlockingIOError:
        raise StoreRefused(f"{database}: in use by a running node; nothing was changed") from None
    with open(lock, "rb"):  # closes the descriptor at the end, which releases the lock
        try:
            with (
                closing(RocksStore(database, read_only=True)) as old,
                closing(RocksStore(staging, options=options)) as new,
            ):
                yield old, new
                new.sync()
            # SERIES_FILE names the group to which the database's backups belong; each restore begins a new group
            # (`server_copies`). The new database continues the same history, so it inherits the name.
            if (series := database / SERIES_FILE).exists():
                write_file(staging / SERIES_FILE, series.read_bytes())
            for source, target in ((staging, complete), (database, database.with_name(keep_as or DISCARDED))):
                source.rename(target)
                sync_folder(database.parent)
        except BaseException:
            remove_leftovers(data_dir)
            raise
        finish_swap(data_dir)
    # Delete the old database only after releasing the lock: NFS cannot delete a folder with an open file.
    with suppress(FileNotFoundError):
        shutil.rmtree(database.with_name(DISCARDED))
