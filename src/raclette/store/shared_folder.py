"""Folder of the files that `raclette file share` stores. Each is named after its SHA-256, in hexadecimal."""

import os
import re
from collections.abc import Iterable
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MEBIBYTE
from raclette.store.files import make_folder, move_file, private, temporary_in
from raclette.store.paths import parse_path
from raclette.system.files import sync_file, sync_folder

FOLDER_VARIABLE = "RACLETTE_FILES"
_NAME = re.compile("[0-9a-f]{64}")


class Stored(NamedTuple):
    """A stored file. `is_new`: it was not there before."""

    sha256: str
    size: int
    is_new: bool


class SharedFolder:
    """Content-addressed files in `path` (default: `$RACLETTE_FILES` or ~/.raclette/files). Raises ConfigError."""

    def __init__(self, path: Path | None = None) -> None:
        self.path = path or parse_path(os.environ.get(FOLDER_VARIABLE) or "~/.raclette/files")

    def add(self, pieces: Iterable[bytes]) -> Stored:
        """Store a file atomically. Raises OSError, and any error of `pieces`."""
        make_folder(self.path)
        temporary = temporary_in(self.path)
        digest, size = sha256(), 0
        try:
            with open(temporary, "xb", opener=private) as file:  # readable only by its owner
                for piece in pieces:
                    digest.update(piece)
                    size += file.write(piece)
                file.flush()
                sync_file(file.fileno())
            target = self.path / digest.hexdigest()
            is_new = not target.exists()
            move_file(temporary, target)
        finally:
            temporary.unlink(missing_ok=True)
        return Stored(target.name, size, is_new)

    def find(self, name: str) -> Path | None:
        """Return the file with this hash; None if it is missing or `name` is not a hash."""
        path = self.path / name if _NAME.fullmatch(name) else None
        return path if path is not None and path.is_file() and not path.is_symlink() else None

    def files(self) -> list[Path]:
        """Return the stored files, oldest first. Raises OSError."""
        found = (self.find(path.name) for path in self.path.iterdir()) if self.path.exists() else ()
        return sorted(filter(None, found), key=lambda path: (path.stat().st_mtime_ns, path.name))

    def copy_from(self, source: SharedFolder) -> list[Path]:
        """Add the files that only `source` has. Return those that differ from their hash. Raises OSError."""
        damaged = []
        for path in source.files():
            if self.find(path.name) is None:
                with path.open("rb") as file:
                    stored = self.add(iter(partial(file.read, MEBIBYTE), b""))
                if stored.sha256 != path.name:
                    damaged.append(path)
                    if stored.is_new:
                        self.delete(stored.sha256)
        return damaged

    def delete(self, name: str) -> bool:
        """Delete the file with this hash. Returns whether there was one. Raises OSError."""
        path = self.find(name)
        if path is None:
            return False
        path.unlink()
        sync_folder(self.path)
        return True


def served_folder() -> SharedFolder | None:
    """Return the default folder, whose files a node serves over HTTP; None if the user has no home folder.

    Raises ConfigError if $RACLETTE_FILES is set to an invalid path.
    """
    try:
        return SharedFolder()
    except ConfigError:
        if os.environ.get(FOLDER_VARIABLE):
            raise
        return None
