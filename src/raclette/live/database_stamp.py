"""Detection of a database that is an old copy, or another node's, before the engine starts (TERM-56).

A database has a stamp: a random name, and a count that rises with each start and each sync. The folder's metadata
notes only counts that the database has synced, so no power cut puts the file ahead of it.
"""

import os
from pathlib import Path
from struct import Struct

from raclette.live.folder_metadata import FolderMetadata, Stamp, read_past, write_past
from raclette.node.consensus.lost_record import RANDOM_BYTES, draw_code, mark_lost
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.store.contract import Batch, Reader, Store, Table

# In `meta`, so that backups omit it and snapshots keep it: the node that last ran on the database, and the stamp.
STAMP_KEY = b"live/stamp"
_ROW = Struct(f">{NODE_ID_BYTES}s{RANDOM_BYTES}sQ")


def read_stamp(store: Reader) -> tuple[bytes, Stamp]:
    """Return the node that last ran on the database, and its stamp; both are empty before release 0.16 has run it."""
    if (row := store.get(Table.META, STAMP_KEY)) is None:
        return b"", Stamp()
    node_id, name, syncs = _ROW.unpack(row)
    return node_id, Stamp(name, syncs)


def is_outdated(store: Reader, past: FolderMetadata | None) -> bool:
    """Return whether the folder's node has run on another database, or on a later state of this one."""
    return bool(why_outdated(store, past))


def why_outdated(store: Reader, past: FolderMetadata | None) -> str:
    """Return how the database differs from the one that last ran in the folder; empty if it does not."""
    if past is None or not past.stamp.name:
        return ""
    _, stamp = read_stamp(store)
    if not stamp.name:
        return "the database is empty, restored or of an earlier release, and this folder's node has run on another"
    if stamp.name != past.stamp.name:
        return "this folder's node last ran on another database, such as an empty one while this one was not mounted"
    if stamp.syncs < past.stamp.syncs:
        return f"the database is an old copy: it ends at sync {stamp.syncs}, and the node reached {past.stamp.syncs}"
    return ""


def lose_record(store: Store) -> None:
    """Mark a stopped node's voting record as lost, durably. Its next start draws the code."""
    mark_lost(store, os.urandom(RANDOM_BYTES))
    store.sync()


def await_renewal(store: Store, earlier: str = "") -> None:
    """Mark a starting node's voting record as lost, durably and with a new code. An `earlier` salt stays valid."""
    draw_code(store, os.urandom(RANDOM_BYTES), earlier)
    store.sync()


class Stamper:
    """The stamp of a running node's database."""

    def __init__(self, store: Store, folder: Path, node_id: bytes, genesis_hash: bytes) -> None:
        """Stamp the database and note that in the folder. Call after an outdated one is marked as lost."""
        self._store, self._node_id = store, node_id
        past = read_past(folder, genesis_hash) or FolderMetadata(node_id, genesis_hash)
        if past.stamp.name and not is_outdated(store, past):
            self._first = past.stamp._replace(syncs=read_stamp(store)[1].syncs + 1)
        else:  # With its old name, the database that this one has displaced could return with a higher count.
            self._first = Stamp(os.urandom(RANDOM_BYTES))
        self.write(0)
        store.sync()
        write_past(folder, past._replace(stamp=self._first), is_durable=True)

    def after(self, syncs: int) -> Stamp:
        """Return the stamp that is durable once the host has completed so many syncs."""
        return self._first._replace(syncs=self._first.syncs + syncs)

    def write(self, sync: int) -> None:
        """Write the stamp that the host's sync of this number is about to make durable."""
        self._store.write(Batch((Table.META, STAMP_KEY, _ROW.pack(self._node_id, *self.after(sync)))))
