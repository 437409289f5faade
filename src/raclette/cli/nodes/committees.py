"""The command `raclette chain committees`, and the committees in `chain leader` and `chain votes`."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any

import typer
from rich.text import Text

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.output import REFUSED, Json, console, fail, one_line_errors, print_json, print_table, readable
from raclette.cli.shared_options import DEFAULT_RPC, Rpc
from raclette.rpc import committee_texts as texts
from raclette.rpc.errors import METHOD_NOT_FOUND
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError


@examples("raclette chain committees", "raclette chain committees 2", "raclette chain committees --json")
@one_line_errors
def committees(
    day: Annotated[int | None, typer.Argument(min=1, help="Show the members of this day's committee.")] = None,
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
) -> None:
    """List the latest committees, the mined blocks that elected them, and their handovers, as under hybrid.

    Where each block has a committee of its own, as under senate, it shows that of the next block.
    """
    current = at_node(rpc, fetch_current)
    if day is not None:
        chosen = _find_day(current["days"] if current else [], day)
        if json:
            print_json(chosen)
        else:
            _print(texts.days_table([chosen]))
            console.print()
            print_committee(chosen)
    elif json:
        print_json(current)
    elif current is None:
        _say("the node reports no committees: its protocol draws or elects none, or its release is older")
    elif current["days"]:
        _print(texts.days_table(current["days"]))
        _say(texts.outlook(current))
        console.print("All members, and the blocks that each mined: raclette chain committees DAY", style="dim")
    else:
        print_committee(current["next"])


def _find_day(days: Sequence[Mapping[str, Any]], number: int) -> Mapping[str, Any]:
    found = next((day for day in days if day["day"] == number), None)
    if found is None:
        known = f"the latest days, {days[0]['day']} to {days[-1]['day']}" if days else "no elected committees"
        fail(f"no committee of day {number}: the node reports {known}", REFUSED)
    return found


async def fetch_current(client: RpcClient) -> dict[str, Any] | None:
    """Return `raclette_committees`; None also if the node is too old to know the method. Raises RpcError."""
    try:
        found: dict[str, Any] | None = await client.call("raclette_committees")
    except RpcError as error:
        if error.code != METHOD_NOT_FOUND:
            raise
        return None
    return found


def print_next(current: Mapping[str, Any]) -> None:
    """Print the next block's leader, first by id alone for scripts, and its committee."""
    committee = current["next"]
    if leader := committee["leader"]:
        _say(leader["id"])
        _say(f"{texts.name(leader)} leads the vote on block {committee['block']:,}.")
    else:
        _say("this node knows of no leader: only active members of the committee do")
    console.print()
    print_committee(committee)
    if current["days"]:
        _say(texts.outlook(current))
        console.print("Elections and handovers: raclette chain committees", style="dim")


def print_blocks(of_blocks: Sequence[Mapping[str, Any]]) -> None:
    """Print a row for each block's committee, and all members of the last."""
    _print(texts.blocks_table(of_blocks))
    _say(texts.roles(of_blocks[-1]))
    console.print()
    print_committee(of_blocks[-1])


def print_committee(committee: Mapping[str, Any]) -> None:
    """Print the members, and how they got their seats."""
    title = texts.title(committee)
    if "signers" in committee and not texts.is_drawn(committee):
        title += f", at block {committee['block']:,}"
    console.print(Text(readable(title), style="bold"))
    _print(texts.members_table(committee))
    _say(texts.origin(committee))


def _print(table: texts.Table) -> None:
    if table.rows:
        print_table("", table.head, table.rows, numbers=texts.NUMBERS)


def _say(text: str) -> None:
    console.print(Text(readable(text)))
