"""Helpers of the `raclette treasury` commands that sign: confirmation, sending, and the reason of a failure.

The *treasury* manages a community's own money. An *action* is one of its operations, such as `Issue` or `Invite`, sent
as a transaction. `cli.sending` lists the keys of the outcome.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.sending import Sender
from raclette.cli.summaries import print_notes
from raclette.ledgers.community.treasury.actions import Action, words_of
from raclette.primitives.keys import AccountKey
from raclette.wallet.client import RpcClient
from raclette.wallet.treasury import submit_action, why_failed

Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask after the preview.")]


def format_member(member: Mapping[str, Any]) -> str:
    """Format the name and address in a result of the query `member`."""
    return f"{member['name']} ({member['address']})" if member["name"] else str(member["address"])


def preview_and_confirm(lines: Sequence[str], question: str, *, yes: bool) -> None:
    """Show what a command will do. Unless `yes`, exit if the user does not agree."""
    print_notes(lines)
    if not yes:
        prompts.confirm(question)


async def with_failure_reason(client: RpcClient, result: dict[str, Any]) -> dict[str, Any]:
    """Add `reason` to the outcome of an action that failed in its block."""
    return result if result.get("succeeded", True) else result | {"reason": await why_failed(client, result["hash"])}


def send_actions(sending: Sender, rpc: str, key: AccountKey, *actions: Action, asks: bool = False) -> dict[str, Any]:
    """Send one transaction for each action, and return the outcome, with a `reason` if it failed.

    With `asks`, a pending transaction of an equal command makes it ask the user whether to send a second one.
    """
    # Wallets store a digest of these to recognise a repeated command, so their form must not change.
    contents = [words_of(action) for action in actions]

    async def work(client: RpcClient) -> dict[str, Any]:
        steps = (partial(submit_action, client, key, action) for action in actions)
        return await with_failure_reason(client, await sending.send(client, key, contents, *steps, asks=asks))

    return sending.run(rpc, work)
