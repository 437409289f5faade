"""Downloads the signed transactions of a secret election, so that `replay` can execute them again.

The election's log has an *event* for each action; its `place` is its index in the log. The transactions are taken from
raw blocks. The port of a node's web pages serves no blocks, so `page_electionTransactions` is used there. An
`ActionKey` can be computed from both an event and a transaction, and matches the two.
"""

from collections.abc import AsyncIterator
from itertools import groupby
from typing import Any

from raclette.chain.header import Header
from raclette.ledgers.poll.secret.logged_actions import ActionKey, action_key, logged_key
from raclette.primitives import rlp
from raclette.primitives.errors import Refused
from raclette.rpc.errors import METHOD_NOT_FOUND
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections.board import mismatch
from raclette.wallet.secret_elections.replay import Step
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.trusted_chain import read_hex

Events = list[dict[str, Any]]


async def read_steps(session: Session, events: Events, chain_id: int) -> list[Step]:
    """Return the transaction of each event. Raises Refused, and RpcError if the node has pruned one."""
    for source in (_from_blocks, _from_web_port):
        try:
            return [step async for step in source(session, events, chain_id)]
        except RpcError as error:
            if error.code != METHOD_NOT_FOUND:
                raise
        except Refused as refused:
            if refused.reason != "too-old":  # how a `ProvenClient` reports a missing method
                raise
    problem = f"{session.client.url} sends neither blocks nor an election's transactions, which the verification needs"
    raise Refused("no-blocks", f"{problem}; ask its operator to upgrade the node, or give a node's RPC as --rpc")


async def _from_blocks(session: Session, events: Events, chain_id: int) -> AsyncIterator[Step]:
    for height, block_events in groupby(events, key=lambda event: event["height"]):
        header, items, *_ = rlp.decode_list(read_hex(await session.unproven("debug_getRawBlock", hex(height))))
        # In a block, a typed transaction is a byte string, and a legacy transaction is an RLP list.
        raws = [item if isinstance(item, bytes) else rlp.encode(item) for item in rlp.as_list(items)]
        actions = _index_by_action_key(raws, session.name, chain_id)
        time = Header.decode(rlp.encode(header)).timestamp
        for event in block_events:
            yield _step_of(event, time, actions)


async def _from_web_port(session: Session, events: Events, chain_id: int) -> AsyncIterator[Step]:
    page: dict[int, Any] = {}
    for event in events:
        if (place := event["place"]) not in page:
            entries = await session.unproven("page_electionTransactions", session.name, place)
            if not entries:
                raise mismatch(f"the node sends no final transaction of the election for block {event['height']}")
            page = dict(enumerate(entries, place))
        _, time, raw = page[place]
        yield _step_of(event, time, _index_by_action_key([read_hex(raw)], session.name, chain_id))


def _index_by_action_key(raws: list[bytes], name: str, chain_id: int) -> dict[ActionKey, bytes]:
    return {key: raw for raw in raws if (key := action_key(raw, name.encode(), chain_id))}


def _step_of(event: dict[str, Any], time: int, actions: dict[ActionKey, bytes]) -> Step:
    raw = actions.get(logged_key(event))
    if raw is None:
        raise mismatch(f"block {event['height']} lacks the action {event['kind']} of {event['sender']}")
    return Step(event["height"], max(event["time"], time), raw)
