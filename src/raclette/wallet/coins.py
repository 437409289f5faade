"""Coin selection for payments on the ledger `coins`, excluding coins that pending payments spend."""

import asyncio
from collections.abc import Callable
from typing import Any

from raclette.ledgers.coins.limits import OUTPUTS_SHOWN_MAX
from raclette.ledgers.coins.transaction import Coin
from raclette.ledgers.coins.wallet import largest_first, read_coin
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import LOOK_S, PATIENCE_S, POLL_S, stall_of
from raclette.wallet.rpc_errors import RpcError

# Pages of an account's coins that are read from an older node: ten thousand coins.
PAGES_MAX = 10


async def signed(client: RpcClient, owner: bytes, sign: Callable[[list[Coin]], bytes], patience_s: float) -> bytes:
    """Call `sign` with the owner's unclaimed coins, largest first. Raises Refused if they do not suffice.

    If pending payments hold the rest, wait up to `patience_s` for their change, unless the node sees no blocks.
    """
    now = asyncio.get_running_loop().time
    until, look = now() + patience_s, now() + PATIENCE_S
    while True:
        claimed = await _claimed(client, owner)
        coins = [coin for coin in await _coins(client, owner) if "0x" + coin.outpoint.hex() not in claimed]
        try:
            return sign(largest_first(coins))
        except Refused as short:
            if not claimed:
                raise
            reason = await stall_of(client) if now() >= look else None
            look += LOOK_S if now() >= look else 0
            if reason or now() > until:
                held = f"an earlier payment of this account waits for a block, and its change with it: {short}"
                raise Refused("change-waits", f"{held}; {reason}" if reason else held) from None
        await asyncio.sleep(POLL_S)


async def _claimed(client: RpcClient, owner: bytes) -> set[str]:
    """Return the outpoints that pending payments spend. Call before `_coins`, so that none mined in between is used."""
    pending: dict[str, Any] = (await client.call("txpool_content"))["pending"]
    # Nodes write addresses in mixed case, older ones in lower case.
    waiting: dict[str, Any] = next((found for who, found in pending.items() if who.lower() == "0x" + owner.hex()), {})
    return {outpoint for payment in waiting.values() for outpoint in payment["conflicts"]}


async def _coins(client: RpcClient, owner: bytes) -> list[Coin]:
    """Return the owner's largest coins. From nodes without the query `largest`, read up to PAGES_MAX pages."""
    arguments: list[Any] = [checksum_address(owner)]
    try:
        return list(map(read_coin, await client.call("raclette_query", "largest", arguments)))
    except RpcError:
        pass
    found: list[Coin] = []
    for _ in range(PAGES_MAX):
        page = await client.call("raclette_query", "outputs", arguments)
        found += map(read_coin, page)
        if len(page) < OUTPUTS_SHOWN_MAX:
            break
        arguments = [arguments[0], page[-1]["outpoint"]]
    return found
