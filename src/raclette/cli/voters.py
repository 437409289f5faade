"""Command `raclette add-voters`, and parsing of voter lists from options and files."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.app import app, examples
from raclette.cli.output import Json, one_line_errors
from raclette.cli.payments import DEFAULT_RPC, From, Rpc, Wait, tell
from raclette.cli.wallet import Folder
from raclette.ledgers.poll.actions import Enrol, Open
from raclette.ledgers.poll.limits import VOTERS_PER_ACTION_MAX
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.keys import AccountKey, parse_address
from raclette.primitives.spelling import bare
from raclette.primitives.text import TextError, written_lines
from raclette.store.text_files import read_text
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet

_ADDRESS = re.compile(r"(?<!\w)0[xX]\w+")
# Of a table with one column.
_HEADERS = ("account", "address", "addresses", "member", "name", "voter", "voters", "wallet")
_MARKS = re.compile(r"[\s,;]+")

Voters = Annotated[list[str] | None, typer.Option("--voter", "-v", help="Voters: comma-separated names or addresses.")]
VotersFile = Annotated[
    Path | None, typer.Option("--voters", metavar="FILE", help="A file with a voter a line, such as a table.")
]


def voters_in(text: str) -> list[str]:
    """Return the voters in a file's text: each line's address, else its only word. Raises TextError."""
    found: list[str] = []
    has_addresses, is_below_header = _ADDRESS.search(text) is not None, False
    for number, line in written_lines(text):
        addresses = _ADDRESS.findall(line)
        words = [word for each in _MARKS.split(line) if (word := each.strip("\"'"))]
        if not found and any(word.lower() in _HEADERS for word in words):
            is_below_header = True
            continue
        if addresses or len(words) == 1 or (words and "," in line and not has_addresses):
            found += addresses or words
        elif words and (found or is_below_header or not has_addresses):  # a title may stand above the header
            raise TextError(f"{len(words)} words and no address; accepted: a name or an address a line", number)
    if not found:
        raise TextError("has no voters; accepted: a name or an address a line")
    return found


def listed_voters(typed: Sequence[str] | None, file: Path | None) -> list[str]:
    """Return the voters of `--voter` and `--voters`. Raises ConfigError."""
    listed = [who for several in typed or () for who in _MARKS.split(bare(several)) if who]
    if file is not None:
        try:
            listed += voters_in(read_text(file))
        except TextError as wrong:
            raise wrong if wrong.file else wrong.within(str(file)) from None
    if not listed:
        raise ConfigError("no voters; accepted: --voter NAME, or --voters FILE")
    return listed


async def addresses_of(client: RpcClient, wallet: Wallet, listed: Sequence[str]) -> list[bytes]:
    """Resolve voters to distinct addresses. Raises ConfigError for an unknown name."""
    found: dict[bytes, None] = {}
    for who in listed:
        try:
            found[parse_address(who)] = None
        except DecodeError:
            found[(await operations.resolve(client, wallet, who)).address] = None
    return list(found)


def enrolments(election: str, voters: Sequence[bytes]) -> list[Enrol | Open]:
    """Split the voters into actions of at most VOTERS_PER_ACTION_MAX."""
    starts = range(0, len(voters), VOTERS_PER_ACTION_MAX)
    return [Enrol(election.encode(), tuple(voters[start : start + VOTERS_PER_ACTION_MAX])) for start in starts]


@app.command(
    "add-voters",
    epilog=examples("raclette add-voters lunch -v carol", "raclette add-voters board --voters members.csv"),
    rich_help_panel="Use",
)
@one_line_errors
def add_voters(
    election: Annotated[str, typer.Argument(metavar="ELECTION", help="Its name: see `raclette elections`.")],
    voter: Voters = None,
    voters: VotersFile = None,
    sender: From = None,
    wait: Wait = True,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Enrol more voters in an election that you have opened."""
    from raclette.cli.polls import act

    listed = listed_voters(voter, voters)
    count = 0

    async def choose(client: RpcClient, key: AccountKey) -> list[Enrol | Open]:
        nonlocal count
        addresses = await addresses_of(client, Wallet(wallet), listed)
        count = len(addresses)
        return enrolments(election, addresses)

    result = act(sender, wallet, rpc, wait, choose)
    tell(result, f"{count} more voter{'s' * (count != 1)} in {election}", json)
