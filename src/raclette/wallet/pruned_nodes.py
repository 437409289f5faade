"""What a client must know of a node that has pruned old blocks: an unknown transaction may have been in one of them."""

from collections.abc import Mapping
from typing import Any

from raclette.wallet.chain_facts import status_of
from raclette.wallet.client import RpcClient


async def first_block(client: RpcClient) -> int:
    """Return the number from which the node has every block; 0 if it has all."""
    return first_in(await status_of(client))


def first_in(status: Mapping[str, Any]) -> int:
    """Return `first` of a `raclette_status`; older nodes lack it, and never prune."""
    return int(status.get("first", 0))


def unless_pruned(first: int) -> str:
    """Return the reservation for a message that the node lacks a transaction; empty if nothing is pruned."""
    return f"; the node has pruned the blocks below {first:,}, so ask one that keeps them" if first else ""
