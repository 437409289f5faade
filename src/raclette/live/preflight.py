"""`raclette node --check`: the first part of the start itself, on a disk that stays unchanged."""

import errno
import os
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path

from raclette.live.addresses import host_and_port
from raclette.live.config import NodeConfigFile
from raclette.live.database_swap import COMPLETE
from raclette.live.disk import Disk
from raclette.live.keyfile import load_key
from raclette.live.process import PreparedProcess, addresses_of, prepare_process
from raclette.primitives.errors import ConfigError
from raclette.store.batched_store import UnsavedStore
from raclette.store.contract import Store
from raclette.store.failures import refused_opening
from raclette.store.memory import MemoryStore
from raclette.store.recovery import check_current
from raclette.store.rocks import RocksStore
from raclette.store.tables import StoreOptions
from raclette.system.files import is_mounted_read_only
from raclette.system.locks import lock_holder, process_called
from raclette.system.loop import run_loop

Preparation = Callable[[NodeConfigFile, Disk], AbstractAsyncContextManager[PreparedProcess]]
_WITH_CLIENTS: Preparation = partial(prepare_process, serves_clients=True)


class UnchangedDisk(Disk):
    """A disk whose database is read beside a running node, and written in memory. What is missing is not made."""

    is_written = False

    def __init__(self, data_dir: Path) -> None:
        self.holder = lock_holder(data_dir / "db")

    def database(self, data_dir: Path) -> Path:
        database = data_dir / "db"
        joined = database.resolve().with_name(COMPLETE)
        return joined if not database.exists() and joined.exists() else database

    def make_folder(self, path: Path) -> None:
        _check_makeable(path)

    def open(self, database: Path, options: StoreOptions) -> Store:
        lock = database / "LOCK"
        try:
            _check_makeable(database / "any new file")
            if lock.exists():
                _check_writable(lock)
            check_current(database)
        except OSError as error:
            raise refused_opening(database, error) from error
        if not (database / "CURRENT").exists():
            return MemoryStore()
        return UnsavedStore(RocksStore(database, read_only=True, options=options))

    def node_key(self, path: Path) -> bytes:
        try:
            return load_key(path)
        except FileNotFoundError:
            pass
        try:
            _check_makeable(path)
        except OSError as error:
            raise ConfigError(f"key file {path}: cannot be made: {error.strerror}") from error
        return os.urandom(32)


def _check_makeable(path: Path) -> None:
    """Raise the OSError that making `path` and its missing parents would."""
    missing = [place for place in (path, *path.parents) if not place.exists()]
    if not missing:
        return
    if missing[-1].is_symlink():
        raise _error(errno.EEXIST)
    if not missing[-1].parent.is_dir():
        raise _error(errno.ENOTDIR)
    _check_writable(missing[-1].parent)


def _check_writable(path: Path) -> None:
    if not os.access(path, os.W_OK):
        raise _error(errno.EROFS if is_mounted_read_only(path) else errno.EACCES)


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


def check_settings(settings: NodeConfigFile, prepare: Preparation = _WITH_CLIENTS) -> dict[str, str]:
    """Prepare a node as its start does, and return what it would run as. Raises what the start would."""
    return run_loop(_describe(settings, prepare))


async def _describe(settings: NodeConfigFile, prepare: Preparation) -> dict[str, str]:
    disk = UnchangedDisk(settings.node.data_dir)
    async with prepare(settings, disk) as prepared:
        process = prepared.process
        genesis = process.node.config.genesis
        new_key = f"gets a new key at the start: there is none in {settings.key_path}"
        found = {
            "chain": f"{genesis.chain_id}: {genesis.protocol}, ledger {genesis.ledger}",
            "fingerprint": f"0x{process.genesis_hash.hex()}",
            "node": process.node.node_id.hex() if settings.key_path.exists() else new_key,
        }
    if disk.holder:  # the script `start` looks for the words "as process"
        return found | {"runs": f"as {process_called(disk.holder)}; ports in use are taken to be its own"}
    return found | {key: host_and_port(*place) for key, place in addresses_of(settings, serves_clients=True).items()}
