"""`raclette send --table FILE`: shows a table of payments, pays its missing rows, and prints each row's outcome."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import typer

from raclette.cli import prompts
from raclette.cli.connection import at_node
from raclette.cli.listing import print_rows
from raclette.cli.names import names_at
from raclette.cli.output import REFUSED, WAITS, console, print_json, readable
from raclette.cli.progress_bars import progress_bar
from raclette.cli.sending import Sender, gas_price_source, wait_for_outcome, warn_of_released
from raclette.cli.sent_transactions import note_sent
from raclette.cli.summaries import print_notes
from raclette.ledgers.traits import OUTPUTS, TREASURY
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.store.table_files import read_table
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.folder import Wallet
from raclette.wallet.names import Recipient, with_address
from raclette.wallet.payment_tables import Payment, payments_listed, plain_rows
from raclette.wallet.sending import refuse_high_fee, request_of
from raclette.wallet.table_payments import Line, Part, TablePayer
from raclette.wallet.treasury import query_each


def pay_table(
    path: Path,
    sending: Sender,
    key: AccountKey,
    fee: str | None,
    rpc: str,
    *,
    ignored_columns: Sequence[str],
    yes: bool,
    json: bool,
) -> None:
    """Pay the table. Exits with WAITS if a row waits for a block, and with REFUSED if one has failed."""
    currency, wallet, price_at = at_node(rpc, currency_of), Wallet(sending.wallet), gas_price_source(fee)
    reading = read_table(path, partial(payments_listed, currency=currency, ignored=ignored_columns), plain_rows)
    print_notes(reading.summary)
    if sending.payment_id is not None and reading.items[0].id:
        raise ConfigError(f"{path} has a column of ids, and --id would give its rows others; omit --id")
    parts: list[Part] = []

    async def work(client: RpcClient) -> TablePayer:
        capabilities = await operations.capabilities_for(client, "send")
        lines = await _resolve(client, wallet, path, reading.items, has_coins=OUTPUTS in capabilities)
        chain = await request_of(client, key.address, sending.command, ())
        payer = TablePayer(client, key, wallet.folder, chain, await price_at(client), has_coins=OUTPUTS in capabilities)
        parts.extend(await payer.plan(lines, sending.payment_id, again=sending.again))
        if all(part.is_paid for part in parts):
            return payer
        missing = [part for part in parts if not part.outcome]
        if TREASURY in capabilities:
            await _check_members(client, path, missing)
        fees = [payer.fee_of(part) for part in missing]
        refuse_high_fee(max(fees, default=0), sending.fee_max)
        await _preview(client, key.address, parts, sum(fees), currency, json=json)
        await warn_of_released(client, key.address)
        if missing and not yes:
            prompts.confirm("Pay them?")
        with progress_bar() as progress:
            bar = progress.add_task("paying", total=sum(len(part.lines) for part in parts if not part.is_paid))
            try:
                wait = partial(wait_for_outcome, client)
                await payer.pay(parts, wait, sending.fee_max, lambda part: progress.advance(bar, len(part.lines)))
            except BaseException:
                if sent := [part.outcome["hash"] for part in missing if part.outcome]:
                    note_sent(sent[-1:])
                    print_notes([f"{_counts(parts)}; repeat the command to pay the rest."])
                raise
        return payer

    payer = at_node(rpc, work)
    _report(parts, currency, has_ids=bool(sending.payment_id or reading.items[0].id), json=json)
    payer.note_reported(parts)


async def _resolve(
    client: RpcClient, wallet: Wallet, path: Path, payments: Sequence[Payment], *, has_coins: bool
) -> list[Line]:
    """Find each row's account. Raises ConfigError, which names the line."""
    names, accounts, lines = names_at(client, wallet, is_bulk=True), dict[str, Recipient](), []
    for payment in payments:
        try:
            if payment.receiver not in accounts:
                accounts[payment.receiver] = await names.resolve(payment.receiver)
            if payment.message and has_coins:
                raise ConfigError("this chain's ledger carries no messages; delete that column")
            if payment.message and accounts[payment.receiver].public_key is None:
                raise ConfigError(f"{payment.receiver} has published no public key, so the message cannot be encrypted")
        except ConfigError as error:
            raise ConfigError(f"{path}: line {payment.line}: {error}") from None
        to = accounts[payment.receiver]
        lines.append(Line(payment, to._replace(name=with_address(payment.name, to.address)) if payment.name else to))
    return lines


async def _check_members(client: RpcClient, path: Path, parts: Sequence[Part]) -> None:
    """Raise Refused for a row that pays no active member, which a chain with a treasury would refuse."""
    lines = [line for part in parts for line in part.lines]
    members = await query_each(client, "member", [[checksum_address(line.to.address)] for line in lines])
    for (payment, _), member in zip(lines, members, strict=True):
        if member["status"] != "member":
            problem = f"{payment.receiver} is {'no member' if member['status'] == 'new' else member['status']}"
            raise Refused(
                "not-a-member", f"{path}: line {payment.line}: {problem}, and cannot be paid. Nothing was sent"
            )


async def _preview(
    client: RpcClient, payer: bytes, parts: Sequence[Part], fees: int, currency: Currency | None, *, json: bool
) -> None:
    """Show all rows, the total and the balance. Raises Refused if the money does not suffice."""
    if not json:
        _print_rows(parts, currency)
    missing = [line.payment for part in parts if not part.outcome for line in part.lines]
    total, show = sum(payment.wei for payment in missing), partial(show_money, currency=currency)
    balance = int(await client.call("eth_getBalance", checksum_address(payer), "pending"), 16)
    sums = f"{len(missing):,} rows to pay: {show(total)}, and {show(fees)} of fees; the balance is {show(balance)}"
    if total + fees > balance:
        raise Refused("insufficient-funds", f"{sums}, which lacks {show(total + fees - balance)}. Nothing was sent")
    print_notes([f"{sums}."])


def _state(part: Part) -> str:
    outcome = part.outcome
    if "block" not in outcome:
        return "pending" if outcome else "not paid"
    return ("paid before" if "sent_before" in outcome else "paid") if part.is_paid else "failed"


def _in_order(parts: Sequence[Part]) -> list[tuple[Line, Part]]:
    return sorted(((line, part) for part in parts for line in part.lines), key=lambda pair: pair[0].payment.line)


def _counts(parts: Sequence[Part]) -> str:
    states = [_state(part) for _, part in _in_order(parts)]
    return ", ".join(f"{states.count(state):,} {state}" for state in dict.fromkeys(states))


def _print_rows(parts: Sequence[Part], currency: Currency | None) -> None:
    def cells(line: Line, part: Part) -> tuple[str, ...]:
        payment, block = line.payment, part.outcome.get("block", "")
        texts = map(readable, (line.to.name, show_money(payment.wei, currency), payment.message, payment.id))
        return str(payment.line), *texts, _state(part), str(block)

    columns = ("line", "receiver", "amount", "message", "id", "state", "block")
    print_rows(columns, [cells(*pair) for pair in _in_order(parts)], numbers=("line", "amount", "block"))


def _report(parts: Sequence[Part], currency: Currency | None, *, has_ids: bool, json: bool) -> None:
    def described(line: Line, part: Part) -> dict[str, Any]:
        row = {"line": line.payment.line, "to": checksum_address(line.to.address), "amount": str(line.payment.wei)}
        return row | {"state": _state(part), "hash": part.outcome.get("hash"), "block": part.outcome.get("block")}

    states = {_state(part) for part in parts}
    if json:
        print_json([described(*pair) for pair in _in_order(parts)])
    else:
        _print_rows(parts, currency)
        console.print(f"{_counts(parts)}.", markup=False)
    if states == {"paid before"}:
        print_notes([f"Nothing was sent now. To pay the table again, {'use new ids' if has_ids else 'add --again'}."])
    elif not all(part.is_paid for part in parts):
        reason = next((f"{part.outcome['waits']}; " for part in parts if "waits" in part.outcome), "")
        print_notes([f"The table is not finished: {reason}repeat the command later, which pays only the missing rows."])
        raise typer.Exit(REFUSED if "failed" in states else WAITS)
