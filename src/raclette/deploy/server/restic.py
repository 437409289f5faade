"""A repository of the program restic, which transfers and encrypts a server's backups.

Address and password reach restic by its environment, so they are in no command line.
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

FILE, FORMAT = "repository.toml", 1
# Prefixes of a snapshot's tags. Release 0.18 takes every tag with the first for a chain, and thins out only among
# snapshots with equal tags.
_CHAIN, _SERIES, _HEIGHT, _KEY, _FINAL, _GIVES_UP = "raclette-", "series-", "height-", "key-", "final-", "gives-up-"
_LAST_TRANSACTION = "last-transaction-"
# Release 0.19 thins out all snapshots with its series' tag. With this ending, ours are another series to it.
_SERIES_END = ".2"
_SHORT_ID, _MARK_DIGITS = 8, 16
# The exit code of a backup that has made a snapshot without some of the files.
_INCOMPLETE = 3
# All that a service's restic inherits. A login's other variables, such as its SSH agent, would hide a failure.
_INHERITED = ("PATH", "HOME", "TMPDIR")
_URL_PASSWORD = re.compile(r"(://[^/:@\s]*:)[^/\s]*@")
_REASON_LINES = 4
# The limit of the small requests with which every task begins. Since 0.18, restic would silently retry an unreachable
# storage for 15 minutes. Transfers have no limit, since they may be large and the link slow.
_CONTACT_SECONDS = 20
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
    """A complete copy in a repository: its `time` in seconds since 1970, its short id, and its chain's fingerprint.

    Each restore begins a new `series`. Release 0.18 noted no `height`, and 0.19 neither the node's `key` nor the last
    `final` block, which a chain without finality lacks too. `gives_up` has the marks of other snapshots. The
    `last_transaction` is unknown up to release 0.20, without finality, and if its block was pruned.
    """

    time: int
    id: str
    chain: str
    series: str = FIRST_SERIES
    height: int | None = None
    key: str | None = None
    final: int | None = None
    final_hash: str | None = None
    gives_up: tuple[str, ...] = ()
    last_transaction: TransactionBlock | None = None

    @property
    def mark(self) -> str:
        """The name under which it is given up.

        A retired server's timer repeats the mark with its blocks. A restore of those blocks gives them a new one.
        """
        return sha256(f"{self.key} {self.series} {self.final_hash or self.id}".encode()).hexdigest()[:_MARK_DIGITS]


class Listing(NamedTuple):
    """The snapshots of all chains, oldest first, and the ids of those that exist but could not be read."""

    snapshots: list[Snapshot]
    unreadable: list[str]


def full_address(text: str) -> str:
    """Return a repository's address, with a local folder as an absolute path. Raises ConfigError."""
    if re.match(r"\w+:", text := text.strip()):
        return text
    if not text or ":" in text.partition("/")[0]:
        raise ConfigError(f"repository {text!r}: accepted: an address of restic, such as sftp:USER@HOST:FOLDER")
    return os.path.abspath(os.path.expanduser(text))


@dataclass(frozen=True)
class Repository:
    """A repository, with the `variables` that its storage needs. Methods that run restic raise StoreRefused."""

    address: str = field(repr=False)
    password: str = field(repr=False)
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)

    @classmethod
    def of(cls, folder: Path) -> Self | None:
        """Read the repository of a node's folder; None if it has none. Raises ConfigError."""
        if not (folder / FILE).exists():
            return None
        match {"variables": {}} | read_toml(folder / FILE):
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
                raise StoreRefused(f"{unopened}; it exists, so set RESTIC_PASSWORD or name a new one") from None
            self._run("init")

    def upload(self, folder: Path, content: Snapshot) -> Snapshot:
        """Store the files of `folder` with the tags of `content`, and return that with its id."""
        tags = [f"--tag={tag}" for tag in _tags_of(content)]
        # Without --force, restic seeks a parent among all snapshots, and fails if any of them is damaged.
        done = self._execute("backup", "--json", "--force", *tags, ".", cwd=folder)
        found = re.search(rf'"snapshot_id": ?"(\w{{{_SHORT_ID}}})', done.stdout)
        if found is None:
            raise self._failure("backup", done)
        made = content._replace(id=found[1])
        if done.returncode == _INCOMPLETE:
            with suppress(StoreRefused):
                self.forget([made])
        if done.returncode:
            raise self._failure("backup", done)
        return made

    def forget(self, snapshots: Sequence[Snapshot]) -> None:
        """Delete these snapshots, and free their space."""
        if snapshots:
            self._run("forget", "--prune", *(one.id for one in snapshots))

    def listing(self, seconds: int | None = None) -> Listing:
        """List the snapshots. Once the storage has answered, wait for at most so many `seconds` to read them."""
        # Reading takes no lock, which a lost server may hold.
        files = set(self._run("list", "snapshots", "--no-lock", seconds=_CONTACT_SECONDS).split())
        # restic leaves out a snapshot that it cannot read, without failing.
        read = json.loads(self._run("snapshots", "--json", "--no-lock", seconds=seconds)) or []
        dated = [(datetime.fromisoformat(one["time"]), one) for one in read]
        found = [_snapshot(date, one["id"], one.get("tags") or ()) for date, one in sorted(dated, key=itemgetter(0))]
        unreadable = sorted(name[:_SHORT_ID] for name in files - {one["id"] for one in read})
        return Listing([one for one in found if one.chain], unreadable)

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
        try:
            done = self._execute(*arguments, output=output, seconds=seconds)
        except subprocess.TimeoutExpired as late:
            # Even in text mode, the output before a timeout comes as bytes, except on Windows.
            errors = late.stderr.decode(errors="replace") if isinstance(late.stderr, bytes) else late.stderr or ""
            last = _reason(errors.strip().rpartition("\n")[2])
            cause = f"; restic says: {last}" if last else ""
            advice = "check the address, the network and the storage's server"
            raise _NoAnswer(f"repository {self.name}: no answer within {seconds} s{cause}; {advice}") from None
        if done.returncode or _NOT_LISTED in done.stderr:
            raise self._failure(arguments[0], done)
        return done.stdout or ""

    def _failure(self, verb: str, done: subprocess.CompletedProcess[str]) -> StoreRefused:
        reason = _reason(done.stderr) or done.returncode
        if "already locked" in done.stderr:  # restic's own text advises `unlock`, which can remove a live lock
            reason = _LOCKED
        return StoreRefused(f"repository {self.name}: restic {verb} failed: {reason}")

    def _execute(
        self, *arguments: str, cwd: Path | None = None, output: int = subprocess.PIPE, seconds: int | None = None
    ) -> subprocess.CompletedProcess[str]:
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


def _tags_of(one: Snapshot) -> list[str]:
    tags = [_CHAIN + one.chain, _SERIES + one.series + _SERIES_END, f"{_HEIGHT}{one.height}", f"{_KEY}{one.key}"]
    if one.final is not None:
        tags.append(f"{_FINAL}{one.final}-{one.final_hash}")
    if last := one.last_transaction:
        tags.append(f"{_LAST_TRANSACTION}{last.number}-{last.hash}-{last.time}")
    return tags + [_GIVES_UP + mark for mark in one.gives_up]


def _snapshot(date: datetime, name: str, tags: Sequence[str]) -> Snapshot:
    final, _, final_hash = _tagged(tags, _FINAL).partition("-")
    return Snapshot(
        time=int(date.timestamp()),
        id=name[:_SHORT_ID],
        chain=_tagged(tags, _CHAIN),
        series=_tagged(tags, _SERIES).removesuffix(_SERIES_END) or FIRST_SERIES,
        height=_number(_tagged(tags, _HEIGHT)),
        key=_tagged(tags, _KEY) or None,
        final=_number(final),
        final_hash=final_hash or None,
        gives_up=tuple(tag.removeprefix(_GIVES_UP) for tag in tags if tag.startswith(_GIVES_UP)),
        last_transaction=_transaction_block(_tagged(tags, _LAST_TRANSACTION)),
    )


def _transaction_block(text: str) -> TransactionBlock | None:
    found = re.fullmatch(r"([0-9]{1,18})-([0-9a-f]{64})-([0-9]{1,11})", text)
    return TransactionBlock(int(found[1]), found[2], int(found[3])) if found else None


def _number(text: str) -> int | None:
    """Return a block's number; None for other text, which any machine can have put into a tag."""
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else None


def _tagged(tags: Sequence[str], prefix: str) -> str:
    return next((tag.removeprefix(prefix) for tag in tags if tag.startswith(prefix)), "")


def _reason(errors: str) -> str:
    """Return the end of restic's error output in one line, without a password."""
    text = "\n".join(map(_message_in, errors.splitlines()))
    # Go's stack traces follow some errors: their lines have no space, or begin with a tab.
    lines = dict.fromkeys(line for line in text.splitlines() if " " in line and line[0] != "\t")
    return _URL_PASSWORD.sub(r"\1***@", "; ".join([*lines][-_REASON_LINES:]))


def _message_in(line: str) -> str:
    """Return the text of a line, which restic 0.18 wraps in JSON if the command has --json."""
    try:
        return str(json.loads(line)["message"])
    except (ValueError, TypeError, KeyError):
        return line
