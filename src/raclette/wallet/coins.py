"""Coin selection for payments on the ledger `coins`, excluding coins that pending payments spend.

A *coin* is an unspent transaction output (UTXO), and its *outpoint* is its id. `operations` calls this module.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from raclette.ledgers.coins.limits import OUTPUTS_SHOWN_MAX
from raclette.ledgers.coins.transaction import Coin
from raclette.ledgers.coins.wallet import largest_first, read_coin
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import PATIENCE_S, POLL_S, STALL_CHECK_S, stall_of
from raclette.wallet.rpc_errors import RpcError

# Pages of an account's coins that are read from an older node: ten thousand coins.
PAGES_MAX = 10


async def sign_with_available_coins(
    client: RpcClient, owner: bytes, sign: Callable[[list[Coin]], bytes], patience_s: float
) -> bytes:
    """Call `sign` with the owner's available coins, largest first, and return the signed transaction.

    `sign` raises Refused if the coins do not suffice. If the owner has pending payments, wait up to `patience_s` for
    their change outputs and try again. Give up earlier if the node reports that it gets no new blocks.
    """
    now = asyncio.get_running_loop().time
    deadline, next_stall_check = now() + patience_s, now() + PATIENCE_S
    while True:
        being_spent = await _outpoints_in_mempool(client, owner)
        coins = [coin for coin in await _fetch_coins(client, owner) if "0x" + coin.outpoint.hex() not in being_spent]
        try:
            return sign(largest_first(coins))
        except Refused as shortfall:
            if not being_spent:
                raise
            stall = await stall_of(client) if now() >= next_stall_check else None
            next_stall_check += STALL_CHECK_S if now() >= next_stall_check else 0
            if stall or now() > deadline:
                message = (
                    "an earlier payment of this account waits for a block, "
                    f"so its change cannot be spent yet: {shortfall}"
                )
                raise Refused("change-waits", f"{message}; {stall}" if stall else message) from None
        await asyncio.sleep(POLL_S)


async def _outpoints_in_mempool(client: RpcClient, owner: bytes) -> set[str]:
    """Return the outpoints that the owner's pending payments spend, which the node lists as `conflicts`.

    Call this before `_fetch_coins`. In the other order, a coin that a block spends between the two calls would look
    available.
    """
    pending: dict[str, Any] = (await client.call("txpool_content"))["pending"]
    # Nodes write addresses in mixed case, older ones in lower case.
    waiting: dict[str, Any] = next((found for who, found in pending.items() if who.lower() == "0x" + owner.hex()), {})
    return {outpoint for payment in waiting.values() for outpoint in payment["conflicts"]}


async def _fetch_coins(client: RpcClient, owner: bytes) -> list[Coin]:
    """Return the owner's largest coins. From nodes without the query `largest`, read up to PAGES_MAX pages."""
    arguments: list[Any] = [checksum_address(owner)]
    try:
        return list(map(read_coin, await client.call("raclette_query", "largest", arguments)))
    except RpcError:
        pass
    coins: list[Coin] = []
    for _ in range(PAGES_MAX):
        page = await client.call("raclette_query", "outputs", arguments)
        coins += map(read_coin, page)
        if len(page) < OUTPUTS_SHOWN_MAX:
            break
        arguments = [arguments[0], page[-1]["outpoint"]]
    return coins
