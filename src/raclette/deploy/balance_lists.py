"""Parsing of the accounts of a new chain: an `alloc` in JSON, or a table of addresses and balances."""

from collections.abc import Iterator
from typing import Any

from raclette.primitives.amounts import UNITS, format_amount, parse_amount
from raclette.primitives.keys import checksum_address, is_like_address, parse_address
from raclette.primitives.spelling import parse_number, quoted
from raclette.primitives.tables import Reading, Table, at_line, collect, parse_table
from raclette.primitives.text import TextError, parse_json, repeated_key
from raclette.wallet.voter_lists import ADDRESSES

Account = tuple[str, dict[str, Any]]

_OWNERS = (*ADDRESSES.names, "account")
_BALANCES = ("balance", "amount")


def accounts_listed(text: str) -> Reading[Account]:
    """Return each address with its entry of a genesis `alloc`. Raises TextError."""
    if text.lstrip().startswith(("{", "[", "`", "/")) or not text.strip():
        return _from_json(text)
    table = parse_table(text, lambda names: any(name in _OWNERS for name in names), is_like_address)
    return collect("account", _from_table(table), table.remarks, _show, may_repeat=False)


def _from_table(table: Table) -> Iterator[tuple[int, bytes, Account]]:
    owners = table.column(_OWNERS)
    balances, unit = table.column_with_unit(_BALANCES, UNITS)
    if owners is None or balances is None:
        raise table.error("no columns of addresses and balances; accepted: JSON, or the header address,balance (coins)")
    for row in table.rows:
        with at_line(row.line):
            owner = parse_address(table.cell(row, owners))
            wei = parse_amount(table.number(row, balances, unit))
        yield row.line, owner, (checksum_address(owner), {"balance": str(wei)})


def _from_json(text: str) -> Reading[Account]:
    """Read the output of `raclette db alloc`, or the `alloc` of a genesis file."""
    found, notes = parse_json(text, _without_repeated_keys), []
    if isinstance(found, dict) and isinstance(found.get("alloc"), dict):
        found = found["alloc"]
        notes.append("only the key 'alloc' is read")
    if not isinstance(found, dict) or not all(isinstance(entry, dict) for entry in found.values()):
        raise TextError('accepted: {ADDRESS: {"balance": …}}, as `raclette db alloc` prints it, or a table')
    if not found:
        return Reading([], [], ["0 accounts", *notes])
    if any("node" in entry for entry in found.values()):
        notes.append("keys not read: 'node'")
    entries = (
        (0, owner.lower().removeprefix("0x"), (owner, {key: value for key, value in entry.items() if key != "node"}))
        for owner, entry in found.items()
    )
    return collect("account", entries, lambda: notes, _show, may_repeat=False)


def _without_repeated_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise TextError(f"the key {quoted(repeated_key(pairs))} is repeated; accepted: each key once")
    return found


def _show(account: Account) -> str:
    owner, entry = account
    wei = parse_number(str(entry.get("balance", 0)))
    return f"{owner} with {format_amount(wei)} coins" if isinstance(wei, int) and wei >= 0 else owner
