"""A command's connection to a node."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

from raclette.cli.command_horizon import command_horizon
from raclette.cli.destination import warn_of_other_chain
from raclette.cli.lagging_nodes import check_horizon, update_doubt
from raclette.cli.output import errors
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import pin_first_use
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, last_node

R = TypeVar("R")
Client = TypeVar("Client", bound=RpcClient)

_TOO_LITTLE = re.compile(
    r"insufficient funds.*?(?:balance|have) (\d+),? (?:queued cost (\d+), )?(?:tx cost|want) (\d+)"
)


def at_node(rpc: str, work: Callable[[RpcClient], Awaitable[R]], wallet: Path | None = None) -> R:
    """Do `work` with a client of the node at `rpc`. Raises Unreachable, RpcError, and what `work` raises.

    `wallet` is the folder of the wallet that a reading command uses. It warns if it knows another chain at this
    address; without a pin, it pins the node's chain.
    """

    async def work_and_pin(client: RpcClient) -> R:
        if wallet is not None:
            await warn_of_other_chain(client, wallet)
            await pin_first_use(client, wallet)
        return await work(client)

    return with_client(RpcClient(rpc), work_and_pin)


def with_client(client: Client, work: Callable[[Client], Awaitable[R]]) -> R:
    """Do `work`, then close the client. If its node has answered, `naming_the_node` knows it afterwards.

    A node that lags causes a warning, or a wait if the command signs: see `lagging_nodes`.
    """

    async def run() -> R:
        async with client:
            try:
                await check_horizon(client)
                result = await work(client)
                if command_horizon().doubted is not None:
                    await update_doubt(client)
                return result
            except Refused:
                await update_doubt(client)
                raise
            except RpcError as error:
                raise _in_coins(error) from None
            except FalseAnswer as error:
                error.node = client.url
                raise
            except asyncio.CancelledError as interrupt:  # by Ctrl-C
                for note in getattr(interrupt, "__notes__", ()):
                    errors.print(note, markup=False, soft_wrap=True)
                raise

    try:
        return asyncio.run(run())
    finally:
        if client.has_answered:
            last_node.set(client.url)


def _in_coins(error: RpcError) -> RpcError:
    """Convert an insufficient-funds error from wei, which libraries parse, to coins."""
    found = _TOO_LITTLE.search(str(error))
    if found is None:
        return error
    held, queued, needed = (format_amount(int(wei or 0)) for wei in found.groups())
    pending = f", of which pending transactions take {queued}" if int(found[2] or 0) else ""
    return RpcError(error.code, f"insufficient funds: {held} at hand{pending}, {needed} needed", error.data)
