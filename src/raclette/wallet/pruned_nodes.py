"""Helpers for nodes that have pruned old blocks. A transaction unknown to such a node may be in a pruned block."""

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


def pruning_note(first: int) -> str:
    """Return a note on pruning to append to a "transaction not found" message; empty if `first` is 0."""
    return f"; the node has pruned the blocks below {first:,}, so ask one that keeps them" if first else ""
