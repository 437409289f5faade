"""The past heights of `raclette chain votes`: candidates, voters, weights and winner."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.cli.nodes.committees import print_blocks
from raclette.cli.output import console, print_table, short
from raclette.wallet.client import RpcClient
from raclette.wallet.pruned_nodes import first_in

Json = Mapping[str, Any]


async def fetch_elections(client: RpcClient, height: int | None, count: int) -> list[Json]:
    """Return the elections of `count` heights up to `height` (None: the head), oldest first. Raises RpcError."""
    status = await client.call("raclette_status")
    last = status["height"] if height is None else height
    numbers = [*range(max(1, first_in(status), last - count + 1), last), last]
    return [found for number in numbers if (found := await client.call("raclette_blockVotes", hex(number)))]


def print_elections(elections: Sequence[Json]) -> None:
    """Print a row for each candidate, or for each block where a committee decides."""
    if "committee" in elections[0]:
        print_blocks([election["committee"] for election in elections])
        return
    rows = (row for election in elections for row in _rows(election))
    print_table("", ("height", "candidate", "miner", "result", "weight", "voters"), rows, numbers=("height", "weight"))
    console.print("Weights are shares of all voters' weight. Votes that came after the decision may be missing.")
    if not all(election["totalWeight"] for election in elections):
        console.print("The node no longer has the state that gives the missing weights.")


def _rows(election: Json) -> Iterator[tuple[object, ...]]:
    def share(of: Json) -> str:
        return f"{100 * of['weight'] / election['totalWeight']:.3g}%" if election["totalWeight"] else ""

    for one in election["candidates"]:
        voters = ", ".join(f"{_name(voter)} {share(voter)}".rstrip() for voter in one["voters"])
        result = "elected" if one["elected"] else "lost"
        yield election["number"], short(one["hash"]), _name(one["miner"]), result, share(one), voters or "none"


def _name(node: Json | None) -> str:
    return "unknown" if node is None else node["name"] or short(node["id"])
