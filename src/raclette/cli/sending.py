"""Submission of a command's transactions, and the report of their outcome."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import typer

from raclette.cli import prompts
from raclette.cli.command_horizon import command_horizon
from raclette.cli.connection import at_node
from raclette.cli.destination import is_new_destination, remember_chain
from raclette.cli.lagging_nodes import update_doubt
from raclette.cli.output import (
    REFUSED,
    WAITS,
    console,
    errors,
    fail,
    print_json,
)
from raclette.cli.sent_transactions import note_sent
from raclette.cli.signing_commands import warn_of_doubt
from raclette.cli.verified import warn
from raclette.primitives.amounts import parse_amount
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey
from raclette.wallet import operations
from raclette.wallet.chain_facts import mines_on_request
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.nonce_gaps import released_by_next
from raclette.wallet.pending_transactions import (
    LOOK_FIRST,
    AlreadyPending,
    NotIncluded,
    Sent,
    explain_stall,
    included,
    stall_of,
)
from raclette.wallet.pins import Pins, parse_fingerprint
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.send_records import IdTaken, Record
from raclette.wallet.sending import Keeper, Step, request_of, send_once

R = TypeVar("R")


@dataclass
class Sender:
    """The options of a command that signs, and its only way to send: see `wallet.sending`. Raises ConfigError."""

    command: str
    wallet: Path | None
    wait: bool
    again: bool
    payment_id: str | None
    # Whether --fingerprint names the chain, which holds for this command only.
    is_chain_given: bool = False

    def __post_init__(self) -> None:
        if self.payment_id is not None and self.again:
            raise ConfigError("--id sends once and --again sends a second one; accepted: one of them")

    def run(self, rpc: str, work: Callable[[RpcClient], Awaitable[R]]) -> R:
        """Do `work` as `at_node` does. If an equal transaction is pending, ask; without a terminal raise Refused."""
        try:
            return at_node(rpc, work)
        except AlreadyPending as earlier:
            if not prompts.is_terminal():
                raise Refused("waits-already", f"{earlier}; accepted: --again, which sends a second one") from None
            errors.print(str(earlier), markup=False, soft_wrap=True)
            if not typer.confirm("Send a second one?", err=True):
                raise typer.Exit(WAITS) from None
        self.again = True
        return at_node(rpc, work)

    async def send(
        self, client: RpcClient, key: AccountKey, contents: Sequence[object], *steps: Step, asks: bool = False
    ) -> dict[str, Any]:
        """Run the steps that earlier attempts have left, and wait for their blocks.

        `contents` is what makes two commands equal; it must not depend on the time, the chain's state or chance.
        If an earlier attempt is pending, the command waits for it, or with `asks` leaves the choice to `run`.
        Returns the outcome of the first transaction that failed or is pending, else of the first; {} without any.
        """
        request = await request_of(client, key.address, self.command, contents)
        folder = Wallet(self.wallet).folder
        pins = Pins(folder)
        is_new = not (self.is_chain_given or pins.is_empty) and await is_new_destination(client, pins)

        def remember() -> None:
            if is_new:
                remember_chain(pins, client.url, parse_fingerprint(request.genesis))

        async def outcome(sent: dict[str, Any]) -> dict[str, Any]:
            remember()  # before the wait: an interrupted command must not be repeated on another chain
            return await awaited(client, sent) if self.wait else sent

        with Record(folder, request, self.payment_id, warn) as record:
            try:
                results = await send_once(
                    client,
                    record,
                    [partial(_run_step, client, key.address, step) for step in steps],
                    outcome,
                    again=self.again,
                    may_be_new=not prompts.is_terminal(),
                    refuses_pending=asks,
                )
            except IdTaken as taken:
                from raclette.wallet.used_ids import sent_before  # loads the treasury's modules

                results = await sent_before(client, request, taken, len(steps))
            except (RpcError, Refused, Unreachable):
                if len(steps) > 1 and (count := len(record.transactions)):
                    warn(f"{count} of {len(steps)} transactions are sent; the same command continues")
                raise
            finally:
                note_sent(one["hash"] for one in record.transactions.values())
        note_sent(one["hash"] for one in results if "hash" in one)
        if results:
            remember()  # also if none needed a wait
        unfinished = (one for one in results if "waits" in one or not one.get("succeeded", True))
        result = next(unfinished, results[0] if results else {})
        if not all("sent_before" in one for one in results):
            result.pop("sent_before", None)
        return result if self.payment_id is None else result | {"id": self.payment_id}


async def _run_step(client: RpcClient, account: bytes, step: Step, keeper: Keeper) -> dict[str, Any] | None:
    """Run a step. If its transaction would release older ones, say so first, and ask in a terminal."""
    if released := await released_by_next(client, account):
        warn(
            "this command also releases older transactions of the account, which wait for its nonce and will then be "
            f"executed: {', '.join(released)}; `raclette chain tx HASH` shows what each pays"
        )
        if prompts.is_terminal():
            prompts.confirm("Send it, and the older ones with it?", "not confirmed, so this transaction was not sent")
    return await step(keeper)


def bidding(fee: str | None) -> Callable[[RpcClient], Awaitable[int]]:
    """Return a function for the bid in wei per gas: `fee`, or the node's gas price. Raises ConfigError at once."""
    said = None if fee is None else parse_amount(fee, unit="wei")

    async def bid(client: RpcClient) -> int:
        return await operations.gas_price(client) if said is None else said

    return bid


async def awaited(client: RpcClient, sent: dict[str, Any], *, is_funding: bool = False) -> dict[str, Any]:
    """Wait for a sent transaction's block, and return `sent` with the outcome or the reason why it is pending."""
    try:
        if not is_funding and await _mines_on_request(client):
            return sent
        receipt = await included(client, sent["hash"], raw=sent.raw if isinstance(sent, Sent) else b"")
    except NotIncluded as waits:
        return sent | {"waits": str(waits)} | ({"unanswered": True} if waits.is_unanswered else await _diagnose(client))
    except asyncio.CancelledError:  # by Ctrl-C
        errors.print(f"sent as {sent['hash']}, and waits for a block: do not send it again", soft_wrap=True)
        raise
    return sent | {"block": int(receipt["blockNumber"], 16), "succeeded": receipt["status"] == "0x1"}


async def _diagnose(client: RpcClient) -> dict[str, bool]:
    """Note the node's doubt after a wait in vain. Return the field `halted` if the node stalls or doubts."""
    await update_doubt(client)
    with suppress(RpcError, Unreachable):
        if stall := await stall_of(client):
            return {"halted": stall.is_halted}
    record = command_horizon()
    return {} if record.doubted is None or record.is_outdated else {"halted": False}


async def _mines_on_request(client: RpcClient) -> bool:
    """Return whether blocks come only after `raclette chain mine`, and print a note if so. False if the call fails."""
    if not await mines_on_request(client):
        return False
    errors.print("this node mines on request: `raclette chain mine` makes the next block", markup=False, soft_wrap=True)
    return True


def tell(result: dict[str, Any], what: str, json: bool, notes: Iterable[str] = ()) -> None:
    """Print a result, with `notes` unless JSON. Exits with REFUSED if it failed, with WAITS if it is pending."""
    if "block" in result and "waits" not in result:
        command_horizon().is_outdated = True
    else:
        warn_of_doubt()
    if result.get("succeeded", True):
        for line in () if json else (*_told(result, what), *notes):
            console.print(line, soft_wrap=True, markup=False)
    if json:
        print_json(result)
    if not result.get("succeeded", True):
        why = result.get("reason", "nothing was moved")
        said = f"block {result['block']} contains {result['hash']}, but there it failed: {why}"
        before = ". That was an earlier attempt; once this is reported for a final block, the command sends a new one"
        fail(said + before if "sent_before" in result else said, REFUSED)
    if "waits" in result:
        raise typer.Exit(WAITS)


def _told(result: dict[str, Any], what: str) -> list[str]:
    if "waits" not in result:
        where = f"in block {result['block']}" if "block" in result else "pending"
        second = "another --id" if "id" in result else "--again"
        before = [f"It was sent before; nothing was sent now. To send a second one, use {second}."]
        return [f"{what}: {where}", result["hash"], *(before if "sent_before" in result else ())]
    if "unanswered" in result:
        return [f"{what}: {result['waits']}", result["hash"], f"{LOOK_FIRST[0].upper()}{LOOK_FIRST[1:]}."]
    # Without an id, a repetition pays again with --again, or in a script after a long pause.
    advice = (
        "repeat the command later, which pays once with this --id and wallet"
        if "id" in result
        else "do not send it again before `raclette chain tx HASH` at a current node shows what became of it"
    )
    return [
        f"{what}: sent, and waits for a block: {result['waits']}",
        result["hash"],
        *([explain_stall(is_halted=result["halted"])] if "halted" in result else []),
        f"The transaction may still be executed, or be dropped: {advice}.",
    ]
