"""Connects a voter's or trustee's command to a node whose answers it verifies.

A *pin* is the text "UUID-CHAIN" from an invitation link: the election's UUID and a prefix of the chain's genesis hash.
If the pin names a chain, a light client verifies the node's answers. Otherwise the node has to be trusted.
"""

from collections.abc import Awaitable, Callable
from pathlib import Path

from raclette.cli.connection import at_node
from raclette.cli.verified import warn
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.secret_elections.pinning import PinnedSession, pinned_session


def warn_unless_proven(pin: str, source: str, remedy: str = "use a node that you trust (--rpc)") -> None:
    """Warn if the pin names no chain. `source` is where it comes from."""
    _, _, chain = pin.partition("-")
    if not chain:
        warn(
            f"{source} names no chain (it lacks the chain's fingerprint), so the node's answers are not proven, and a "
            f"dishonest node could learn how people vote; {remedy}"
        )


def in_session[R](
    node: str, name: str, pin: str, work: Callable[[PinnedSession], Awaitable[R]], wallet: Path | None = None
) -> R:
    """Run `work` on the election `name` at the URL `node`, checking the node's answers against `pin`."""

    async def run(client: RpcClient) -> R:
        async with pinned_session(client, name, pin, Wallet(wallet).folder) as session:
            return await work(session)

    return at_node(node, run)
