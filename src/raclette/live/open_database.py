"""Opening of a process's database for its genesis file, which is evaluated once and then cached there.

The genesis file defines a chain: its initial accounts (`alloc`), and everything else, here called its *rules*. Block 0
is computed from both, which is slow with millions of accounts. So `open_database` has two paths:

- `_reopen`: if the file's digest matches the cached one, take the rules from the database without parsing the file.
- `_open_from_file`: otherwise compute block 0, check that the database is empty or of this chain, and fill the cache.

The second path handles two special cases:

- By default, the hash of block 0 depends on the *spelling* of accounts: a balance of `100` and one of `"0x64"` give two
  chains. If only that has changed in the file, an existing database continues its chain (`prefer_stored_block`).
- An empty database where a node has run before means that its stored votes, the *voting record*, are lost. It is marked
  (`_mark_if_empty`), and a validator then does not sign, since it could contradict those votes.

A node passes `with_chain=True`. A *tracker* (a directory server of peers) stores no blocks, and passes False.
"""

import gc
import json
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from raclette.chain.archive import GENESIS_KEY, Archive
from raclette.chain.block import Block
from raclette.chain.genesis import SPELLINGS, Genesis, make_genesis_block
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.opening import begin
from raclette.chain.trie.bulk import nodes_of_state, root_of_nodes, root_of_state
from raclette.ledgers import ledger_of
from raclette.live.database_swap import remove_leftovers
from raclette.live.disk import DISK, Disk
from raclette.live.folder_metadata import has_run, is_in_server_backup
from raclette.live.genesis_review import genesis_warnings, refuse_if_misread
from raclette.live.logs import Logger
from raclette.live.transport.contract import ChainIdentity
from raclette.node.consensus.lost_record import RANDOM_BYTES, is_marked, keeps_votes, mark_lost, mark_new
from raclette.primitives.error_collector import ErrorCollector
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import HASH_BYTES, sha256
from raclette.primitives.units import MEBIBYTE
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.store.contract import Batch, Reader, Store, Table
from raclette.store.database import claim_store, read_identity
from raclette.store.tables import BUILT_IN, StoreOptions
from raclette.store.times import format_time

# A key in the table `meta`. Its value is the SHA-256 of the genesis file, followed by the rules in JSON.
FILE_KEY = b"live/genesis-file"
# A key in the table `meta`. Its value is the header of block 0, which a tracker's database has nowhere else.
# The imported GENESIS_KEY is not part of this cache: `begin` writes it when it stores block 0 itself.
FIRST_KEY = b"live/genesis-header"

# From this size on, a genesis file has so many accounts that compiling the hash functions to machine code pays off.
LARGE_BYTES = MEBIBYTE

# A genesis timestamp more than this far in the future causes a warning.
AHEAD_SECONDS = 24 * 60 * 60
# A genesis timestamp from here on (the year 2242) is taken for a mistake, such as milliseconds instead of seconds.
TIMESTAMP_END = 1 << 33
_SECONDS_IN_400_YEARS = 146_097 * 24 * 60 * 60  # one full cycle of leap years

_log = Logger("process")


@dataclass(frozen=True, slots=True)
class OpenDatabase:
    """An open database and its chain. `genesis` has only the rules, with no accounts. The caller closes `store`."""

    store: Store
    genesis: Genesis
    chain: ChainIdentity

    def first_block(self) -> Block:
        """Return block 0 of a node's database. Raises StoreDamaged."""
        return Block(Archive(self.store).need_header(self.chain.genesis_hash))


def open_database(
    file: Path,
    data_dir: Path,
    *,
    with_chain: bool,
    options: StoreOptions = BUILT_IN,
    disk: Disk = DISK,
    may_begin: bool = False,
) -> OpenDatabase:
    """Open or create the database in `data_dir` for this genesis file; `with_chain` also stores block 0.

    Creates nothing if the file is invalid. Raises ConfigError, StoreRefused, StoreDamaged.
    A dry run passes a `disk` that writes nothing (`saves_changes` is False). A node's start sets `may_begin`: a new
    database could then be that of a new chain, so a misread file is refused, and all warnings are given.
    """
    data = _read(file)
    digest = sha256(data)
    database = disk.database(data_dir)  # the database's path; it need not exist yet
    opened = _reopen(database, digest, with_chain, options, disk)
    if opened is None:
        with _without_gc():
            opened = _open_from_file(file, data, digest, database, with_chain, options, disk, may_begin=may_begin)
    elif may_begin and (len(data) < LARGE_BYTES or not disk.saves_changes):  # only a dry run parses a large file again
        with suppress(ConfigError):
            _warn_of(Genesis.from_json(data), of_keys=True)
    # We hold the database's lock, so no command is building a replacement for it (`database_swap`). Delete what a
    # killed command has left: its copy of the voting record becomes outdated as soon as this node votes.
    if disk.saves_changes:
        with suppress(OSError):
            remove_leftovers(data_dir)
    if opened.genesis.timestamp > time.time() + AHEAD_SECONDS:
        why = "no block can have an earlier time; if this machine's clock is right, the genesis file is wrong"
        _log.warning("genesis-ahead", begins=_as_date(opened.genesis.timestamp), why=why)
    return opened


def _open_from_file(
    file: Path,
    data: bytes,
    digest: bytes,
    database: Path,
    with_chain: bool,
    options: StoreOptions,
    disk: Disk,
    *,
    may_begin: bool,
) -> OpenDatabase:
    """Build block 0 from the file's accounts and cache the result in the database.

    The file is validated before anything is created. Then the database is opened, and refused if it belongs to another
    chain. Last, block 0 (if `with_chain` is set) and the cache rows are stored.
    """
    if len(data) >= LARGE_BYTES:
        from raclette.chain.compiled_functions import (
            enable_compiled_functions,  # loads a compiler, which costs more than a small file
        )

        enable_compiled_functions()
    trie_nodes: list[tuple[bytes, bytes]] = []

    def root_of(state: dict[bytes, bytes]) -> bytes:
        """Return the state's Merkle root, and keep the trie's nodes so that storing block 0 need not rebuild them."""
        trie_nodes.extend(nodes_of_state(state))
        return root_of_nodes(trie_nodes)

    genesis, block, state = _validate(file, data, root_of)
    # A chain that already runs with such a timestamp may continue. RocksDB's file CURRENT marks an existing one.
    if genesis.timestamp >= TIMESTAMP_END and not (database / "CURRENT").exists():
        raise ConfigError(
            f"genesis file {file}: timestamp is {genesis.timestamp}, {_as_date(genesis.timestamp)}; give seconds "
            "since 1970, not milliseconds as from JavaScript's Date.now()"
        )
    folder = database.parent
    if may_begin and not (
        (database / "CURRENT").exists() or has_run(folder, block.hash) or is_in_server_backup(folder)
    ):
        with _errors_naming(file):
            refuse_if_misread(genesis)
    _warn_of(genesis, of_keys=may_begin)
    if genesis.unused:  # keys that only other Ethereum clients use
        _log.warning("genesis-unused", keys=", ".join(genesis.unused), why="Raclette ignores these keys")
    _make_directory(database.parent, disk)
    rules = replace(genesis, alloc={})
    store = disk.open(database, options)
    try:
        block = _claim(store, database, rules, block)
        if with_chain:
            _mark_if_empty(store, database, block.hash, genesis.protocol)
            # Store block 0 and its state, unless the database has them.
            begin(Archive(store), block, state, genesis.chain_id, trie_nodes)
        batch = Batch()
        batch.put(Table.META, FILE_KEY, digest + json.dumps(rules.to_json()).encode())
        batch.put(Table.META, FIRST_KEY, block.header.encoded)
        store.write(batch)
    except BaseException:
        store.close()
        raise
    return OpenDatabase(store, rules, ChainIdentity(genesis.chain_id, block.hash))


def _warn_of(genesis: Genesis, *, of_keys: bool) -> None:
    for warning in genesis_warnings(genesis, of_keys=of_keys):
        _log.warning("genesis-doubtful", what=warning)


def _mark_if_empty(store: Store, database: Path, genesis_hash: bytes, protocol: str) -> None:
    """Before block 0 is stored, mark the database as new, or its voting record as lost if a node has run here.

    "New" means that the key has not signed in this folder, although it may have on another machine. A new database
    may sign. An existing mark of either kind is kept.
    """
    if store.get(Table.META, GENESIS_KEY) is None and not is_marked(store):
        # If the folder is part of a server's backup, its node has run elsewhere.
        is_lost = has_run(database.parent, genesis_hash) or is_in_server_backup(database.parent)
        if is_lost and keeps_votes(find_protocol(protocol)):  # nodes that only mine have no voting record
            why = (
                "a node has run in this folder, but its database is missing. A validator that starts without it stops "
                "signing, even if you put the database back later. If it is on a volume, mount that before the start"
            )
            _log.warning("database-missing", path=str(database), why=why)
        mark = mark_lost if is_lost else mark_new
        # The random bytes identify this mark. After a loss, the node signs again once the validators have approved a
        # fresh random code (see `lost_record`).
        mark(store, os.urandom(RANDOM_BYTES))
        store.sync()


def _as_date(timestamp: int) -> str:
    """Format seconds since 1970 as date and time. From TIMESTAMP_END on, give only the year."""
    if timestamp < TIMESTAMP_END:
        return format_time(timestamp, "%Y-%m-%dT%H:%M+00:00")
    return f"the year {1970 + timestamp * 400 // _SECONDS_IN_400_YEARS:,}"


def _validate(
    file: Path, data: bytes, root_of: Callable[[dict[bytes, bytes]], bytes]
) -> tuple[Genesis, Block, dict[bytes, bytes]]:
    """Return the genesis, block 0 and its state. Raises ConfigError with the file's name and all its mistakes."""
    # `examine` parses the file, and `attempt(f, *args)` calls f. Both add errors to `mistakes` instead of raising them.
    # An invalid protocol or ledger (the chain's application) becomes "", and a failed attempt returns None.
    mistakes = ErrorCollector()
    with _errors_naming(file):
        genesis = Genesis.examine(data, mistakes)
        if genesis.protocol:
            mistakes.attempt(_check_protocol, genesis)
        block_and_state = mistakes.attempt(_make_block, genesis, root_of) if genesis.ledger else None
        if block_and_state is None or mistakes:
            raise mistakes.error()
    return genesis, *block_and_state


def _check_protocol(genesis: Genesis) -> None:
    """Raise ConfigError if the consensus protocol does not accept the genesis file's parameters for it."""
    parse_parameters(find_protocol(genesis.protocol).parameters, genesis.protocol_parameters)


def _make_block(genesis: Genesis, root_of: Callable[[dict[bytes, bytes]], bytes]) -> tuple[Block, dict[bytes, bytes]]:
    return make_genesis_block(genesis, ledger_of(genesis), root_of)


def _claim(store: Store, database: Path, rules: Genesis, block: Block) -> Block:
    """Store the chain's identity in an empty database, or check the stored one. Raises StoreRefused if it differs.

    Returns the block 0 to use: `block`, which was computed from the file, or the stored one of another spelling.
    """
    stored = prefer_stored_block(store, rules, block)
    if stored.hash != block.hash:
        _log.warning(
            "genesis-spelled-otherwise",
            why="the genesis file now writes the same accounts differently. This node continues its chain, but new "
            "nodes need the original file to join it",
        )
    claim_store(store, database, rules.chain_id, stored.hash)
    return stored


def prefer_stored_block(store: Reader, genesis: Genesis, block: Block) -> Block:
    """Return the database's block 0 if it differs from `block` only in the spelling of accounts; else `block`."""
    row, encoded = store.get_many(Table.META, [FILE_KEY, FIRST_KEY])
    if row is None or encoded is None:
        return block
    header = Header.decode(encoded)
    # The spelling affects only the header's `mix_hash`, so compare the headers without it. That hash also commits to
    # the rules, which must therefore be compared separately.
    is_same = replace(header, mix_hash=block.header.mix_hash) == block.header
    return (
        Block(header) if is_same and _rules_only(Genesis.from_json(row[HASH_BYTES:])) == _rules_only(genesis) else block
    )


def _rules_only(genesis: Genesis) -> Genesis:
    """Return the genesis without accounts and with the default `spelling` option, for comparisons."""
    return replace(genesis, alloc={}, spelling=SPELLINGS[0])


@contextmanager
def _without_gc() -> Iterator[None]:
    """Disable the cycle collector, which wastes a tenth of the time on millions of accounts."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def _reopen(database: Path, digest: bytes, with_chain: bool, options: StoreOptions, disk: Disk) -> OpenDatabase | None:
    """Open the database if it has cached a genesis file with this digest; otherwise leave it closed and return None."""
    if not (database / "CURRENT").exists():
        return None
    store = disk.open(database, options)
    try:
        row, stored_hash = store.get_many(Table.META, [FILE_KEY, GENESIS_KEY])
        # `stored_hash` is None until block 0 is stored. Such a database suffices only without `with_chain`.
        if row is not None and row[:HASH_BYTES] == digest and (stored_hash is not None or not with_chain):
            identity = read_identity(store, database)
            if identity is not None:
                chain = ChainIdentity(identity.chain_id, identity.genesis_hash)
                return OpenDatabase(store, Genesis.from_json(row[HASH_BYTES:]), chain)
    except BaseException:
        store.close()
        raise
    store.close()
    return None


def read_genesis(path: Path) -> Genesis:
    """Parse a genesis file, without the further checks of `load_genesis`. Raises ConfigError, which names the file."""
    data = _read(path)
    with _errors_naming(path):
        return Genesis.from_json(data)


def load_genesis(path: Path) -> Genesis:
    """Read a genesis file and validate it with its protocol and ledger. Raises ConfigError."""
    return _validate(path, _read(path), lambda state: EMPTY_ROOT)[0]  # the block is discarded, so skip its state root


def chain_identity(genesis: Genesis) -> ChainIdentity:
    """Return the chain id and the hash of block 0. Raises ConfigError."""
    block, _ = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
    return ChainIdentity(genesis.chain_id, block.header.hash)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise ConfigError(f"genesis file {path}: cannot be read: {error.strerror}") from error


@contextmanager
def _errors_naming(path: Path) -> Iterator[None]:
    try:
        yield
    except ConfigError as error:
        raise ConfigError(f"genesis file {path}: {error}") from error


def _make_directory(path: Path, disk: Disk) -> None:
    try:
        disk.make_folder(path)
    except OSError as error:
        raise ConfigError(f"data directory {path}: cannot be made: {error.strerror}") from error
