"""Adds the `electorate` to an election's status: the voters when voting opened, and the corrections since.

The election's *trace* is its log of actions other than ballots. It lacks the voting weights that corrections added or
removed, so those are read from the signed transactions.
"""

from collections.abc import Callable
from typing import Any

from raclette.ledgers.poll.secret.electorate import electorate_of, events_to_weigh, weigh
from raclette.primitives.errors import Refused
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections.board import verifying
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.transactions import read_steps


async def with_electorate(session: Session, status: dict[str, Any], warn: Callable[[str], None]) -> dict[str, Any]:
    """Add `electorate` to a status. If the node does not send the transactions, warn, and leave weights unknown."""
    with verifying(session.name):
        trace = await session.pages("trace", hex(status["height"]))
        weights = {}
        if events := events_to_weigh(status, trace):
            chain_id = int(await session.unproven("eth_chainId"), 16)
            try:
                steps = await read_steps(session, events, chain_id)
            except (RpcError, Refused) as error:
                warn(f"cannot tell how much voting weight the changes to the list of voters added or removed: {error}")
            else:
                weights = weigh(events, (step.raw for step in steps), chain_id)
        return status | {"electorate": electorate_of(status, trace, weights)}
