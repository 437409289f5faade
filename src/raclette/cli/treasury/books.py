"""Command `raclette treasury books`."""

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
from raclette.cli.summaries import tell_summary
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
Number = Callable[[str], str]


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
        return currency, await _read(client, period.seconds)

    currency, found = at_node(rpc, work)
    summary = [f"{period}: {found['count']:,} movements", *([] if found["closed"] else [OPEN])]
    tell_summary(summary)
    if out is not None:
        _write(out, found, period, currency, ";" if decimal_comma else ",")
    if json:
        days = {"since": period.first and str(period.first), "until": period.last and str(period.last)}
        print_json(days | {"zone": str(period.zone)} | found)
    elif out is None:
        labels = at_node(rpc, lambda client: member_labels(client, Wallet(wallet), found["members"], "address"))
        rows = [(labels[one["address"]], [int(one[name]) for name in _SUMS]) for one in found["members"]]
        rows.append(("all members", [sum(int(one[name]) for one in found["members"]) for name in _SUMS]))
        print_rows(("member", *_SUMS), [(who, *map(currency.number, sums)) for who, sums in rows], numbers=_SUMS)


async def _read(client: RpcClient, seconds: range) -> dict[str, Any]:
    """Return the first page with all its period's movements. Those that have come since are left out."""
    found: dict[str, Any] = {}
    movements: list[dict[str, Any]] = []
    with progress_bar() as progress:
        bar = progress.add_task("reading the books", total=None)
        while not found or len(movements) < found["count"]:
            page = await client.call(_METHOD, seconds.start, seconds.stop, len(movements))
            if "progress" not in page:
                if found and not page["movements"]:
                    raise FalseAnswer(_METHOD, "its pages do not advance")
                found = found or page
                movements += page["movements"]
            done, total = page.get("progress") or (len(movements), found["count"])
            progress.update(bar, completed=done, total=total)
    return found | {"movements": movements[: found["count"]]}


def _write(folder: Path, found: dict[str, Any], period: Period, currency: Currency, separator: str) -> None:
    def number(wei: str) -> str:
        return Amount(currency.number(int(wei)))

    files = {
        name: to_csv(table(found, period, number, currency.symbol), separator, lag_notes())
        for name, table in (("balances.csv", _balances), ("movements.csv", _movements))
    }
    make_folder(folder, is_private=False)
    for name, content in files.items():
        write_file(folder / name, content)
        tell_summary([f"wrote {folder / name}"])


def _party(name: str | None, address: str) -> str:
    """Return an account's name, or else its address. No member can register the reserve's label."""
    return "(reserve)" if address == _RESERVE else as_text(name) or address


def _balances(found: dict[str, Any], period: Period, number: Number, symbol: str) -> Iterator[Sequence[object]]:
    yield "name", "address", *_SUMS, "currency", "first day", "last day", "time zone", "closed"
    for one in found["members"]:
        yield (
            _party(one["name"], one["address"]),
            one["address"],
            *(number(one[name]) for name in _SUMS),
            symbol,
            *period,
            found["closed"],
        )


def _movements(found: dict[str, Any], period: Period, number: Number, symbol: str) -> Iterator[Sequence[object]]:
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
    for one in found["movements"]:
        parties = _party(one["fromName"], one["from"]), _party(one["toName"], one["to"])
        what = period.local(one["time"]), one["kind"], *parties
        yield *what, number(one["amount"]), symbol, one["from"], one["to"], one["transaction"]
