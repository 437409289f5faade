"""Command group `raclette db`: statistics, verification and indexing of a node's database.

A database has an `Identity`: the chain id and genesis hash that it was created for. Opening its chain also takes the
genesis file, which `matching_genesis` looks for *nearby*: in the database's folder and the two above it. Then there are
two ways to open the chain, which the other `db` commands use too:

- `open_chain_with_engine` includes the *engine* (the consensus protocol), which knows certificates and block rewards.
- `open_plain_chain` has only the *ledger*, the rules for executing transactions.

The protocol "dev" marks a chain of `raclette dev`, a single development node whose state can be edited by hand.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.chain.archive import GENESIS_KEY, read_kept
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.indexing import Index
from raclette.chain.trie.bulk import root_of_state
from raclette.cli.commands import examples
from raclette.cli.formatting import format_utc
from raclette.cli.nodes.check_workers import Jobs, plan_check
from raclette.cli.nodes.inspection import call_node
from raclette.cli.output import STORE, Json, console, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.shared_options import DEFAULT_RPC, Rpc
from raclette.cli.tables import print_table
from raclette.compiler.machine_code import disable_compiled_code
from raclette.ledgers import ledger_of, runs_user_code
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.config_environment import EmptyVariable
from raclette.live.open_database import prefer_stored_block, read_genesis
from raclette.node.database_check import CheckedChain, examine, open_subject
from raclette.primitives.errors import ConfigError, StoreDamaged
from raclette.store.contract import Table
from raclette.store.database import Identity, open_existing
from raclette.store.paths import parse_path
from raclette.store.rocks import RocksStore
from raclette.store.stats import TableCheck, check_table, table_stats
from raclette.store.text_files import read_toml

# Most problems to report. One damaged file can cause a problem for every record in it.
PROBLEMS_MAX = 100
_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")


def format_size(size: int) -> str:
    """Format a size with a binary unit: 1536 is "1.5 KiB"."""
    value, index = float(size), 0
    while value >= 1024 and index < len(_UNITS) - 1:
        value, index = value / 1024, index + 1
    return f"{size} B" if index == 0 else f"{value:.1f} {_UNITS[index]}"


Database = Annotated[Path, typer.Argument(help="A database, or the data_dir of a node, which has it in `db`.")]
GenesisFile = Annotated[
    Path | None,
    typer.Option("--genesis", help="The chain's genesis file (default: as node.toml says, or genesis.json, nearby)."),
]


@examples(
    "raclette db stats ~/.raclette/alice",
    "raclette db stats",
    "raclette db stats --rpc http://127.0.0.1:8546 --json",
)
@one_line_errors
def stats(
    path: Annotated[
        Path | None,
        typer.Argument(help="A database, or the data_dir of a node, running or stopped; without it, --rpc is asked."),
    ] = None,
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
) -> None:
    """Show size, compression, reads and writes of each table, of a running node or a stopped one.

    Reads and writes are counted from the moment when the node opened its database. What is not known is left empty.
    """
    statistics = _stats_from_files(database_folder(path)) if path is not None else _stats_from_node(rpc)
    if json:
        print_json(statistics)
        return
    console.print(f"chain {statistics['chain_id']}, genesis {statistics['genesis']}", soft_wrap=True)
    tables = statistics["tables"]
    if not tables:
        console.print("this node keeps its data in memory, which has no statistics")
        return
    _print_columns(tables, _SIZE_COLUMNS)
    if statistics["counted_since"] is None:
        console.print("reads and writes are not known: an older version wrote to this database last")
        return
    console.print(f"reads and writes since {format_utc(statistics['counted_since'])}")
    _print_columns(tables, _COUNT_COLUMNS)


def _stats_from_files(folder: Path) -> dict[str, Any]:
    """Read statistics from the files, which a node may be writing."""
    store, identity = open_existing(folder)
    try:
        rows = [row.as_json() for row in table_stats(store)]
        return {
            "chain_id": identity.chain_id,
            "genesis": f"0x{identity.genesis_hash.hex()}",
            "counted_since": store.counted_since,
            "tables": rows,
        }
    finally:
        store.close()


def _stats_from_node(rpc: str) -> dict[str, Any]:
    """Fetch statistics from a running node."""
    info, statistics = call_node(rpc, "raclette_nodeInfo"), call_node(rpc, "raclette_storage")
    return {"chain_id": info["chainId"], "genesis": info["genesisHash"], **statistics}


# Heading of a column, key in the statistics, and how a value is written.
_Column = tuple[str, str, Callable[[Any], str]]
_SIZE_COLUMNS: Sequence[_Column] = (
    ("keys", "keys", "{:,}".format),
    ("on disk", "disk_bytes", format_size),
    ("in memory", "memory_bytes", format_size),
    ("raw", "raw_bytes", format_size),
    ("compression", "compression", str),
    ("ratio", "compression_ratio", "{:.1f}".format),
)
_COUNT_COLUMNS: Sequence[_Column] = (
    ("reads", "reads", "{:,}".format),
    ("misses", "misses", "{:,}".format),
    ("scanned", "scanned", "{:,}".format),
    ("bytes read", "read_bytes", format_size),
    ("writes", "writes", "{:,}".format),
    ("deletes", "deletes", "{:,}".format),
    ("bytes written", "written_bytes", format_size),
)


def _print_columns(tables: list[dict[str, Any]], columns: Sequence[_Column]) -> None:
    """Print a table of the columns that have any value."""
    filled = [(name, key, formatter) for name, key, formatter in columns if any(row[key] is not None for row in tables)]
    rows = (
        (row["table"], *("" if row[key] is None else format_value(row[key]) for _, key, format_value in filled))
        for row in tables
    )
    names = [name for name, _, _ in filled]
    print_table("", ("table", *names), rows, numbers=[name for name in names if name != "compression"])


@examples(
    "raclette db check ~/.raclette/alice",
    "raclette db check copy-of-db --genesis genesis.json --json",
    "raclette db check copy-of-db --records-only",
)
@one_line_errors
def check(
    path: Database,
    genesis: GenesisFile = None,
    records_only: Annotated[
        bool, typer.Option("--records-only", help="Only read every record; no genesis file needed.")
    ] = False,
    json: bool = Json,
    jobs: Jobs = None,
) -> None:
    """Read every record, then verify the chain: blocks, indexes, certificates and all queryable states.

    Changes nothing. Stop the node first. Exit code 3 if anything is damaged; every problem names table and key.
    """
    folder = database_folder(path)
    store, identity = open_existing(folder)
    try:
        chain_genesis = None if records_only else matching_genesis(folder, genesis, store, identity)
        if chain_genesis is not None and _has_no_chain(store):
            chain_genesis = None  # as in the database of a tracker (the server for peer discovery)
        tables = _read_everything(store)
        problems = [table.damage for table in tables if table.damage is not None]
        checks_chain = chain_genesis is not None and not problems  # this needs every record to be readable
        first_unpruned = 0 if problems else read_kept(store).block  # a height; 0 also if nothing is pruned
        if chain_genesis is not None and checks_chain:
            # `closing` ends the verification if `_limit_problems` stops reading early.
            with closing(_verify(store, chain_genesis, tables, jobs)) as chain_problems:
                problems += _limit_problems(chain_problems)
    finally:
        store.close()
    if json:
        rows = [asdict(row) for row in tables]
        print_json(
            _identity_json(identity)
            | {"ok": not problems, "chain_verified": checks_chain, "problems": problems}
            | {"first": first_unpruned, "tables": rows}
        )
    else:
        _print_check_result(tables, problems, checks_chain)
        _print_pruned(first_unpruned)
    if problems:
        raise typer.Exit(STORE)


@examples("raclette db index ~/.raclette/alice", "raclette db index ~/.raclette/alice --again --json")
@one_line_errors
def index(
    path: Database,
    genesis: GenesisFile = None,
    again: Annotated[bool, typer.Option("--again", help="Delete the index and rebuild it from the blocks.")] = False,
    json: bool = Json,
) -> None:
    """Complete the index of transactions by account, which explorers need.

    A running node builds it slowly in the background, unless node.toml has index = false. Stop the node first.
    """
    folder = database_folder(path)
    store, identity = open_existing(folder, read_only=False, options=settings_nearby(folder).storage.options())
    try:
        chain_genesis = matching_genesis(folder, genesis, store, identity)
        # The index also lists who earned each block's reward, which takes the engine. A "dev" chain has no engine.
        chain = (
            open_plain_chain(store, chain_genesis)
            if chain_genesis.protocol == "dev"
            else open_chain_with_engine(store, chain_genesis).chain
        )
        indexer = Index(chain, chain.ledger, store)
        with progress_bar() as progress:
            bar = progress.add_task("deleting the old one", total=None)
            deleted = sum(indexer.clear()) if again else 0  # `clear` yields the row count of each deleted batch
            start_height = indexer.reached  # the last block that is indexed already
            head = chain.head.number
            progress.update(
                bar, description=f"looking through {head - start_height:,} blocks", total=head - start_height
            )
            # Each call indexes one batch of transactions, and returns False once none is left.
            while indexer.turn():
                progress.update(bar, completed=indexer.reached - start_height)
    finally:
        store.close()
    if json:
        print_json(
            _identity_json(identity)
            | {"first": chain.first, "indexed_to": head, "blocks": head - start_height, "deleted": deleted}
        )
        return
    count = head + 1 - chain.first  # `first` is the lowest height that is not pruned
    console.print(f"[green]the index has all {count:,} blocks[/green]; {head - start_height:,} of them are new in it")
    _print_pruned(chain.first)


def _print_pruned(first: int) -> None:
    if first:
        console.print(f"the blocks below {first:,} are pruned")


def database_folder(path: Path) -> Path:
    """Return `path/db` if that is a database, else `path`."""
    # Every RocksDB database has a file named CURRENT.
    return path / "db" if (path / "db" / "CURRENT").exists() else path


def matching_genesis(database: Path, genesis_file: Path | None, store: RocksStore, identity: Identity) -> Genesis:
    """Return the database's genesis: the given file, or the first matching one nearby. Raises ConfigError.

    Side effect: if the node.toml nearby turns `compiled_code` (translation to machine code) off, so does this function,
    for the whole process. Callers then execute blocks in the same way as the node.
    """
    if not settings_nearby(database).node.compiled_code:
        disable_compiled_code()
    if genesis_file is not None:
        genesis = read_genesis(genesis_file)
        if not _is_genesis_of(genesis, store, identity):
            raise ConfigError(f"{genesis_file} is not the genesis of this database, 0x{identity.genesis_hash.hex()}")
        return genesis
    for file in _genesis_files_nearby(database.resolve()):
        try:
            genesis = read_genesis(file)
            if _is_genesis_of(genesis, store, identity):
                return genesis
        except ConfigError:
            continue  # an unrelated file of that name
    raise ConfigError(
        f"no genesis file of this chain beside {database}: pass --genesis FILE "
        "(`db check` also works without one, with --records-only)"
    )


def settings_nearby(database: Path) -> NodeConfigFile:
    """Return the settings of the nearest node.toml; the defaults if there is none nearby, or if it is invalid.

    Raises EmptyVariable if an empty environment variable would replace one of the file's values.
    """
    for folder in _folders_nearby(database.resolve()):
        if (folder / "node.toml").exists():
            try:
                return load_config(NodeConfigFile, folder / "node.toml")
            except EmptyVariable:
                raise
            except ConfigError:
                break
    return NodeConfigFile()


def _folders_nearby(database: Path) -> tuple[Path, ...]:
    return database, database.parent, database.parent.parent


def _genesis_files_nearby(database: Path) -> Iterator[Path]:
    """Yield candidates, which may not exist: first those that a node.toml names, then each genesis.json."""
    folders = _folders_nearby(database)
    for folder in folders:
        try:
            named = read_toml(folder / "node.toml")["node"]["genesis"]
            yield folder / parse_path(str(named), folder)
        except OSError, ValueError, KeyError, TypeError:
            continue  # no node.toml here, or it names no genesis
    yield from (folder / "genesis.json" for folder in folders)


def _is_genesis_of(genesis: Genesis, store: RocksStore, identity: Identity) -> bool:
    """Return whether the database was created from this genesis."""
    block, _ = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
    # The hash of block 0 depends on how the genesis file writes its accounts, not only on their values. If nothing else
    # differs, `prefer_stored_block` returns the database's block 0, so an equivalent file matches too.
    block_hash = prefer_stored_block(store, genesis, block).hash
    return (genesis.chain_id, block_hash) == (identity.chain_id, identity.genesis_hash)


def _read_everything(store: RocksStore) -> list[TableCheck]:
    checks = []
    with progress_bar() as progress:
        bar = progress.add_task("reading", total=len(Table))
        for table in Table:
            progress.update(bar, description=f"reading {table.value}")
            checks.append(check_table(store, table))
            progress.advance(bar)
    return checks


def _has_no_chain(store: RocksStore) -> bool:
    return store.get(Table.META, GENESIS_KEY) is None and next(iter(store.scan(Table.HEADERS)), None) is None


def _verify(store: RocksStore, genesis: Genesis, tables: list[TableCheck], jobs: int | None) -> Generator[str]:
    """Yield the chain's problems as they are found. `tables` gives the record counts for planning the work."""
    with progress_bar() as progress:
        open_chain = partial(open_chain_with_engine, genesis=genesis)
        # The plan spreads the work over `jobs` processes, each of which opens the chain for itself.
        plan = plan_check(store, open_chain, {Table(row.table): row.records for row in tables}, jobs, progress)
        try:
            yield from examine(open_chain(store), plan=plan)
        except StoreDamaged as damage:
            yield damage.what


def open_chain_with_engine(store: RocksStore, genesis: Genesis) -> CheckedChain:
    """Open the chain as its node would, but without an engine if the genesis allows none. Raises StoreDamaged."""
    if genesis.protocol == "dev":
        from raclette.dev.inspection import open_chain

        # `sides=False`: a check must not execute side branches again, since their manual state edits are not stored.
        return CheckedChain(open_chain(store, genesis, store.path.parent), store, sides=False)
    block, _ = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
    try:
        return open_subject(store, genesis, prefer_stored_block(store, genesis, block))
    except ConfigError:  # a genesis that a user's program has made may lack validators
        return CheckedChain(open_plain_chain(store, genesis), store)


def open_plain_chain(store: RocksStore, genesis: Genesis) -> Chain:
    """Open the stored chain without a consensus engine, and therefore without its rule for block rewards."""
    ledger = ledger_of(genesis)
    block, state = make_genesis_block(genesis, ledger, root_of_state)
    block = prefer_stored_block(store, genesis, block)
    callbacks = ChainCallbacks(no_reward, runs_user_code=runs_user_code(genesis))
    return Chain.open(store, block, state, ledger, chain_id=genesis.chain_id, callbacks=callbacks)


def _limit_problems(problems: Iterator[str]) -> list[str]:
    collected: list[str] = []
    for problem in problems:
        if len(collected) == PROBLEMS_MAX:
            collected.append(f"more than {PROBLEMS_MAX} problems: stopped counting")
            break
        collected.append(problem)
    return collected


def _print_check_result(tables: list[TableCheck], problems: list[str], chain_was_checked: bool) -> None:
    print_table(
        "",
        ("table", "records", "bytes", "readable"),
        (
            (row.table, f"{row.records:,}", format_size(row.bytes), "yes" if row.damage is None else "NO")
            for row in tables
        ),
        numbers=("records", "bytes"),
    )
    for problem in problems:
        console.print("[red]damaged[/red]", problem, soft_wrap=True)
    if problems:
        return
    readable = "every record can be read"
    console.print(
        f"[green]{readable}, and the chain is whole[/green]"
        if chain_was_checked
        else f"[green]{readable}[/green]; the chain was not verified"
    )


def _identity_json(identity: Identity) -> dict[str, Any]:
    return {"chain_id": identity.chain_id, "genesis": identity.genesis_hash}
