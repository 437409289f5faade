"""Command `raclette wallet pin`: lists and adds the chains that a wallet trusts.

A *pin* stores a chain's *fingerprint*, the hash of its block 0, from which nodes' answers and receipts are verified. A
*reset* is a replacement of the validators without a vote. The chain cannot prove it, so the user supplies its file.
"""

from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.output import Json, console, one_line_errors, print_json, print_pairs
from raclette.cli.shared_options import Folder
from raclette.cli.verified import warn
from raclette.primitives.errors import ConfigError
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import Pins, node_of, parse_fingerprint

Resets = Annotated[
    list[Path] | None,
    typer.Option(metavar="FILE", help="A file of `raclette validators reset`, if the chain had one; repeatable."),
]


def read_resets(files: list[Path] | None, fingerprint: bytes) -> list[bytes]:
    """Return the encoded resets of --reset. Raises ConfigError, OSError."""
    if not files:
        return []
    from raclette.live.resets import read_reset

    return [read_reset(file, fingerprint).encode() for file in files]


@examples("raclette wallet pin", f"raclette wallet pin 0x{'5a' * 32}", "raclette wallet pin --genesis genesis.json")
@one_line_errors
def pin(
    fingerprint: Annotated[
        str | None, typer.Argument(metavar="HASH", help="The chain's fingerprint: the hash of its block 0.")
    ] = None,
    genesis: Annotated[Path | None, typer.Option(metavar="FILE", help="The chain's genesis file.")] = None,
    reset: Resets = None,
    node: Annotated[
        str | None,
        typer.Option("--node", metavar="URL", help="From now on, require the node at this URL to be on this chain."),
    ] = None,
    forget: Annotated[
        str | None, typer.Option(metavar="URL", help="Forget which chain the wallet expects at this node's URL.")
    ] = None,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Pin a chain: save its fingerprint in the wallet, so that --verify and receipt checks trust it.

    Without HASH or --genesis, it lists the pinned chains. No node is asked. To remove a pin, delete its file.
    """
    pins, parsed_genesis = Pins(Wallet(wallet).folder), None
    chain_hash = None if fingerprint is None else parse_fingerprint(fingerprint)
    if genesis is not None:
        from raclette.live.open_database import chain_identity, read_genesis

        parsed_genesis = read_genesis(genesis)
        if chain_hash not in (None, genesis_hash := chain_identity(parsed_genesis).genesis_hash):
            raise ConfigError(f"{genesis} has the fingerprint 0x{genesis_hash.hex()}, not {fingerprint}")
        chain_hash = genesis_hash
    if chain_hash is not None:
        pins.add(chain_hash, parsed_genesis, [node] if node else [], read_resets(reset, chain_hash))
    elif reset or node:
        raise ConfigError("--reset and --node apply to one chain; also give its HASH or --genesis FILE")
    if forget:
        if pins.chain_at(forget) is None:
            # `node_of` gives the URL as pins store it.
            warn(f"nothing to forget: the wallet {pins.folder.parent} knows no chain at {node_of(forget)}")
        else:
            pins.forget_address(forget)
    rows = [
        {
            "fingerprint": f"0x{one.fingerprint.hex()}",
            "chainId": one.rules and one.rules.chain_id,  # `rules` is the genesis; None until it is verified
            "term": len(one.borders),  # a term is one validator set's period, and a border is its last block
            "nodes": list(one.nodes),
            "file": str(pins.file(one.fingerprint)),
        }
        for one in pins.all()
        if chain_hash in (None, one.fingerprint)
    ]
    if json:
        print_json(rows)
        return
    for index, one in enumerate(rows):
        if index:
            console.print()
        print_pairs("", one)
    if not rows:
        console.print(f"no chain is pinned in {pins.folder.parent}", markup=False, soft_wrap=True)
