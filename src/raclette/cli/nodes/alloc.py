"""Command `raclette db alloc`: export of a chain's accounts for a new genesis, and the source of `--alloc`."""

import json as json_module
from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.chain.trie.bulk import root_of_state
from raclette.cli.commands import examples
from raclette.cli.nodes.db import Database, GenesisFile, chain_in, database_folder, matching_genesis
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.summaries import print_notes
from raclette.deploy.balance_lists import accounts_listed, accounts_of
from raclette.deploy.state_import import dump_of
from raclette.ledgers import ledgers_with, traits_of
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import EMPTY_CODE_HASH, decode_account
from raclette.ledgers.coins.records import output_in
from raclette.ledgers.coins.script import lock_to, owner_of
from raclette.ledgers.traits import OUTPUTS, STAMPS, has_own_entries
from raclette.live.transport.genesis_source import GENESIS_BYTES_MAX
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError, StoreDamaged
from raclette.primitives.keys import checksum_address
from raclette.primitives.tables import listing
from raclette.primitives.units import MEBIBYTE
from raclette.store.database import open_existing
from raclette.store.table_files import read_table


@examples("raclette db alloc cheese-1/data", "raclette db alloc cheese-1/data --full")
@one_line_errors
def alloc(
    path: Database,
    genesis: GenesisFile = None,
    full: Annotated[
        bool, typer.Option("--full", help="Also export nonces, code and storage, with a root that the import checks.")
    ] = False,
    json: bool = Json,
) -> None:
    """Print the balances and names at the head of a chain, in the format of `new network --alloc`.

    Contracts need --full. Elections, entries, stamps, permissions and enrolled nodes are not exported.
    """
    found, notes = _exported(path, genesis, full)
    for note in notes:
        errors.print(f"note: {note}", markup=False, soft_wrap=True)
    if json:
        print_json(found)
    else:
        console.out(json_module.dumps(found, indent=1), highlight=False)


def read_alloc(
    path: Path,
    ledger: str,
    cap: int | None,
    parameters: Mapping[str, Any] | None = None,
    currency: Currency | None = None,
) -> dict[str, Any]:
    """Read the file or data folder of `--alloc` for this ledger, and print its summary. Raises ConfigError."""
    if path.is_dir():
        state, notes = _exported(path, None, None)
        found = accounts_of(state, cap)
        print_notes([f"{path}: {found.summary[0]}", *(f"  {line}" for line in (*found.summary[1:], *notes))])
    else:
        found = read_table(path, partial(accounts_listed, cap=cap, currency=currency))
        print_notes(found.summary)
    accounts = dict(found.items)
    contracts = [owner for owner, entry in accounts.items() if "code" in entry or "storage" in entry]
    if contracts and not traits_of(ledger, parameters).contracts:
        raise ConfigError(
            f"{path}: {listing(contracts, 3)} has code or storage, but the ledger {ledger} has no contracts; "
            f"accepted: --ledger {ledgers_with(lambda traits: traits.contracts)}"
            + (", or --contracts" if traits_of(ledger).optional_contracts else "")
        )
    # No file is that large, but a data folder can be. A mebibyte remains for the rest of genesis.
    if path.is_dir() and (size := len(json_module.dumps({"alloc": accounts}, indent=1))) > GENESIS_BYTES_MAX - MEBIBYTE:
        raise ConfigError(f"{path}: its accounts take {size:,} bytes; `raclette join` accepts {GENESIS_BYTES_MAX:,}")
    return accounts


def _exported(path: Path, genesis: Path | None, full: bool | None) -> tuple[dict[str, Any], list[str]]:
    """Return the accounts at a database's head, and notes. `full` None: in full if the ledger has such accounts."""
    folder = database_folder(path)
    store, identity = open_existing(folder)
    try:
        chosen = matching_genesis(folder, genesis, store, identity)
        chain = chain_in(store, chosen)
        head, state = chain.head, dict(chain.entries())
    finally:
        store.close()
    has_accounts = traits_of(chosen.ledger).has_transfers
    if full and not has_accounts:
        raise ConfigError(f"--full: the ledger {chosen.ledger} has no nonces and contracts to export; omit --full")
    if full is not False and root_of_state(state) != head.state_root:
        raise StoreDamaged(f"{folder}: the state differs from the root of block {head.number}; see `raclette db check`")
    origin = f"state of block {head.number}, without elections, entries, permissions and enrolled nodes"
    if STAMPS in traits_of(chosen.ledger).capabilities:
        origin = origin.replace("entries", "entries, stamps")
    notes = [] if full is False else [origin]
    if has_accounts and full is not False:
        return dump_of(state), notes
    found, left = accounts_in(state.items(), chosen.ledger)
    return found, notes + [f"{left} contracts and scripts are left out, with what they hold"] * bool(left)


def accounts_in(entries: Iterable[tuple[bytes, bytes]], ledger: str) -> tuple[dict[str, Any], int]:
    """Return the accounts of a state in `alloc` format, and the number of contracts and scripts left out."""
    balances: dict[bytes, int] = defaultdict(int)
    published: dict[bytes, directory.Entry] = {}
    left, offered = 0, traits_of(ledger).capabilities
    for key, value in entries:
        if directory.is_account_key(key):
            if has_own_entries(offered):  # no nonces: an account record is just the balance
                balances[key] = int.from_bytes(value)
            elif value.endswith(EMPTY_CODE_HASH):
                balances[key] += decode_account(value)[1]
            else:
                left += 1
        elif (owner := directory.published_by(key)) is not None:
            published[owner] = directory.decode_entry(value)
        elif OUTPUTS in offered and (output := output_in(key, value)) is not None:
            owner = owner_of(output.lock)
            if lock_to(owner) == output.lock:
                balances[owner] += output.amount
            else:
                left += 1
    found: dict[str, Any] = {}
    for owner in sorted(balances.keys() | published.keys()):
        entry = {"balance": str(balances.get(owner, 0))}
        if owner in published:
            entry |= {"name": published[owner].name, "publicKey": "0x" + published[owner].public_key.hex()}
        if balances.get(owner) or owner in published:
            found[checksum_address(owner)] = entry
    return found, left
