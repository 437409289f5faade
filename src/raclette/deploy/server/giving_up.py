"""An operator's decision to continue a chain without the blocks of later backups.

The decision is noted in the data folder, and the next upload carries it to the repository. It deletes nothing.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

import orjson

from raclette.deploy.server.histories import Comparison
from raclette.deploy.server.restic import Snapshot
from raclette.live.server_copies import Copies, begin_series, read_copies, write_copies
from raclette.primitives.errors import ConfigError
from raclette.store.files import write_file
from raclette.store.text_files import read_json

FILE, FORMAT = "given-up.json", 1


def later_snapshots(found: Comparison, date: float) -> list[Snapshot]:
    """Return the snapshots that have, or may have, blocks which the compared chain of this `date` lacks."""
    doubtful = [one for one in found.unknown if one.time > date or (one.height or 0) > found.height]
    return sorted([*found.lacking, *doubtful])


def give_up(data_dir: Path, snapshots: Sequence[Snapshot]) -> None:
    """Give up these snapshots, and end the warning of them. Raises ConfigError, OSError."""
    # An earlier decision may have given up this very chain, with its series.
    begin_series(data_dir / "db")
    add_marks(data_dir, (one.mark for one in snapshots))
    copies = (read_copies(data_dir) or Copies()).with_repository(True)
    write_copies(data_dir, copies._replace(rival=0, lacks=0, lacks_hash=""))


def read_marks(data_dir: Path) -> set[str]:
    """Return what this folder's operator has given up: marks of snapshots, and final hashes of the local copy."""
    if not (file := data_dir / FILE).exists():
        return set()
    match read_json(file):
        case {"format": int(number), "marks": list(marks)} if number == FORMAT:
            return set(map(str, marks))
    raise ConfigError(f"{file}: expected: format {FORMAT} and a list of marks; delete the file if it is damaged")


def add_marks(data_dir: Path, marks: Iterable[str]) -> None:
    """Add to the result of `read_marks`. Raises ConfigError, OSError."""
    _write_marks(data_dir, {*read_marks(data_dir), *marks})


def drop_copy_marks(data_dir: Path, marks: Iterable[str]) -> None:
    """Drop those `marks` that name a local copy, since a consent covers one file. Raises ConfigError, OSError."""
    if spent := {mark for mark in marks if mark.startswith("0x")}:
        _write_marks(data_dir, read_marks(data_dir) - spent)


def _write_marks(data_dir: Path, marks: set[str]) -> None:
    said = {"format": FORMAT, "marks": sorted(marks)}
    write_file(data_dir / FILE, orjson.dumps(said, option=orjson.OPT_INDENT_2))
