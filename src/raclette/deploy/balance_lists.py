"""Parsing of the accounts of a new chain: another chain's state in JSON, or a table of addresses and balances.

This reads the file given to `--alloc`. The result becomes `alloc`, the initial accounts in the genesis file. A
`Reading` holds the parsed items, their line numbers, and a summary for the user. One coin is 10**18 wei.
"""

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

# An address and its entry in `alloc`.
Account = tuple[str, dict[str, Any]]

_ADDRESS_HEADERS = (*ADDRESSES.names, "account")
_BALANCE_HEADERS = ("balance", "amount")
# `anvil_dumpState` returns gzip data (magic number 1f8b) in hex. The 40 further digits tell it from an address.
_GZIP_IN_HEX = re.compile(r'"?0x1f8b[0-9a-f]{40}')


def accounts_listed(text: str, cap: int | None = None, currency: Currency | None = None) -> Reading[Account]:
    """Parse JSON or a table into addresses with their `alloc` entries. Raises TextError.

    Balances above `cap` wei are lowered to it; only JSON allows a cap. If the chain has its own `currency`, a table may
    give amounts in that currency, or without a unit.
    """
    start = text.lstrip()[:80]
    if not start:
        raise TextError("is empty; accepted: JSON, or a table with the header address,balance (coins)")
    # JSON, perhaps after a Markdown fence or a comment, or Anvil's compressed JSON.
    if start.startswith(("{", "[", "`", "/")) or _GZIP_IN_HEX.match(start):
        try:
            is_plain_json = hex_in(text) is None
            return accounts_of(parse_state(text if is_plain_json else unpack(text.encode())), cap)
        except TextError:
            raise
        except (ConfigError, ValueError) as error:
            raise TextError(str(error)) from None
    if cap is not None:
        raise TextError("is a table, but --alloc-cap works only with JSON; remove --alloc-cap")
    table = parse_table(
        text, is_header=lambda names: any(name in _ADDRESS_HEADERS for name in names), is_item=is_like_address
    )
    show = partial(_describe_account, currency=currency)
    reading = collect("account", _from_table(table, currency), table.remarks, show, may_repeat=False)
    total = sum(int(entry["balance"]) for _, entry in reading.items)
    rows = f"{len(reading.items):,} row{'s' * (len(reading.items) != 1)}"
    return Reading(
        reading.items, reading.lines, [*reading.summary, f"total of {rows}: {_format_money(total, currency)}"]
    )


def _from_table(table: Table, currency: Currency | None) -> Iterator[tuple[int, bytes, Account]]:
    """Yield (line number, address, account) for each row; `collect` detects duplicates by the address."""
    address_column = table.column(_ADDRESS_HEADERS)
    currency_names = () if currency is None else (currency.name, currency.symbol)
    # The header may name a unit, as in "balance (wei)". One unit of the chain's own currency is one coin.
    balance_column, unit = table.column_with_unit(
        _BALANCE_HEADERS, {*UNITS, *filter(None, map(column_name, currency_names))}
    )
    if currency is not None and unit not in UNITS:
        unit = "coins"
    if address_column is None or balance_column is None:
        raise table.error("no columns of addresses and balances; accepted: JSON, or the header address,balance (coins)")
    for row in table.rows:
        with at_line(row.line):
            owner = parse_address(table.cell(row, address_column))
            text = table.amount(row, balance_column, unit, currency and currency.decimals)
            without_currency = (text.removesuffix(name) for name in currency_names if text.endswith(f" {name}"))
            wei = parse_amount(next(without_currency, text))
        yield row.line, owner, (checksum_address(owner), {"balance": str(wei)})


def accounts_of(document: Any, cap: int | None = None) -> Reading[Account]:
    """Return the verified accounts of parsed JSON, with balances of at most `cap` wei. Raises ConfigError."""
    accounts, notes = imported(document, cap)
    if not accounts:
        return Reading([], [], ["0 accounts", *notes])
    # `collect` takes (line number, key for detecting duplicates, account). Line number 0 means unknown.
    entries = ((0, owner.lower().removeprefix("0x"), (owner, entry)) for owner, entry in accounts.items())
    return collect("account", entries, lambda: notes, _describe_account, may_repeat=False)


def _format_money(wei: int, currency: Currency | None) -> str:
    return f"{format_amount(wei)} coins" if currency is None else currency.show(wei)


def _describe_account(account: Account, currency: Currency | None = None) -> str:
    owner, entry = account
    wei = parse_number(str(entry.get("balance", 0)))
    return f"{owner} with {_format_money(wei, currency)}" if isinstance(wei, int) and wei >= 0 else owner
