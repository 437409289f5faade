"""The options `--voter` and `--voters`, and their conversion to account addresses for the commands in `polls`."""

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

_SEPARATORS = re.compile(r"[\s,;]+")

Voters = Annotated[list[str] | None, typer.Option("--voter", "-v", help="Voters: comma-separated names or addresses.")]
VotersFile = Annotated[
    Path | None, typer.Option("--voters", metavar="FILE", help="A list or table (CSV, .xlsx) with one voter per row.")
]


def listed_voters(typed: Sequence[str] | None, file: Path | None) -> list[str]:
    """Return the voters of `--voter` and `--voters`. Raises ConfigError."""
    listed = [voter for option in typed or () for voter in _SEPARATORS.split(bare(option)) if voter]
    if file is not None:
        table = read_table(file, voters_in)
        print_notes(table.summary)
        listed += table.items
    if not listed:
        raise ConfigError("no voters were given; add --voter NAME or --voters FILE")
    return listed


async def addresses_of(client: RpcClient, wallet: Wallet, listed: Sequence[str]) -> list[bytes]:
    """Resolve voters to distinct addresses. Raises ConfigError for an unknown name."""
    first_spelling: dict[bytes, str] = {}
    repeated = []
    names = names_at(client, wallet, is_bulk=True)
    for voter in listed:
        try:
            address = parse_address(voter)
        except DecodeError:
            address = (await names.resolve(voter)).address
        if address in first_spelling:
            repeated.append(f"{voter} (as {first_spelling[address]})")
        first_spelling.setdefault(address, voter)
    if repeated:
        print_notes([f"these voters repeat an account, which is counted once: {listing(repeated)}"])
    return list(first_spelling)
