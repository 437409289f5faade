"""Command `raclette treasury books`: the accounting report of a community's own currency for a period.

The node computes it. A *movement* is one transfer of money, and the *reserve* is the account that holds the money
outside circulation. A period is *closed* once a final block is dated after it.
"""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.command_horizon import lag_notes
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.listing import print_rows
from raclette.cli.output import Json, one_line_errors, print_json
from raclette.cli.periods import Period, Since, Until, Year, Zone, period_of
from raclette.cli.progress_bars import progress_bar
from raclette.cli.shared_options import DEFAULT_RPC, DecimalComma, Folder, Rpc
from raclette.cli.summaries import print_notes
from raclette.cli.treasury.labels import member_labels
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.primitives.currency import Currency
from raclette.primitives.keys import checksum_address
from raclette.store.files import make_folder, write_file
from raclette.store.spreadsheets import Amount, as_text, to_csv
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.rpc_errors import FalseAnswer
from raclette.wallet.treasury import read_treasury

_METHOD = "raclette_books"
_SUMS = ("opening", "receipts", "payments", "closing")
_RESERVE = checksum_address(RESERVE)
OPEN = "The chain has no block after this period yet, so these figures can still change."
# Formats an amount, given as decimal text in wei, as a CSV cell.
AmountFormatter = Callable[[str], str]


@examples(
    "raclette treasury books --year 2026 --out books-2026",
    "raclette treasury books --since 2026-07-01 --until 2026-09-30 --zone Europe/Zurich",
)
@one_line_errors
def books(
    year: Year = None,
    since: Since = None,
    until: Until = None,
    zone: Zone = None,
    out: Annotated[Path | None, typer.Option(help="Write balances.csv and movements.csv into this folder.")] = None,
    decimal_comma: DecimalComma = False,
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
    wallet: Folder = None,
) -> None:
    """Show each member's opening balance, receipts, payments and closing balance in a period.

    --out and --json also have every movement. Without a period, the books run from the founding until now.
    """
    period = period_of(year, since, until, zone)

    async def work(client: RpcClient) -> tuple[Currency, dict[str, Any]]:
        currency = (await read_treasury(client)).currency
        return currency, await _fetch_report(client, period.seconds)

    currency, report = at_node(rpc, work)
    summary = [f"{period}: {report['count']:,} movements", *([] if report["closed"] else [OPEN])]
    print_notes(summary)
    if out is not None:
        _write_csv_files(out, report, period, currency, ";" if decimal_comma else ",")
    if json:
        days = {"since": period.first and str(period.first), "until": period.last and str(period.last)}
        print_json(days | {"zone": str(period.zone)} | report)
    elif out is None:
        labels = at_node(rpc, lambda client: member_labels(client, Wallet(wallet), report["members"], "address"))
        rows = [(labels[one["address"]], [int(one[name]) for name in _SUMS]) for one in report["members"]]
        rows.append(("all members", [sum(int(one[name]) for one in report["members"]) for name in _SUMS]))
        print_rows(("member", *_SUMS), [(who, *map(currency.number, sums)) for who, sums in rows], numbers=_SUMS)


async def _fetch_report(client: RpcClient, seconds: range) -> dict[str, Any]:
    """Fetch the report for a range of Unix times, with the movements of all pages.

    Only the first page has the members' sums, so movements that arrive after it are left out. While the node is still
    reading its blocks, it answers with `progress` alone, and the call is repeated.
    """
    report: dict[str, Any] = {}
    movements: list[dict[str, Any]] = []
    with progress_bar() as progress:
        bar = progress.add_task("reading the books", total=None)
        while not report or len(movements) < report["count"]:
            page = await client.call(_METHOD, seconds.start, seconds.stop, len(movements))
            if "progress" not in page:
                if report and not page["movements"]:
                    raise FalseAnswer(_METHOD, "its pages do not advance")
                report = report or page
                movements += page["movements"]
            done, total = page.get("progress") or (len(movements), report["count"])
            progress.update(bar, completed=done, total=total)
    return report | {"movements": movements[: report["count"]]}


def _write_csv_files(folder: Path, report: dict[str, Any], period: Period, currency: Currency, separator: str) -> None:
    def format_wei(wei: str) -> str:
        return Amount(currency.number(int(wei)))

    # If the command has warned that the node may be behind, `lag_notes` repeats that in each file.
    files = {
        name: to_csv(table(report, period, format_wei, currency.symbol), separator, lag_notes())
        for name, table in (("balances.csv", _balance_rows), ("movements.csv", _movement_rows))
    }
    make_folder(folder, is_private=False)
    for name, content in files.items():
        write_file(folder / name, content)
        print_notes([f"wrote {folder / name}"])


def _party(name: str | None, address: str) -> str:
    """Return an account's name, or else its address. No member can register the reserve's label."""
    # `as_text` keeps a spreadsheet from reading a name such as "007" as a number.
    return "(reserve)" if address == _RESERVE else as_text(name) or address


def _balance_rows(
    report: dict[str, Any], period: Period, format_wei: AmountFormatter, symbol: str
) -> Iterator[Sequence[object]]:
    yield "name", "address", *_SUMS, "currency", "first day", "last day", "time zone", "closed"
    for one in report["members"]:
        yield (
            _party(one["name"], one["address"]),
            one["address"],
            *(format_wei(one[name]) for name in _SUMS),
            symbol,
            *period,  # first day, last day, time zone
            report["closed"],
        )


def _movement_rows(
    report: dict[str, Any], period: Period, format_wei: AmountFormatter, symbol: str
) -> Iterator[Sequence[object]]:
    yield (
        f"time ({period.zone})",
        "kind",
        "from",
        "to",
        "amount",
        "currency",
        "from address",
        "to address",
        "transaction",
    )
    for one in report["movements"]:
        parties = _party(one["fromName"], one["from"]), _party(one["toName"], one["to"])
        what = period.local(one["time"]), one["kind"], *parties
        yield *what, format_wei(one["amount"]), symbol, one["from"], one["to"], one["transaction"]
