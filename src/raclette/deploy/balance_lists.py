"""Parsing of the accounts of a new chain: another chain's state in JSON, or a table of addresses and balances.

The file given to `--alloc` becomes `alloc`, the initial accounts in the genesis file. Its first characters tell which
format it has. JSON is a genesis file, or a state dump of geth or of the development node Anvil. A table looks like:

    address,balance (coins)
    0x12...ef,1.5

That row becomes `("0x12...ef", {"balance": "1500000000000000000"})`, since a coin is 10**18 wei. A chain's `Currency`
is its own name for the coin. The result, a `Reading`, has the accounts, their line numbers and a summary to print.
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

# An address and its entry in `alloc`: the balance in wei and, from JSON, perhaps a nonce, code and storage.
Account = tuple[str, dict[str, Any]]

_ADDRESS_HEADERS = (*ADDRESSES.names, "account")  # the titles that a voter list's address column may have, and one more
_BALANCE_HEADERS = ("balance", "amount")
# `anvil_dumpState` returns gzip data (magic number 1f8b) in hex. The 40 further digits tell it from an address.
_GZIP_IN_HEX = re.compile(r'"?0x1f8b[0-9a-f]{40}')


def accounts_listed(text: str, cap: int | None = None, currency: Currency | None = None) -> Reading[Account]:
    """Parse JSON or a table into addresses with their `alloc` entries. Raises TextError.

    Balances above `cap` wei are lowered to it; only JSON allows a cap. If the chain has its own `currency`, a table may
    give amounts in that currency, or without a unit.
    """
    start = text.lstrip()[:80]  # long enough for `_GZIP_IN_HEX`
    if not start:
        raise TextError("is empty; accepted: JSON, or a table with the header address,balance (coins)")
    # JSON, perhaps after a Markdown fence or a comment, or Anvil's compressed JSON.
    if start.startswith(("{", "[", "`", "/")) or _GZIP_IN_HEX.match(start):
        try:
            is_hex_dump = hex_in(text) is not None  # Anvil's dump, bare or inside a JSON-RPC response
            json_text = unpack(text.encode()) if is_hex_dump else text
            return accounts_of(parse_state(json_text), cap)
        except TextError:  # a subclass of ConfigError, whose `line` the next clause would lose
            raise
        except (ConfigError, ValueError) as error:
            raise TextError(str(error)) from None
    if cap is not None:
        raise TextError("is a table, but --alloc-cap works only with JSON; remove --alloc-cap")
    # The header is recognised by an address column's title, and the data starts at the first row with an address.
    table = parse_table(
        text, is_header=lambda names: any(name in _ADDRESS_HEADERS for name in names), is_item=is_like_address
    )
    show = partial(_describe_account, currency=currency)
    # `collect` refuses duplicates and writes the summary. `table.remarks` adds to it which columns were read.
    reading = collect("account", _from_table(table, currency), table.remarks, show, may_repeat=False)
    total = sum(int(entry["balance"]) for _, entry in reading.items)
    rows = f"{len(reading.items):,} row{'' if len(reading.items) == 1 else 's'}"
    return Reading(
        reading.items, reading.lines, [*reading.summary, f"total of {rows}: {_format_money(total, currency)}"]
    )


def _from_table(table: Table, currency: Currency | None) -> Iterator[tuple[int, bytes, Account]]:
    """Yield (line number, address, account) for each row; `collect` detects duplicates by the address."""
    address_column = table.column(_ADDRESS_HEADERS)
    currency_names = () if currency is None else (currency.name, currency.symbol)
    currency_units = filter(None, map(column_name, currency_names))  # normalised like titles; a sign such as $ vanishes
    # The header may name a unit, as in "balance (wei)"; otherwise `unit` is "". `UNITS` are those of every chain.
    balance_column, unit = table.column_with_unit(_BALANCE_HEADERS, {*UNITS, *currency_units})
    if currency is not None and unit not in UNITS:  # the header names the currency, or no unit
        unit = "coins"
    if address_column is None or balance_column is None:
        raise table.error("no columns of addresses and balances; accepted: JSON, or the header address,balance (coins)")
    for row in table.rows:
        with at_line(row.line):  # adds the line number to errors
            owner = parse_address(table.cell(row, address_column))
            # This adds `unit` to a bare number. The currency's decimals help to tell whether 12.500 means 12.5.
            text = table.amount(row, balance_column, unit, currency and currency.decimals)
            # A cell may name the currency itself, as in "5 CHF". `parse_amount` does not know that name.
            without_currency = (text.removesuffix(name) for name in currency_names if text.endswith(f" {name}"))
            wei = parse_amount(next(without_currency, text))
        yield row.line, owner, (checksum_address(owner), {"balance": str(wei)})


def accounts_of(document: Any, cap: int | None = None) -> Reading[Account]:
    """Return the accounts of parsed JSON, with balances of at most `cap` wei. Raises ConfigError."""
    accounts, notes = imported(document, cap)  # refuses a partial dump, or one that differs from its stated root
    if not accounts:  # valid in JSON, but `collect` would refuse it
        return Reading(items=[], lines=[], summary=["0 accounts", *notes])
    # `collect` takes (line number, key for detecting duplicates, account). Line number 0 means unknown.
    entries = ((0, owner.lower().removeprefix("0x"), (owner, entry)) for owner, entry in accounts.items())
    return collect("account", entries, lambda: notes, _describe_account, may_repeat=False)


def _format_money(wei: int, currency: Currency | None) -> str:
    return f"{format_amount(wei)} coins" if currency is None else currency.show(wei)


def _describe_account(account: Account, currency: Currency | None = None) -> str:
    """Return "ADDRESS with AMOUNT" for messages, or only the address if a balance from JSON is malformed."""
    owner, entry = account
    wei = parse_number(str(entry.get("balance", 0)))
    return f"{owner} with {_format_money(wei, currency)}" if isinstance(wei, int) and wei >= 0 else owner
