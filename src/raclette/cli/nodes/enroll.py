"""Command `raclette node enroll`: assignment of an account's stake to a voting node."""

import asyncio
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.keystores import signing_key
from raclette.cli.output import Json, one_line_errors
from raclette.cli.sending import Sender, bidding, tell
from raclette.cli.shared_options import DEFAULT_RPC, Again, Fee, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.live.keyfile import load_key
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import declaration_of, find_protocol
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.sending import Keeper

# Seconds between two polls of the last final block.
LOOK_S = 0.5


@examples("raclette node enroll data/node.key --from bob", "raclette node enroll --leave --from bob")
@one_line_errors
@signs
def enroll(
    key_file: Annotated[
        Path | None, typer.Argument(help="The node's key; `raclette node --id` makes one before the first start.")
    ] = None,
    leave: Annotated[bool, typer.Option("--leave", help="Withdraw the account's node from voting.")] = False,
    sender: From = None,
    fee: Fee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    drain: Annotated[
        bool, typer.Option("--drain", help="Also wait until the account's former node can be switched off.")
    ] = False,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Let a node vote with an account's stake, under `senate` and `ballot`. Each account has at most one node.

    Keep the account's former node running until the block that the command names is final: its votes are counted until
    then, and the chain may halt without them.
    """
    if leave == (key_file is not None):
        raise ConfigError("accepted: the key of a node, or --leave")
    if drain and not wait:
        raise ConfigError("--drain waits for a block: accepted without --no-wait")
    node = None if key_file is None else Ed25519Signer(load_key(key_file))
    sending = Sender("enroll", wallet, wait, again, payment_id)
    key, bid = signing_key(Wallet(wallet), sender, rpc), bidding(fee)

    async def work(client: RpcClient) -> dict[str, Any]:
        state = await client.call("raclette_consensusState")
        protocol = str(state["protocol"])
        if not find_protocol(protocol).enrolls:
            raise Refused("no-stake", f"the protocol of this chain is {protocol}, which does not use stake")

        async def submit(keep: Keeper) -> dict[str, Any]:
            return await operations.enroll(client, key, node, await bid(client), keep)

        found = await sending.send(client, key, (None if node is None else node.public_key,), submit)
        if not found.get("succeeded"):
            return found
        needed_until = found["block"] + _delay(state)
        if drain:
            await _wait_until_final(client, needed_until)
        return found | {"needed_until": needed_until}

    what = "no node votes for it" if node is None else f"node {node.public_key.hex()} votes for it"
    found = at_node(rpc, work)
    tell(found, what, json, [_advice(found["needed_until"], leave, drain)] if "needed_until" in found else [])


def _delay(state: dict[str, Any]) -> int:
    """Return the blocks until an enrolment takes effect; the maximum for older nodes, which do not report it."""
    return int(state.get("stake_age", declaration_of(state["protocol"]).enroll_delay_max))


def _advice(needed_until: int, leave: bool, drained: bool) -> str:
    """Describe when the former node can stop and the new one starts voting."""
    former = "the node" if leave else "the account's former node, if it had one,"
    if drained:
        return f"Block {needed_until} is final: {former} can be switched off."
    advice = f"Keep {former} running until block {needed_until} is final: until then its votes are needed."
    return advice if leave else f"{advice} The new one votes from block {needed_until + 1} on."


async def _wait_until_final(client: RpcClient, number: int) -> None:
    """Return as soon as the node holds this block final."""
    while (await client.call("raclette_status"))["finalized"]["number"] < number:
        await asyncio.sleep(LOOK_S)
