"""Finds out whether a node is behind its chain, so that commands can wait before they sign.

A node's *horizon* says which blocks it has (`first` to `head`), the `highest` block that it knows to exist, and any
reason to `doubt` that it is up to date. The port of a node's web wallet reports it in `page_chain`, and the full RPC
port in `raclette_status`.
"""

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
# The health states in which such a node counts as behind even with a smaller lag.
_OLD_LAG_STATES = ("behind", "too-far-behind", "joining")


async def horizon_of(client: RpcClient) -> Horizon | None:
    """Return the horizon that the node reports; None if it reports none, like other software. Raises Unreachable."""
    with suppress(RpcError, *MALFORMED):
        try:
            # Bypass the override in `ProvenClient`: it returns only proven data, and a lag cannot be proven.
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
    unready_states = {state["name"]: state["detail"] for state in status.get("conditions", ()) if not state["ready"]}
    claimed_height = int((status["syncing"] or {}).get("highest", head))
    lags = claimed_height - head >= _OLD_BEHIND_BLOCKS or (
        claimed_height > head and not unready_states.keys().isdisjoint(_OLD_LAG_STATES)
    )
    # An old node believes the height that its only peer claims. But if a quorum needs all votes (`seats`) of the
    # current validator set (`term`), no block is made without this validator, so the claim is ignored.
    is_in_every_quorum = term.get("role") == "validator" and term["quorum"] == term["seats"] and not term.get("silent")
    if lags and not is_in_every_quorum:
        return Horizon(first, head, claimed_height, unready_states.get("too-far-behind", ""))
    doubts = (
        f"its health state is {name}" for name in unready_states if not is_in_every_quorum or name in _OLD_LAG_STATES
    )
    return Horizon(first, head, highest=head, doubt=next(doubts, ""))


def _horizon_of_page(chain: Mapping[str, Any]) -> Horizon:
    if "horizon" in chain:
        return Horizon.from_json(chain["horizon"])
    head = int(chain["safe"])
    return Horizon(int(chain["first"]), head, highest=head, doubt="" if chain["ready"] else "it is not ready")


async def caught_up(client: RpcClient, progress: Callable[[Horizon, float], None]) -> Horizon | None:
    """Return the horizon once the node is not known to be behind; `progress` gets each lag, and the seconds waited.

    Raises Refused after CATCH_UP_S, and Unreachable.
    """
    now = asyncio.get_running_loop().time
    start = now()
    while (horizon := await horizon_of(client)) is not None and horizon.is_behind:
        if now() - start >= CATCH_UP_S:
            advice = "Repeat the command when `raclette status` shows it caught up, or use another node (--rpc)."
            raise Refused(
                "node-behind", f"{horizon.note} Nothing is signed while the node's data is out of date. {advice}"
            )
        progress(horizon, now() - start)
        await asyncio.sleep(POLL_S)
    return horizon
