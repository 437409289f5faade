"""Metadata files in a node's data folder, which detect a replaced key or database, and date the last backup.

`past.json` (a `FolderMetadata`) is stored beside the database and records what last ran in the folder. A start
compares it with the database, since a validator on an old copy could contradict its own votes (`database_stamp`). A
*server's copy* is a backup of a whole server folder, including the data folder, by `raclette node backup`.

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
# In the folder of a restored database: the name of its *series*, the backups made since that restore.
SERIES_FILE = "raclette-series"
# Two files that lie beside the data folder in a server's copy: the chain's backup, and the encrypted key of the account
# that founded the network.
CHAIN_FILE, OWNER_FILE = "chain.backup", "owner.json"


class Stamp(NamedTuple):
    """A database's identity and age: a random `name`, and in `syncs` the count of its starts and syncs to disk.

    The name is empty if no stamp is known, as with releases before 0.16.
    """

    name: bytes = b""
    syncs: int = 0


class FolderMetadata(NamedTuple):
    """The node and chain that last ran in the folder, its highest `final` block number, and its database's stamp.

    `former_id` is the node's id before its key changed. It stays recorded while that id is still a validator's.
    """

    node_id: bytes
    genesis_hash: bytes
    final: int = 0
    former_id: bytes = b""
    stamp: Stamp = Stamp()


def read_metadata(folder: Path, genesis_hash: bytes) -> FolderMetadata | None:
    """Read the folder's metadata; None if there is none for this chain."""
    metadata = _read(folder)
    return metadata if metadata is not None and metadata.genesis_hash == genesis_hash else None


def _read(folder: Path) -> FolderMetadata | None:
    try:
        fields = orjson.loads((folder / FILE).read_bytes())
        return FolderMetadata(
            bytes.fromhex(fields["node_id"]),
            bytes.fromhex(fields["genesis_hash"]),
            int(fields["final"]),
            bytes.fromhex(fields["former_id"]),
            Stamp(bytes.fromhex(fields.get("database", "")), int(fields.get("syncs", 0))),
        )
    except OSError, ValueError, TypeError, KeyError:
        return None


def has_run(folder: Path, genesis_hash: bytes) -> bool:
    """Return whether a node of this chain may have run in the folder.

    A file that exists but is unreadable counts as a run, since a power cut can leave it so.
    """
    metadata = _read(folder)
    return (folder / FILE).exists() if metadata is None else metadata.genesis_hash == genesis_hash


def is_in_server_backup(folder: Path) -> bool:
    """Return whether a data folder is part of a server's copy, judged by the files beside it.

    `has_run` does not detect every copy, since those of release 0.17 have no `past.json`.
    """
    parent = folder.absolute().parent
    # Every server's folder has an entry named `publish`, but only a copy also has CHAIN_FILE or OWNER_FILE.
    return (parent / "publish").exists() and any((parent / name).exists() for name in (CHAIN_FILE, OWNER_FILE))


def write_metadata(folder: Path, metadata: FolderMetadata, *, is_durable: bool = False) -> None:
    """Replace the folder's metadata atomically.

    With `is_durable`, the call waits for the disk. A running node must not use that, since it blocks the event loop.
    """
    fields = {
        "node_id": metadata.node_id.hex(),
        "genesis_hash": metadata.genesis_hash.hex(),
        "final": metadata.final,
        "former_id": metadata.former_id.hex(),
        "database": metadata.stamp.name.hex(),
        "syncs": metadata.stamp.syncs,
    }
    with suppress(OSError):
        write_file(folder / FILE, orjson.dumps(fields, option=orjson.OPT_INDENT_2), is_durable=is_durable)


def accept_database(folder: Path, genesis_hash: bytes, final: int) -> None:
    """Forget the recorded stamp, so that the database now in the folder does not count as outdated.

    Call it when the operator has given up any later votes, and the blocks above `final`.
    """
    if metadata := read_metadata(folder, genesis_hash):
        write_metadata(folder, metadata._replace(final=final, stamp=Stamp()), is_durable=True)


def note_backup(database: Path) -> None:
    """Record that a backup of this database has just been completed."""
    with suppress(OSError):
        (database / BACKUP_FILE).unlink(missing_ok=True)  # a file that root has left would not be writable
        # Store the time as content, since copying the folder may change the file's modification time.
        write_file(database / BACKUP_FILE, b"%d" % time.time())


def last_backup(database: Path) -> int:
    """Return the time of this database's last backup in seconds since 1970; 0 if none is known."""
    try:
        # Fall back on the modification time if only root can read the file, or a release up to 0.23 left it empty.
        with suppress(PermissionError, ValueError):
            return int((database / BACKUP_FILE).read_bytes())
        return int((database / BACKUP_FILE).stat().st_mtime)
    except OSError:
        return 0
