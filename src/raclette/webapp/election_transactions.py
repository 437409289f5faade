"""`page_electionTransactions`: a secret election's signed transactions, without the rest of their blocks.

The ledger's paged query `secret_events` lists the election's actions, each with its block's height. The signed bytes
are only in the block, where they are found by sender and data hash (`logged_key`).
"""

from itertools import groupby

from raclette.ledgers.poll.secret.logged_actions import logged_key
from raclette.primitives.units import KIBIBYTE
from raclette.rpc.elections import actions_in
from raclette.rpc.errors import server_error
from raclette.rpc.lookup import find_block
from raclette.rpc.methods.state import ask_ledger
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context

# An answer covers at most one page of `secret_events`. It ends early when the transactions in it, or the blocks that
# were searched for them, reach these sizes.
SENT_BYTES_MAX = 256 * KIBIBYTE
SEARCHED_BYTES_MAX = 256 * KIBIBYTE


async def election_transactions(context: Context, name: str, start: int) -> list[tuple[int, int, str]] | None:
    """List a page of an election's final transactions as [height, time, signed bytes], from event number `start` on.

    The list is empty after the last event, and null for an unknown election. Events keep their numbers, so a slow
    client can continue on a newer state. Raises Pruned, RpcError.
    """
    _, state = await context.lookup.require_state(context.view, BlockRef(tag="finalized"))
    if (events := ask_ledger(context, "secret_events", [name, start], state)) is None:
        return None
    entries: list[tuple[int, int, str]] = []
    sent_bytes = searched_bytes = 0
    for height, block_events in groupby(events["entries"], key=lambda event: event["height"]):
        if (block := find_block(context.view, BlockRef(number=height))) is None:
            raise server_error(f"this node lacks block {height}")
        actions = await actions_in(block, name.encode(), context.view.chain_id)
        for event in block_events:
            raw = actions[logged_key(event)]
            entries.append((height, event["time"], hex_data(raw)))
            sent_bytes += len(raw)
            if sent_bytes >= SENT_BYTES_MAX:
                return entries
        searched_bytes += sum(map(len, block.transactions))
        if searched_bytes >= SEARCHED_BYTES_MAX:
            break
    return entries
