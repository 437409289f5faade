"""The command `raclette chain committees`, and the committees in `chain leader` and `chain votes`.

A *committee* is the set of nodes that vote on a block; a member's *seats* are its voting weight. Under `senate`, one is
drawn for each block. Under `hybrid`, mined blocks elect one for a period called a *day*.

`overview` is the answer of the RPC method `raclette_committees`: "next" is the committee of the next block, and "days"
lists the latest elected committees, if any. `committee_texts` provides the tables and sentences.
"""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any

import typer
from rich.text import Text

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.output import REFUSED, Json, console, fail, one_line_errors, print_json, readable
from raclette.cli.shared_options import DEFAULT_RPC, Rpc
from raclette.cli.tables import print_table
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
    overview = at_node(rpc, fetch_committees)
    if day is not None:
        chosen = _find_day(overview["days"] if overview else [], day)
        if json:
            print_json(chosen)
        else:
            _print_table(texts.days_table([chosen]))
            console.print()
            print_committee(chosen)
    elif json:
        print_json(overview)
    elif overview is None:
        _print_line("the node reports no committees: its protocol draws or elects none, or its release is older")
    elif overview["days"]:
        _print_table(texts.days_table(overview["days"]))
        _print_line(texts.outlook(overview))
        console.print("All members, and the blocks that each mined: raclette chain committees DAY", style="dim")
    else:
        print_committee(overview["next"])


def _find_day(days: Sequence[Mapping[str, Any]], number: int) -> Mapping[str, Any]:
    found = next((day for day in days if day["day"] == number), None)
    if found is None:
        known = f"the latest days, {days[0]['day']} to {days[-1]['day']}" if days else "no elected committees"
        fail(f"no committee of day {number}: the node reports {known}", REFUSED)
    return found


async def fetch_committees(client: RpcClient) -> dict[str, Any] | None:
    """Return the overview, or None if the protocol has no committees or the node is too old. Raises RpcError."""
    try:
        answer: dict[str, Any] | None = await client.call("raclette_committees")
    except RpcError as error:
        if error.code != METHOD_NOT_FOUND:
            raise
        return None
    return answer


def print_next_leader(overview: Mapping[str, Any]) -> None:
    """Print the next block's leader and committee. The first line has only the leader's id, for scripts."""
    committee = overview["next"]
    if leader := committee["leader"]:
        _print_line(leader["id"])
        _print_line(f"{texts.name(leader)} leads the vote on block {committee['block']:,}.")
    else:
        _print_line("this node knows of no leader: only active members of the committee do")
    console.print()
    print_committee(committee)
    if overview["days"]:
        _print_line(texts.outlook(overview))
        console.print("Elections and handovers: raclette chain committees", style="dim")


def print_block_committees(block_committees: Sequence[Mapping[str, Any]]) -> None:
    """Print a row for each block's committee, and all members of the last."""
    _print_table(texts.blocks_table(block_committees))
    _print_line(texts.roles(block_committees[-1]))
    console.print()
    print_committee(block_committees[-1])


def print_committee(committee: Mapping[str, Any]) -> None:
    """Print the members, and how they got their seats."""
    title = texts.title(committee)
    # An elected committee serves many blocks, so say whose signers are shown.
    if "signers" in committee and not texts.is_drawn(committee):
        title += f", at block {committee['block']:,}"
    console.print(Text(readable(title), style="bold"))
    _print_table(texts.members_table(committee))
    _print_line(texts.origin(committee))


def _print_table(table: texts.Table) -> None:
    if table.rows:
        print_table("", table.head, table.rows, numbers=texts.NUMBERS)


def _print_line(text: str) -> None:
    console.print(Text(readable(text)))
