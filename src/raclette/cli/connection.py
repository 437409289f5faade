"""Runs a command's asynchronous work with a JSON-RPC client of a node. Most commands call `at_node`."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from pathlib import Path

from raclette.cli.command_horizon import command_horizon
from raclette.cli.destination import warn_of_other_chain
from raclette.cli.lagging_nodes import check_horizon, update_doubt
from raclette.cli.output import errors
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import pin_first_use
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, last_node

_INSUFFICIENT_FUNDS = re.compile(
    r"insufficient funds.*?(?:balance|have) (\d+),? (?:queued cost (\d+), )?(?:tx cost|want) (\d+)"
)


def at_node[R](rpc: str, work: Callable[[RpcClient], Awaitable[R]], wallet: Path | None = None) -> R:
    """Do `work` with a client of the node at the URL `rpc`. Raises Unreachable, RpcError, and what `work` raises.

    Commands that only read pass their `wallet` folder. A warning is then printed if the wallet expects another chain at
    this URL. A wallet that trusts no chain yet *pins* the node's chain: it stores the hash of its block 0.
    """

    async def work_and_pin(client: RpcClient) -> R:
        if wallet is not None:
            await warn_of_other_chain(client, wallet)
            await pin_first_use(client, wallet)
        return await work(client)

    return with_client(RpcClient(rpc), work_and_pin)


def with_client[Client: RpcClient, R](client: Client, work: Callable[[Client], Awaitable[R]]) -> R:
    """Do `work` in a new event loop, then close the client.

    If the node is behind, a command that reads warns, and one that signs waits: see `lagging_nodes`.
    """

    async def run() -> R:
        async with client:
            try:
                await check_horizon(client)  # asks whether the node is behind
                result = await work(client)
                # The node was unsure whether it is up to date. Ask again, so that no obsolete warning is printed.
                if command_horizon().doubted is not None:
                    await update_doubt(client)
                return result
            except Refused:
                await update_doubt(client)
                raise
            except RpcError as error:
                raise _in_coins(error) from None
            except FalseAnswer as error:  # the node's answer is malformed or provably wrong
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
            last_node.set(client.url)  # so that a later error about a malformed answer can name the node


def _in_coins(error: RpcError) -> RpcError:
    """Restate an insufficient-funds error in coins. The node writes it in wei, because libraries parse the text."""
    match = _INSUFFICIENT_FUNDS.search(str(error))
    if match is None:
        return error
    balance, queued, needed = (format_amount(int(wei or 0)) for wei in match.groups())
    pending = f", of which pending transactions take {queued}" if int(match[2] or 0) else ""
    return RpcError(error.code, f"insufficient funds: {balance} available{pending}, {needed} needed", error.data)
