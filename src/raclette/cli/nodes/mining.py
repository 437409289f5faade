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

_MINING_STATUS_FIELDS = ("mining", "difficulty", "difficulty_rule", "hashes_per_s", "reward", "reorganisations")
# Under proof of work, a block's extra data begins with this many hex digits of its miner's node id.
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
    block, miner, state = at_node(rpc, _mine)
    if json:
        print_json(
            {key: state[key] for key in _MINING_STATUS_FIELDS if key in state} | {"block": block, "miner": miner}
        )
        return
    count = len(block["transactions"])
    mined_by = f", mined by {readable(miner)}" if miner else ""
    result = f"block {int(block['number'], 16)}{mined_by}: {count} transaction{'' if count == 1 else 's'}"
    console.print(result, markup=False)
    print_pairs("", block_for_people(block))
    if console.is_terminal:  # repeat the result, which may have scrolled off a small screen
        console.print(result, markup=False)


async def _mine(client: RpcClient) -> tuple[dict[str, Any], str | None, dict[str, Any]]:
    """Return the next block, its miner's name if known, and the engine's status. Raises RpcError."""
    head = await client.call("raclette_mine")  # returns the head on which the node mines
    number = head["number"] + 1
    with waiting_line(f"mining block {number:,}") as update_line:
        while (block := await client.call("eth_getBlockByNumber", hex(number), False)) is None:
            if update_line is not None:
                update_line(f"mining block {number:,}{_effort(await client.call('raclette_consensusState'))}")
            await asyncio.sleep(POLL_S)
    status, peers = await client.call("raclette_status"), await client.call("raclette_peers")
    names = {status["nodeId"]: "this node"} | {peer["nodeId"]: peer["name"] or peer["nodeId"] for peer in peers}
    tag = block["extraData"][: len("0x") + _TAG_DIGITS]
    miner = next((name for node_id, name in names.items() if len(tag) > len("0x") and node_id.startswith(tag)), None)
    return block, miner, await client.call("raclette_consensusState")


def _effort(state: dict[str, Any]) -> str:
    """Describe the average work for a block. There is no progress to show, since each hash is an independent try."""
    return f", which takes about {int(state['difficulty']):,} hashes" if state.get("difficulty") else ""
