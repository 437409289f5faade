"""Command `raclette db sign-again`."""

from contextlib import closing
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
    open_checked,
    settings_nearby,
)
from raclette.cli.nodes.validators.display import say
from raclette.cli.nodes.validators.signing import confirm
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.live.folder_metadata import read_past, write_past
from raclette.live.open_database import open_origin
from raclette.node.consensus.lost_record import keeps_votes, silence_of, waive
from raclette.primitives.errors import StoreRefused
from raclette.protocols import find_protocol
from raclette.protocols.terms import TermsEngine
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.locks import lock_holder

RISK = (
    "This node has lost its voting record. Its last final block is {block}.",
    "If its key has voted on a later block, it can now vote against that one. The chain can then fork for good, and "
    "peers can ban this node. Compare this block with `raclette status` at every other node, also those that are down.",
)
RENEWAL = "If the other validators are a quorum, `raclette validators renew` avoids this risk: see the node's status."
QUESTION = "Are you sure that no node has a later block, and that no other machine runs this key?"


@examples("raclette db sign-again data", "raclette db sign-again data --yes --json")
@one_line_errors
def sign_again(
    path: Database,
    genesis: GenesisFile = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    json: bool = Json,
) -> None:
    """Let a stopped node vote although it has lost its voting record, as after a restore of all nodes.

    This can fork the chain, so the command shows the node's last final block and asks first: see
    `raclette docs backup-and-upgrade`. Exit code 1 if you decline, 3 if the node runs.
    """
    _create_if_deleted(path)
    folder = database_folder(path)
    if holder := lock_holder(folder):
        raise StoreRefused(f"the node runs, as process {holder}; stop it first: this command changes its database")
    store, identity = open_existing(folder, read_only=False, options=settings_nearby(folder).storage.options())
    with closing(store):
        if store.get(Table.META, GENESIS_KEY) is None:
            raise StoreRefused(f"{folder}: has no chain, as a tracker's database; expected a node's")
        chosen = matching_genesis(folder, genesis, store, identity)
        chain, _, engine, _ = open_checked(store, chosen)
        terms, final = engine.terms if isinstance(engine, TermsEngine) else None, chain.finalized
        past = read_past(folder.parent, identity.genesis_hash)
        silence = silence_of(store, past.node_id if past else b"", terms)
        salt = silence.salt if keeps_votes(find_protocol(chosen.protocol)) else ""
        if salt:
            lines = RISK if terms is None else (*RISK, RENEWAL)
            block = f"{final.number}:0x{final.hash.hex()}"
            say(*(line.format(block=block) for line in lines), to=errors if json else console)
            if not yes:
                confirm(QUESTION)
            waive(store, terms)
            # The operator has given up any later blocks, so `lost-blocks` ends.
            if past:
                write_past(folder.parent, past._replace(final=final.number))
    if json:
        status = "changed" if salt else "already"
        print_json({"status": status, "final": final.number, "final_hash": f"0x{final.hash.hex()}"})
    else:
        say(
            "The node signs again from its next start."
            if salt
            else "Nothing to do: no voting record is marked as lost."
        )


def _create_if_deleted(path: Path) -> None:
    """Give a configured node's folder the empty database that its next start would make."""
    settings = settings_nearby(path / "db")
    node = settings.node
    if node.data_dir.resolve() == path.resolve() and settings.key_path.exists() and not (path / "db").exists():
        open_origin(node.genesis, path, with_chain=True, options=settings.storage.options()).store.close()
