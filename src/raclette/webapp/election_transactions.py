"""The signed transactions of one secret election, without the other content of their blocks."""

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

# An answer covers a page of `secret_events`, or ends after so many bytes of its transactions or of their blocks.
SENT_BYTES_MAX = 256 * KIBIBYTE
SEARCHED_BYTES_MAX = 256 * KIBIBYTE


async def election_transactions(context: Context, name: str, start: int) -> list[tuple[int, int, str]] | None:
    """List some of an election's final transactions, from the place `start` on, as [height, time, signed bytes].

    The list is empty after the last one, and null for an unknown election. Places never change, so a slow client needs
    no old state. Only blocks that the election's logs name are read. Raises Pruned, RpcError.
    """
    _, state = await context.lookup.require_state(context.view, BlockRef(tag="finalized"))
    if (events := ask_ledger(context, "secret_events", [name, start], state)) is None:
        return None
    entries: list[tuple[int, int, str]] = []
    sent = searched = 0
    for height, of_block in groupby(events["entries"], key=lambda event: event["height"]):
        if (block := find_block(context.view, BlockRef(number=height))) is None:
            raise server_error(f"this node lacks block {height}")
        actions = await actions_in(block, name.encode(), context.view.chain_id)
        for event in of_block:
            raw = actions[logged_key(event)]
            entries.append((height, event["time"], hex_data(raw)))
            sent += len(raw)
            if sent >= SENT_BYTES_MAX:
                return entries
        searched += sum(map(len, block.transactions))
        if searched >= SEARCHED_BYTES_MAX:
            break
    return entries
