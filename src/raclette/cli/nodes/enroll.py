"""Command `raclette node enroll`: assignment of an account's stake to a voting node."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.keystores import signing_key
from raclette.cli.output import Json, errors, one_line_errors
from raclette.cli.sending import Sender, gas_price_source, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Fee, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.live.keyfile import load_key
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import declaration_of, find_protocol
from raclette.wallet import operations
from raclette.wallet.client import RpcClient, RpcError
from raclette.wallet.folder import Wallet
from raclette.wallet.sending import StepRecorder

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
    then, and the chain may halt without them. Under `ballot` with a quorum below 2/3 no election is final, so the
    former node is needed only until the transaction is in a block.
    """
    if leave == (key_file is not None):
        raise ConfigError("accepted: the key of a node, or --leave")
    if drain and not wait:
        raise ConfigError("--drain waits for a block: accepted without --no-wait")
    node = None if key_file is None else Ed25519Signer(load_key(key_file))
    sending = Sender("enroll", wallet, wait, again, payment_id)
    key, bid = signing_key(Wallet(wallet), sender, rpc), gas_price_source(fee)

    async def work(client: RpcClient) -> tuple[dict[str, Any], list[str]]:
        state = await client.call("raclette_consensusState")
        protocol = str(state["protocol"])
        if not find_protocol(protocol).enrolls:
            raise Refused("no-stake", f"the protocol of this chain is {protocol}, which does not use stake")

        async def submit(keep: StepRecorder) -> dict[str, Any]:
            return await operations.enroll(client, key, node, await bid(client), keep)

        found = await sending.send(client, key, (None if node is None else node.public_key,), submit)
        if not found.get("succeeded"):
            return found, []
        needed_until = found["block"] + _delay(state)
        rules = declaration_of(protocol).election_rules(state)
        has_finality = rules is None or rules.is_final
        if drain and has_finality:
            await _wait_until_final(client, needed_until)
        advice = [_former_node(needed_until, leave=leave, drained=drain, has_finality=has_finality)]
        if not leave:
            advice.append(await _new_node(client, key.address, needed_until + 1))
        return found | {"needed_until": needed_until}, advice

    what = "no node votes for it" if node is None else f"node {node.public_key.hex()} votes for it"
    found, advice = at_node(rpc, work)
    report_outcome(found, what, json, advice)


def _delay(state: dict[str, Any]) -> int:
    """Return the blocks until an enrolment takes effect; the maximum for older nodes, which do not report it."""
    return int(state.get("stake_age", declaration_of(state["protocol"]).enroll_delay_max))


def _former_node(needed_until: int, *, leave: bool, drained: bool, has_finality: bool) -> str:
    """Say when the account's former node can stop."""
    former = "the node" if leave else "the account's former node, if it had one,"
    if not has_finality:
        return (
            f"After block {needed_until}, {former} can be switched off. No election on this chain is final, so a fork "
            "can still undo the change."
        )
    if drained:
        return f"Block {needed_until} is final: {former} can be switched off."
    return f"Keep {former} running until block {needed_until} is final: until then its votes are needed."


async def _new_node(client: RpcClient, account: bytes, first_block: int) -> str:
    """Say when the enrolled node starts voting."""
    with suppress(RpcError):  # a custom ledger may have stake without balances
        if not int(await client.call("eth_getBalance", checksum_address(account), "latest"), 16):
            return "The account has no money, so the new node has no vote until the account gets some."
    return f"The new one votes from block {first_block} on."


async def _wait_until_final(client: RpcClient, number: int) -> None:
    """Return as soon as the node holds this block final. Announce a wait, since an idle chain can make it long."""

    async def is_final() -> bool:
        return bool((await client.call("raclette_status"))["finalized"]["number"] >= number)

    if await is_final():
        return
    errors.print(f"Waiting until block {number} is final; an idle chain may need transactions to get there.")
    while not await is_final():
        await asyncio.sleep(LOOK_S)
