"""The record of a server's regular backups in its data folder, which `raclette node backup` writes."""

import time
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from raclette.live.folder_metadata import last_backup
from raclette.store.files import write_file

FILE, FORMAT = "copies.json", 1
OVERDUE_SECONDS = 24 * 60 * 60


class Copies(NamedTuple):
    """Times, in seconds since 1970, of the last complete copy on the server and in its repository; 0 for none.

    `problem` says why the last attempt failed. It names paths and hosts, so it is only for the server's operator.
    """

    local: int = 0
    has_repository: bool = False
    uploaded: int = 0
    thinned: int = 0
    problem: str = ""


def read_copies(data_dir: Path) -> Copies | None:
    """Return the record; None if there is no readable one."""
    try:
        said = orjson.loads((data_dir / FILE).read_bytes())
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

    `age_s` is None before the first one, and `repository` without the timer of a server.
    """
    copies, made = read_copies(data_dir), last_copy(data_dir)
    if copies is None and not made:
        return None
    age = int(time.time()) - made if made else None
    return {
        "age_s": age,
        "overdue": age is None or abs(age) > OVERDUE_SECONDS,
        "failed": bool(copies and copies.problem),
        "repository": None if copies is None else copies.has_repository,
    }
