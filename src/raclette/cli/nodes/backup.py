"""Commands `raclette db backup`, `raclette db restore` and `raclette db snapshot`.

A *backup* has a node's blocks and state. A *snapshot* has only a recent state and its proof, for new nodes. Each is a
file with a *manifest*, which describes it, and *rows*, the database's key-value pairs.

A backup may come from another operator, so a restore does not trust it. It loads the rows into a temporary database,
checks that against the operator's own genesis file, and warns of whatever cannot be proven.

Protocols that run in a `TermsEngine` prove a block final by a *certificate*, signed by the validators of its time:

- A *term* is the period of one validator set, and a `Border` is the change to the next term.
- A *reset* is a border that the operators ordered without a vote, so no certificate proves it. A node keeps each reset
  in its database and as a file in its data folder. A backup has only the database, so a restore rewrites the files.
"""

from collections.abc import Mapping
from contextlib import closing
from functools import partial
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.chain.archive import GENESIS_KEY
from raclette.chain.genesis import Genesis
from raclette.chain.state import end_of
from raclette.cli.commands import examples
from raclette.cli.nodes.check_workers import Jobs, plan_check
from raclette.cli.nodes.db import (
    Database,
    GenesisFile,
    database_folder,
    format_size,
    matching_genesis,
    open_chain_with_engine,
    settings_nearby,
)
from raclette.cli.nodes.restored_state import restored_lines, restored_state
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.ledgers import capabilities_of
from raclette.ledgers.traits import CONTRACTS
from raclette.live.backup import KIND, explain_os_errors, load_rows, restoring, write_backup, write_row_file
from raclette.live.faucet.grants import GrantBook
from raclette.live.resets import stored_resets, write_reset
from raclette.node.database_check import CheckedChain, examine
from raclette.node.snapshot import Moment
from raclette.primitives.errors import ConfigError, RacletteError, StoreDamaged, StoreRefused
from raclette.protocols.terms import Border
from raclette.protocols.terms.engine import RESETS, TermsEngine
from raclette.store.contract import Table
from raclette.store.database import FORMAT_VERSION, open_existing, read_identity
from raclette.store.rocks import RocksStore
from raclette.store.row_file import RowReader

if TYPE_CHECKING:
    from rich.progress import Progress

LOST_VOTES_WARNING = (
    "A backup has no votes, peers or pending transactions. A restored validator has forgotten how it voted, "
    "so it does not sign. When it runs, `raclette status` names the command that gives it its vote back. "
    "See `raclette docs backup-and-upgrade`."
)
# A faucet gives out coins on request. To enforce its limits, it records each payment (*grant*) in the `GrantBook`.
_FAUCET_WARNING = "A faucet of this node would pay earlier requests again, and its limits begin anew."


@examples("raclette db backup ~/.raclette/alice alice.backup", "raclette db backup data chain.backup --json")
@one_line_errors
def backup(
    path: Database,
    file: Annotated[Path, typer.Argument(help="The file to write; an older backup there is replaced.")],
    json: bool = Json,
) -> None:
    """Write a node's chain and state into one file. The node may keep running.

    The file has no key and no votes. Keep node.key and genesis.json separately. Exit code 3 if the file is a backup of
    another chain, or has later blocks than the database. If it has old blocks that the node has pruned, it is kept
    under a new name.
    """
    with progress_bar() as progress:
        bar = progress.add_task("copying records", total=None)
        result = write_backup(
            database_folder(path), file, lambda done, total: progress.update(bar, completed=done, total=total)
        )
    size = file.stat().st_size
    if json:
        print_json(result | {"file": str(file), "bytes": size})
    else:
        console.print(f"wrote {file} ({format_size(size)}): {_summary(result)}", markup=False, soft_wrap=True)
    if result["kept"]:  # the new path of the file's earlier backup, if that was renamed instead of replaced
        message = (
            f"the earlier backup has blocks below {result['first']:,}, which this node lacks: kept as {result['kept']}"
        )
        errors.print(message, markup=False, soft_wrap=True)


@examples("raclette db restore alice.backup data", "raclette db restore chain.backup data --genesis genesis.json")
@one_line_errors
def restore(
    file: Annotated[Path, typer.Argument(help="A file of `raclette db backup`, from any node of the chain.")],
    data_dir: Annotated[Path, typer.Argument(help="The node's data_dir. It must have no database; its key stays.")],
    genesis: GenesisFile = None,
    json: bool = Json,
    jobs: Jobs = None,
) -> None:
    """Create a node's database from a backup, and verify it as `raclette db check` does.

    Exit code 3 if the file is damaged or forged, or the folder has a database; 2 if the genesis is another chain's.
    """
    result = restore_database(file, data_dir, genesis, jobs)
    if json:
        print_json(result)
        return
    console.print(f"restored {data_dir}: {_summary(result)}", markup=False, soft_wrap=True)
    # `restored_lines` lists what the old state brings back, such as administrators and open elections.
    for line in (*restored_lines(result), *result["warnings"]):
        errors.print(line, markup=False, soft_wrap=True)


def restore_database(file: Path, data_dir: Path, genesis: Path | None, jobs: int | None = None) -> dict[str, Any]:
    """Do the work of `raclette db restore`, and return the JSON of `_describe`. Raises ConfigError, StoreRefused.

    Without `genesis`, that file is sought in and beside `data_dir`. `jobs` is --jobs: the processes that verify.
    """
    with file.open("rb") as source, progress_bar() as progress:
        reader = RowReader(source, str(file), KIND)  # KIND marks the file as a backup
        if (format_version := reader.manifest.get("database_format")) not in range(1, FORMAT_VERSION + 1):
            raise StoreRefused(
                f"{file}: has database format {format_version!r:.20}; this version reads up to {FORMAT_VERSION}: "
                "install a newer one"
            )
        settings = settings_nearby(data_dir / "db")  # from the node's node.toml, else the defaults
        # Load and verify the rows. The new database is put in place only if this block raises nothing.
        with restoring(data_dir, settings.storage.options()) as store:
            bar = progress.add_task("reading bytes", total=file.stat().st_size)
            row_counts = load_rows(reader, store, lambda done: progress.update(bar, completed=done))
            progress.remove_task(bar)
            restored = _verify_restored(file, store, genesis, row_counts, jobs, progress)
            result = _describe(restored)
            resets = _new_resets(file, restored, data_dir)
            result["warnings"] += _omitted_reset_warnings(restored, data_dir)
            if "grants" not in reader.manifest:
                result["warnings"].append(
                    f"A backup of release 0.22 or earlier has no faucet's grants. {_FAUCET_WARNING}"
                )
            elif settings.faucet.key_file is not None and not len(GrantBook(store)):
                result["warnings"].append(f"This node has a faucet, but the backup has no grants. {_FAUCET_WARNING}")
    # Write these files only once the database is in place, so that a refused backup leaves none behind.
    for reset in resets:
        written = write_reset(data_dir, restored.chain.genesis.hash, reset)
        result["warnings"].append(f"No certificate proves the validators' reset {written}: compare it with a peer's.")
    return result


@examples("raclette db snapshot ~/.raclette/alice chain.snapshot", "raclette db snapshot data chain.snapshot --json")
@one_line_errors
def snapshot(
    path: Database,
    file: Annotated[Path, typer.Argument(help="The file to write; an older snapshot there is replaced.")],
    genesis: GenesisFile = None,
    json: bool = Json,
) -> None:
    """Write the state of the last certified block, with its proof, for `raclette join --snapshot FILE`.

    The node may keep running. The file has no key and no votes, and of the history only the last blocks.
    """
    folder = database_folder(path)
    store, identity = open_existing(folder)
    with closing(store), explain_os_errors(file), progress_bar(elapsed=True) as progress:
        progress.add_task("writing the snapshot", total=None)
        if store.get(Table.META, GENESIS_KEY) is None:
            raise StoreRefused(f"{folder}: has no chain, so it may be a tracker's database; name a node's database")
        chain_genesis = matching_genesis(folder, genesis, store, identity)
        opened = open_chain_with_engine(store, chain_genesis)
        chain, engine = opened.chain, opened.engine
        if not isinstance(engine, TermsEngine):
            raise ConfigError(
                f"protocol {chain_genesis.protocol} has no snapshots, since its blocks cannot be proven without the "
                "history; use `raclette db backup`"
            )
        frozen_chain = Moment(chain, store, engine.terms)  # a view at the last certified block
        write_row_file(file, store, frozen_chain.manifest, frozen_chain.rows())
    size = file.stat().st_size
    block = frozen_chain.header
    if json:
        print_json(frozen_chain.manifest | {"file": str(file), "bytes": size})
    else:
        line = (
            f"wrote {file} ({format_size(size)}): chain {chain.chain_id} at block {block.number}:0x{block.hash.hex()}"
        )
        console.print(line, markup=False, soft_wrap=True)


def _summary(result: Mapping[str, Any]) -> str:
    """Summarise a backup's or restore's JSON in one line. `_describe` explains the keys."""
    blocks = f"{result['head']:,} blocks of chain {result['chain_id']}"
    pruned = f" (pruned below block {result['first']:,})" if result["first"] else ""
    return f"{blocks}{pruned}, final {result['final']}:{result['final_hash']}"


def _genesis_of(file: Path, store: RocksStore, genesis_file: Path | None) -> Genesis:
    """Return the genesis of the backup's chain, from `genesis_file` or a file near the store."""
    identity = read_identity(store, file)  # which chain the database says it holds
    if identity is None:
        raise StoreDamaged("it has no records")
    try:
        return matching_genesis(store.path, genesis_file, store, identity)
    except ConfigError as error:
        why = error if genesis_file else "no genesis file in or beside the folder matches it; pass --genesis FILE"
        raise ConfigError(
            f"{file}: belongs to the chain whose block 0 is 0x{identity.genesis_hash.hex()}: {why}"
        ) from None


def _verify_restored(
    file: Path,
    store: RocksStore,
    genesis_file: Path | None,
    row_counts: Mapping[Table, int],
    jobs: int | None,
    progress: Progress,
) -> CheckedChain:
    """Check the store against the operator's genesis, up to the first problem. Raises ConfigError, StoreRefused.

    Returns the store with the chain and the consensus engine opened on it. `file` is used only in messages.
    """
    try:
        open_chain = partial(open_chain_with_engine, genesis=_genesis_of(file, store, genesis_file))
        plan = plan_check(store, open_chain, row_counts, jobs, progress)  # spreads the check over `jobs` processes
        restored = open_chain(store)
        GrantBook(store)  # raises for a damaged grant, which would keep the node from starting
        _refuse_later_rules(file, restored)
        with closing(examine(restored, plan=plan)) as problems:
            problem = next(problems, None)
        if problem is None:
            return restored
    except ConfigError, StoreRefused:
        raise
    except (RacletteError, ValueError, LookupError, TypeError, ArithmeticError) as error:
        # The decoders assume records that a node wrote, so a forged record can raise any of these errors.
        problem = error.what if isinstance(error, StoreDamaged) else f"unreadable record: {error}"
    raise StoreRefused(f"{file}: forged, or made from a damaged database: {problem}")


def _refuse_later_rules(file: Path, restored: CheckedChain) -> None:
    """Raise StoreRefused if the store has blocks of a term that this release cannot follow, lest they seem forged."""
    terms = restored.engine.terms.all if isinstance(restored.engine, TermsEngine) else ()
    # A term's `base` is the last block of the term before. Its `problem` says why this release cannot follow it.
    last_blocks = [*(later.base for later in terms[1:]), restored.chain.head]
    for term, last in zip(terms, last_blocks, strict=False):  # the lengths differ only if there are no terms
        if term.problem and last.number > term.base.number:
            raise StoreRefused(
                f"{file}: this release cannot verify this file's blocks above {term.base.number:,}: {term.problem}"
            )


def _new_resets(file: Path, restored: CheckedChain, data_dir: Path) -> list[Border]:
    """Return the restored chain's resets that have no file in `data_dir` yet.

    Raises StoreRefused if the folder has a different reset for the same term.
    """
    if not isinstance(restored.engine, TermsEngine):
        return []
    resets = [border for border in restored.engine.terms.borders if border.is_reset]
    reset_by_file = stored_resets(data_dir, restored.chain.genesis.hash)
    for (path, own), reset in product(reset_by_file.items(), resets):
        # `record.number` is the number of the term that the reset begins.
        if own.record.number == reset.record.number and own != reset:
            raise StoreRefused(
                f"{file}: this file and {path} record different resets of the validators for term "
                f"{own.record.number}; use a backup from a node that applied the same reset"
            )
    return [reset for reset in resets if reset not in reset_by_file.values()]


def _omitted_reset_warnings(restored: CheckedChain, data_dir: Path) -> list[str]:
    """Return a warning for each reset in the backup whose term has not begun and whose file the folder lacks.

    Such a reset is not restored, because the operators may have withdrawn it since (rule TERM-43 in spec/).
    """
    if not isinstance(restored.engine, TermsEngine):
        return []
    begun = restored.engine.terms.borders
    begun_or_on_file = (*begun, *stored_resets(data_dir, restored.chain.genesis.hash).values())
    # The database has its resets, begun or not, under the key prefix RESETS; `end_of` is the end of that key range.
    resets = (Border.decode(value) for _, value in restored.store.scan(Table.CONSENSUS, RESETS, end_of(RESETS)))
    return [
        f"The backup's reset to term {reset.record.number} at block {reset.header.number} had not begun, and is not "
        "restored. If the other nodes have its file, apply that with `raclette validators reset --file FILE`."
        for reset in resets
        if reset not in begun_or_on_file
    ]


def _describe(restored: CheckedChain) -> dict[str, Any]:
    """Return the JSON result of a restore, with warnings about the data that could not be verified.

    Four values are block numbers: "first" is the oldest that is not pruned, "head" the newest, "final" the newest that
    the backup calls final, and "proven" the newest final one with a certificate, or else the genesis block.
    """
    chain, warnings = restored.chain, [LOST_VOTES_WARNING]
    genesis_block, final, head = chain.genesis, chain.finalized, chain.head
    proven = genesis_block
    # Only with terms can a certificate be verified from the genesis and the borders alone.
    if isinstance(restored.engine, TermsEngine):
        # Find the highest final block with a certificate. Blocks below `chain.first` are pruned.
        numbers_downwards = range(final.number, max(genesis_block.number, chain.first - 1), -1)
        headers = filter(None, map(chain.canonical, numbers_downwards))
        proven = next((header for header in headers if chain.certificate(header.hash)), genesis_block)
    if proven.number < head.number:
        warnings.append(
            f"No certificate proves the blocks after {proven.number}. Unless you trust the file's source, "
            f"compare 0x{head.hash.hex()} with `raclette chain block {head.number}` at another node."
        )
    if CONTRACTS in capabilities_of(chain.ledger):
        warnings.append("In account histories, transfers by contracts are taken from the file without proof.")
    if next(iter(restored.store.scan(Table.EVIDENCE)), None):  # any stored evidence of misbehaviour
        warnings.append("The file has evidence against nodes, whose signatures were not verified.")
    return {
        "chain_id": chain.chain_id,
        "genesis": f"0x{genesis_block.hash.hex()}",
        "first": chain.first,
        "head": chain.head.number,
        "final": final.number,
        "final_hash": f"0x{final.hash.hex()}",
        "proven": proven.number,
        "warnings": warnings,
        **restored_state(chain),
    }
