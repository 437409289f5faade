"""Builds the steps with which commands send election actions to the ledger `poll`.

A *step* is a function that submits at most one transaction. `sending.send_once` runs a command's steps and records
their transactions through the argument `keep`, so that a repeated command does not send them twice.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from raclette.ledgers.poll.actions import Action, Enrol, sign_action
from raclette.ledgers.poll.limits import VOTERS_PER_ACTION_MAX
from raclette.primitives.keys import AccountKey
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.sending import Step, StepRecorder


def action_step(client: RpcClient, key: AccountKey, choose: Callable[[StepRecorder], Awaitable[Action | None]]) -> Step:
    """Return a step that submits the action of `choose`, if any. A repeated command does not choose again."""

    async def step(keep: StepRecorder) -> Sent | None:
        action = await choose(keep)
        if action is None:
            return None
        chain = await operations.chain_id(client)
        return await operations.send_next(
            client, key.address, lambda nonce: sign_action(key, chain_id=chain, nonce=nonce, action=action), keep=keep
        )

    return step


def enrolment_steps(client: RpcClient, key: AccountKey, election: str, voters: Sequence[bytes]) -> list[Step]:
    """Split the voters into groups of VOTERS_PER_ACTION_MAX, and return one step for each group.

    A step enrols only the voters that are not enrolled yet. The groups depend only on `voters`, so a repeated command
    has the same steps.
    """

    def step(part: Sequence[bytes]) -> Step:
        async def choose(_: StepRecorder) -> Action | None:
            new = await not_enrolled(client, election, part)
            return Enrol(election.encode(), tuple(new)) if new else None

        return action_step(client, key, choose)

    starts = range(0, len(voters), VOTERS_PER_ACTION_MAX)
    return [step(voters[start : start + VOTERS_PER_ACTION_MAX]) for start in starts]


async def not_enrolled(client: RpcClient, election: str, voters: Sequence[bytes]) -> list[bytes]:
    """Return the voters that the election lacks at the head; all if it does not exist. Raises RpcError."""
    ballots = await query_in_batches(client, "ballot", [[election, "0x" + voter.hex()] for voter in voters])
    return [voter for voter, ballot in zip(voters, ballots, strict=True) if ballot is None]


async def query_in_batches(client: RpcClient, query: str, arguments: Sequence[list[str]]) -> list[Any]:
    """Run a query once for each list of arguments. A call that fails in its batch is repeated alone."""
    return await client.call_each("raclette_query", [(query, one) for one in arguments])
