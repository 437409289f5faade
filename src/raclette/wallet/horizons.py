"""A client's view of its node's horizon, and the wait for a node that is behind."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from raclette.node.horizon import Horizon
from raclette.primitives.errors import Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import MALFORMED, RpcError

# How long a signing command waits for its node to catch up, and the interval at which it asks.
CATCH_UP_S, POLL_S = 60.0, 0.1
# The lag from which a node of 0.22 or earlier counts as behind, as in its own health checks.
_OLD_BEHIND_BLOCKS = 10
# Its conditions that say so of a smaller lag.
_OLD_LAGS = ("behind", "too-far-behind", "joining")


async def horizon_of(client: RpcClient) -> Horizon | None:
    """Return the node's own account of its horizon; None if it gives none, as other software. Raises Unreachable."""
    with suppress(RpcError, *MALFORMED):
        try:
            # Not `client.call`: a client that verifies answers only with what is proven, and no lag can be.
            return horizon_in(await RpcClient.call(client, "raclette_status"))
        except RpcError as error:
            if error.is_unknown_method:
                return _horizon_of_page(await RpcClient.call(client, "page_chain"))
    return None


def horizon_in(status: Mapping[str, Any]) -> Horizon:
    """Read a `raclette_status`. For a node of 0.22 or earlier, derive the horizon from its sync and health."""
    if "horizon" in status:
        return Horizon.from_json(status["horizon"])
    first, head, term = int(status.get("first", 0)), int(status["height"]), status.get("term") or {}
    blocking = {one["name"]: one["detail"] for one in status.get("conditions", ()) if not one["ready"]}
    claimed = int((status["syncing"] or {}).get("highest", head))
    lags = claimed - head >= _OLD_BEHIND_BLOCKS or (claimed > head and not blocking.keys().isdisjoint(_OLD_LAGS))
    # Such a node believes its only peer. But no block is made without a validator of a term that needs all its votes.
    is_needed = term.get("role") == "validator" and term["quorum"] == term["seats"] and not term.get("silent")
    if lags and not is_needed:
        return Horizon(first, head, claimed, blocking.get("too-far-behind", ""))
    doubts = (f"its health state is {name}" for name in blocking if not is_needed or name in _OLD_LAGS)
    return Horizon(first, head, head, next(doubts, ""))


def _horizon_of_page(chain: Mapping[str, Any]) -> Horizon:
    if "horizon" in chain:
        return Horizon.from_json(chain["horizon"])
    head = int(chain["safe"])
    return Horizon(int(chain["first"]), head, head, "" if chain["ready"] else "it is not ready")


async def caught_up(client: RpcClient, progress: Callable[[Horizon, float], None]) -> Horizon | None:
    """Return the horizon once the node is not known to be behind; `progress` gets each lag, and the seconds waited.

    Raises Refused after CATCH_UP_S, and Unreachable.
    """
    now = asyncio.get_running_loop().time
    start = now()
    while (horizon := await horizon_of(client)) is not None and horizon.is_behind:
        if now() - start >= CATCH_UP_S:
            advice = "Repeat the command when `raclette status` shows it caught up, or use another node (--rpc)."
            raise Refused("node-behind", f"{horizon.note} Nothing is signed from an old state. {advice}")
        progress(horizon, now() - start)
        await asyncio.sleep(POLL_S)
    return horizon
