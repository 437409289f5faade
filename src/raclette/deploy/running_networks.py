"""A registry of this user's running `raclette up` networks, so that commands in other terminals can find them.

Each network writes a JSON file into a private folder, and keeps the file locked while it runs. An unlocked file was
left by a killed process, and does not count.
"""

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.store.files import claim_folder, make_folder, visible
from raclette.store.paths import parse_path
from raclette.store.text_files import read_json
from raclette.system.locks import lock, published

FOLDER = "~/.raclette/running"


class RunningNetwork(NamedTuple):
    """A network's folder, the RPC URLs of its nodes, the address of its tracker, and all its ports."""

    folder: str
    urls: list[str]
    tracker: str
    ports: list[int]

    @property
    def wallet(self) -> Path:
        """The wallet folder, with the keys of the network's test accounts."""
        return Path(self.folder, "wallet")

    def has(self, url: str) -> bool:
        """Return whether a URL, once normalised by `node_of`, points to one of this network's nodes or web pages."""
        from raclette.wallet.pins import node_of

        return node_of(url) in (*self.urls, *(f"http://127.0.0.1:{port}" for port in self.ports))


@contextmanager
def announced(network: RunningNetwork) -> Iterator[None]:
    """Register the network while the `with` block runs. Do nothing if the home folder cannot be written."""
    with ExitStack() as stack:
        with suppress(OSError, ConfigError):
            folder = parse_path(FOLDER)
            make_folder(folder)
            claim_folder(folder)  # raises if other users control it
            file = folder / f"{os.urandom(8).hex()}.json"
            # `published` writes and locks the file, and deletes it on exit.
            stack.enter_context(published(file, json.dumps(network._asdict()).encode()))
        yield


def running_networks() -> list[RunningNetwork]:
    """Return the networks that run, by folder, and delete the files of those that were killed."""
    try:
        folder = parse_path(FOLDER)
        if files := visible(folder, "*.json"):
            claim_folder(folder)
    except OSError, ConfigError:
        return []
    return sorted(filter(None, map(_read_if_locked, files)))


def _read_if_locked(path: Path) -> RunningNetwork | None:
    """Return the network in a file that is still locked; otherwise delete the stale file and return None."""
    with suppress(OSError, ConfigError, LookupError):
        with path.open("rb") as file:
            try:
                lock(file.fileno(), is_shared=True)
            except BlockingIOError:
                fields = read_json(path)
                return RunningNetwork._make(fields[key] for key in RunningNetwork._fields)
        path.unlink()  # Windows deletes no open file
    return None
