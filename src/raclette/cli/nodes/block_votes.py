"""The past heights of `raclette chain votes`: candidates, voters, weights and winner."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from raclette.cli.names import names_at
from raclette.cli.nodes.committees import print_blocks
from raclette.cli.output import console, print_table, readable, short
from raclette.primitives.keys import checksum_address, parse_address
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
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


async def account_labels(client: RpcClient, wallet: Wallet, elections: Sequence[Json]) -> dict[str, str]:
    """Return the names of the miners' and voters' accounts by address, for those that have one."""
    candidates = [one for election in elections for one in election["candidates"]]
    # Committees and nodes up to 0.23 report no accounts.
    accounts = {one.get("beneficiary") for one in candidates if one["miner"] is None}
    accounts |= {voter.get("account") for one in candidates for voter in one["voters"]}
    names, labels = names_at(client, wallet, is_bulk=True), {}
    for account in filter(None, accounts):
        if name := await names.name_of(parse_address(account)):
            labels[account] = await names.label(name, parse_address(account))
    return labels


def print_elections(elections: Sequence[Json], labels: Mapping[str, str]) -> None:
    """Print the candidates that the node knows, or a row for each block where a committee decides.

    `labels` are the `account_labels`.
    """
    if "committee" in elections[0]:
        print_blocks([election["committee"] for election in elections])
        return
    rows = (row for election in elections for row in _rows(election, labels, is_whole=len(elections) == 1))
    print_table("", ("height", "candidate", "miner", "result", "weight", "voters"), rows, numbers=("height", "weight"))
    console.print(_count(elections))
    console.print("Weights are shares of all voters' weight. Votes that came after the decision may be missing.")
    candidates = [one for election in elections for one in election["candidates"]]
    voters = [voter for one in candidates for voter in one["voters"] if voter.get("account")]
    if owners := sorted({f"{_name(voter)} for {_account(voter['account'], labels)}" for voter in voters}):
        console.print(readable(f"Each node votes for an account's stake: {', '.join(owners)}."), markup=False)
    if any(one.get("replaced") for one in candidates):
        console.print("Of two winners, the chain takes the one whose branch has more weight, summed over its blocks.")
    if not all(election["totalWeight"] for election in elections):
        console.print("The node no longer has the state that gives the missing weights.")


def _count(elections: Sequence[Json]) -> str:
    count = sum(len(election["candidates"]) for election in elections)
    first, last = elections[0]["number"], elections[-1]["number"]
    heights = f"height {first:,}" if first == last else f"heights {first:,} to {last:,}"
    return f"This node knows {count:,} candidate{'' if count == 1 else 's'} at {heights}; others may be missing."


def _rows(election: Json, labels: Mapping[str, str], *, is_whole: bool) -> Iterator[tuple[object, ...]]:
    def share(of: Json) -> str:
        return f"{100 * of['weight'] / election['totalWeight']:.3g}%" if of["weight"] else ""

    candidates = election["candidates"]
    voted = sum(bool(one["elected"] or one["voters"]) for one in candidates)
    shown = candidates if is_whole else candidates[: voted + UNVOTED_MAX]
    for one in shown:
        voters = ", ".join(f"{_name(voter)} {share(voter)}".rstrip() for voter in one["voters"])
        miner = _name(one["miner"]) if one["miner"] else _account(one.get("beneficiary"), labels)
        yield election["number"], short(one["hash"]), miner, _result(one), share(one), voters or NO_VOTE
    if more := len(candidates) - len(shown):
        yield election["number"], f"{more:,} more", "", "lost", "", NO_VOTE


def _result(candidate: Json) -> str:
    if candidate.get("replaced"):  # a node of 0.22 lacks the key
        return "elected, then replaced"
    return "elected" if candidate["elected"] else "lost"


def _name(node: Json) -> str:
    return str(node["name"] or short(node["id"]))


def _account(address: str | None, labels: Mapping[str, str]) -> str:
    return "unknown" if address is None else labels.get(address) or checksum_address(parse_address(address))
