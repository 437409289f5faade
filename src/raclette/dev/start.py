"""Startup of a development chain: new, from a state file, from its data folder, or as a fork.

A development chain is a one-process chain for testing contracts. `raclette dev` and `raclette.testing` call `start`,
which uses the first source that applies: the data folder, an existing `state` file, the `init` file, or a new genesis.

With any source, the chain may be a *fork*: it continues a remote node's chain after the *fork block*, which its genesis
records. Its `Origin` fetches remote state on demand and caches it in `cache_file`. Where that is None, it uses a file
that all forks of that block share. `Origin.run_fetching(work)` calls `work` again after each fetch of missing state, so
`work` must be safe to repeat. Startup disconnects the origin, because its next fetch may run in another event loop.
"""

import json
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from raclette.chain.genesis import Genesis
from raclette.deploy.foreign_state import unpack
from raclette.dev.chain import DevChain
from raclette.dev.fork.fork_block import fork_block_of
from raclette.dev.fork.genesis import create_fork
from raclette.dev.fork.node import ForkClient
from raclette.dev.fork.remote_state import Origin
from raclette.dev.plan import PROTOCOL, Plan, keys_of, make_genesis
from raclette.dev.state_files import Saved, read, restore
from raclette.primitives.errors import ConfigError
from raclette.store.contract import Store
from raclette.store.files import create_file, make_folder
from raclette.store.text_files import read_bytes, read_text

# Files and folders that reveal a database of LevelDB or RocksDB (Ganache), LMDB, MDBX (Reth, Erigon), geth or
# Nethermind. Raclette's own database is in the subfolder `db`.
_OTHER_DATABASES = ("CURRENT", "LOCK", "data.mdb", "mdbx.dat", "chaindata", "geth", "nethermind_db", "db/mdbx.dat")
Warn = Callable[[str], None]


class StartOptions(NamedTuple):
    """What chain to start, and where its data is kept.

    Attributes:
        plan: The settings of a new genesis: test accounts, chain id, hard fork and so on.
        is_chosen: Whether the user set any field of `plan`. Only then must a chain in `folder` match the plan.
        folder: Stores the whole chain, with its blocks. None keeps the chain in memory.
        state: A state file, which has accounts but no blocks. It is read if it exists; the caller writes it at exit.
        init: A state file that is only read, so it may come from another program.
        url: The node to fork.
        block: The fork block: a number, a tag, or None for the latest.
    """

    plan: Plan = Plan()
    is_chosen: bool = False
    folder: Path | None = None
    state: Path | None = None
    init: Path | None = None
    url: str | None = None
    block: int | str | None = None


async def start(options: StartOptions, warn: Warn = lambda line: None) -> DevChain:
    """Open the chain; `warn` gets fork errors. Raises ConfigError, ForkError, StoreRefused, StoreDamaged."""
    if options.folder is not None:
        return await _in_folder(options, options.folder, warn)
    file = options.state if options.state is not None and options.state.exists() else options.init
    if file is not None:
        data = read_bytes(file)
        try:
            saved = read(unpack(data))  # `unpack` undoes gzip and hex encoding
            if file == options.state and not saved.is_own:
                raise ConfigError(
                    "another program wrote this file, and --state would overwrite that program's data; "
                    f"use --init {file} to read it, and give --state a new file"
                )
            return await _from_state(options, saved, warn)
        except ConfigError as error:
            raise ConfigError(f"{file}: {error}") from None
    if options.state is not None and not options.state.absolute().parent.is_dir():
        raise ConfigError(f"{options.state}: there is no folder {options.state.parent}")
    genesis, origin = await _new_genesis(options, cache_file=None, warn=warn)
    return DevChain(genesis, origin=origin)


async def _new_genesis(options: StartOptions, cache_file: Path | None, warn: Warn) -> tuple[Genesis, Origin | None]:
    """Return a new chain's genesis, and its origin if it is a fork. `cache_file` replaces the shared cache."""
    if options.url is None:
        if options.block is not None:
            raise ConfigError("--fork-block needs --fork URL")
        return make_genesis(options.plan), None
    if options.plan.timestamp is not None:
        raise ConfigError(
            "--timestamp cannot be used with --fork, which keeps the forked chain's time; use evm_setTime"
        )
    node = ForkClient(options.url, warn)
    try:
        return await create_fork(
            node, "latest" if options.block is None else options.block, options.plan, cache_file, warn
        )
    finally:
        await node.close()


async def _from_state(options: StartOptions, saved: Saved, warn: Warn) -> DevChain:
    """Open a chain in memory with the accounts of a state file."""
    if saved.genesis is not None:  # only a fork's file has a genesis; resume that fork
        dev = DevChain(saved.genesis, origin=await _reopen_origin(options, saved.genesis, cache_file=None, warn=warn))
    elif options.url is None:  # no fork: the accounts go straight into the genesis
        return DevChain(make_genesis(options.plan, saved))
    else:  # a new fork
        genesis, origin = await _new_genesis(options, cache_file=None, warn=warn)
        dev = DevChain(genesis, origin=origin)
    # Both remaining cases are forks. `restore` writes the file's accounts over the remote state.
    if dev.origin is not None:
        await dev.origin.run_fetching(lambda: restore(saved, dev))
        await dev.origin.disconnect()
    return dev


async def _in_folder(options: StartOptions, folder: Path, warn: Warn) -> DevChain:
    """Resume the chain that is stored in `folder`, or create one there."""
    genesis_file, cache_file = folder / "genesis.json", folder / "fork.db"
    if genesis_file.exists():
        genesis = Genesis.from_json(read_text(genesis_file))
        if genesis.protocol != PROTOCOL:
            raise ConfigError(
                f"{folder} has a {genesis.protocol} network, not a development chain; choose another --folder"
            )
        if options.is_chosen and not _plan_matches(options.plan, genesis):
            raise ConfigError(
                f"{folder} has another chain; give `raclette dev` the same options as when that chain was created, or "
                "only --folder"
            )
        origin = await _reopen_origin(options, genesis, cache_file, warn)
    else:
        if other := next((name for name in _OTHER_DATABASES if (folder / name).exists()), ""):
            raise ConfigError(f"{folder} has the database of another program ({other}); name another --folder")
        make_folder(folder)
        genesis, origin = await _new_genesis(options, cache_file, warn)
        create_file(genesis_file, json.dumps(genesis.to_json(), indent=1).encode())
    if origin is None:
        return _open(genesis, folder, origin=None)
    # Opening re-executes the last stored blocks, which may need remote state that the cache has lost.
    dev = await origin.run_fetching(lambda: _open(genesis, folder, origin))
    await origin.disconnect()
    return dev


def _open(genesis: Genesis, folder: Path, origin: Origin | None) -> DevChain:
    """Open the chain on the folder's database, and close the database again if that fails."""
    from raclette.store.database import open_store  # a chain in memory needs no RocksDB

    with ExitStack() as opened:

        def open_database(genesis_hash: bytes) -> Store:
            store = open_store(folder / "db", genesis.chain_id, genesis_hash)
            opened.callback(store.close)
            return store

        # `DevChain` calls `open_database` once it knows the hash of the genesis block.
        dev = DevChain(genesis, open_database, origin=origin)
        opened.pop_all()  # success: the database stays open
        return dev


def _plan_matches(plan: Plan, genesis: Genesis) -> bool:
    """Return whether the plan describes the stored genesis.

    For an ordinary chain the genesis is rebuilt and compared. If the plan has no timestamp or hard fork, the stored
    ones are used, since their defaults (now, the newest) change. A fork takes values from the remote chain, so only its
    test accounts' addresses, code size limit and chain id are compared.
    """
    fork_block = fork_block_of(genesis)
    timestamp = genesis.timestamp if plan.timestamp is None else plan.timestamp
    if fork_block is None:
        hardfork = plan.hardfork or genesis.ledger_parameters.get("fork")
        planned = make_genesis(replace(plan, timestamp=timestamp, hardfork=hardfork))
        return _with_test_accounts_only(planned) == _with_test_accounts_only(genesis)
    planned = make_genesis(replace(plan, chain_id=plan.chain_id or fork_block.chain_id))
    same_accounts = [key.address for key in keys_of(planned)] == [key.address for key in keys_of(genesis)]
    same_code_limit = plan.code_size_limit in (None, genesis.ledger_parameters.get("codeSizeLimit"))
    return same_accounts and same_code_limit and planned.chain_id == genesis.chain_id


def _with_test_accounts_only(genesis: Genesis) -> Genesis:
    """Return the genesis without predeployed contracts, which may change between versions."""
    test_accounts = {address: entry for address, entry in genesis.alloc.items() if "privateKey" in entry}
    return replace(genesis, alloc=test_accounts)


async def _reopen_origin(options: StartOptions, genesis: Genesis, cache_file: Path | None, warn: Warn) -> Origin | None:
    """Reopen the origin of a stored fork; None if the chain is not a fork. Without a URL, it has only its cache."""
    fork_block = fork_block_of(genesis)
    if fork_block is None:
        if options.url is not None:
            raise ConfigError("the stored chain is not a fork: --fork is for new chains; remove --fork")
        return None
    if options.block not in (None, fork_block.number):
        raise ConfigError(
            f"the stored chain continues {fork_block.description}, not {options.block} as you asked, "
            "and an existing fork cannot move to another block; remove --fork-block"
        )
    from raclette.dev.fork.disk_cache import DiskCache, shared_file

    cache_file = cache_file or shared_file(fork_block.chain_id, fork_block.number, fork_block.hash)
    origin = Origin(
        fork_block, DiskCache(cache_file, warn), ForkClient(options.url, warn) if options.url else None, warn
    )
    if options.url is not None:
        await origin.check()  # raises unless the node has the same chain id and fork block
        await origin.disconnect()
    return origin
