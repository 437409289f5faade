"""Reading the transactions of a secret election from the node's blocks, for the voting pages and the explorer.

An *action* is a transaction of an election, such as the organiser's invitation or removal of voters. The ledger's state
has a log with one *event* for each action, but without the voters' weights. A report on the *electorate* (how the
voters have changed since voting opened) must therefore read the weights from the transactions themselves. An
`ActionKey` matches an event with its transaction.
"""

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
    """Return the block's raw transactions that may be actions of the election `name`, by their keys."""
    actions = {}
    for raw in block.transactions:
        if key := action_key(raw, name, chain_id):
            actions[key] = raw
            await asyncio.sleep(0)
    return actions


class Electorates:
    """Reader of electorates. It caches the weights until the organiser invites, replaces or removes voters."""

    def __init__(self) -> None:
        self._weights: ResultCache[dict[int, int]] = ResultCache(WEIGHTS_MAX, lambda weights: 1 + len(weights))

    async def read(self, view: NodeView, status: dict[str, Any], state: StateReader) -> dict[str, Any] | None:
        """Return the report on an election's electorate. `status` is the result of the query `secret_election`."""
        events: list[dict[str, Any]] = []
        # The query returns one page of the election's log, from the given offset.
        while page := view.ledger.query("secret_trace", [status["id"], len(events)], state)["entries"]:
            events += page
        voter_changes = events_to_weigh(status, events)
        cache_key = keccak256(repr(voter_changes).encode())
        weights = await self._weights.recall(
            cache_key, lambda: _read_weights(view, status["id"].encode(), voter_changes)
        )
        return electorate_of(status, events, weights)


async def _read_weights(view: NodeView, name: bytes, events: Events) -> dict[int, int]:
    """Return the voting weight that each event added or removed, by the event's sequence number.

    The result is empty if the node lacks the transaction of any event.
    """
    actions: dict[ActionKey, bytes] = {}
    for height, block_events in groupby(events, key=lambda event: event["height"]):
        try:
            block = find_block(view, BlockRef(number=height))
        except Pruned:
            return {}
        block_actions = {} if block is None else await actions_in(block, name, view.chain_id)
        for key in map(logged_key, block_events):
            if key not in block_actions:
                return {}
            actions[key] = block_actions[key]
    return weigh(events, (actions[logged_key(event)] for event in events), view.chain_id)
