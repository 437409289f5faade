"""The ranges of blocks that nodes announce to `raclette join`, and the gap that pruning has left between them."""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.genesis_source import GenesisSource, contact
from raclette.live.transport.limits import SNAPSHOT_PEERS_MAX
from raclette.primitives.errors import PeerFault


class Gap(NamedTuple):
    """Blocks that no asked node has: from `start` to before the first block of the node `beyond`."""

    start: int
    beyond: GenesisSource


def ask_nodes(source: GenesisSource, peers: Sequence[PeerAddress], seed: bytes, head: int) -> list[GenesisSource]:
    """Return the nodes whose ranges decide whether a node at block `head` can catch up.

    That is `source` alone if it has the next block, so a peer's false range cannot prevent joining; also if it is too
    old to announce a range. Otherwise it is those of `source` and `peers` that answer and have blocks of its chain.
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
