"""Asks a node's faucet for coins, for `raclette register --fund`.

On a test network that others can join, the faucets of several nodes pay from the same accounts. Another node's payment
can therefore use up the nonce or the unspent output that ours needs. The request is then repeated. This cannot pay
twice: a faucet signs a second payment only after a block has made the first invalid.
"""

import asyncio
from typing import Any

from raclette.cli.output import errors
from raclette.cli.sending import wait_for_outcome
from raclette.primitives.errors import Refused
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import stall_of
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.submission import has_rival

# How long requests are repeated, and the pause between two. Faucets that share an unspent output make only one payment
# per block, so a classroom of users needs many blocks.
COMPETING_S, PAUSE_S = 300.0, 0.5
_BUSY = "other payments use the faucet's account"


async def get_funds(client: RpcClient, address: bytes, wei: int, name: str) -> dict[str, Any]:
    """Request funds, wait for their block, and return the outcome (see `cli.sending`). Raises Refused, RpcError.

    The outcome's key `again` is true if the faucet had already paid before this command.
    """
    now = asyncio.get_running_loop().time
    deadline, is_repeating = now() + COMPETING_S, False
    dropped: set[str] = set()
    while True:
        try:
            grant = await operations.fund(client, address, wei, name)
        except RpcError as error:
            if not has_rival(error):  # a rival is a transaction with the same nonce or output
                raise
        else:
            try:
                return await wait_for_outcome(
                    client, grant | {"again": grant["again"] and not is_repeating}, is_funding=True
                )
            except Refused as error:
                # If the faucet returns the same dropped payment twice, give up: it does not replace a payment that a
                # pruned block may contain.
                if error.reason != "dropped" or grant["hash"] in dropped:
                    raise
                dropped.add(grant["hash"])
        if (stall := await stall_of(client)) or now() >= deadline:
            why = f". The node sees no new blocks: {stall}" if stall else ""
            raise Refused(
                "faucet-busy", f"{_BUSY}; repeat the command later, which will not make the faucet pay twice{why}"
            )
        if not is_repeating:
            errors.print("the faucet's payment has not gone through; asking again", markup=False, soft_wrap=True)
            is_repeating = True
        await asyncio.sleep(PAUSE_S)
