"""What the pages and the explorer read of a secret election from the node's blocks."""

import asyncio
from itertools import groupby
from typing import Any

from raclette.chain.block import Block
from raclette.chain.ledger import StateReader
from raclette.ledgers.poll.secret.electorate import Events, electorate_of, events_to_weigh, weigh
from raclette.ledgers.poll.secret.logged_actions import ActionKey, action_key, logged_key
from raclette.node.view import NodeView
from raclette.primitives.errors import Pruned
from raclette.primitives.hashing import keccak256
from raclette.rpc.encoding import ResultCache
from raclette.rpc.lookup import find_block
from raclette.rpc.parameter_types import BlockRef

# Most actions whose weights are cached, about 100 bytes each.
WEIGHTS_MAX = 30_000


async def actions_in(block: Block, name: bytes, chain_id: int) -> dict[ActionKey, bytes]:
    """Return the transactions that may be the election's. Consensus and other clients get a turn after each."""
    found = {}
    for raw in block.transactions:
        if key := action_key(raw, name, chain_id):
            found[key] = raw
            await asyncio.sleep(0)
    return found


class Electorates:
    """Reader of electorates. It reads an election's blocks again only after the organiser has changed its links."""

    def __init__(self) -> None:
        self._weights: ResultCache[dict[int, int]] = ResultCache(WEIGHTS_MAX, lambda found: 1 + len(found))

    async def read(self, view: NodeView, status: dict[str, Any], state: StateReader) -> dict[str, Any] | None:
        """Return `electorate_of` the election that has this status in `state`."""
        trace: list[dict[str, Any]] = []
        while page := view.ledger.query("secret_trace", [status["id"], len(trace)], state)["entries"]:
            trace += page
        needed = events_to_weigh(status, trace)
        key = keccak256(repr(needed).encode())
        weights = await self._weights.recall(key, lambda: _read_weights(view, status["id"].encode(), needed))
        return electorate_of(status, trace, weights)


async def _read_weights(view: NodeView, name: bytes, events: Events) -> dict[int, int]:
    """Weigh the events; none if the node lacks a block of them."""
    actions: dict[ActionKey, bytes] = {}
    for height, of_block in groupby(events, key=lambda event: event["height"]):
        try:
            block = find_block(view, BlockRef(number=height))
        except Pruned:
            return {}
        found = {} if block is None else await actions_in(block, name, view.chain_id)
        for key in map(logged_key, of_block):
            if key not in found:
                return {}
            actions[key] = found[key]
    return weigh(events, (actions[logged_key(event)] for event in events), view.chain_id)
