"""Disk cache of forked state: one SQLite file per fork block under `forks` in the user's cache folder.

Processes may share a file. A file that cannot be read or written is reported once and then ignored.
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

# Size limits of one file and of the folder; the least recently used files are deleted first.
FILE_BYTES_MAX = 256 * MEBIBYTE
FOLDER_BYTES_MAX = 1_024 * MEBIBYTE
# Seconds for another process to finish writing.
_PATIENCE_S = 5.0
_TABLE = "create table if not exists entries (key blob primary key, value blob not null, sum integer not null)"


class Memory:
    """Entries by key. `known` has all of them."""

    def __init__(self, file: Path | None, tell: Callable[[str], None] = lambda line: None) -> None:
        """Load `file`, or cache in memory only if it is None. `tell` gets file errors."""
        self.known: dict[bytes, bytes] = {}
        self._file, self._tell = file, tell
        self._database: sqlite3.Connection | None = None
        self._writing = RLock()
        if file is not None:
            try:
                self._open(file)
            except (sqlite3.Error, OSError) as wrong:
                self._give_up(wrong)

    def _open(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self._database = sqlite3.connect(file, timeout=_PATIENCE_S, isolation_level=None, check_same_thread=False)
        self._database.execute("pragma synchronous = off")
        self._database.execute(_TABLE)
        found = {}
        for key, value, written in self._database.execute("select key, value, sum from entries"):
            if crc32(key + value) != written:
                raise sqlite3.DatabaseError("an entry is not what was written")
            found[key] = value
        self.known = found
        file.touch()

    def keep(self, entries: Iterable[tuple[bytes, bytes]]) -> None:
        """Add entries. Thread-safe."""
        rows = [(key, value, crc32(key + value)) for key, value in entries]
        self.known.update((key, value) for key, value, _ in rows)
        with self._writing:
            if self._database is None or self._file is None:
                return
            try:
                if self._file.stat().st_size < FILE_BYTES_MAX:
                    self._database.execute("begin immediate")
                    self._database.executemany("insert or replace into entries values (?, ?, ?)", rows)
                    self._database.execute("commit")
            except (sqlite3.Error, OSError) as wrong:
                self._give_up(wrong)

    def _give_up(self, wrong: Exception) -> None:
        self.close()
        is_damaged = isinstance(wrong, sqlite3.DatabaseError) and not isinstance(wrong, sqlite3.OperationalError)
        what = "is damaged and left out; delete it" if is_damaged else "cannot be used"
        self._tell(f"{self._file} {what} ({wrong})")

    def close(self) -> None:
        """Close the file. Idempotent."""
        with self._writing:
            database, self._database = self._database, None
            if database is not None:
                database.close()


def shared_file(chain_id: int, number: int, block_hash: bytes) -> Path | None:
    """Return the block's shared cache file, after trimming the folder; None if there is no cache folder."""
    cache = default_cache()
    if cache is None:
        return None
    folder = cache / "forks"
    _make_room(folder)
    return folder / f"{chain_id}-{number}-{block_hash[:8].hex()}.db"


def _make_room(folder: Path) -> None:
    with suppress(OSError):
        files = sorted(((file.stat(), file) for file in visible(folder, "*.db")), key=lambda each: -each[0].st_mtime)
        used = 0
        for about, file in files:
            used += about.st_size
            if used > FOLDER_BYTES_MAX:
                file.unlink(missing_ok=True)
