"""Backup of a node's chain into one file, and its restoration into a folder without a database.

A backup is a *row file*: a manifest that describes the chain, and then (table, key, value) rows of the database.
`belongs` selects the rows. A backup has neither the node's key nor its *voting record*, the stored votes that keep a
validator from contradicting itself: an old record would look complete, and another node's would be wrong.

Both directions work under a temporary name and rename at the end, so a crash leaves no half result in place.
`write_backup` makes a backup. A restore takes three steps, of which the verification is up to the caller:

    with restoring(data_dir, options) as store:  # an empty database in a staging folder
        load_rows(reader, store, progress)
        ...  # verify the chain in `store`; an exception discards it

A node may *prune* (delete) old blocks and headers. The row WEIGHT_KEY has the total fork-choice weight of the head's
branch. It is carried over only for a pruned chain; otherwise it follows from the headers.
"""

import os
import shutil
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from raclette.chain.archive import (
    FINALIZED_KEY,
    FIRST_BLOCK_KEY,
    GENESIS_KEY,
    HEAD_KEY,
    Archive,
    read_kept,
)
from raclette.chain.state import end_of
from raclette.live.database_swap import finish_swap
from raclette.live.folder_metadata import note_backup
from raclette.live.open_database import FILE_KEY
from raclette.live.replaced_backups import check_replaced
from raclette.live.server_copies import begin_series
from raclette.node.backup_rows import GRANTS, belongs
from raclette.node.consensus.lost_record import RANDOM_BYTES, mark_lost
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.primitives.errors import StoreRefused
from raclette.primitives.hashing import HASH_BYTES
from raclette.store.contract import Batch, Table
from raclette.store.database import open_existing
from raclette.store.failures import system_cause
from raclette.store.files import follow_link, make_folder, move_file, move_folder, private, temporary_in, visible
from raclette.store.locks import folder_locked
from raclette.store.rocks import RocksStore
from raclette.store.row_file import FRAME_BYTES, Row, RowReader, write_rows
from raclette.store.stats import table_stats
from raclette.store.tables import StoreOptions
from raclette.system.files import sync_file
from raclette.system.locks import lock_holder, process_called

# The manifest's `kind`, and the name of the staging folder.
KIND, STAGING = "backup", "db.restoring"
# Rows between two reports of progress, and the maximum of rows in one write batch.
_STEP_ROWS = 10_000

# Receives the work done and the estimated total.
Progress = Callable[[int, int], None]


def write_backup(database: Path, file: Path, progress: Progress) -> dict[str, Any]:
    """Back up a consistent view of a database, whose node may be running. Raises StoreRefused, StoreDamaged.

    Returns the manifest and the additional key `kept`: the path to which `write_row_file` has moved an earlier backup,
    or None.
    """
    store, identity = open_existing(database)  # read-only; `identity` names its chain and storage format
    with closing(store), explain_os_errors(file):
        if store.get(Table.META, GENESIS_KEY) is None:
            raise StoreRefused(f"{database}: has no chain; a tracker's database needs no backup")
        # `scan` takes a range of keys. "0" follows "/" in ASCII, so this finds any key with the prefix `dev/`.
        if next(iter(store.scan(Table.CONSENSUS, b"dev/", b"dev0")), None):
            raise StoreRefused(f"{database}: belongs to a development chain; stop it and copy its folder instead")
        archive = Archive(store)
        # `Archive` reads the stored blocks. Its `need_` methods raise StoreDamaged if a row is missing.
        head, final = (archive.need_header(archive.need_hash(Table.META, key)) for key in (HEAD_KEY, FINALIZED_KEY))
        manifest = {
            "kind": KIND,
            "chain_id": identity.chain_id,
            "genesis": f"0x{identity.genesis_hash.hex()}",
            "database_format": identity.format,
            "first": read_kept(store).block,  # the lowest block that is not pruned
            "head": head.number,
            "final": final.number,
            "final_hash": f"0x{final.hash.hex()}",
            # The number of the faucet's payment records. Backups of releases up to 0.22 lack this key and those rows.
            "grants": sum(1 for _ in store.scan(Table.META, GRANTS, end_of(GRANTS))),
        }
        preserved = write_row_file(file, store, manifest, _backup_rows(store, progress))
    note_backup(database)  # records the time of the last backup in the database's folder
    return manifest | {"kept": preserved and str(preserved)}


def write_row_file(file: Path, store: RocksStore, manifest: Mapping[str, Any], rows: Iterable[Row]) -> Path | None:
    """Write a backup or state snapshot of `store` to `file`, atomically. Raises StoreRefused, OSError.

    An existing file is replaced only if it has the same `kind`, and the store continues its chain: the same genesis, at
    least as many blocks, and no conflict with its last final block. If more of its history would be lost than routine
    pruning drops between two backups, it is first moved aside, and its new path is returned. Otherwise returns None.
    """
    target = follow_link(file)
    if target.resolve().parent == store.path.resolve():
        raise StoreRefused(f"{file}: is in the database's folder; choose a path outside that folder")
    hash_at = Archive(store).canonical  # maps a height to the hash of this chain's block there
    # `check_replaced` applies the rules above and changes nothing. This first call refuses before the long write.
    check_replaced(file, target, manifest, hash_at)
    temporary = temporary_in(target.parent)
    try:
        with open(temporary, "xb", opener=private) as out:  # only the owner may read the file
            write_rows(out, manifest, rows)
            out.flush()
            sync_file(out.fileno())
        preserved = check_replaced(file, target, manifest, hash_at)  # another backup may have ended meanwhile
        if preserved is not None:
            move_file(target, preserved, replaces=False)
        move_file(temporary, target)
    finally:
        temporary.unlink(missing_ok=True)
    return preserved


def _backup_rows(store: RocksStore, progress: Progress) -> Iterator[Row]:
    """Yield the (table, key, value) rows that go into a backup, and report the progress in rows."""
    total = sum(table.keys or 0 for table in table_stats(store))  # only an estimate: `count` may exceed it
    rows = ((table, key, value) for table in Table for key, value in store.scan(table) if belongs(table, key))
    if not read_kept(store).header:  # the number of the lowest unpruned header, so 0 means that none is pruned
        rows = (row for row in rows if row[:2] != (Table.META, WEIGHT_KEY))
    for count, row in enumerate(rows):
        if not count % _STEP_ROWS:
            progress(count, max(count, total))
        yield row


@contextmanager
def restoring(data_dir: Path, options: StoreOptions) -> Iterator[RocksStore]:
    """Yield an empty store, which becomes the folder's database unless the caller raises. Raises StoreRefused.

    The node may have cast votes that the new database does not know. So its voting record is marked as lost, which
    keeps a validator from signing until its seat is renewed (`node.consensus.lost_record`).
    """
    database, staging = data_dir / "db", data_dir / STAGING
    with explain_os_errors(data_dir):
        _check_no_database(database)
        make_folder(data_dir)
        with folder_locked(data_dir, "another restore or `raclette up` is using this folder"):
            try:
                with suppress(FileNotFoundError):
                    shutil.rmtree(staging)  # left by a restore that was killed
                with closing(RocksStore(staging, options=options)) as store:
                    yield store
                    mark_lost(store, os.urandom(RANDOM_BYTES))  # the random bytes tell this loss from any other
                    store.sync()
                begin_series(staging)  # writes a new label, which tells later backups from those before this restore
                _check_no_database(database)  # again: a node may have started meanwhile
                move_folder(staging, database)  # fails if a node has just put files there
            finally:
                shutil.rmtree(staging, ignore_errors=True)


def _check_no_database(database: Path) -> None:
    """Raise StoreRefused unless a restore may create the folder `database`."""
    # A crash while one database replaced another can leave no `db` folder. Do the outstanding rename before looking.
    finish_swap(database.parent)
    if holder := lock_holder(database):
        raise StoreRefused(f"{database}: in use by a running node, {process_called(holder)}; nothing was changed")
    if (database.parent / "CURRENT").exists():  # every RocksDB folder has this file
        raise StoreRefused(
            f"{database.parent}: is a database folder itself; restore into a node's data_dir that has no database yet"
        )
    # A folder that is empty but for hidden files passes: `visible` looks for the other entries.
    if database.is_symlink() or (database.exists() and visible(database)):
        raise StoreRefused(
            f"{database}: exists, and a restore never replaces a database, which has the node's voting record. "
            "If `raclette db check` finds it damaged, move it away first"
        )


def load_rows(reader: RowReader, store: RocksStore, progress: Callable[[int], None]) -> Counter[Table]:
    """Copy a backup's rows into `store`, reporting the bytes read, and count them. Raises StoreRefused, OSError."""
    batch, size, counts = Batch(), 0, Counter[Table]()
    for table, key, value in reader:
        if not belongs(table, key):
            raise StoreRefused(
                f"forged backup: table {table.value}, key {key[:64].hex()}: no backup has this row unless it was "
                "altered; use another backup"
            )
        # The row FILE_KEY has the digest of the genesis file, followed by a cached copy of the file's rules. Zero the
        # digest, so that the node reads its own genesis file and does not trust the backup's copy.
        is_genesis_cache = table is Table.META and key == FILE_KEY
        batch.put(table, key, bytes(HASH_BYTES) + value[HASH_BYTES:] if is_genesis_cache else value)
        counts[table] += 1
        size += len(key) + len(value)
        if size >= FRAME_BYTES or len(batch) == _STEP_ROWS:  # FRAME_BYTES is the size of a row file's chunks
            store.write(batch)
            batch, size = Batch(), 0
            progress(reader.offset)
    store.write(batch)
    if store.get(Table.META, FIRST_BLOCK_KEY) is None:  # nothing is pruned, so the headers give the weight
        batch = Batch()
        batch.delete(Table.META, WEIGHT_KEY)
        store.write(batch)
    return counts


@contextmanager
def explain_os_errors(path: Path) -> Iterator[None]:
    """Turn a failure of the operating system, also within RocksDB, into StoreRefused with its remedy."""
    try:
        yield
    except (OSError, StoreRefused) as error:
        # `system_cause` returns the system's cause, such as a full disk, with advice; None for any other error.
        cause = system_cause(error) or (error.strerror if isinstance(error, OSError) else None)
        if cause is None:
            raise
        raise StoreRefused(f"{path}: {cause}; existing data is unchanged") from error
