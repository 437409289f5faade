"""Metadata files in the data folder, which detect a replaced key or database, and date the last backup.

A missing or unwritable file is no error.
"""

import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import orjson

from raclette.store.files import write_file

FILE = "past.json"
# The time of the last backup. It is in the database's folder, so that a new database has no backup yet.
BACKUP_FILE = "raclette-backed-up"
# In the folder of a restored database: the name of the series that its backups form.
SERIES_FILE = "raclette-series"
# The chain and the founder's keystore in a server's copy, beside its data folder.
CHAIN_FILE, OWNER_FILE = "chain.backup", "owner.json"


class Stamp(NamedTuple):
    """A database's random `name`, and the count of its starts and `syncs`. Releases before 0.16 note none."""

    name: bytes = b""
    syncs: int = 0


class FolderMetadata(NamedTuple):
    """The folder's node, chain and last known final height; `former_id` is an earlier key whose vote was lost."""

    node_id: bytes
    genesis_hash: bytes
    final: int = 0
    former_id: bytes = b""
    stamp: Stamp = Stamp()


def read_past(folder: Path, genesis_hash: bytes) -> FolderMetadata | None:
    """Read the folder's metadata; None if there is none for this chain."""
    past = _read(folder)
    return past if past is not None and past.genesis_hash == genesis_hash else None


def _read(folder: Path) -> FolderMetadata | None:
    try:
        said = orjson.loads((folder / FILE).read_bytes())
        return FolderMetadata(
            bytes.fromhex(said["node_id"]),
            bytes.fromhex(said["genesis_hash"]),
            int(said["final"]),
            bytes.fromhex(said["former_id"]),
            Stamp(bytes.fromhex(said.get("database", "")), int(said.get("syncs", 0))),
        )
    except (OSError, ValueError, TypeError, KeyError):
        return None


def has_run(folder: Path, genesis_hash: bytes) -> bool:
    """Return whether a node of this chain may have run in the folder. A power cut can leave the file unreadable."""
    past = _read(folder)
    return (folder / FILE).exists() if past is None else past.genesis_hash == genesis_hash


def is_in_copy(folder: Path) -> bool:
    """Return whether a data folder came in a server's copy. Those of release 0.17 have no `past.json`."""
    beside = folder.absolute().parent
    return (beside / "publish").exists() and any((beside / name).exists() for name in (CHAIN_FILE, OWNER_FILE))


def write_past(folder: Path, past: FolderMetadata, *, is_durable: bool = False) -> None:
    """Replace the folder's metadata atomically. A running node writes between two events, which must not wait."""
    said = {
        "node_id": past.node_id.hex(),
        "genesis_hash": past.genesis_hash.hex(),
        "final": past.final,
        "former_id": past.former_id.hex(),
        "database": past.stamp.name.hex(),
        "syncs": past.stamp.syncs,
    }
    with suppress(OSError):
        write_file(folder / FILE, orjson.dumps(said, option=orjson.OPT_INDENT_2), is_durable=is_durable)


def accept_database(folder: Path, genesis_hash: bytes, final: int) -> None:
    """Make the folder's database its current one: its operator has given up later votes, and blocks above `final`."""
    if past := read_past(folder, genesis_hash):
        write_past(folder, past._replace(final=final, stamp=Stamp()), is_durable=True)


def note_backup(database: Path) -> None:
    """Record that a backup of this database has just been completed."""
    with suppress(OSError):
        (database / BACKUP_FILE).unlink(missing_ok=True)  # one that root has left could not be written
        write_file(database / BACKUP_FILE, b"%d" % time.time())  # a copy of the folder may change the file's own date


def last_backup(database: Path) -> int:
    """Return the time of this database's last backup in seconds since 1970; 0 if none is known."""
    try:
        with suppress(PermissionError, ValueError):  # the file is root's, or empty as releases up to 0.23 leave it
            return int((database / BACKUP_FILE).read_bytes())
        return int((database / BACKUP_FILE).stat().st_mtime)
    except OSError:
        return 0
