"""A server's backup: one folder with all that its node needs on another machine, and its upload to a repository."""

import shutil
import time
from contextlib import closing, suppress
from pathlib import Path

from raclette.chain.archive import HEAD_KEY
from raclette.deploy.restic import Repository
from raclette.live import folder_metadata
from raclette.live.backup import explained, write_backup
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.folder_metadata import CHAIN_FILE, OWNER_FILE, last_backup
from raclette.live.replaced_backups import NotContinued, refuse_empty_chain
from raclette.live.server_copies import Copies, read_copies, write_copies
from raclette.node.consensus.lost_record import WAIVED_KEY
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.files import make_folder, move_file, write_file
from raclette.store.locks import folder_locked

FOLDER, DATA, KEY = "backup", "data", "node.key"
_THINNING_SECONDS = 24 * 60 * 60


def server_settings(folder: Path) -> NodeConfigFile:
    """Read the settings of a node whose files all lie in its folder. Raises ConfigError."""
    settings = load_config(NodeConfigFile, folder / "node.toml")
    places = {DATA: settings.node.data_dir, f"{DATA}/{KEY}": settings.key_path, "genesis.json": settings.node.genesis}
    for usual, path in places.items():
        if path.resolve() != (folder / usual).resolve():
            raise ConfigError(f"{path}: expected at {folder / usual}; for other places, use `raclette db backup`")
    return settings


def back_up(folder: Path, new_repository: Repository | None = None) -> Copies:
    """Renew the copy of a node, which may run, upload it, and record the result. Raises ConfigError, StoreRefused.

    A `new_repository` replaces the folder's own.
    """
    server_settings(folder)
    make_folder(folder / FOLDER / DATA)
    with folder_locked(folder / FOLDER, "another backup is running; repeat the command when it has ended"):
        copies, now = read_copies(folder / DATA) or Copies(), int(time.time())
        try:
            if new_repository is not None:
                new_repository.save(folder)
                copies = Copies(copies.local)
            repository = Repository.of(folder)
            copies = copies._replace(has_repository=repository is not None, problem="")
            chain = _copy_chain(folder, now)
            with explained(folder / FOLDER):
                _copy_files(folder)
            copies = copies._replace(local=now)
            if repository is not None:
                repository.upload(folder / FOLDER, chain)
                copies = copies._replace(uploaded=now)
                if abs(now - copies.thinned) >= _THINNING_SECONDS:
                    repository.thin_out(chain)
                    copies = copies._replace(thinned=now)
        except (RacletteError, OSError) as error:
            with suppress(OSError):  # the disk may be full
                write_copies(folder / DATA, copies._replace(problem=str(error)))
            raise
        write_copies(folder / DATA, copies)
    return copies


def _copy_chain(folder: Path, now: int) -> str:
    """Write the chain's file, and return the chain's fingerprint."""
    database, file = folder / DATA / "db", folder / FOLDER / CHAIN_FILE
    store, identity = open_existing(database)
    with closing(store):
        if store.get(Table.META, HEAD_KEY) == identity.genesis_hash:
            refuse_empty_chain(folder / DATA, identity.genesis_hash)
        is_rolled_back = store.get(Table.META, WAIVED_KEY) is not None and not last_backup(database)
    try:
        write_backup(database, file, lambda done, total: None)
    except NotContinued:
        if not is_rolled_back:
            raise
        # The operator has given up that file's later blocks with `db sign-again`. It stays as their record.
        move_file(file, file.with_name(f"{CHAIN_FILE}.abandoned-{now}"), replaces=False)
        write_backup(database, file, lambda done, total: None)
    return identity.genesis_hash.hex()


def _copy_files(folder: Path) -> None:
    """Copy settings, scripts, the node's key, its note of having run, and the founder's encrypted keystore."""
    copy = folder / FOLDER
    for part in copy.glob(".*.part"):  # of a backup that was killed
        part.unlink()
    for path in folder.iterdir():
        if path.name not in (DATA, FOLDER) and not path.name.startswith((CHAIN_FILE, ".")):
            _copy(path, copy)
    _copy(folder.resolve().parent / "wallet" / OWNER_FILE, copy)
    for name in (KEY, folder_metadata.FILE, "resets"):
        _copy(folder / DATA / name, copy / DATA)


def _copy(path: Path, into: Path) -> None:
    if path.is_dir():
        shutil.copytree(path, into / path.name, dirs_exist_ok=True, ignore_dangling_symlinks=True)
    elif path.is_file():
        write_file(into / path.name, path.read_bytes(), 0o600)
