"""`raclette send --table FILE`: shows a table of payments, pays its missing rows, and prints each row's outcome."""

import re
import time
from collections import Counter
from collections.abc import Container, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

import typer

from raclette.cli import prompts
from raclette.cli.connection import at_node
from raclette.cli.formatting import format_utc
from raclette.cli.listing import print_rows
from raclette.cli.names import names_at
from raclette.cli.output import REFUSED, WAITS, console, print_json, readable
from raclette.cli.progress_bars import progress_bar
from raclette.cli.sending import Sender, gas_price_source, wait_for_outcome, warn_of_released
from raclette.cli.sent_transactions import note_sent
from raclette.cli.summaries import print_notes
from raclette.ledgers.traits import OUTPUTS, TREASURY
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.keys import AccountKey, checksum_address, parse_address
from raclette.primitives.spelling import id_key, quoted
from raclette.store.table_files import read_table
from raclette.wallet import operations
from raclette.wallet.account_past import AccountPast
from raclette.wallet.chain_facts import block_times
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.folder import Wallet
from raclette.wallet.names import Names, Recipient, with_address
from raclette.wallet.payment_ids import is_round, name_in
from raclette.wallet.payment_tables import Payment, payments_listed, plain_rows
from raclette.wallet.reconciliation import Paid
from raclette.wallet.send_records import RETRIES_S
from raclette.wallet.sending import refuse_high_fee, request_of
from raclette.wallet.table_payments import TablePayer
from raclette.wallet.table_plan import DONE, IN_DOUBT, Answers, Line, TablePlan
from raclette.wallet.treasury import query_each

_OBJECTIONS = {
    "moved": "these rows have other lines than when they were listed",
    "surplus": "it names more equal rows than that person has got payments",
}


class TableOptions(NamedTuple):
    """The values of --fee, --ignore-column, --skip-doubtful, --drop-unfinished, --yes and --json."""

    fee: str | None
    ignored_columns: Sequence[str]
    skip_doubtful: str
    drop_unfinished: bool
    yes: bool
    json: bool


def pay_table(path: Path, sending: Sender, key: AccountKey, rpc: str, options: TableOptions) -> None:
    """Pay the table. Exits with WAITS if a row waits for a block, and with REFUSED if one has failed or is in doubt."""
    currency, wallet, price_at = at_node(rpc, currency_of), Wallet(sending.wallet), gas_price_source(options.fee)
    reading = read_table(path, partial(payments_listed, currency=currency, ignored=options.ignored_columns), plain_rows)
    print_notes(reading.summary)
    if sending.payment_id is not None and reading.items[0].id:
        raise ConfigError(f"{path} has a column of ids, and --id would give its rows others; omit --id")
    name = None if sending.payment_id is None else id_key(sending.payment_id)
    if name == "":
        raise ConfigError("--id is empty; give the table an id, or omit the option")
    skipped = _lines_in(options.skip_doubtful, last_line=reading.items[-1].line)
    answers = Answers(sending.again, skipped, options.skip_doubtful not in ("", "all"), options.drop_unfinished)

    async def work(client: RpcClient) -> None:
        capabilities = await operations.capabilities_for(client, "send")
        lines = await _resolve(client, wallet, path, reading.items, has_coins=OUTPUTS in capabilities)
        chain = await request_of(client, key.address, sending.command, ())
        plan = TablePlan(AccountPast(client, key, wallet.folder, chain), lines)
        await plan.make(name, answers)
        sent_before = plan.in_state("paid before", "pending")  # a node that catches up may find those in old blocks
        payer = TablePayer(client, key, plan, await price_at(client))
        if answers.names_lines:
            _refuse_skipping_unpaid(plan, skipped)
        if not plan.was_paid and not plan.in_state(*IN_DOUBT):
            if TREASURY in capabilities:
                await _check_members(client, path, plan.in_state("not paid"))
            refuse_high_fee(max(fees := payer.fees(), default=0), sending.fee_max)
            await _confirm(client, key.address, plan, sum(fees), currency, options)
            await _pay(client, plan, payer, sending.fee_max)
        _report(plan, currency, json=options.json)
        if plan.in_state(*IN_DOUBT):
            await _refuse_doubts(client, plan, currency, sent=len(payer.sent))
        if payer.waits or not plan.is_done():
            reason = f"{payer.waits}; " if payer.waits else ""
            reason += "delete a failed row whose receiver takes no money, and " * bool(plan.in_state("failed"))
            print_notes(
                [f"The table is not finished: {reason}repeat the command later, which pays only the missing rows."]
            )
            raise typer.Exit(REFUSED if plan.in_state("failed") else WAITS)
        await _finish(client, plan, min((_block_of(plan, line) or 0 for line in sent_before), default=None))

    at_node(rpc, work)


def _lines_in(option: str, last_line: int) -> Container[int]:
    """Return the lines that --skip-doubtful names. Raises ConfigError."""
    if option == "all":
        return range(last_line + 1)
    lines = set[int]()
    for word in option.replace(",", " ").split():
        span = re.fullmatch(r"([0-9]{1,9})(?:-([0-9]{1,9}))?", word)
        if not span or not (first := int(span[1])) <= (last := int(span[2] or span[1])) <= last_line:
            raise ConfigError(
                f"--skip-doubtful {quoted(word)}: accepted: all, or lines up to {last_line} such as 4,9-12"
            )
        lines.update(range(first, last + 1))
    return lines


def _refuse_skipping_unpaid(plan: TablePlan, skipped: Container[int]) -> None:
    if unpaid := [line.payment.line for line in plan.in_state("not paid") if line.payment.line in skipped]:
        problem = f"--skip-doubtful names line {min(unpaid)}, which is not in doubt"
        raise ConfigError(f"{problem}. Nothing was sent; to see the doubts, omit both --skip-doubtful and --again")


async def _resolve(
    client: RpcClient, wallet: Wallet, path: Path, payments: Sequence[Payment], *, has_coins: bool
) -> list[Line]:
    """Find each row's account. Raises ConfigError, which names the line."""
    names, accounts, lines = names_at(client, wallet, is_bulk=True), dict[str, Recipient](), []
    with_messages = {payment.receiver for payment in payments if payment.message}
    for payment in payments:
        try:
            if payment.receiver not in accounts:
                needs_key = payment.receiver in with_messages
                accounts[payment.receiver] = await _account_of(names, payment.receiver, needs_key=needs_key)
            if payment.message and has_coins:
                raise ConfigError("this chain's ledger carries no messages; delete that column")
            if payment.message and accounts[payment.receiver].public_key is None:
                raise ConfigError(f"{payment.receiver} has published no public key, so the message cannot be encrypted")
        except ConfigError as error:
            raise ConfigError(f"{path}: line {payment.line}: {error}") from None
        to = accounts[payment.receiver]
        lines.append(Line(payment, to._replace(name=with_address(payment.name, to.address)) if payment.name else to))
    return lines


async def _account_of(names: Names, receiver: str, *, needs_key: bool) -> Recipient:
    if not needs_key:
        with suppress(DecodeError):  # an address needs no request
            return Recipient(parse_address(receiver), None, receiver)
    return await names.resolve(receiver)


async def _check_members(client: RpcClient, path: Path, lines: Sequence[Line]) -> None:
    """Raise Refused for a row that pays no active member, which a chain with a treasury would refuse."""
    lines = _in_order(lines)
    members = await query_each(client, "member", [[checksum_address(line.to.address)] for line in lines])
    for payment, member in zip((line.payment for line in lines), members, strict=True):
        if member["status"] != "member":
            problem = f"{payment.receiver} is {'no member' if member['status'] == 'new' else member['status']}"
            raise Refused(
                "not-a-member", f"{path}: line {payment.line}: {problem}, and cannot be paid. Nothing was sent"
            )


async def _confirm(
    client: RpcClient, account: bytes, plan: TablePlan, fees: int, currency: Currency | None, options: TableOptions
) -> None:
    """Show all rows, the total and the balance, and ask. Raises Refused if the money does not suffice."""
    missing, show = plan.in_state("not paid"), partial(show_money, currency=currency)
    if not options.json:
        _print_rows(plan, currency)
    total = sum(line.payment.wei for line in missing)
    balance = int(await client.call("eth_getBalance", checksum_address(account), "pending"), 16)
    sums = f"{len(missing):,} rows to pay: {show(total)}, and {show(fees)} of fees; the balance is {show(balance)}"
    if (lack := total + fees - balance) > 0:
        raise Refused("insufficient-funds", f"{sums}, which lacks {show(lack)}. Nothing was sent")
    print_notes([f"{sums}."])
    if repeated := sum(line.earlier is not None for line in missing):
        print_notes(
            [f"As you have chosen, {repeated:,} of them are paid although the account has paid the like before."]
        )
    await warn_of_released(client, account)
    if missing and not options.yes:
        prompts.confirm("Pay them?")


async def _pay(client: RpcClient, plan: TablePlan, payer: TablePayer, fee_max: int) -> None:
    with progress_bar() as progress:
        bar = progress.add_task("paying", total=len(plan.lines))

        def show_progress() -> None:
            progress.update(bar, completed=len(plan.in_state(*DONE)))

        try:
            await payer.pay(partial(wait_for_outcome, client), fee_max, show_progress)
        except BaseException:
            if payer.sent:
                note_sent(payer.sent[-1:])
                print_notes([f"{_counts(plan)}; repeat the command to pay the rest."])
            raise


async def _finish(client: RpcClient, plan: TablePlan, first_block: int | None) -> None:
    """Note a paid table as reported. Raises Refused if this may be the next run of a regular job.

    `first_block` is that of the oldest payment which an earlier command has made.
    """
    paid_at = earlier_at = now = time.time()
    # A table without ids cannot grow. So if it was reported before, this run has only given the node what it lacked.
    reported_at = plan.reported_at() if plan.was_paid or not plan.has_ids else None
    if not plan.has_ids and reported_at:
        earlier_at = reported_at
    elif not plan.has_ids and first_block is not None:
        block = plan.last_block() if plan.was_paid else first_block
        earlier_at = (await block_times(client, [block])).get(block, 0)
    if plan.was_paid or reported_at:
        paid_at = reported_at or earlier_at
    is_late = abs(now - earlier_at) > RETRIES_S  # a time in the future comes from a wrong clock, and tells nothing
    # A refused command may be repeated as it is, and its --again would then pay a reported table anew.
    if not (is_late and plan.answers.again):
        with suppress(OSError):  # the next table then stops and asks
            plan.note_reported(paid_at)
    if is_late:
        what = "was paid" if plan.was_paid else "is paid now, but was begun"
        when = f"over {RETRIES_S // 3_600} hours ago"
        if earlier_at > now:
            when = f"at {format_utc(int(earlier_at))}, which is in the future by this computer's clock"
        advice = "If this command is a retry, nothing is left to do; to pay the whole table once more, add --again once"
        if plan.answers.again:
            advice = "Omit --again to confirm it as finished; after that, --again pays the whole table once more"
        raise Refused(
            "repeated-late",
            f"this table {what} {when}.{' Nothing was sent now.' * plan.was_paid} {advice}. Give future tables an --id",
        )
    if plan.was_paid:
        again = "use a new --id" + " and --ignore-column id" * bool(plan.lines[0].payment.id)
        print_notes(
            [f"Nothing was sent now. To pay the whole table once more, {again if plan.has_ids else 'add --again'}."]
        )


async def _refuse_doubts(client: RpcClient, plan: TablePlan, currency: Currency | None, *, sent: int) -> NoReturn:
    """List each row in doubt with its earlier payment, and raise Refused with the possible answers."""
    past, show = plan.past, partial(show_money, currency=currency)
    doubts = [(line, line.earlier) for line in _in_order(plan.in_state(*IN_DOUBT)) if line.earlier is not None]
    # A person's further suspects concern all of that person's lines, and stand under the first.
    count, shown = len(doubts), {earlier for _, earlier in doubts}
    first = {earlier.purpose.payee: line for line, earlier in reversed(doubts) if line.suspects}
    doubts += [(first[one.purpose.payee], one) for one in plan.suspects(*IN_DOUBT) if one not in shown]
    doubts.sort(key=lambda doubt: doubt[0].payment.line)
    block_of = {earlier.hash: past.transactions[earlier.hash].block for _, earlier in doubts}
    times = await block_times(client, sorted(set(filter(None, block_of.values()))))

    def described(line: Line, earlier: Paid) -> str:
        when = f" of {format_utc(times[block])}" if (block := block_of[earlier.hash]) in times else ""
        name = name_in(earlier.ids[0]) if earlier.ids else ""
        origin = f"under the id {name}" if name and not is_round(name) else "by a table without ids" * bool(name)
        if earlier.origin == "foreign":
            origin = origin or "by another wallet, key or program"
        unfinished = "; that table is not finished" * (earlier.origin == "unfinished")
        payee = "" if earlier.purpose.payee == line.to.address else f" to {checksum_address(earlier.purpose.payee)}"
        verb = "signed" if earlier.hash in past.lost else "paid"
        return readable(
            f"line {line.payment.line}, {show(line.payment.wei)} to {line.to.name}: {show(earlier.purpose.wei)} was "
            f"already {verb}{payee} {origin or 'by this wallet'}, as {earlier.hash}, which is "
            f"{past.place_of(earlier.hash)}{when}{unfinished}"
        )

    print_notes([described(*doubt) for doubt in doubts])
    if any(earlier.origin == "unfinished" for _, earlier in doubts):
        print_notes(["An unfinished table raises such doubts until --again is given together with --drop-unfinished."])
    if plan.objection:
        print_notes([f"--skip-doubtful was not applied, since {_OBJECTIONS[plan.objection]}."])
    plan.note_listed()
    so_far = f"{sent:,} transactions were sent before this was seen" if sent else "Nothing was sent now"
    skip = "If the earlier payments were for this table, repeat with --skip-doubtful all, which pays only the others"
    [(commonest, _)] = Counter(earlier for _, earlier in doubts).most_common(1)
    if len(sharing := [str(line.payment.line) for line, one in doubts if one == commonest]) > 1:
        skip = (
            f"Lines {', '.join(sharing[:5])}{', …' * (len(sharing) > 5)} are listed with the same payment. Give "
            "--skip-doubtful only the lines that the earlier payments were for"
        )
    if unconfirmed := plan.in_state("unconfirmed"):
        problem = f"line {_in_order(unconfirmed)[0].payment.line} may be paid in a block that the node has pruned"
        raise Refused(
            "outcome-unknown",
            f"{problem}. {so_far}. Use a node that keeps that block. Or give --skip-doubtful the lines of such rows, "
            "and pay separately any that its receiver has not got",
        )
    if taken := plan.in_state("id taken"):
        problem = f"line {_in_order(taken)[0].payment.line}: its id has sent other contents"
        raise Refused("id-taken", f"{problem}. {so_far}. {skip}; to pay a listed row as well, give it a new id")
    if plan.is_stale:
        raise Refused(
            "repeated-late",
            f"this table has no ids, and was begun over {RETRIES_S // 3_600} hours ago, unless this computer's clock "
            f"is wrong; {count:,} of its other rows may be paid too, as listed above. {so_far}. To pay the whole table "
            "once more, give it an --id. To finish it instead, add --skip-doubtful all, and pay separately any listed "
            "row that the earlier payments were not for",
        )
    repeat = "repeat the command with --again" if plan.answers.again else "add --again"
    if plan.answers.skipped:
        repeat = "replace --skip-doubtful by --again"
    advice = (
        f"{skip}. If they were for something else, {repeat}, which pays the listed rows too. For a mixture, give "
        "--skip-doubtful the lines that are paid, such as 4,9-12, together with --again"
    )
    if len(sharing) > 1:
        advice = f"{skip}, such as 4,9-12. If any other listed rows remain, also give --again, which pays them"
    raise Refused("equal-payment", f"{count:,} of the rows may be paid already, as listed above. {so_far}. {advice}")


def _in_order(lines: Sequence[Line]) -> list[Line]:
    return sorted(lines, key=lambda line: line.payment.line)


def _counts(plan: TablePlan) -> str:
    states = Counter(line.state for line in _in_order(plan.lines))
    return ", ".join(f"{count:,} {state}" for state, count in states.items())


def _block_of(plan: TablePlan, line: Line) -> int | None:
    if line.earlier is None or line.state == "not paid" or line.earlier.hash in plan.past.lost.pruned:
        return None
    return plan.past.transactions[line.earlier.hash].block


def _print_rows(plan: TablePlan, currency: Currency | None) -> None:
    def cells(line: Line) -> tuple[object, ...]:
        payment = line.payment
        texts = line.to.name, show_money(payment.wei, currency), payment.message, payment.id
        return payment.line, *texts, line.state, _block_of(plan, line)

    columns = ("line", "receiver", "amount", "message", "id", "state", "block")
    print_rows(columns, list(map(cells, _in_order(plan.lines))), numbers=("line", "amount", "block"))


def _report(plan: TablePlan, currency: Currency | None, *, json: bool) -> None:
    def described(line: Line) -> dict[str, Any]:
        row = {"line": line.payment.line, "to": checksum_address(line.to.address), "amount": str(line.payment.wei)}
        earlier = None if line.state == "not paid" else line.earlier
        return row | {"state": line.state, "hash": earlier and earlier.hash, "block": _block_of(plan, line)}

    if json:
        print_json(list(map(described, _in_order(plan.lines))))
    else:
        _print_rows(plan, currency)
        console.print(f"{_counts(plan)}.", markup=False)
