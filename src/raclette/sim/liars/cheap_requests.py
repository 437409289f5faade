"""Cheap requests: questions of a hundred bytes whose answers cost the node that gives them reading and bandwidth.

Each is about blocks that exist, so that none is refused as false: all headers from genesis on, the bodies of several
blocks, all transactions of one. An honest node limits what it sends to one peer (`node.peers.answer_rate_limit`).
"""

from raclette.node.host import Delivered, HostedNode, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.node import Node
from raclette.node.sync import (
    BODIES_PER_REQUEST_MAX,
    HEADERS_PER_REQUEST_MAX,
    Bodies,
    GetBodies,
    GetHeaders,
    Headers,
)
from raclette.node.wire import (
    BlockTransactions,
    GetBlockTransactions,
    encode_get_block_transactions,
    encode_get_bodies,
    encode_get_headers,
)
from raclette.sim.liars.border import BorderAdversary, rate
from raclette.sim.liars.contract import LiarContext, LiarKind

# Number of all its requests: far from those that the node inside sends for itself.
REQUEST = 1 << 62


class CheapRequests(BorderAdversary):
    """Liar that follows the chain, requests it from every peer repeatedly, and drops the answers."""

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        return () if isinstance(event, Delivered) and self._is_mine(event) else super().handle(event)

    def _is_mine(self, event: Delivered) -> bool:
        """Return whether this answers the liar's request; the inner node would ban the peer for it."""
        content = event.parcel.content
        if isinstance(content, Headers | Bodies):
            return content.request == REQUEST
        unasked = isinstance(self.inner, Node) and not self.inner.blocks.is_owed(event.peer)
        return isinstance(content, BlockTransactions) and unasked

    def next_message(self, now: int) -> Transmit:
        height = self.height()
        choice = self.random.below(3) if height else 0
        if choice == 0:
            ask = GetHeaders(REQUEST, self.block_hashes(0, 1), HEADERS_PER_REQUEST_MAX)
            return self.say(Lane.BLOCKS, encode_get_headers(ask), "get-headers")
        if choice == 1:
            first = self.random.between(1, max(1, height - BODIES_PER_REQUEST_MAX + 1))
            bodies = GetBodies(REQUEST, self.block_hashes(first, BODIES_PER_REQUEST_MAX))
            return self.say(Lane.BLOCKS, encode_get_bodies(bodies), "get-bodies")
        (block,) = self.block_hashes(self.random.between(1, height), 1)
        frame = encode_get_block_transactions(GetBlockTransactions(block, ()))
        return self.say(Lane.BLOCKS, frame, "get-block-transactions")


def _make(context: LiarContext) -> HostedNode:
    return CheapRequests(context.make(""), "cheap-requests", context)


KIND = LiarKind(
    "cheap-requests",
    "requests headers, bodies and block transactions from every peer continuously",
    _make,
    parameters=rate(100, 10),
    drawn=False,
)
