"""Checks for `raclette join` whether other nodes still have the blocks that the joining node needs.

A `GenesisSource` is a contacted node, or a tracker (a server that lists peers). Its attribute `first` is its first
reply, in which it offers the blocks from `first.first` to `first.final`. Both numbers are 0 if it announces no range.
"""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.genesis_source import GenesisSource, contact
from raclette.live.transport.limits import SNAPSHOT_PEERS_MAX
from raclette.primitives.errors import PeerFault


class Gap(NamedTuple):
    """A run of blocks that no asked node has. It begins at `start`, and ends where the blocks of `beyond` begin."""

    start: int
    beyond: GenesisSource


def ask_nodes(source: GenesisSource, peers: Sequence[PeerAddress], seed: bytes, head: int) -> list[GenesisSource]:
    """Return the nodes whose ranges decide whether a node at block `head` can catch up. `seed` is our private key.

    If `source` has the next block, nobody else is asked, so a peer's false range cannot prevent joining. The same holds
    if its release is too old to announce a range. Otherwise `peers` are contacted too, and the result has every node
    that offers blocks of the same chain.
    """
    first, last = source.first.first, source.first.final
    if not source.is_tracker and (first <= head + 1 <= last or first == last == 0):
        return [source]
    others = [peer for peer in peers if peer.node_id != source.node.node_id]
    answers = asyncio.run(_contact_all(others[:SNAPSHOT_PEERS_MAX], seed))
    return [node for node in (source, *answers) if node.first.chain == source.first.chain and node.first.final]


def find_gap(nodes: Sequence[GenesisSource], head: int) -> Gap | None:
    """Return the first gap in the nodes' ranges above block `head`, or None."""
    reached = head
    for node in sorted(nodes, key=lambda node: node.first.first):
        if node.first.first > reached + 1:
            return Gap(reached + 1, node)
        reached = max(reached, node.first.final)
    return None


async def _contact_all(peers: Sequence[PeerAddress], seed: bytes) -> list[GenesisSource]:
    async def ask(peer: PeerAddress) -> GenesisSource | None:
        try:
            return await contact(peer.host, peer.port, seed)
        except PeerFault:
            return None

    return [node for node in await asyncio.gather(*map(ask, peers)) if node is not None]
