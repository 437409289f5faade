"""Parsing of the accounts of a new chain: another chain's state in JSON, or a table of addresses and balances."""

import re
from collections.abc import Iterator
from functools import partial
from typing import Any

from raclette.deploy.foreign_state import hex_in, parse_state, unpack
from raclette.deploy.state_import import imported
from raclette.primitives.amounts import UNITS, format_amount, parse_amount
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address, is_like_address, parse_address
from raclette.primitives.spelling import parse_number
from raclette.primitives.tables import Reading, Table, at_line, collect, column_name, parse_table
from raclette.primitives.text import TextError
from raclette.wallet.voter_lists import ADDRESSES

Account = tuple[str, dict[str, Any]]

_OWNERS = (*ADDRESSES.names, "account")
_BALANCES = ("balance", "amount")
# The result of `anvil_dumpState`; longer than an address.
_GZIP_IN_HEX = re.compile(r'"?0x1f8b[0-9a-f]{40}')


def accounts_listed(text: str, cap: int | None = None, currency: Currency | None = None) -> Reading[Account]:
    """Return each address with its entry of a genesis `alloc`. `cap` is for JSON only. Raises TextError.

    With a `currency`, a table may name that as its unit, or name none.
    """
    start = text.lstrip()[:80]
    if not start:
        raise TextError("is empty; accepted: JSON, or a table with the header address,balance (coins)")
    if start.startswith(("{", "[", "`", "/")) or _GZIP_IN_HEX.match(start):
        try:
            return accounts_of(parse_state(text if hex_in(text) is None else unpack(text.encode())), cap)
        except TextError:
            raise
        except (ConfigError, ValueError) as error:
            raise TextError(str(error)) from None
    if cap is not None:
        raise TextError("is a table; accepted with --alloc-cap: JSON")
    table = parse_table(text, lambda names: any(name in _OWNERS for name in names), is_like_address)
    show = partial(_show, currency=currency)
    found = collect("account", _from_table(table, currency), table.remarks, show, may_repeat=False)
    total = sum(int(entry["balance"]) for _, entry in found.items)
    rows = f"{len(found.items):,} row{'s' * (len(found.items) != 1)}"
    return Reading(found.items, found.lines, [*found.summary, f"total of {rows}: {_money(total, currency)}"])


def _from_table(table: Table, currency: Currency | None) -> Iterator[tuple[int, bytes, Account]]:
    owners = table.column(_OWNERS)
    own = () if currency is None else (currency.name, currency.symbol)
    balances, unit = table.column_with_unit(_BALANCES, {*UNITS, *filter(None, map(column_name, own))})
    if currency is not None and unit not in UNITS:
        unit = "coins"
    if owners is None or balances is None:
        raise table.error("no columns of addresses and balances; accepted: JSON, or the header address,balance (coins)")
    for row in table.rows:
        with at_line(row.line):
            owner = parse_address(table.cell(row, owners))
            text = table.amount(row, balances, unit, currency and currency.decimals)
            wei = parse_amount(next((text.removesuffix(end) for end in own if text.endswith(f" {end}")), text))
        yield row.line, owner, (checksum_address(owner), {"balance": str(wei)})


def accounts_of(found: Any, cap: int | None = None) -> Reading[Account]:
    """Return the verified accounts of parsed JSON, with balances of at most `cap` wei. Raises ConfigError."""
    accounts, notes = imported(found, cap)
    if not accounts:
        return Reading([], [], ["0 accounts", *notes])
    entries = ((0, owner.lower().removeprefix("0x"), (owner, entry)) for owner, entry in accounts.items())
    return collect("account", entries, lambda: notes, _show, may_repeat=False)


def _money(wei: int, currency: Currency | None) -> str:
    return f"{format_amount(wei)} coins" if currency is None else currency.show(wei)


def _show(account: Account, currency: Currency | None = None) -> str:
    owner, entry = account
    wei = parse_number(str(entry.get("balance", 0)))
    return f"{owner} with {_money(wei, currency)}" if isinstance(wei, int) and wei >= 0 else owner
