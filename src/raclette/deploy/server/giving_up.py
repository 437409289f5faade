"""Records an operator's decision to *give up* later backups: to continue the chain without their blocks.

`raclette node restore` and `db sign-again` store the decision as a set of *marks* in the data folder. A mark is either
the `Snapshot.mark` of an upload in the restic repository, or a block hash with the prefix 0x, which identifies the
server's local backup file. The next upload carries the snapshots' marks to the repository. No backup is deleted.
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


def later_snapshots(comparison: Comparison, date: float) -> list[Snapshot]:
    """Return the snapshots that have, or may have, blocks which the compared chain lacks.

    A snapshot that could not be compared counts if it is higher than the chain, or newer than the chain's `date`.
    """
    doubtful = [one for one in comparison.unknown if one.time > date or (one.height or 0) > comparison.height]
    return sorted([*comparison.lacking, *doubtful])


def give_up(data_dir: Path, snapshots: Sequence[Snapshot]) -> None:
    """Give up these snapshots, and clear the node's warnings about them. Raises ConfigError, OSError."""
    # A mark depends on the snapshot's series (the backups since one restore). Begin a new series, so that future
    # uploads do not match a mark with which an earlier decision gave up this very chain.
    begin_series(data_dir / "db")
    add_marks(data_dir, (one.mark for one in snapshots))
    copies = (read_copies(data_dir) or Copies()).with_repository(has_one=True)
    write_copies(data_dir, copies._replace(rival=0, lacks=0, lacks_hash=""))


def read_marks(data_dir: Path) -> set[str]:
    """Return the stored marks. Raises ConfigError if their file is damaged."""
    if not (file := data_dir / FILE).exists():
        return set()
    match read_json(file):
        case {"format": int(number), "marks": list(marks)} if number == FORMAT:
            return set(map(str, marks))
    raise ConfigError(
        f"{file}: cannot be read: expected JSON with `format` {FORMAT} and a list `marks`; delete the file if it is "
        "damaged"
    )


def add_marks(data_dir: Path, marks: Iterable[str]) -> None:
    """Add to the result of `read_marks`. Raises ConfigError, OSError."""
    _write_marks(data_dir, {*read_marks(data_dir), *marks})


def drop_copy_marks(data_dir: Path, marks: Iterable[str]) -> None:
    """Remove those of `marks` that identify a local backup file. Raises ConfigError, OSError.

    Call this once the file has been replaced: the operator has agreed to replace only that one file.
    """
    if spent := {mark for mark in marks if mark.startswith("0x")}:
        _write_marks(data_dir, read_marks(data_dir) - spent)


def _write_marks(data_dir: Path, marks: set[str]) -> None:
    document = {"format": FORMAT, "marks": sorted(marks)}
    write_file(data_dir / FILE, orjson.dumps(document, option=orjson.OPT_INDENT_2))
