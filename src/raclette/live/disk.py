"""The operations by which a starting node or tracker (the directory server of peers) changes its disk.

They are in one class so that `raclette node --check`, a dry run of the start, can override them with operations that
write nothing (`preflight.UnchangedDisk`).
"""

from pathlib import Path

from raclette.live.database_swap import finish_swap
from raclette.live.keyfile import load_or_create_key
from raclette.store.contract import Store
from raclette.store.files import make_folder
from raclette.store.rocks import RocksStore
from raclette.store.tables import StoreOptions


class Disk:
    """The real disk."""

    # Whether changes reach the disk; False in a dry run.
    saves_changes = True
    # The process id of a running node that holds the database and the ports. Only a dry run sets it.
    running_pid: int | None = None

    def database(self, data_dir: Path) -> Path:
        """Return the database's folder, after completing an interrupted replacement of it. Raises OSError."""
        finish_swap(data_dir)
        return data_dir / "db"

    def make_folder(self, path: Path) -> None:
        """Make a folder if it is missing. Raises OSError."""
        make_folder(path)

    def open(self, database: Path, options: StoreOptions) -> Store:
        """Open or create a database. Raises StoreRefused, StoreDamaged."""
        return RocksStore(database, options=options)

    def node_key(self, path: Path) -> bytes:
        """Return the node's secret key; create it if it is missing. Raises ConfigError."""
        return load_or_create_key(path)


DISK = Disk()
