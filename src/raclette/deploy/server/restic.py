"""A repository of the program restic, which transfers, encrypts and thins out a server's backups.

Address and password reach restic by its environment, so they are in no command line.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple, Self

from raclette.deploy.local_network import write_toml
from raclette.live.server_copies import FIRST_SERIES, series_start
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.store.text_files import read_toml

FILE, FORMAT = "repository.toml", 1
# Counts, not ages: one run with a wrong clock then forgets no more than any other.
KEPT = ("--keep-last=12", "--keep-hourly=48", "--keep-daily=60", "--keep-monthly=36")
# Prefixes of a snapshot's tags. Release 0.18 takes every tag with the first for a chain. It thins out only among
# snapshots with equal tags, so a server that returns with it cannot displace those of another series.
_TAG, _SERIES, _HEIGHT = "raclette-", "series-", "height-"
_SHORT_ID = 8
# All that a service's restic inherits. A login's other variables, such as its SSH agent, would hide a failure.
_INHERITED = ("PATH", "HOME", "TMPDIR")
_URL_PASSWORD = re.compile(r"(://[^/:@\s]*:)[^/\s]*@")
_REASON_LINES = 4


class Snapshot(NamedTuple):
    """A complete copy in a repository: its `time` in seconds since 1970, its short id, and its chain's fingerprint.

    Each restore begins a new `series`. Release 0.18 noted no `height`.
    """

    time: int
    id: str
    chain: str
    series: str = FIRST_SERIES
    height: int | None = None


def rivals(snapshots: Sequence[Snapshot], own: Snapshot) -> list[Snapshot]:
    """Return the snapshots that other series of its chain have got since the series of `own` began."""
    same_chain = [one for one in snapshots if one.chain == own.chain]
    # Thinning removes a series' first snapshots, and the clock may have been ahead at its restore.
    start = min(series_start(own.series), *(one.time for one in same_chain if one.series == own.series))
    return [one for one in same_chain if one.series != own.series and one.time > start]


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
            self._run("cat", "config", "--no-lock")
        except StoreRefused as unopened:
            if "wrong password" in str(unopened):
                raise StoreRefused(f"{unopened}; it exists, so set RESTIC_PASSWORD or name a new one") from None
            self._run("init")

    def upload(self, folder: Path, chain: str, series: str = FIRST_SERIES, height: int | None = None) -> None:
        """Store the files of `folder` as a snapshot of this chain."""
        tags = [_TAG + chain, _SERIES + series, *([] if height is None else [f"{_HEIGHT}{height}"])]
        self._run("unlock")  # only stale locks
        self._run("backup", *(f"--tag={tag}" for tag in tags), ".", cwd=folder)

    def thin_out(self, chain: str, series: str = FIRST_SERIES) -> None:
        """Forget the snapshots with this series' tag beyond `KEPT`, and free their space. Other snapshots stay."""
        self._run("forget", f"--tag={_TAG}{chain},{_SERIES}{series}", "--group-by=", *KEPT, "--prune")

    def snapshots(self) -> list[Snapshot]:
        """Return the snapshots of all chains, oldest first. Reading takes no lock, which a lost server may hold."""
        listed = json.loads(self._run("snapshots", "--json", "--no-lock")) or []
        found = []
        for time, one in sorted(((datetime.fromisoformat(one["time"]), one) for one in listed), key=itemgetter(0)):
            chain, series, height = (_tagged(one.get("tags") or (), prefix) for prefix in (_TAG, _SERIES, _HEIGHT))
            if chain:
                number = int(height) if height.isdecimal() else None
                found.append(
                    Snapshot(int(time.timestamp()), one["id"][:_SHORT_ID], chain, series or FIRST_SERIES, number)
                )
        return found

    def read_back(self, snapshot: Snapshot) -> None:
        """Fetch and verify every byte of a snapshot as a new machine would, without storing it."""
        self._run("dump", "--no-cache", "--no-lock", snapshot.id, "/", output=subprocess.DEVNULL)

    def download(self, snapshot: Snapshot, folder: Path) -> None:
        """Write a snapshot's files into `folder`, and verify them."""
        self._run("restore", snapshot.id, "--no-lock", "--verify", f"--target={folder.resolve()}")

    def _run(self, *arguments: str, cwd: Path | None = None, output: int = subprocess.PIPE) -> str:
        if (program := shutil.which("restic")) is None:
            raise ConfigError("the program restic is missing; install it: sudo apt install restic")
        inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        done = subprocess.run(
            [program, "--quiet", *arguments],
            cwd=cwd,
            env={**inherited, **self.variables, "RESTIC_REPOSITORY": self.address, "RESTIC_PASSWORD": self.password},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            check=False,
            # Without a terminal, as in the service, SSH fails instead of asking for a password.
            start_new_session=True,
        )
        if done.returncode:
            reason = _reason(done.stderr) or done.returncode
            raise StoreRefused(f"repository {self.name}: restic {arguments[0]} failed: {reason}")
        return done.stdout or ""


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
