"""Disk cache of the state that `raclette dev --fork` has fetched from a remote node.

There is one SQLite file per fork block, by default under `forks` in the user's cache folder. Processes may share a
file. A file that cannot be read or written is reported once and then ignored.
"""

import sqlite3
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from threading import RLock
from zlib import crc32

from raclette.primitives.units import MEBIBYTE
from raclette.store.files import visible
from raclette.system.files import default_cache

# A file stops growing at its limit. Above the folder's limit, the least recently used files are deleted.
FILE_BYTES_MAX = 256 * MEBIBYTE
FOLDER_BYTES_MAX = 1_024 * MEBIBYTE
# Seconds for another process to finish writing.
_LOCK_TIMEOUT_S = 5.0
_CREATE_TABLE = "create table if not exists entries (key blob primary key, value blob not null, sum integer not null)"


class DiskCache:
    """A key-value cache. Callers read `known`, which has all entries in memory; the file keeps them for later runs."""

    def __init__(self, file: Path | None, warn: Callable[[str], None] = lambda line: None) -> None:
        """Load `file`, or cache in memory only if it is None. `warn` gets file errors."""
        self.known: dict[bytes, bytes] = {}
        self._file, self._warn = file, warn
        self._database: sqlite3.Connection | None = None
        self._write_lock = RLock()
        if file is not None:
            try:
                self._open(file)
            except (sqlite3.Error, OSError) as error:
                self._disable_file(error)

    def _open(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self._database = sqlite3.connect(file, timeout=_LOCK_TIMEOUT_S, isolation_level=None, check_same_thread=False)
        self._database.execute("pragma synchronous = off")
        self._database.execute(_CREATE_TABLE)
        loaded = {}
        for key, value, checksum in self._database.execute("select key, value, sum from entries"):
            if crc32(key + value) != checksum:
                raise sqlite3.DatabaseError("an entry has a wrong checksum")
            loaded[key] = value
        self.known = loaded
        file.touch()  # marks it as recently used

    def add(self, entries: Iterable[tuple[bytes, bytes]]) -> None:
        """Add entries. Thread-safe."""
        rows = [(key, value, crc32(key + value)) for key, value in entries]
        self.known.update((key, value) for key, value, _ in rows)
        with self._write_lock:
            if self._database is None or self._file is None:
                return
            try:
                if self._file.stat().st_size < FILE_BYTES_MAX:
                    self._database.execute("begin immediate")
                    self._database.executemany("insert or replace into entries values (?, ?, ?)", rows)
                    self._database.execute("commit")
            except (sqlite3.Error, OSError) as error:
                self._disable_file(error)

    def _disable_file(self, error: Exception) -> None:
        self.close()
        # An OperationalError, such as a locked file or a full disk, does not mean that the contents are bad.
        is_damaged = isinstance(error, sqlite3.DatabaseError) and not isinstance(error, sqlite3.OperationalError)
        problem = "is damaged and will not be used; delete it" if is_damaged else "cannot be used"
        self._warn(f"{self._file} {problem} ({error})")

    def close(self) -> None:
        """Close the file. Idempotent."""
        with self._write_lock:
            database, self._database = self._database, None
            if database is not None:
                database.close()


def shared_file(chain_id: int, number: int, block_hash: bytes) -> Path | None:
    """Return the block's shared cache file, after trimming the folder; None if there is no cache folder."""
    cache = default_cache()
    if cache is None:
        return None
    folder = cache / "forks"
    _trim_folder(folder)
    return folder / f"{chain_id}-{number}-{block_hash[:8].hex()}.db"


def _trim_folder(folder: Path) -> None:
    """Keep the most recently used files that fit into `FOLDER_BYTES_MAX`; delete the others, except hidden ones."""
    with suppress(OSError):
        files = sorted(((file.stat(), file) for file in visible(folder, "*.db")), key=lambda each: -each[0].st_mtime)
        total_bytes = 0
        for stat, file in files:
            total_bytes += stat.st_size
            if total_bytes > FOLDER_BYTES_MAX:
                file.unlink(missing_ok=True)
