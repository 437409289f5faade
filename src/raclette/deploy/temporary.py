"""The temporary folder in which `raclette up` runs a network if it has no `--folder`."""

import shutil
import tempfile
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from raclette.deploy.kept_network import has_secret_election
from raclette.primitives.errors import ConfigError
from raclette.store.files import make_folder
from raclette.store.paths import parse_path
from raclette.system.files import delete_folder, rename
from raclette.system.shell import quote
from raclette.wallet.folder import TEMPORARY_PREFIX, Wallet, keystores_in

# Destination of folders that hold the user's keys.
KEPT = "~/.raclette/networks"


class TemporaryNetwork:
    """Context manager that creates a network's folder, and deletes it on exit unless the user would lose something.

    `known` has the addresses of the built-in test accounts. The folder is preserved if its wallet has any other key, or
    if its chain holds an election with secret ballots. It then moves to KEPT, or stays in place if that fails. After
    the exit, `kept` is its path (None if it was deleted), and `own_keys` lists the user's key files.
    """

    def __init__(self, known: Iterable[bytes]) -> None:
        self._known = frozenset(known)
        self.kept: Path | None = None
        self.own_keys: list[Path] = []

    def __enter__(self) -> TemporaryNetwork:
        self.folder = Path(tempfile.mkdtemp(prefix=TEMPORARY_PREFIX)).resolve()
        return self

    def __exit__(self, *_: object) -> None:
        self.own_keys = find_own_keys(self.folder / "wallet", self._known)
        if self.own_keys or has_secret_election(self.folder):
            self.kept = _preserve(self.folder)
        else:
            delete_folder(self.folder)

    @property
    def said(self) -> str:
        """A message on whether the folder was deleted or kept."""
        if self.kept is None:
            return "its chain and its wallet are deleted; --folder NAME keeps them"
        names = ", ".join(path.stem for path in self.own_keys)
        cause = f"the wallet has keys that you made ({names})" if names else "the chain has a secret election"
        return f"kept, since {cause}: raclette up --folder {quote(str(self.kept))}"


def find_own_keys(wallet: Path, known: Collection[bytes]) -> list[Path]:
    """Return the keystores of accounts that are not `known`, and unreadable files that look like keystores."""
    if not wallet.is_dir():
        return []
    addresses = {account.path: account.address for account in Wallet(wallet).accounts()}
    return [path for path in keystores_in(wallet) if addresses.get(path) not in known]


def _preserve(folder: Path) -> Path:
    """Move the folder to KEPT if possible; return its path."""
    with suppress(OSError, ConfigError):
        parent = parse_path(KEPT)
        make_folder(parent)
        target = parent / folder.name.removeprefix(TEMPORARY_PREFIX)
        try:
            rename(folder, target)
        except OSError:  # it is on another drive, or Windows has one of its files open
            shutil.copytree(folder, target, symlinks=True)
            shutil.rmtree(folder, ignore_errors=True)  # leftovers do not matter, since the copy is complete
        return target
    return folder
