"""A wrapper of the backup program restic, which encrypts and uploads the backups of `raclette node backup`.

Each upload is a restic *snapshot* in a *repository*, restic's store. Its tags describe the chain in it, so that callers
can choose what to restore or delete without a download. `_tags_of` and `_parse_snapshot` convert between the two forms:

    raclette-<hash of block 0>  series-first.2  height-120  key-<node id>  final-118-<hash of block 118>

A restore can fork the history: the operator may continue from an older snapshot, while the replaced server still
uploads. So each restore begins a new *series* of snapshots, and an upload can declare others abandoned (`gives_up`).

The repository's address and password are passed in restic's environment, so they appear in no command line.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple, Self

from raclette.deploy.local_network import write_toml
from raclette.live.server_copies import FIRST_SERIES
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.store.text_files import read_toml

FILE, FORMAT = "repository.toml", 1  # the settings file in a node's folder, and the version of its format
# Prefixes of a snapshot's tags. Older releases may use the same repository. Raclette 0.18 reads every tag that begins
# with `_CHAIN` as a chain's name, so no other prefix may begin so. It deletes only among snapshots with equal tags.
_CHAIN, _SERIES, _HEIGHT, _KEY, _FINAL, _GIVES_UP = "raclette-", "series-", "height-", "key-", "final-", "gives-up-"
_LAST_TRANSACTION = "last-transaction-"
# Raclette 0.19 deletes old snapshots that have its own series tag. This suffix keeps ours from matching that tag.
_SERIES_SUFFIX = ".2"
_SHORT_ID_DIGITS, _MARK_DIGITS = 8, 16
# The exit code of a backup that has made a snapshot without some of the files.
_INCOMPLETE = 3
# The only variables that restic inherits. With others, such as the SSH agent's, a backup could work in the operator's
# shell but fail in the systemd service.
_INHERITED = ("PATH", "HOME", "TMPDIR")
_URL_PASSWORD = re.compile(r"(://[^/:@\s]*:)[^/\s]*@")  # "://USER:PASSWORD@"; group 1 precedes the password
_REASON_LINES = 4  # how many of restic's last error lines a message quotes
# Timeout of the small requests with which every task begins. restic 0.18 and later would silently retry an unreachable
# storage for 15 minutes. Transfers have no limit, since they may be large and the link slow.
# The time includes the login and restic's key derivation, which can take over 20 s on a slow, busy server.
_CONTACT_SECONDS = 60
# restic's only sign that the storage has failed to list the snapshots: it prints none, and exits with 0.
_NOT_LISTED = "could not load snapshots:"
_LOCKED = (
    "the repository is already locked by another restic, which runs or was killed. Repeat the command in 30 minutes: "
    "a backup then removes the lock of a killed one"
)


class _NoAnswer(StoreRefused):
    """The storage has not answered within the time limit."""


class TransactionBlock(NamedTuple):
    """A chain's last final block with a transaction, or its block 0 if it has none. `time` is the block's."""

    number: int
    hash: str
    time: int


class Snapshot(NamedTuple):
    """One complete backup in a repository. A field is None if the snapshot's tags do not have it."""

    time: int  # seconds since 1970
    id: str  # restic's short id; "" before the upload
    chain: str  # hash of block 0, in hex
    series: str = FIRST_SERIES  # shared by a server's backups until its next restore
    height: int | None = None  # number of the newest block, final or not; since Raclette 0.19
    key: str | None = None  # the node's id; since Raclette 0.20
    final: int | None = None  # number of the last final block; since Raclette 0.20, and only on chains with finality
    final_hash: str | None = None
    # The `mark` of each snapshot that the operator has abandoned by continuing from an older one.
    gives_up: tuple[str, ...] = ()
    # None up to Raclette 0.20, on chains without finality, and if that block was pruned.
    last_transaction: TransactionBlock | None = None

    @property
    def mark(self) -> str:
        """The identifier under which `gives_up` lists this snapshot.

        If a replaced server keeps uploading the same blocks, these uploads have the same mark, and are abandoned too. A
        restore of those blocks begins a new series, and so gives them a new mark. Without a `final_hash`, each upload
        has a mark of its own.
        """
        return sha256(f"{self.key} {self.series} {self.final_hash or self.id}".encode()).hexdigest()[:_MARK_DIGITS]


class Listing(NamedTuple):
    """The snapshots of all chains, oldest first, and the ids of those that exist but could not be read."""

    snapshots: list[Snapshot]
    unreadable: list[str]


def full_address(text: str) -> str:
    """Return a repository's address, with a local folder as an absolute path. Raises ConfigError."""
    if re.match(r"\w+:", text := text.strip()):  # begins with a kind of storage, such as sftp: or s3:
        return text
    if not text or ":" in text.partition("/")[0]:
        raise ConfigError(f"repository {text!r}: not a restic address; give one such as sftp:USER@HOST:FOLDER")
    return os.path.abspath(os.path.expanduser(text))


@dataclass(frozen=True)
class Repository:
    """Access to a repository. Methods that run restic raise StoreRefused, or ConfigError if it is not installed."""

    address: str = field(repr=False)
    password: str = field(repr=False)
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)  # for restic's environment, such as S3 keys

    @classmethod
    def of(cls, folder: Path) -> Self | None:
        """Read the repository of a node's folder; None if it has none. Raises ConfigError."""
        if not (folder / FILE).exists():
            return None
        match {"variables": {}} | read_toml(folder / FILE):  # the table [variables] is optional
            case {
                "repository": {"format": int(number), "address": str(address), "password": str(password)},
                "variables": dict(variables),
            } if number == FORMAT:
                return cls(address, password, {name: str(value) for name, value in variables.items()})
        raise ConfigError(f"{folder / FILE}: expected: [repository] with format = {FORMAT}, address and password")

    def save(self, folder: Path) -> None:
        """Make this the repository of a node's folder. Only the user can read the file."""
        own = {"format": FORMAT, "address": self.address, "password": self.password}
        write_toml(folder / FILE, {"repository": own, "variables": self.variables})

    @property
    def name(self) -> str:
        """The address without a password in it."""
        return _URL_PASSWORD.sub(r"\1***@", self.address)

    def open_or_create(self) -> None:
        """Create the repository, unless it exists and has this password."""
        try:
            self._run("cat", "config", "--no-lock", seconds=_CONTACT_SECONDS)
        except _NoAnswer:
            raise
        except StoreRefused as unopened:
            if "wrong password" in str(unopened):
                raise StoreRefused(
                    f"{unopened}; this backup repository exists already, so set RESTIC_PASSWORD to its password, or "
                    "name a new repository"
                ) from None
            self._run("init")  # presumably there is none yet; `init` refuses to overwrite one

    def upload(self, folder: Path, content: Snapshot) -> Snapshot:
        """Store the files of `folder` with the tags of `content`, and return `content` with the new id."""
        tags = [f"--tag={tag}" for tag in _tags_of(content)]
        # Without --force, restic seeks a parent among all snapshots, and fails if any of them is damaged.
        result = self._execute("backup", "--json", "--force", *tags, ".", cwd=folder)
        match = re.search(rf'"snapshot_id": ?"(\w{{{_SHORT_ID_DIGITS}}})', result.stdout)
        if match is None:
            raise self._failure("backup", result)
        uploaded = content._replace(id=match[1])
        if result.returncode == _INCOMPLETE:  # its tags would pass the partial snapshot off as complete
            with suppress(StoreRefused):
                self.forget([uploaded])
        if result.returncode:
            raise self._failure("backup", result)
        return uploaded

    def forget(self, snapshots: Sequence[Snapshot]) -> None:
        """Delete these snapshots, and free their space."""
        if snapshots:
            self._run("forget", "--prune", *(one.id for one in snapshots))

    def listing(self, seconds: int | None = None) -> Listing:
        """List the snapshots. `seconds` limits the second request, which reads them; None means no limit."""
        # Reading takes no lock, which a lost server may hold.
        all_ids = set(self._run("list", "snapshots", "--no-lock", seconds=_CONTACT_SECONDS).split())
        # restic leaves out a snapshot that it cannot read, without failing.
        readable = json.loads(self._run("snapshots", "--json", "--no-lock", seconds=seconds)) or []
        dated = [(datetime.fromisoformat(one["time"]), one) for one in readable]
        snapshots = [
            _parse_snapshot(date, one["id"], one.get("tags") or ()) for date, one in sorted(dated, key=itemgetter(0))
        ]
        unreadable = sorted(name[:_SHORT_ID_DIGITS] for name in all_ids - {one["id"] for one in readable})
        # Other programs' snapshots have no chain tag.
        return Listing([one for one in snapshots if one.chain], unreadable)

    def locks(self) -> tuple[str, ...]:
        """Return the ids of the locks. A running restic gives its lock a new id every five minutes."""
        return tuple(sorted(self._run("list", "locks", "--no-lock", seconds=_CONTACT_SECONDS).split()))

    def unlock(self) -> None:
        """Remove the locks that restic takes for stale. They include live ones of a machine with this host's name."""
        self._run("unlock")

    def read_back(self, snapshot: Snapshot, path: str) -> None:
        """Fetch and verify every byte of a snapshot's file or folder as a new machine would, without storing it."""
        self._run("dump", "--no-cache", "--no-lock", snapshot.id, path, output=subprocess.DEVNULL)

    def download(self, snapshot: Snapshot, folder: Path) -> None:
        """Write a snapshot's files into `folder`, and verify them."""
        self._run("restore", snapshot.id, "--no-lock", "--verify", f"--target={folder.resolve()}")

    def _run(self, *arguments: str, output: int = subprocess.PIPE, seconds: int | None = None) -> str:
        """Run restic with a timeout of `seconds`, and return its output. Raises StoreRefused if it fails."""
        try:
            result = self._execute(*arguments, output=output, seconds=seconds)
        except subprocess.TimeoutExpired as timeout:
            # Even in text mode, the output before a timeout comes as bytes, except on Windows.
            errors = (
                timeout.stderr.decode(errors="replace") if isinstance(timeout.stderr, bytes) else timeout.stderr or ""
            )
            last = _reason(errors.strip().rpartition("\n")[2])
            cause = f"; restic says: {last}" if last else ""
            advice = "check the address, the network and the storage's server"
            raise _NoAnswer(f"repository {self.name}: no answer within {seconds} s{cause}; {advice}") from None
        if result.returncode or _NOT_LISTED in result.stderr:
            raise self._failure(arguments[0], result)
        return result.stdout or ""

    def _failure(self, verb: str, result: subprocess.CompletedProcess[str]) -> StoreRefused:
        reason = _reason(result.stderr) or result.returncode
        if "already locked" in result.stderr:  # restic's own text advises `unlock`, which can remove a live lock
            reason = _LOCKED
        return StoreRefused(f"repository {self.name}: restic {verb} failed: {reason}")

    def _execute(
        self, *arguments: str, cwd: Path | None = None, output: int = subprocess.PIPE, seconds: int | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run restic. Unlike `_run`, leave its exit code and a TimeoutExpired to the caller."""
        if (program := shutil.which("restic")) is None:
            raise ConfigError("the program restic is missing; install it: sudo apt install restic")
        inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        return subprocess.run(
            [program, "--quiet", *arguments],
            cwd=cwd,
            env={**inherited, **self.variables, "RESTIC_REPOSITORY": self.address, "RESTIC_PASSWORD": self.password},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            check=False,
            timeout=seconds,
            # Without a terminal, as in the service, SSH fails instead of asking for a password.
            start_new_session=True,
        )


def _tags_of(snapshot: Snapshot) -> list[str]:
    tags = [
        _CHAIN + snapshot.chain,
        _SERIES + snapshot.series + _SERIES_SUFFIX,
        f"{_HEIGHT}{snapshot.height}",
        f"{_KEY}{snapshot.key}",
    ]
    if snapshot.final is not None:
        tags.append(f"{_FINAL}{snapshot.final}-{snapshot.final_hash}")
    if last := snapshot.last_transaction:
        tags.append(f"{_LAST_TRANSACTION}{last.number}-{last.hash}-{last.time}")
    return tags + [_GIVES_UP + mark for mark in snapshot.gives_up]


def _parse_snapshot(date: datetime, full_id: str, tags: Sequence[str]) -> Snapshot:
    final, _, final_hash = _tag_value(tags, _FINAL).partition("-")
    return Snapshot(
        time=int(date.timestamp()),
        id=full_id[:_SHORT_ID_DIGITS],
        chain=_tag_value(tags, _CHAIN),
        series=_tag_value(tags, _SERIES).removesuffix(_SERIES_SUFFIX) or FIRST_SERIES,
        height=_number(_tag_value(tags, _HEIGHT)),
        key=_tag_value(tags, _KEY) or None,
        final=_number(final),
        final_hash=final_hash or None,
        gives_up=tuple(tag.removeprefix(_GIVES_UP) for tag in tags if tag.startswith(_GIVES_UP)),
        last_transaction=_transaction_block(_tag_value(tags, _LAST_TRANSACTION)),
    )


def _transaction_block(text: str) -> TransactionBlock | None:
    found = re.fullmatch(r"([0-9]{1,18})-([0-9a-f]{64})-([0-9]{1,11})", text)
    return TransactionBlock(int(found[1]), found[2], int(found[3])) if found else None


def _number(text: str) -> int | None:
    """Return a block's number; None for other text, which any machine can have put into a tag."""
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else None


def _tag_value(tags: Sequence[str], prefix: str) -> str:
    return next((tag.removeprefix(prefix) for tag in tags if tag.startswith(prefix)), "")


def _reason(errors: str) -> str:
    """Return the end of restic's error output in one line, without a password."""
    text = "\n".join(map(_message_in, errors.splitlines()))
    # Go's stack traces follow some errors: their lines have no space, or begin with a tab.
    # The dict drops repeated lines.
    lines = dict.fromkeys(line for line in text.splitlines() if " " in line and line[0] != "\t")
    return _URL_PASSWORD.sub(r"\1***@", "; ".join([*lines][-_REASON_LINES:]))


def _message_in(line: str) -> str:
    """Return the text of a line, which restic 0.18 wraps in JSON if the command has --json."""
    try:
        return str(json.loads(line)["message"])
    except ValueError, TypeError, KeyError:
        return line
