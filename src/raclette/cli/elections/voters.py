"""The voters that options and files name."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.names import names_at
from raclette.cli.summaries import print_notes
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import bare
from raclette.primitives.tables import listing
from raclette.store.table_files import read_table
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.voter_lists import voters_in

_MARKS = re.compile(r"[\s,;]+")

Voters = Annotated[list[str] | None, typer.Option("--voter", "-v", help="Voters: comma-separated names or addresses.")]
VotersFile = Annotated[
    Path | None, typer.Option("--voters", metavar="FILE", help="A list or table (CSV, .xlsx) with one voter per row.")
]


def listed_voters(typed: Sequence[str] | None, file: Path | None) -> list[str]:
    """Return the voters of `--voter` and `--voters`. Raises ConfigError."""
    listed = [who for several in typed or () for who in _MARKS.split(bare(several)) if who]
    if file is not None:
        found = read_table(file, voters_in)
        print_notes(found.summary)
        listed += found.items
    if not listed:
        raise ConfigError("no voters; accepted: --voter NAME, or --voters FILE")
    return listed


async def addresses_of(client: RpcClient, wallet: Wallet, listed: Sequence[str]) -> list[bytes]:
    """Resolve voters to distinct addresses. Raises ConfigError for an unknown name."""
    found: dict[bytes, str] = {}
    repeated = []
    names = names_at(client, wallet, is_bulk=True)
    for who in listed:
        try:
            address = parse_address(who)
        except DecodeError:
            address = (await names.resolve(who)).address
        if address in found:
            repeated.append(f"{who} (as {found[address]})")
        found.setdefault(address, who)
    if repeated:
        print_notes([f"one account, counted once: {listing(repeated)}"])
    return list(found)
