"""The folder of a testbed run, in which the files of an earlier run are replaced and all others stay.

Each run has a new genesis, which the databases of an earlier run would refuse. A marker file tells a testbed's files
from those of a chain in use, such as one of `raclette up`.

The *testbed* runs a scenario on real node processes, and its option `--keep` names this folder.
"""

import os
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

# Lists the run's process folders and the SHA-256 of its genesis file, one a line.
MARKER = "testbed.sha256"
_GENESIS = "genesis.json"
_PROCESS_FOLDER = re.compile(r"node-\d+|tracker")
# The files that a run writes into the folder of a node or of the tracker (the server for peer discovery).
_PROCESS_FILES = ("db", "log", "log.1", METADATA, "node.key", "node.toml", "tracker.key", "tracker.toml")


@contextmanager
def cleared(folder: Path) -> Iterator[None]:
    """Lock `folder` for the `with` block, and delete the files of an earlier run.

    The caller then writes the new files inside `with marking(folder)`. Raises ConfigError if the folder has another
    network's files, and StoreRefused if a network runs there.
    """
    make_folder(folder)
    with ExitStack() as stack:
        try:
            stack.enter_context(claimed(folder))
        except StoreRefused:
            raise StoreRefused(f"--keep {folder}: a network runs there; stop it, or name another folder") from None
        _clear(folder)
        (folder / MARKER).unlink(missing_ok=True)
        yield


@contextmanager
def marking(folder: Path) -> Iterator[None]:
    """Record the network files that are written to a cleared `folder` as a testbed's, also if writing fails."""
    try:
        yield
    finally:
        write_file(folder / MARKER, "\n".join(sorted({_marker_line(path) for path in _network_files(folder)})))


def _process_folders(folder: Path) -> list[Path]:
    return [path for path in sorted(folder.iterdir()) if _PROCESS_FOLDER.fullmatch(path.name)]


def _network_files(folder: Path) -> list[Path]:
    """Return the existing files that a run would write, the genesis file last."""
    paths = [*(process / name for process in _process_folders(folder) for name in _PROCESS_FILES), folder / _GENESIS]
    return [path for path in paths if os.path.lexists(path)]


def _marker_line(path: Path) -> str:
    """Return the marker's line that covers a network file."""
    return sha256(path.read_bytes()).hex() if path.name == _GENESIS else path.parent.name


def _clear(folder: Path) -> None:
    """Delete an earlier run's files. If any is a symbolic link or not in the marker, raise and delete nothing."""
    processes, files, marker = _process_folders(folder), _network_files(folder), folder / MARKER
    listed = marker.read_bytes().splitlines() if marker.is_file() else []
    links = [path for path in (*processes, *files) if path.is_symlink()]
    foreign = links or [path for path in files if _marker_line(path).encode() not in listed]
    if foreign:
        raise ConfigError(
            f"--keep {folder}: {foreign[0].relative_to(folder)} is not marked as a testbed's file, so it will not "
            "be replaced; move the existing network's files elsewhere, or name another folder"
        )
    for path in files:
        if path.name == "db":
            shutil.rmtree(path)
        else:
            path.unlink()
    for process in processes:
        with suppress(OSError):  # it has other files
            process.rmdir()
