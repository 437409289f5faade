"""The record of a server's regular backups in its data folder, which `raclette node backup` writes."""

import secrets
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from raclette.live.folder_metadata import SERIES_FILE, last_backup
from raclette.store.files import write_file

FILE, FORMAT = "copies.json", 2
OVERDUE_SECONDS = 24 * 60 * 60
# The series of a database that was never restored, and of all backups of release 0.18.
FIRST_SERIES = "first"
_SERIES_TIME = "%Y%m%dT%H%M%SZ"


class Copies(NamedTuple):
    """Times, in seconds since 1970, of the last complete copy on the server and in its repository; 0 for none.

    `problem` says why the last attempt failed. It names paths and hosts, so it is only for the server's operator.
    Format 2 adds the times of the last copy that was `read_back`, and of the last one of a `rival` series.
    """

    local: int = 0
    has_repository: bool = False
    uploaded: int = 0
    thinned: int = 0
    problem: str = ""
    read_back: int = 0
    rival: int = 0


def begin_series(database: Path) -> None:
    """Give a restored database a new series of backups, whose name begins with the time. Raises OSError."""
    write_file(database / SERIES_FILE, f"{time.strftime(_SERIES_TIME, time.gmtime())}-{secrets.token_hex(2)}")


def series_of(database: Path) -> str:
    """Return the series of a database's backups. Raises OSError."""
    try:
        return (database / SERIES_FILE).read_text("ascii", "replace").strip()
    except FileNotFoundError:
        return FIRST_SERIES


def series_start(series: str) -> int:
    """Return the time of the restore that began a series, in seconds since 1970; 0 for the first series."""
    try:
        return int(datetime.strptime(series.partition("-")[0], _SERIES_TIME).replace(tzinfo=UTC).timestamp())
    except ValueError:
        return 0


def read_copies(data_dir: Path) -> Copies | None:
    """Return the record; None if there is no readable one."""
    try:
        said = {"read_back": 0, "rival": 0} | orjson.loads((data_dir / FILE).read_bytes())
        return Copies(**{name: type(default)(said[name]) for name, default in Copies._field_defaults.items()})
    except (OSError, ValueError, TypeError, KeyError):
        return None


def write_copies(data_dir: Path, copies: Copies) -> None:
    """Replace the record. Raises OSError."""
    write_file(data_dir / FILE, orjson.dumps({"format": FORMAT, **copies._asdict()}, option=orjson.OPT_INDENT_2))


def last_copy(data_dir: Path) -> int:
    """Return the time of the last complete backup; 0 for none. With a repository, only an uploaded one counts."""
    if (copies := read_copies(data_dir)) is None:
        return last_backup(data_dir / "db")
    return copies.uploaded if copies.has_repository else copies.local


def describe_backup(data_dir: Path) -> dict[str, Any] | None:
    """Return what any client may know of the last complete backup, JSON-able; None if none was tried.

    `age_s` is None before the first one, and `repository` without the timer of a server. `rival` says that another
    server has uploaded a backup of this chain within a day of it.
    """
    copies, made = read_copies(data_dir), last_copy(data_dir)
    if copies is None and not made:
        return None
    age = int(time.time()) - made if made else None
    return {
        "age_s": age,
        "overdue": age is None or abs(age) > OVERDUE_SECONDS,
        "failed": bool(copies and copies.problem),
        "rival": bool(copies and copies.rival and abs(made - copies.rival) <= OVERDUE_SECONDS),
        "repository": None if copies is None else copies.has_repository,
    }
