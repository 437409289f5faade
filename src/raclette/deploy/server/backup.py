"""A server's backup: one folder with all that its node needs on another machine, and its upload to a repository."""

import socket
import subprocess
import time
from contextlib import AbstractContextManager, closing, suppress
from pathlib import Path

from raclette.chain.archive import HEAD_KEY
from raclette.deploy.server.backup_service import COPY_SETTINGS
from raclette.deploy.server.restic import Repository, Snapshot, rivals
from raclette.live.addresses import parse_host_port
from raclette.live.backup import write_backup
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.folder_metadata import CHAIN_FILE, last_backup
from raclette.live.replaced_backups import NotContinued, refuse_empty_chain
from raclette.live.server_copies import Copies, read_copies, series_of, write_copies
from raclette.node.consensus.lost_record import WAIVED_KEY
from raclette.primitives.errors import ConfigError, RacletteError, StoreRefused
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.files import make_folder, move_file
from raclette.store.locks import folder_locked, lock_holder

FOLDER, DATA, KEY = "backup", "data", "node.key"
_DAY_SECONDS = 24 * 60 * 60
_CONNECT_SECONDS = 5


def server_settings(folder: Path) -> NodeConfigFile:
    """Read the settings of a node whose files all lie in its folder. Raises ConfigError."""
    settings = load_config(NodeConfigFile, folder / "node.toml")
    places = {DATA: settings.node.data_dir, f"{DATA}/{KEY}": settings.key_path, "genesis.json": settings.node.genesis}
    for usual, path in places.items():
        if path.resolve() != (folder / usual).resolve():
            raise ConfigError(f"{path}: expected at {folder / usual}; for other places, use `raclette db backup`")
    return settings


def refuse_other_node(folder: Path) -> None:
    """Raise StoreRefused if a process answers this node's clients, while none has its database open."""
    settings, database = server_settings(folder), folder / DATA / "db"
    if lock_holder(database) is not None:
        return
    # The pages' ports decide where there are any, since a trial of another chain may have the usual RPC port.
    rpc = [settings.rpc.listen] if settings.rpc.enabled else []
    for address in settings.wallet_page.listen or rpc:
        if _answers(address) and lock_holder(database) is None:  # the node may have started meanwhile
            raise StoreRefused(
                f"a node that does not use this folder's database is running at {address}. Stop it, and repeat the "
                f"command: systemctl --user stop {settings.node.name}"
            )


def _answers(address: str) -> bool:
    """Return whether a process of this machine listens there. A copy's settings may name another machine."""
    host, port = parse_host_port(address)
    try:
        socket.create_connection((host, port), _CONNECT_SECONDS, source_address=(host, 0)).close()
    except OSError:
        return False
    return True


def backup_lock(folder: Path) -> AbstractContextManager[None]:
    """Return the lock that excludes other backups of a node. Raises ConfigError, StoreRefused."""
    server_settings(folder)
    make_folder(folder / FOLDER / DATA)
    return folder_locked(folder / FOLDER, "another backup is running; repeat the command when it has ended")


def back_up(folder: Path, new_repository: Repository | None = None) -> Copies:
    """Renew the copy of a node, which may run, upload it, and record the result. Raises ConfigError, StoreRefused.

    The caller holds `backup_lock`. A `new_repository` replaces the folder's own.
    """
    copies, now = read_copies(folder / DATA) or Copies(), int(time.time())
    try:
        if new_repository is not None:
            new_repository.save(folder)
            copies = Copies(copies.local)
        repository = Repository.of(folder)
        copies = copies._replace(has_repository=repository is not None, problem="")
        refuse_other_node(folder)
        chain, height = _copy_chain(folder, now)
        _copy_files(folder)
        copies = copies._replace(local=now)
        if repository is not None:
            series = series_of(folder / DATA / "db")
            made, rival = _upload(repository, folder / FOLDER, chain, series, height)
            copies = copies._replace(rival=rival)
            # After a failure, every backup tries again: nothing counts or is thinned out until one can be read.
            if abs(now - copies.read_back) >= _DAY_SECONDS:
                _read_back(repository, made)
                copies = copies._replace(read_back=now)
            # The first day thins out nothing: after a restore, the lost server's lock may remain.
            copies = copies._replace(uploaded=now, thinned=copies.thinned or now)
            if abs(now - copies.thinned) >= _DAY_SECONDS:
                repository.thin_out(chain, series)
                copies = copies._replace(thinned=now)
    except (RacletteError, OSError) as error:
        with suppress(OSError):  # the disk may be full
            write_copies(folder / DATA, copies._replace(problem=str(error)))
        raise
    write_copies(folder / DATA, copies)
    return copies


def _upload(repository: Repository, copy: Path, chain: str, series: str, height: int) -> tuple[Snapshot, int]:
    """Upload a copy. Return its snapshot, and the time of the last one of an overlapping series, or 0."""
    repository.upload(copy, chain, series, height)
    snapshots = repository.snapshots()
    own = [one for one in snapshots if (one.chain, one.series, one.height) == (chain, series, height)]
    if not own:
        raise StoreRefused(f"repository {repository.name}: does not list the backup that it has just accepted")
    return own[-1], max((one.time for one in rivals(snapshots, own[-1])), default=0)


def _read_back(repository: Repository, snapshot: Snapshot) -> None:
    try:
        repository.read_back(snapshot)
    except StoreRefused as error:
        raise StoreRefused(
            f"backup {snapshot.id} cannot be read back: {error}. If that persists, the repository is damaged, and "
            "later backups share the damage; name a new one: raclette node backup FOLDER --repository ADDRESS"
        ) from error


def _copy_chain(folder: Path, now: int) -> tuple[str, int]:
    """Write the chain's file, and return the chain's fingerprint and height."""
    database, file = folder / DATA / "db", folder / FOLDER / CHAIN_FILE
    store, identity = open_existing(database)
    with closing(store):
        if store.get(Table.META, HEAD_KEY) == identity.genesis_hash:
            refuse_empty_chain(folder / DATA, identity.genesis_hash)
        is_rolled_back = store.get(Table.META, WAIVED_KEY) is not None and not last_backup(database)
    try:
        manifest = write_backup(database, file, lambda done, total: None)
    except NotContinued:
        if not is_rolled_back:
            raise
        # The operator has given up that file's later blocks with `db sign-again`. It stays as their record.
        move_file(file, file.with_name(f"{CHAIN_FILE}.abandoned-{now}"), replaces=False)
        manifest = write_backup(database, file, lambda done, total: None)
    return identity.genesis_hash.hex(), manifest["head"]


def _copy_files(folder: Path) -> None:
    """Copy settings, scripts, the node's key, its note of having run, and the founder's encrypted keystore."""
    for part in (folder / FOLDER).glob(".*.part"):  # of a backup that was killed
        part.unlink()
    done = subprocess.run(["sh", "-c", COPY_SETTINGS], cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise StoreRefused(f"{folder}: its settings were not copied: {done.stderr.strip()}")
