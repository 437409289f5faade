"""Commands `raclette treasury` and `treasury members`: reports on a community's own currency and its members.

The account `RESERVE` holds the money that is not in circulation, so its payment history shows every change of
circulation. A *recovery* is the move of a member's account from a lost key to a new one.
"""

from collections.abc import Sequence
from typing import Annotated, Any

import typer

from raclette.cli.accounts.history import read_entries
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.formatting import format_duration, format_utc
from raclette.cli.listing import print_rows, write_rows
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, one_line_errors, print_json, print_pairs
from raclette.cli.shared_options import DEFAULT_RPC, Csv, DecimalComma, Folder, Rpc
from raclette.cli.summaries import print_notes
from raclette.cli.treasury.labels import member_labels
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.primitives.currency import Currency
from raclette.store.spreadsheets import Amount
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.treasury import Treasury, present_names, read_member, read_members, read_treasury

CHANGES_SHOWN = 20
# "issued" and "withdrawn" are separate columns, because the CSV writer marks a cell with a sign as text.
_CHANGE_COLUMNS = ("time_utc", "block", "transaction", "kind", "account", "name", "issued", "withdrawn", "circulation")
_MEMBER_COLUMNS = ("name", "address", "status", "roles", "balance", "note")


@examples("raclette treasury", "raclette treasury --csv circulation.csv")
@one_line_errors
def overview(
    csv: Csv = None,
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
    decimal_comma: DecimalComma = False,
    wallet: Folder = None,
) -> None:
    """Show a community's currency, circulation, reserve and ceiling, and the latest changes of circulation.

    --csv and --json have all changes. See `raclette docs treasury-commands`.
    """

    async def work(client: RpcClient) -> tuple[Treasury, list[dict[str, Any]], list[str]]:
        treasury = await read_treasury(client)  # totals at `treasury.block`; `answer` is the node's raw JSON

        def has_enough(entries: list[dict[str, Any]]) -> bool:
            """Return whether paging can stop, because the entries hold more changes than the screen shows."""
            # The oldest block so far is not counted, since its entries may continue on the next page.
            moves = (
                one for one in entries if int(one["amount"]) and entries[-1]["block"] < one["block"] <= treasury.block
            )
            return not (csv or json) and sum(1 for _ in moves) > CHANGES_SHOWN

        entries = await read_entries(client, RESERVE, has_enough)  # newest first; a "note" in one is for the user
        changes = changes_in(entries, treasury)
        wanted = changes if csv or json else changes[-CHANGES_SHOWN:]
        # A recovered account gets the name of the account that it has moved to.
        names = await present_names(client, {change["account"] for change in wanted})
        for change in wanted:
            change["name"] = names[change["account"]]
        return treasury, changes, [entry["note"] for entry in entries if "note" in entry]

    treasury, changes, notes = at_node(rpc, work)  # connects and runs `work`
    print_notes(notes)
    if csv is not None:
        rows = [_change_cells(change, treasury.currency) for change in changes]
        write_rows(csv, _CHANGE_COLUMNS, rows, decimal_comma=decimal_comma, notes=notes)
    if json:
        print_json(treasury.answer | {"block": treasury.block, "changes": changes, "notes": notes})
        return
    _print_totals(treasury)
    if changes and csv is None:
        labels = at_node(rpc, lambda client: member_labels(client, Wallet(wallet), changes[-CHANGES_SHOWN:], "account"))
        _print_changes(changes, treasury.currency, labels)


def changes_in(entries: Sequence[dict[str, Any]], treasury: Treasury) -> list[dict[str, Any]]:
    """Turn the reserve's history, newest first, into the changes of circulation, oldest first.

    It starts from the circulation at `treasury.block`, and undoes one change at a time.
    """
    senders = {entry["transaction"]: entry["from"] for entry in entries if entry["kind"] == "payment"}
    moves = [entry for entry in entries if int(entry["amount"]) and entry["block"] <= treasury.block]
    # Newest first. A block executes payments (into the reserve) before treasury actions (out of it): rule TRE-9.
    moves.sort(key=lambda entry: (-entry["block"], entry["direction"] == "in"))
    changes, circulation = [], treasury.circulation
    for entry in moves:
        if entry["direction"] == "in":
            kind, account, amount = "withdrawal", entry["from"], -int(entry["amount"])
        else:
            account, amount = entry["to"], int(entry["amount"])
            # An issue pays the transaction's sender; an invitation pays another account.
            kind = "issue" if senders.get(entry["transaction"]) == account else "invitation"
        change = {"kind": kind, "account": account, "amount": str(amount), "circulation": str(circulation)}
        changes.append({name: entry[name] for name in ("block", "time", "transaction")} | change)
        circulation -= amount
    return changes[::-1]


def _change_cells(change: dict[str, Any], currency: Currency) -> tuple[object, ...]:
    amount = int(change["amount"])
    return (
        format_utc(change["time"]).removesuffix(" UTC"),
        *(change[name] for name in ("block", "transaction", "kind", "account", "name")),
        *(Amount(currency.number(wei)) for wei in (max(amount, 0), max(-amount, 0), int(change["circulation"]))),
    )


def _print_totals(treasury: Treasury) -> None:
    currency, wait_s = treasury.currency, treasury.recovery_seconds
    pairs = {
        "name": treasury.name,
        "currency": f"{currency.name} ({currency.symbol})",
        **{name: currency.show(int(treasury.answer[name])) for name in ("circulation", "reserve", "ceiling")},
        "accounts": f"{treasury.answer['members']:,}",
        "recovery": "off" if wait_s is None else f"after {format_duration(wait_s)}",
    }
    print_pairs("", pairs)


def _print_changes(changes: Sequence[dict[str, Any]], currency: Currency, labels: dict[str, str]) -> None:
    rows = []
    for change in changes[-CHANGES_SHOWN:]:
        amount, after = int(change["amount"]), currency.number(int(change["circulation"]))
        signed = ("+" if amount > 0 else "-") + currency.number(abs(amount))
        rows.append((format_utc(change["time"]), change["kind"], labels[change["account"]], signed, after))
    console.print()
    print_rows(("time", "kind", "account", "change", "circulation"), rows, numbers=("change", "circulation"))
    if len(changes) > CHANGES_SHOWN:
        console.print(f"the latest {CHANGES_SHOWN} changes; --csv writes all")


@examples("raclette treasury members", "raclette treasury members bob", "raclette treasury members --csv members.csv")
@one_line_errors
def members(
    who: Annotated[list[str] | None, typer.Argument(help="Names or addresses (default: all members).")] = None,
    csv: Csv = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    decimal_comma: DecimalComma = False,
) -> None:
    """List the members and suspended accounts, with roles, balances and open recoveries."""

    async def work(client: RpcClient) -> tuple[Currency, list[dict[str, Any]]]:
        treasury = await read_treasury(client)
        if not who:
            return treasury.currency, await read_members(client, treasury)
        accounts = [await names_at(client, Wallet(wallet)).resolve(one) for one in who]
        return treasury.currency, [await read_member(client, account.address) for account in accounts]

    currency, records = at_node(rpc, work)
    rows = [_member_cells(member, currency) for member in records]
    if csv is not None:
        write_rows(csv, _MEMBER_COLUMNS, rows, decimal_comma=decimal_comma)
    if json:
        print_json(records)
    elif csv is None:
        print_rows(_MEMBER_COLUMNS, rows, numbers=("balance",))


def _member_cells(member: dict[str, Any], currency: Currency) -> tuple[object, ...]:
    note = member["successor"] and f"moved to {member['successor']}"
    if (recovery := member["recovery"]) and recovery["open"]:
        note = f"recovery to {recovery['new']}, due {format_utc(recovery['due'])}"
    balance = Amount(currency.number(int(member["balance"])))
    return member["name"], member["address"], member["status"], ",".join(member["roles"]), balance, note
