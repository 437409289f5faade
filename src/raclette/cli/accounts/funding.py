"""The request of `raclette register --fund` to a faucet.

The faucets of an open sample network share accounts, so a payment can lose its nonce or coin to another node's. The
request is then repeated: a faucet signs a second payment only after a block has made the first invalid.
"""

import asyncio
from typing import Any

from raclette.cli.output import errors
from raclette.cli.sending import awaited
from raclette.primitives.errors import Refused
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import stall_of
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.submission import has_rival

# How long requests are repeated, and the pause between two. A shared coin pays one laptop of a class per block.
COMPETING_S, PAUSE_S = 300.0, 0.5
_BUSY = "other payments use the faucet's account"


async def get_funds(client: RpcClient, address: bytes, wei: int, name: str) -> dict[str, Any]:
    """Request funds and wait for their block, as `awaited` does. Raises Refused, RpcError."""
    now = asyncio.get_running_loop().time
    deadline, is_repeating = now() + COMPETING_S, False
    dropped: set[str] = set()
    while True:
        try:
            grant = await operations.fund(client, address, wei, name)
        except RpcError as error:
            if not has_rival(error):
                raise
        else:
            try:
                return await awaited(client, grant | {"again": grant["again"] and not is_repeating}, is_funding=True)
            except Refused as error:
                # The faucet keeps to a payment that a pruned block may contain.
                if error.reason != "dropped" or grant["hash"] in dropped:
                    raise
                dropped.add(grant["hash"])
        if (stall := await stall_of(client)) or now() >= deadline:
            why = f". No block comes: {stall}" if stall else ""
            raise Refused("faucet-busy", f"{_BUSY}; repeat the command later: the faucet pays once{why}")
        if not is_repeating:
            errors.print("the faucet's payment has not gone through; asking again", markup=False, soft_wrap=True)
            is_repeating = True
        await asyncio.sleep(PAUSE_S)
