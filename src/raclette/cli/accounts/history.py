"""Command `raclette wallet history`: an account's payments, fees and token transfers.

The command pages through the RPC method `raclette_history`, newest first, and prints or exports the rows oldest first.
A row is an *entry*, a dict that `rpc.account_history` builds. Its less obvious keys are:

- "kind": such as "fee", "reward", "internal" (money moved within a transaction) or "note" (only a text, under "note").
- "direction": "in", "out" or "self"; None if the account is neither sender nor receiver.
- "amount": decimal text, in wei or, if "token" is a contract's address, in that token's smallest unit.
- "transaction", "succeeded": the hash and the outcome. Both are None in a note.
- "depth", added here: the number of blocks on top of the entry's block; None if that is final or has been removed.
- "removed", added here, only to the note about a transaction that a fork removed: its hash.

On a chain with a community's own currency, a *recovery* moves the account of a lost key to a new key, and *retires* the
old address. The node lists each address separately, so this module joins their histories.
"""

import time
from collections.abc import Callable
from datetime import UTC, tzinfo
from typing import Annotated, Any

import typer

from raclette.cli.accounts.removals import Notice, notices_of
from raclette.cli.command_horizon import command_horizon
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.listing import print_rows
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.periods import Period, Since, Until, Year, Zone, period_of
from raclette.cli.progress_bars import progress_bar
from raclette.cli.shared_options import DEFAULT_RPC, Csv, DecimalComma, Folder, Rpc
from raclette.cli.summaries import print_notes
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.store.files import write_file
from raclette.store.spreadsheets import history_csv, note_entry
from raclette.store.times import WITHOUT_ZONE, format_time
from raclette.wallet.chain_facts import height_of
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.folder import Wallet
from raclette.wallet.rpc_errors import FalseAnswer
from raclette.wallet.token_units import TokenUnit, show_tokens, unit_of

_METHOD = "raclette_history"
_PAGE = 100  # entries per call
# About as many rows as a spreadsheet holds. The limit also stops a malicious node from sending pages for ever.
ROWS_MAX = 1_000_000
# The symbol and decimals are fetched for at most this many tokens, since anyone can add tokens to a history.
UNITS_MAX = 100


@examples("raclette wallet history alice", "raclette wallet history alice --csv alice.csv")
@one_line_errors
def history(
    name: Annotated[str, typer.Argument(help="The account's name or address.")],
    csv: Csv = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    year: Year = None,
    since: Since = None,
    until: Until = None,
    zone: Zone = None,
    decimal_comma: DecimalComma = False,
) -> None:
    """List an account's payments, fees, rewards and token transfers, oldest first, as the node reports them.

    A balance from the genesis file is not listed. A token's symbol is its own claim, so its address follows.
    The history of a community's member continues across its recoveries.
    A block that is not final is shown with its depth. A payment that a fork has removed becomes a note.
    """
    try:
        period = period_of(year, since, until, zone)
    except ConfigError:
        if any(option is not None for option in (year, since, until, zone)):
            raise
        period = Period(first=None, last=None, zone=UTC)  # the machine's zone is unknown, but no date needs it

    async def fetch_history(client: RpcClient) -> list[dict[str, Any]]:
        """Return the period's entries, newest first, followed by notes on transactions that a fork removed."""
        address = (await names_at(client, Wallet(wallet)).resolve(name)).address
        entries = await read_entries(client, address)
        if await currency_of(client) is not None:  # only chains with their own currency have recoveries
            await _warn_if_retired(client, address)
            entries = await _across_recoveries(client, entries)
        await _add_depths(client, entries)
        notices = await notices_of(client, Wallet(wallet), address)
        removed = [_removal_entry(notice) for notice in reversed(notices)]
        if not (period.first or period.last):  # no first or last day was given
            return entries + removed
        print_notes([str(period)])
        seconds = period.seconds  # a range of Unix times
        # The node's notes say what the history lacks, such as pruned blocks, so they stay whatever their time.
        entries = [entry for entry in entries if seconds.start <= entry["time"] < seconds.stop or "note" in entry]
        return entries + [entry for entry in removed if seconds.start <= entry["time"] < seconds.stop]

    # With the wallet's folder, `at_node` warns if the wallet expects another chain.
    entries = at_node(rpc, fetch_history, Wallet(wallet).folder)
    currency = at_node(rpc, currency_of)
    notes = [entry["note"] for entry in entries if entry.get("note")]
    # `warned` is set if this command has warned that the node may lack blocks above the height `head`. The warning
    # also becomes the newest entry, so that exports contain it.
    if (horizon := command_horizon().warned) is not None:
        entries.insert(0, note_entry(horizon.note, horizon.head, int(time.time())) | {"depth": None})
    csv_content = history_csv(entries, currency, period.zone, ";" if decimal_comma else ",")
    if csv is not None:
        write_file(csv, csv_content)
    print_notes(notes)
    if json:
        print_json(entries[::-1])
    elif csv is not None:
        console.print(f"wrote {len(entries):,} rows to {csv}", markup=False, soft_wrap=True)
    elif not entries:
        console.print("no transactions")
    else:
        units = at_node(rpc, lambda client: _units_in(client, entries))
        # Hide fees of zero, unless there is nothing else.
        shown = [entry for entry in entries if entry["kind"] != "fee" or int(entry["amount"])] or entries
        # Merge the removal notes in. The sort is stable, so reversing it puts each block's entries oldest first too.
        newest_first = sorted(shown, key=lambda entry: -entry["block"])
        rows = [_row(entry, currency, units, period.zone) for entry in reversed(newest_first)]
        columns = ("block", f"time ({period.zone})", "kind", "", "account", "amount", "depth")  # "" heads the direction
        print_rows(columns, rows, numbers=("block", "amount", "depth"))


async def _units_in(client: RpcClient, entries: list[dict[str, Any]]) -> dict[str, TokenUnit | None]:
    """Fetch the symbol and decimals of the entries' tokens, by contract. Tokens with an id (NFTs) need none."""
    tokens = dict.fromkeys(entry["token"] for entry in entries if entry["token"] and entry["tokenId"] is None)
    return {token: await unit_of(client, token) for token in list(tokens)[:UNITS_MAX]}


async def _add_depths(client: RpcClient, entries: list[dict[str, Any]]) -> None:
    """Give each entry the number of blocks on top of its own, or None if its block is final."""
    head = 0 if all(entry["final"] for entry in entries) else await height_of(client)
    for entry in entries:
        entry["depth"] = None if entry["final"] else max(0, head - entry["block"])


def _removal_entry(notice: Notice) -> dict[str, Any]:
    """Return a note about a transaction that a fork removed. It names no amount, so no script counts it as paid."""
    removal = notice.removal
    entry = note_entry(notice.text, removal["block"], removal["time"])
    return entry | {"final": False, "depth": None, "removed": removal["transaction"]["hash"]}


async def _warn_if_retired(client: RpcClient, address: bytes) -> None:
    """If a recovery has retired `address`, print a note that names the account's current address."""
    from raclette.wallet.treasury import successors_of

    if successors := await successors_of(client, address):
        note = f"{checksum_address(address)} is retired, so this history ends at its recovery"
        print_notes([f"{note}; the whole history is that of {checksum_address(successors[-1])}."])


async def _across_recoveries(client: RpcClient, entries: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Add the entries of the account's earlier keys, going back one recovery at a time.

    The transfer of the balance is in the histories of both keys. It is kept once, with the direction `self`.
    """
    from raclette.wallet.treasury import RECOVERIES_MAX, predecessor_in

    earlier = entries  # the history of the oldest key found so far
    for _ in range(RECOVERIES_MAX):
        if (old := await predecessor_in(client, earlier)) is None:
            break
        print_notes([f"The account was recovered from {checksum_address(old)}, whose history is included."])
        earlier = await read_entries(client, old)
        known_hashes = {entry["transaction"] for entry in entries}
        entries = [
            entry | {"kind": "recovery", "direction": "self"} if _is_recovery(entry, old) else entry
            for entry in entries
        ]
        others = (entry for entry in earlier if not _is_recovery(entry, old))
        # An entry without a direction moves none of the old key's money, so skip it if its transaction is listed.
        entries += [entry for entry in others if entry["direction"] or entry["transaction"] not in known_hashes]
    return sorted(entries, key=lambda entry: -entry["block"])


def _is_recovery(entry: dict[str, Any], old: bytes) -> bool:
    """Return whether the entry is the transfer by which a recovery empties the address `old`."""
    return bool(entry["kind"] == "internal" and entry["from"] == checksum_address(old))


async def read_entries(
    client: RpcClient, address: bytes, is_enough: Callable[[list[dict[str, Any]]], bool] = lambda entries: False
) -> list[dict[str, Any]]:
    """Fetch pages, newest entry first, to the end or until the entries so far are enough."""
    entries: list[dict[str, Any]] = []
    cursor = None  # the last page's "next", a position in the chain; None asks for the newest page
    with progress_bar(elapsed=True) as progress:
        bar = progress.add_task("reading entries", total=None)
        while True:
            page = await client.call(_METHOD, f"0x{address.hex()}", cursor, _PAGE)
            # The key "horizon" marks the node's own note that it is behind. Skip it: `history` adds that warning
            # itself, since the node's note describes only the last page, and older nodes send none.
            entries += [entry for entry in page["entries"] if "horizon" not in entry]
            progress.update(bar, completed=len(entries))
            if page["next"] is None or is_enough(entries):
                return entries
            # Every page but the last must be full, and the cursor must fall, since pages go back in time.
            if len(page["entries"]) < _PAGE or (cursor is not None and page["next"] >= cursor):
                raise FalseAnswer(_METHOD, "its pages do not advance")
            if len(entries) > ROWS_MAX:
                raise Refused("too-long", f"the history has more than {ROWS_MAX:,} rows; read {_METHOD} page by page")
            cursor = page["next"]


def _row(
    entry: dict[str, Any], currency: Currency | None, units: dict[str, TokenUnit | None], zone: tzinfo
) -> tuple[object, ...]:
    """Return an entry's cells, in the order of `columns` in `history`."""
    value, token = int(entry["amount"]), entry["token"]
    amount = show_tokens(value, token, entry["tokenId"], units.get(token)) if token else show_money(value, currency)
    kind = f"{entry['kind']} (failed)" if entry["succeeded"] is False else entry["kind"]
    if entry["kind"] == "note":
        amount = ""
        if "removed" in entry:
            kind = "removed by a fork"
    counterparty = entry["to"] if entry["direction"] == "out" else entry["from"]
    time_text = format_time(entry["time"], WITHOUT_ZONE, zone)
    depth = "" if entry["depth"] is None else f"{entry['depth']:,}"
    return entry["block"], time_text, kind, entry["direction"] or "", counterparty or "", amount, depth
