"""Commands `raclette db sign-again` and `raclette db mark-lost`.

A validator stores its votes, its *voting record*, so that it never contradicts them. A database that may lack votes
must therefore not sign. There are three such cases:

- *Marked as lost*, by a restore or by `mark-lost`.
- *Outdated*: a metadata file in the data folder shows that the node has run on a later or another database.
- *Replaced*: the node's *seat*, its place in the validator set, now belongs to another database with the same key.

The safe remedy is a *renewal*. A marked database shows a *renewal code* that identifies it, and the other validators
begin a new *term* (period of one validator set) that gives it the seat. `sign-again` is the unsafe remedy for the first
two cases: it lets the node sign on the operator's word.

On a server, the database is in NODE/data/db, and NODE/data is the data folder.
"""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Annotated

import typer

from raclette.chain.archive import GENESIS_KEY
from raclette.cli.commands import examples
from raclette.cli.nodes.db import (
    Database,
    GenesisFile,
    database_folder,
    matching_genesis,
    open_chain_with_engine,
    settings_nearby,
)
from raclette.cli.nodes.later_backups import fetch_later_backups, show_later_backups, show_later_copy
from raclette.cli.nodes.validators.display import say
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.prompts import confirm
from raclette.deploy.server.giving_up import add_marks, give_up
from raclette.live.database_stamp import is_outdated, mark_record_lost, read_stamp
from raclette.live.folder_metadata import accept_database, read_metadata
from raclette.live.open_database import chain_identity, open_database, read_genesis
from raclette.live.replaced_backups import refuse_empty_chain
from raclette.node.consensus.lost_record import keeps_votes, silence_of, waive
from raclette.primitives.errors import StoreRefused
from raclette.protocols import find_protocol
from raclette.protocols.terms import Term, TermsEngine
from raclette.store.contract import Table
from raclette.store.database import Identity, open_existing
from raclette.store.rocks import RocksStore
from raclette.system.locks import lock_holder, process_called

# `sign-again` prints RISK, then RENEWAL or NO_SEAT if the protocol has terms, and asks QUESTION.
RISK = (
    "This node has lost its voting record. Its last final block is {block}.",
    "If its key has voted on a later block, it can now vote against that one. The chain can then fork forever, and "
    "peers can ban this node. Compare this block with `raclette status` at every other node, also those that are down.",
)
RENEWAL = "If the other validators are a quorum, `raclette validators renew` avoids this risk: see the node's status."
NO_SEAT = (
    "Its key has no seat in term {term}. If the validators are in that term too, its lost votes no longer count. "
    "Otherwise let the node catch up first, and see its status."
)
QUESTION = "Are you sure that no node has a later block, and that no other machine runs this key?"
REPLACED = (
    "a renewal has given this node's right to vote to another database, so this one must not sign; to use this machine "
    "again, or if that database no longer exists, run `raclette db mark-lost` on this one first: see "
    "`raclette docs backup-and-upgrade#keep-a-standby-machine`"
)
# The warning of `mark-lost`.
SILENCE = (
    "The node will follow the chain, but not sign until the other validators renew its seat. If they cannot, only "
    "`raclette db sign-again` lets it sign again. Earlier renewal codes of this database will no longer count."
)
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]


@examples("raclette db sign-again data", "raclette db sign-again data --yes --json")
@one_line_errors
def sign_again(
    path: Database,
    genesis: GenesisFile = None,
    yes: Yes = False,
    json: bool = Json,
) -> None:
    """Let a stopped node vote although it has lost its voting record, as after a restore of all nodes.

    This can fork the chain, so the command shows the node's last final block and asks first: see
    `raclette docs backup-and-upgrade`. On a server, it also shows the later backups in the folder `backup` and in
    the repository, and gives them up.
    Exit code 1 if you decline, 3 if the node runs, is `replaced`, or has lost all its blocks.
    """
    with _stopped_database(path, needs_blocks=True) as (folder, store, identity):
        data_dir = folder.parent
        chain_genesis = matching_genesis(folder, genesis, store, identity)
        chain, _, engine, _ = open_chain_with_engine(store, chain_genesis)
        terms = engine.terms if isinstance(engine, TermsEngine) else None  # None: the protocol has no renewals
        final = chain.finalized
        folder_metadata = read_metadata(data_dir, identity.genesis_hash)
        # The id of the node that last ran on this database, or else in this folder; empty if it is unknown.
        stamped_id, _ = read_stamp(store)
        node_id = stamped_id or (folder_metadata.node_id if folder_metadata else b"")
        silence = silence_of(store, node_id, terms)  # why this database must not sign, if there is a reason
        if silence.is_replaced:
            raise StoreRefused(REPLACED)
        is_marked_lost = bool(silence.salt)  # the mark is stored as the salt of the renewal code
        has_voting_record = keeps_votes(find_protocol(chain_genesis.protocol))  # false if nodes only mine
        is_lost = has_voting_record and (is_marked_lost or is_outdated(store, folder_metadata))
        if chain.head.number == 0:
            refuse_empty_chain(data_dir, identity.genesis_hash)  # raises if the node may once have had blocks
        if is_lost:
            lines = RISK if terms is None else (*RISK, _advice_in(terms.current, node_id))
            block = f"{final.number}:0x{final.hash.hex()}"
            say(*(line.format(block=block) for line in lines), to=errors if json else console)
            # Warn of backups with blocks that this database lacks: first the uploaded ones, then the local copy.
            node_folder = folder.absolute().parent.parent
            later_backups = fetch_later_backups(node_folder, store, time.time())  # None without a readable repository
            show_later_backups(later_backups)
            later_copy = show_later_copy(data_dir, store)
            if not yes:
                confirm(QUESTION)  # exits if the operator declines
            # List those backups as given up, so that no restore chooses them by default. `add_marks` writes to that
            # list, which is unrelated to the mark of a lost record.
            if later_copy is not None:
                add_marks(data_dir, [later_copy.last_hash])
            if later_backups is not None:  # even if empty, since this also clears the node's backup warnings
                give_up(data_dir, later_backups)
            waive(store, terms)  # the record is no longer marked as lost
            accept_database(data_dir, identity.genesis_hash, final.number)  # it no longer counts as outdated
    if json:
        status = "changed" if is_lost else "already"
        print_json({"status": status, "final": final.number, "final_hash": f"0x{final.hash.hex()}"})
    elif is_lost:
        say("The node signs again from its next start.")
    else:
        say("Nothing to do: no voting record is marked as lost.")


def _advice_in(term: Term, node_id: bytes) -> str:
    """Return advice on avoiding the risk of a fork. A renewal is possible only for a validator of `term`.

    `node_id` is empty if it is unknown.
    """
    return NO_SEAT.format(term=term.number) if node_id and node_id not in term.record.validators else RENEWAL


@examples("raclette db mark-lost data", "raclette db mark-lost data --yes --json")
@one_line_errors
def mark_lost(path: Database, yes: Yes = False, json: bool = Json) -> None:
    """Mark a stopped node's voting record as lost, so that it does not sign until its seat is renewed.

    Run it before you start a copy of a validator's folder, or a machine that was rolled back: the node cannot notice
    either. Its blocks stay. See `raclette docs backup-and-upgrade`. Exit code 1 if you decline, 3 if the node runs.
    """
    with _stopped_database(path) as (_, store, _):
        say(SILENCE, to=errors if json else console)
        if not yes:
            confirm("Mark the voting record as lost?")
        mark_record_lost(store)
    if json:
        print_json({"status": "changed"})
    else:
        say("The voting record is marked as lost. If this node runs again, `raclette status` names the next step.")


@contextmanager
def _stopped_database(path: Path, *, needs_blocks: bool = False) -> Iterator[tuple[Path, RocksStore, Identity]]:
    """Open a stopped node's database for writing; yield its folder, the store and its chain's identity.

    `needs_blocks` matters only if the database was deleted: see `_create_if_deleted`. Raises StoreRefused.
    """
    _create_if_deleted(path, needs_blocks=needs_blocks)
    folder = database_folder(path)
    if holder := lock_holder(folder):
        raise StoreRefused(
            f"the node runs, as {process_called(holder)}; stop it first: this command changes its database"
        )
    store, identity = open_existing(folder, read_only=False, options=settings_nearby(folder).storage.options())
    with closing(store):
        if store.get(Table.META, GENESIS_KEY) is None:
            raise StoreRefused(f"{folder}: has no chain, so it may be a tracker's database; name a node's database")
        yield folder, store, identity


def _create_if_deleted(path: Path, *, needs_blocks: bool) -> None:
    """If `path` is a node's data folder with a key but no database, create an empty one, as the next start would.

    With `needs_blocks`, raise StoreRefused instead if the node may once have had blocks.
    """
    settings = settings_nearby(path / "db")
    node = settings.node
    is_data_folder = node.data_dir.resolve() == path.resolve()
    if is_data_folder and settings.key_path.exists() and not (path / "db").exists():
        if needs_blocks:  # refuse first: an empty database would obstruct the restore that the error advises
            refuse_empty_chain(path, chain_identity(read_genesis(node.genesis)).genesis_hash)
        open_database(node.genesis, path, with_chain=True, options=settings.storage.options()).store.close()
