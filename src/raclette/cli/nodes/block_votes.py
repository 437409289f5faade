"""The past heights of `raclette chain votes`: candidates, voters, weights and winner."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.cli.nodes.committees import print_blocks
from raclette.cli.output import console, print_table, short
from raclette.wallet.client import RpcClient
from raclette.wallet.pruned_nodes import first_in

Json = Mapping[str, Any]

# Most candidates without a known vote that get a row, for each of several heights.
UNVOTED_MAX = 3
NO_VOTE = "no vote known"


async def fetch_elections(client: RpcClient, height: int | None, count: int) -> list[Json]:
    """Return the elections of `count` heights up to `height` (None: the head), oldest first. Raises RpcError."""
    status = await client.call("raclette_status")
    last = status["height"] if height is None else height
    numbers = [*range(max(1, first_in(status), last - count + 1), last), last]
    return [found for number in numbers if (found := await client.call("raclette_blockVotes", hex(number)))]


def print_elections(elections: Sequence[Json]) -> None:
    """Print the candidates that the node knows, or a row for each block where a committee decides."""
    if "committee" in elections[0]:
        print_blocks([election["committee"] for election in elections])
        return
    rows = (row for election in elections for row in _rows(election, is_whole=len(elections) == 1))
    print_table("", ("height", "candidate", "miner", "result", "weight", "voters"), rows, numbers=("height", "weight"))
    console.print(_count(elections))
    console.print("Weights are shares of all voters' weight. Votes that came after the decision may be missing.")
    if not all(election["totalWeight"] for election in elections):
        console.print("The node no longer has the state that gives the missing weights.")


def _count(elections: Sequence[Json]) -> str:
    count = sum(len(election["candidates"]) for election in elections)
    first, last = elections[0]["number"], elections[-1]["number"]
    heights = f"height {first:,}" if first == last else f"heights {first:,} to {last:,}"
    return f"This node knows {count:,} candidate{'' if count == 1 else 's'} at {heights}; others may be missing."


def _rows(election: Json, *, is_whole: bool) -> Iterator[tuple[object, ...]]:
    def share(of: Json) -> str:
        return f"{100 * of['weight'] / election['totalWeight']:.3g}%" if of["weight"] else ""

    candidates = election["candidates"]
    voted = sum(bool(one["elected"] or one["voters"]) for one in candidates)
    shown = candidates if is_whole else candidates[: voted + UNVOTED_MAX]
    for one in shown:
        voters = ", ".join(f"{_name(voter)} {share(voter)}".rstrip() for voter in one["voters"])
        yield election["number"], short(one["hash"]), _name(one["miner"]), _result(one), share(one), voters or NO_VOTE
    if more := len(candidates) - len(shown):
        yield election["number"], f"{more:,} more", "", "lost", "", NO_VOTE


def _result(candidate: Json) -> str:
    if candidate.get("replaced"):  # a node of 0.22 lacks the key
        return "elected, then replaced"
    return "elected" if candidate["elected"] else "lost"


def _name(node: Json | None) -> str:
    return "unknown" if node is None else node["name"] or short(node["id"])
