"""The folder of a testbed run, in which the files of an earlier run are replaced and all others stay.

Each run has a new genesis, which the databases of an earlier run would refuse. A marker file tells a testbed's files
from those of a chain in use, such as one of `raclette up`.
"""

import re
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from raclette.deploy.kept_network import claimed
from raclette.live.folder_metadata import FILE as METADATA
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.primitives.hashing import sha256
from raclette.store.files import make_folder, write_file

# Holds the SHA-256 of the run's genesis file, in hexadecimal; empty until that file is written.
MARKER = "testbed.sha256"
_GENESIS = "genesis.json"
_PROCESS = re.compile(r"node-\d+|tracker")
_OF_PROCESS = ("db", "log", "log.1", METADATA, "node.key", "node.toml", "tracker.key", "tracker.toml")


@contextmanager
def cleared(folder: Path) -> Iterator[None]:
    """Lock `folder` and delete the files of an earlier run; call `mark` once the new genesis is written.

    Raises ConfigError if it has another network's files, and StoreRefused if a network runs there.
    """
    make_folder(folder)
    with ExitStack() as stack:
        try:
            stack.enter_context(claimed(folder))
        except StoreRefused:
            raise StoreRefused(f"--keep {folder}: a network runs there; stop it, or name another folder") from None
        _clear(folder)
        write_file(folder / MARKER, "")
        yield


def mark(folder: Path) -> None:
    """Record that the genesis file in `folder` is a testbed's."""
    write_file(folder / MARKER, _digest(folder))


def _digest(folder: Path) -> bytes:
    return sha256((folder / _GENESIS).read_bytes()).hex().encode()


def _clear(folder: Path) -> None:
    processes = [path for path in sorted(folder.iterdir()) if _PROCESS.fullmatch(path.name)]
    paths = [*(process / name for process in processes for name in _OF_PROCESS), folder / _GENESIS]
    found = [path for path in paths if path.exists()]
    foreign = [path for path in (*processes, *paths) if path.is_symlink()] or ([] if _is_marked(folder) else found)
    if foreign:
        raise ConfigError(
            f"--keep {folder}: {foreign[0].relative_to(folder)} is not marked as a testbed's file, and is not "
            "replaced; move that network away, or name another folder"
        )
    for path in found:
        if path.name == "db":
            shutil.rmtree(path)
        else:
            path.unlink()
    for process in processes:
        with suppress(OSError):  # it has other files
            process.rmdir()


def _is_marked(folder: Path) -> bool:
    if not (folder / MARKER).is_file():
        return False
    return not (folder / _GENESIS).exists() or (folder / MARKER).read_bytes() in (b"", _digest(folder))
