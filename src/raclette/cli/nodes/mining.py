"""Command `raclette chain mine`: mining of one block on request."""

import asyncio
from typing import Any

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.nodes.inspection import block_for_people
from raclette.cli.output import Json, console, one_line_errors, print_json, print_pairs, readable
from raclette.cli.progress_bars import waiting_line
from raclette.cli.shared_options import DEFAULT_RPC, Rpc
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import POLL_S

# Status fields of a mining engine.
_STATE = ("mining", "difficulty", "difficulty_rule", "hashes_per_s", "reward", "reorganisations")
# Digits of a node's id with which the extra data of its blocks begins, under proof of work.
_TAG_DIGITS = 16


@examples("raclette chain mine", "raclette chain mine --json")
@one_line_errors
def mine(rpc: Rpc = DEFAULT_RPC, json: bool = Json) -> None:
    """Mine a block now with the pending transactions, and show it.

    Works with `nakamoto`, for a node on this machine, and with `raclette dev`. If another miner is faster, its block is
    shown. Other protocols make a block as soon as a transaction is pending and refuse the command (exit code 5). Ctrl-C
    stops the command, not the search. A node with `miner_threads = 0` (`raclette join --no-mining`) mines only by this
    command.
    """
    found, miner, state = at_node(rpc, _mine)
    if json:
        print_json({key: state[key] for key in _STATE if key in state} | {"block": found, "miner": miner})
        return
    count = len(found["transactions"])
    by = f", mined by {readable(miner)}" if miner else ""
    result = f"block {int(found['number'], 16)}{by}: {count} transaction{'' if count == 1 else 's'}"
    console.print(result, markup=False)
    print_pairs("", block_for_people(found))
    if console.is_terminal:  # the header has filled a small screen
        console.print(result, markup=False)


async def _mine(client: RpcClient) -> tuple[dict[str, Any], str | None, dict[str, Any]]:
    """Return the next block, its miner's name if known, and the engine's status. Raises RpcError."""
    head = await client.call("raclette_mine")
    number = head["number"] + 1
    with waiting_line(f"mining block {number:,}") as say:
        while (found := await client.call("eth_getBlockByNumber", hex(number), False)) is None:
            if say is not None:
                say(f"mining block {number:,}{_effort(await client.call('raclette_consensusState'))}")
            await asyncio.sleep(POLL_S)
    status, peers = await client.call("raclette_status"), await client.call("raclette_peers")
    names = {status["nodeId"]: "this node"} | {peer["nodeId"]: peer["name"] or peer["nodeId"] for peer in peers}
    tag = found["extraData"][: 2 + _TAG_DIGITS]
    miner = next((name for node_id, name in names.items() if len(tag) > 2 and node_id.startswith(tag)), None)
    return found, miner, await client.call("raclette_consensusState")


def _effort(state: dict[str, Any]) -> str:
    """Describe the work that a block takes on average. A search has no memory, so no part of it is ever done."""
    return f", which takes about {int(state['difficulty']):,} hashes" if state.get("difficulty") else ""
