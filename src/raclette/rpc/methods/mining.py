"""`raclette_mine`: a block at a client's request."""

from typing import Any

from raclette.primitives.errors import Refused
from raclette.rpc.errors import refusal
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Reads


async def mine(context: Context) -> dict[str, Any]:
    """Mine, even without transactions, until the chain's next block from any node. Returns the current head at once.

    A node with `miner_threads = 0` mines only on this request. Only local clients may call it, since it can grow the
    chain with empty blocks. Error `reason`s: `no-mining` (voting protocols), `not-active`, `syncing`, `not-local`.
    """
    try:
        head = await context.backend.request_block(client=context.client)
    except Refused as refused:
        raise refusal(refused) from None
    return {"number": head.number, "hash": hex_data(head.hash)}


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add("raclette_mine", Reads.NODE, returns="object", example={"number": 17, "hash": "0x" + "ab" * 32})(mine)
