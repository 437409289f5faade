"""Submits a command's transactions, waits for their blocks, and prints the outcome.

Repeating an interrupted command must not pay twice. A command therefore consists of *steps*, each of which submits one
transaction, and the wallet keeps a record of what each step has sent: see `wallet.sending`. A command calls
`Sender.run` to connect, `Sender.send` within that, and finally `report_outcome`.

An *outcome* is the dictionary that --json prints. Besides `hash` and `nonce`, it may have these keys:

- `block`, `succeeded`: the transaction is in this block, with this result. A command may add a failure's `reason`.
- `waits`: the wait ended without a block; the value says why. If there was no wait, `block` and `waits` are absent.
- `unanswered`: the node stopped answering during the wait.
- `halted`: true if the node reports that the chain has halted; false if the node is stalled or may be behind, while the
  chain may be going on; absent if it reports neither, or was not asked.
- `sent_before`: an earlier run of the command sent the transaction, and this run found it already in a block. It is
  true or absent; a transaction that this run had to wait for lacks it.
- `id`: the value of --id.

A node's *horizon* is the range of blocks that it has, with any *doubt* that it is up to date. `command_horizon()` keeps
such a horizon in `doubted`, for a warning at the command's end. `is_outdated` describes the doubt, not the node: it has
ended, or the transaction is in a block. A command that succeeds then omits the warning.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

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
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey
from raclette.wallet import operations
from raclette.wallet.account_past import AccountPast
from raclette.wallet.chain_facts import mines_on_request
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.nonce_gaps import released_by_next
from raclette.wallet.pending_transactions import (
    CHECK_BALANCE_ADVICE,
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
from raclette.wallet.sending import (
    FEE_MAX,
    Guards,
    Step,
    StepRecorder,
    close_late_attempt,
    request_of,
    send_once,
)


@dataclass
class Sender:
    """Sends the transactions of one command, according to its options. Raises ConfigError for an invalid one."""

    command: str  # its name, such as "deploy"; a repetition must have the same
    wallet: Path | None  # None for the default folder
    wait: bool  # whether to wait for the transactions' blocks
    # --again: send a new transaction even if an earlier run has sent an equal one. `run` sets it if the user agrees.
    # With an --id, it only says that the account's equal payments under no known id were for something else.
    again: bool
    # --id: an idempotency key.
    payment_id: str | None
    # Whether --fingerprint names the chain, which holds for this command only. The wallet then does not remember it.
    is_chain_given: bool = False
    max_fee: str | None = None  # --max-fee

    def __post_init__(self) -> None:
        self.fee_max = FEE_MAX if self.max_fee is None else parse_amount(self.max_fee)  # in wei

    def run[R](self, rpc: str, work: Callable[[RpcClient], Awaitable[R]]) -> R:
        """Run `work` with a client of the node at `rpc`.

        If an equal transaction is already pending, ask the user whether to send a second one, or raise Refused if there
        is no terminal.
        """
        try:
            return at_node(rpc, work)
        except AlreadyPending as earlier:
            if not prompts.is_terminal():
                raise Refused("waits-already", f"{earlier}; add --again to send a second one") from None
            errors.print(str(earlier), markup=False, soft_wrap=True)
            if not typer.confirm("Send a second one?", err=True):
                raise typer.Exit(WAITS) from None
        self.again = True
        return at_node(rpc, work)

    async def send(
        self, client: RpcClient, key: AccountKey, contents: Sequence[object], *steps: Step, asks: bool = False
    ) -> dict[str, Any]:
        """Run the steps that earlier runs of this command have not done, and wait for their blocks.

        `contents` identifies a repetition of the command, so it must not depend on the time, the chain's state or
        chance. If an earlier run's transaction is pending, this waits for it; with `asks`, it raises AlreadyPending so
        that `run` asks the user.

        Returns the outcome of the first transaction that failed or is pending, else that of the first transaction, or
        {} if there is none.
        """
        request = await request_of(client, key.address, self.command, contents)
        folder = Wallet(self.wallet).folder
        pins = Pins(folder)  # the chains that the wallet trusts
        # Once a node at a new URL accepts a transaction, the wallet expects the same chain there: see `destination`.
        # For a wallet without pins, `keystores.signing_key` has already seen to that, by calling `accept_chain`.
        may_remember = not self.is_chain_given and not pins.is_empty
        should_remember = may_remember and await is_new_destination(client, pins)

        def remember_destination() -> None:
            if should_remember:
                remember_chain(pins, client.url, parse_fingerprint(request.genesis))

        async def outcome(sent: dict[str, Any]) -> dict[str, Any]:
            remember_destination()  # before the wait: an interrupted command must not be repeated on another chain
            return await wait_for_outcome(client, sent) if self.wait else sent

        has_id = self.payment_id is not None
        if self.again and not has_id:
            with Record(folder, request, None, warn) as earlier:
                await close_late_attempt(client, earlier)
        with Record(folder, request, self.payment_id, warn) as record:
            try:
                results = await send_once(
                    client,
                    record,
                    [partial(_run_step, client, key.address, step) for step in steps],
                    outcome,
                    again=self.again and not has_id,
                    # A person reads that the payment was sent before, but a script would skip next month's rent.
                    may_be_new=not prompts.is_terminal(),
                    refuses_pending=asks,
                    guards=Guards(self.fee_max, AccountPast(client, key, folder, request), self.again),
                )
            except IdTaken as taken:
                from raclette.wallet.used_ids import sent_before  # loads the treasury's modules

                # The --id was used for other contents. This raises Refused, unless that payment has succeeded and
                # differs only in that a recovery of a lost key has since given the payer or payee a new address.
                # In that case it returns the earlier outcomes, each with the key "sent_before".
                results = await sent_before(client, request, taken, len(steps))
            except RpcError, Refused, Unreachable:
                if len(steps) > 1 and (count := len(record.transactions)):
                    warn(f"{count} of {len(steps)} transactions are sent; repeat the command to send the rest")
                raise
            finally:
                # Any later error message mentions what was sent, lest the user conclude that nothing was paid.
                note_sent(one["hash"] for one in record.transactions.values())
        note_sent(one["hash"] for one in results if "hash" in one)  # the record may no longer list these
        if results:
            remember_destination()  # also if none needed a wait
        waiting_or_failed = (one for one in results if "waits" in one or not one.get("succeeded", True))
        result = next(waiting_or_failed, results[0] if results else {})
        # The command counts as sent before only if all its transactions were.
        if not all("sent_before" in one for one in results):
            result.pop("sent_before", None)
        return result if self.payment_id is None else result | {"id": self.payment_id}


async def _run_step(client: RpcClient, account: bytes, step: Step, recorder: StepRecorder) -> dict[str, Any] | None:
    await warn_of_released(client, account)
    return await step(recorder)


async def warn_of_released(client: RpcClient, account: bytes) -> None:
    """If the account's next nonce fills a gap that holds back older transactions, warn, and ask at a terminal."""
    if released := await released_by_next(client, account):
        warn(
            "this command also releases older transactions of the account, which wait for its nonce and will then be "
            f"executed: {', '.join(released)}; `raclette chain tx HASH` shows what each pays"
        )
        if prompts.is_terminal():
            prompts.confirm("Send it, and the older ones with it?", "not confirmed, so this transaction was not sent")


def gas_price_source(fee: str | None) -> Callable[[RpcClient], Awaitable[int]]:
    """Return a function that gives the price in wei per gas: the option `fee`, or else the node's gas price.

    `fee` is parsed now, so an invalid one raises ConfigError before anything is sent.
    """
    fixed_price = None if fee is None else parse_amount(fee, unit="wei")

    async def bid(client: RpcClient) -> int:
        return await operations.gas_price(client) if fixed_price is None else fixed_price

    return bid


async def wait_for_outcome(client: RpcClient, sent: dict[str, Any], *, is_funding: bool = False) -> dict[str, Any]:
    """Wait for a sent transaction's block, and return `sent` with the outcome or the reason why it is pending.

    A node that mines only on request is not waited for, unless the transaction is a faucet's payment (`is_funding`).
    """
    try:
        if not is_funding and await _mines_on_request(client):
            return sent
        # A `Sent` is an outcome that also has the signed bytes, for resending if the node loses the transaction.
        receipt = await included(client, sent["hash"], raw=sent.raw if isinstance(sent, Sent) else b"")
    except NotIncluded as error:
        waiting = sent | {"waits": str(error)}
        if error.is_unanswered:
            return waiting | {"unanswered": True}
        return waiting | await _diagnose(client)
    except asyncio.CancelledError:  # by Ctrl-C
        errors.print(f"sent as {sent['hash']}, and waits for a block: do not send it again", soft_wrap=True)
        raise
    return sent | {"block": int(receipt["blockNumber"], 16), "succeeded": receipt["status"] == "0x1"}


async def _diagnose(client: RpcClient) -> dict[str, bool]:
    """Ask the node why no block came. Return the outcome's key `halted`, or {} if the node reports no problem."""
    await update_doubt(client)
    with suppress(RpcError, Unreachable):
        if stall := await stall_of(client):
            return {"halted": stall.is_halted}
    horizon = command_horizon()
    return {} if horizon.doubted is None or horizon.is_outdated else {"halted": False}


async def _mines_on_request(client: RpcClient) -> bool:
    """Return whether blocks come only after `raclette chain mine`, and print a note if so. False if the call fails."""
    if not await mines_on_request(client):
        return False
    errors.print("this node mines on request: `raclette chain mine` makes the next block", markup=False, soft_wrap=True)
    return True


def report_outcome(
    result: dict[str, Any], what: str, json: bool, notes: Iterable[str] = (), *, remark: str = ""
) -> None:
    """Print an outcome between the description `what` and a `remark`, and then `notes`; or else as JSON.

    Exits with the code REFUSED if the transaction failed, and with WAITS if the wait ended without a block.
    """
    if "block" in result and "waits" not in result:
        command_horizon().is_outdated = True  # suppresses the warning that the node may be behind
    else:
        warn_of_doubt()
    has_failed = not result.get("succeeded", True)  # the key is absent while the transaction is pending
    if not has_failed and not json:
        for line in (*_outcome_lines(result, what, remark), *notes):
            console.print(line, soft_wrap=True, markup=False)
    if json:
        print_json(result)
    if has_failed:
        why = result.get("reason", "nothing was moved")
        message = f"block {result['block']} contains {result['hash']}, but there it failed: {why}"
        retry_note = (
            ". That was an earlier attempt; "
            "once this error has appeared for a final block, repeating the command sends a new transaction"
        )
        fail(message + retry_note if "sent_before" in result else message, REFUSED)
    if "waits" in result:
        raise typer.Exit(WAITS)


def _outcome_lines(result: dict[str, Any], what: str, remark: str) -> list[str]:
    if "waits" not in result:
        where = f"in block {result['block']}" if "block" in result else "pending"
        option = "another --id" if "id" in result else "--again"
        repeat_note = [f"It was sent before; nothing was sent now. To send a second one, use {option}."]
        return [f"{what}: {where}{remark}", result["hash"], *(repeat_note if "sent_before" in result else ())]
    if "unanswered" in result:
        return [
            f"{what}: {result['waits']}",
            result["hash"],
            f"{CHECK_BALANCE_ADVICE[0].upper()}{CHECK_BALANCE_ADVICE[1:]}.",
        ]
    # Without an id, another wallet would pay again.
    advice = (
        "repeat the command later, which pays once with this --id"
        if "id" in result
        else "do not send it again before `raclette chain tx HASH` at a current node shows what became of it"
    )
    return [
        f"{what}: sent, and waits for a block: {result['waits']}",
        result["hash"],
        *([explain_stall(is_halted=result["halted"])] if "halted" in result else []),
        f"The transaction may still be executed, or be dropped: {advice}.",
    ]
