"""Transactions that wait in a mempool behind an unused nonce, as after a fork that has removed an earlier payment.

In a node's JSON, only Ethereum transactions have the field `input`. Other formats have no nonce, and are ignored here.
"""

from collections.abc import Mapping
from itertools import count, takewhile
from typing import Any

from raclette.primitives.keys import checksum_address
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.status_reasons import explain_gap


async def gap_before(client: RpcClient, pooled: Mapping[str, Any]) -> str | None:
    """Return a sentence on the missing nonce that blocks the mempool transaction `pooled`; None without a gap."""
    if "input" not in pooled:
        return None
    return explain_gap(int(pooled["nonce"], 16), await _first_unused_nonce(client, pooled["from"]))


async def released_by_next(client: RpcClient, sender: bytes) -> list[str]:
    """Return the hashes of the waiting transactions that the sender's next one would make executable."""
    address = checksum_address(sender)
    try:
        pool = await client.call("txpool_contentFrom", address)
    except RpcError:  # an older node, or the restricted port of a web wallet
        return []
    queued = {int(one["nonce"], 16): str(one["hash"]) for one in pool.get("queued", {}).values() if "input" in one}
    if not queued:
        return []
    # The next transaction takes the first unused nonce, which releases the consecutive nonces after it.
    return [
        queued[nonce] for nonce in takewhile(queued.__contains__, count(await _first_unused_nonce(client, address) + 1))
    ]


async def _first_unused_nonce(client: RpcClient, sender: str) -> int:
    return int(await client.call("eth_getTransactionCount", sender, "pending"), 16)
