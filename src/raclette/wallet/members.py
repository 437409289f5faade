"""Checks that an address stands for a member today, on a chain whose members can recover a lost key."""

from collections.abc import Sequence
from typing import Any

from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.tables import listing
from raclette.wallet.client import RpcClient
from raclette.wallet.elections import query_in_batches
from raclette.wallet.names import call_if_supported
from raclette.wallet.rpc_errors import refusing_malformed
from raclette.wallet.treasury import read_members, read_treasury, successors_of


async def _treasury_settings(client: RpcClient) -> dict[str, Any]:
    answer = await call_if_supported(client, "raclette_query", "treasury", [])
    return answer if isinstance(answer, dict) and "circulation" in answer else {}  # a custom ledger may answer anything


async def current_members(client: RpcClient, accounts: Sequence[bytes]) -> list[dict[str, Any]]:
    """Return each account's answer to the query `member`; none without a treasury. Raises Refused for retired ones."""
    if not await _treasury_settings(client):
        return []
    members = await query_in_batches(client, "member", [[checksum_address(account)] for account in accounts])
    moves = []
    with refusing_malformed("the query member"):
        for member in members:
            if member["successor"]:
                successor = parse_address(member["successor"])
                *_, newest = successor, *await successors_of(client, successor)
                moves.append(f"{member['address']} is retired: it has moved to {checksum_address(newest)}")
    if moves:
        raise Refused("account-moved", f"{listing(moves)}; use the new address, or the member's registered name")
    return members


async def retired_among(client: RpcClient, accounts: Sequence[bytes]) -> dict[bytes, list[bytes]]:
    """Return the retired accounts, each with its successors in order. No query names an account of a present member."""
    if (await _treasury_settings(client)).get("recoverySeconds") is None:
        return {}
    present = {parse_address(member["address"]) for member in await read_members(client, await read_treasury(client))}
    successors = {account: await successors_of(client, account) for account in accounts if account not in present}
    return {account: later for account, later in successors.items() if later}


async def voted_earlier(
    client: RpcClient, election: str, accounts: Sequence[bytes], *, void: bool = False
) -> dict[bytes, str] | None:
    """Return the accounts that have voted with an earlier key, and that key; None if the node is too old to tell.

    With `void`, return instead those whose earlier key has only sealed a vote, which it can no longer reveal.
    """
    if (await _treasury_settings(client)).get("recoverySeconds") is None:
        return {}
    if await call_if_supported(client, "raclette_query", "member_tally", [election]) is None:
        return None if await client.call("raclette_query", "election", [election]) else {}
    arguments = [[election, checksum_address(account)] for account in accounts]
    ballots = zip(accounts, await query_in_batches(client, "earlier_ballot", arguments), strict=True)
    with refusing_malformed("the query earlier_ballot"):
        return {
            account: ballot["address"]
            for account, ballot in ballots
            if ballot and ballot.get("void" if void else "voted")
        }
