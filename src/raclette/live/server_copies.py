"""The record of a server's regular backups in its data folder, which `raclette node backup` writes.

Each backup makes a *copy* on the server, and uploads it if a remote restic *repository* is configured. The node reads
the record for its status and metrics. A *series* is the backups of a database since one restore.
"""

import secrets
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple, Self

import orjson

from raclette.live.folder_metadata import SERIES_FILE, last_backup
from raclette.node.view import NodeView
from raclette.store.files import write_file
from raclette.store.times import format_time

FILE, FORMAT = "copies.json", 4  # the record's file name, and the version of its format
# Age from which the last backup is overdue: without a repository, and with one.
OVERDUE_SECONDS, UPLOAD_OVERDUE_SECONDS = 24 * 60 * 60, 3 * 60 * 60
# The series of a database that was never restored, and of all backups of release 0.18.
FIRST_SERIES = "first"
_SERIES_TIME = "%Y%m%dT%H%M%SZ"


class Copies(NamedTuple):
    """The state of a server's backups. Times are seconds since 1970, and 0 means never.

    Files of an earlier format lack some fields, which then have their defaults.
    """

    local: int = 0  # time of the last complete copy on the server
    has_repository: bool = False
    uploaded: int = 0  # time of the last complete upload
    thinned: int = 0  # time at which old uploads were last deleted; until then, the time of the first upload
    problem: str = ""  # why the last attempt failed; it names paths and hosts, so it is only for the operator
    read_back: int = 0  # time at which an upload was last verified by reading it
    # A *rival* is another server that uploads this chain to the same repository. The field has one of two times:
    # - that of the rival's latest upload, if it is within a day of ours and names no final block to compare by;
    # - that at which we last saw that the rival has replaced this server.
    # It is 0 if neither applies.
    rival: int = 0
    since: int = 0  # time since which there is a repository
    own: tuple[str, ...] = ()  # ids of this server's snapshots in the repository, in order of upload
    lacks: int = 0  # number of a final block that the repository has and this chain lacks; 0 for none
    lacks_hash: str = ""  # that block's hash, in hexadecimal
    locks: tuple[str, ...] = ()  # ids of restic's locks in the repository, as last seen
    locks_since: int = 0  # time at which a new lock was last seen

    def with_repository(self, has_one: bool) -> Self:
        """Return the record of a server that now has a repository, or has none."""
        if has_one:
            return self._replace(has_repository=True, since=self.since or int(time.time()))
        return self._replace(has_repository=False, since=0, rival=0, lacks=0)


def begin_series(database: Path) -> None:
    """Give a restored database a new series of backups, whose name begins with the time. Raises OSError."""
    write_file(database / SERIES_FILE, f"{format_time(time.time(), _SERIES_TIME)}-{secrets.token_hex(2)}")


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
        fields = Copies._field_defaults | orjson.loads((data_dir / FILE).read_bytes())
        # Convert each value to its default's type, such as a JSON list to a tuple. Unknown keys are ignored.
        return Copies(**{name: type(default)(fields[name]) for name, default in Copies._field_defaults.items()})
    except OSError, ValueError, TypeError, KeyError:
        return None


def write_copies(data_dir: Path, copies: Copies) -> None:
    """Replace the record. Raises OSError."""
    write_file(data_dir / FILE, orjson.dumps({"format": FORMAT, **copies._asdict()}, option=orjson.OPT_INDENT_2))


def last_copy_time(data_dir: Path) -> int:
    """Return the time of the last complete backup; 0 for none. With a repository, only an uploaded one counts."""
    if (copies := read_copies(data_dir)) is None:
        return last_backup(data_dir / "db")  # no regular backups: use the time of the last manual one
    return copies.uploaded if copies.has_repository else copies.local


def describe_backup(data_dir: Path, view: NodeView | None = None) -> dict[str, Any] | None:
    """Return what any client may know of the last complete backup, JSON-able; None if none was tried.

    `age_s` is None before the first complete backup. `repository` is None if there is no record of regular backups.
    `lacks` is the number of a final block that the repository has, and the node neither has nor fetches. `rival` says
    that the repository has another history of this chain. It is a Boolean: true if `lacks` is set, or if the time
    `Copies.rival` is within a day of our last backup.
    """
    copies, made_at = read_copies(data_dir), last_copy_time(data_dir)
    if copies is None and not made_at:
        return None
    age = int(time.time()) - made_at if made_at else None
    record = copies or Copies()
    # Without a backup, count from when the repository was set up. With `abs`, a time far ahead is overdue too.
    gap_s = abs(time.time() - (made_at or record.since))
    lacks = record.lacks if record.lacks and not (view and _has_or_fetches(view, record)) else None
    return {
        "age_s": age,
        "overdue": gap_s > (UPLOAD_OVERDUE_SECONDS if record.has_repository else OVERDUE_SECONDS),
        "failed": bool(record.problem),
        "lacks": lacks,
        "rival": bool(lacks or (record.rival and abs(made_at - record.rival) <= OVERDUE_SECONDS)),
        "repository": None if copies is None else copies.has_repository,
    }


def _has_or_fetches(view: NodeView, copies: Copies) -> bool:
    """Return whether the node now has the block `copies.lacks`, has pruned that height, or is syncing up to it."""
    if copies.lacks > view.finalized.number:
        progress = view.syncing()  # None unless the node is behind; `highest` is the height that it syncs to
        return progress is not None and progress.highest >= copies.lacks
    header = view.canonical(copies.lacks)  # None if that height is pruned
    return header is None or header.hash.hex() == copies.lacks_hash
