"""Reading of a table of payments: on each row a receiver and an amount, and perhaps a message and an id.

No value is left out silently: a filled column that is not read stops the payment, unless the user has *ignored* it.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from raclette.primitives.amounts import UNITS, parse_amount
from raclette.primitives.currency import Currency
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import bare, id_key, quoted
from raclette.primitives.tables import (
    HEADER_SEARCH_ROWS,
    Reading,
    Row,
    Table,
    at_line,
    column_name,
    listing,
    parse_table,
)
from raclette.primitives.text import TextError
from raclette.store.workbooks import HIDDEN, SheetRow
from raclette.system.shell import command_line

ROWS_MAX = 10_000
_RECEIVERS = ("name", "receiver", "recipient", "payee", "to", "address", "account")
_AMOUNTS, _MESSAGES, _IDS = ("amount",), ("message", "memo"), ("id",)
_EXPECTED = "begin with the header name,amount, to which you may add message and id"
_NUMBER = re.compile(r"[-+]?[.,]?\d")
# An address, perhaps mistyped. The hash of a transaction is longer.
_ADDRESS = re.compile(r"0[xX]\w{36,44}")
_SAMPLES_MAX = 3


class Payment(NamedTuple):
    """A row of the table. `message` and `id` may be empty. `name` stands beside an address, and is only shown."""

    line: int
    receiver: str
    wei: int
    message: str
    id: str
    name: str = ""


class _Columns(NamedTuple):
    """The index of each column that is read, and the unit of a bare amount."""

    receivers: int
    amounts: int
    unit: str = "coins"
    messages: int | None = None
    ids: int | None = None
    names: int | None = None


def plain_rows(rows: list[SheetRow]) -> list[SheetRow]:
    """Return a workbook's rows for `payments_listed`. Raises TextError if a value is hidden or struck out."""
    if marked := [f"line {row.line} is {'hidden' if row.look == HIDDEN else 'struck out'}" for row in rows if row.look]:
        raise TextError(f"{listing(marked)}; delete what must not be paid, and show the rest plainly, without a filter")
    if row := next((row for row in rows if row.hidden_columns), None):
        from openpyxl.utils import get_column_letter

        column = row.hidden_columns[0]
        problem = f"column {get_column_letter(column + 1)} is hidden, but has {quoted(row.at(column))}"
        raise TextError(f"{problem}; show the column, and check its values", row.line)
    # The header gets the sheet's width, so that values to its right form untitled columns.
    width = max((len(row.cells) for row in rows), default=0)
    top = [row._replace(cells=tuple(map(row.at, range(width)))) for row in rows[:HEADER_SEARCH_ROWS]]
    return top + rows[HEADER_SEARCH_ROWS:]


def payments_listed(text: str, currency: Currency | None, ignored: Sequence[str] = ()) -> Reading[Payment]:
    """Parse a table of payments in the chain's currency. Raises TextError, which names the line.

    `ignored` has the titles, or the numbers from 1, of the columns to leave out.
    """
    table = parse_table(
        text, lambda names: not set(_RECEIVERS).isdisjoint(names), lambda cell: bool(_NUMBER.match(cell))
    )
    if not table.rows:
        raise table.error(f"has no payments; {_EXPECTED}")
    if len(table.rows) > ROWS_MAX:
        raise table.error(f"has {len(table.rows):,} rows; pay at most {ROWS_MAX:,} at a time")
    if header := table.header:  # its empty cells at the end are untitled columns
        table.header = header._replace(cells=tuple(map(header.at, range(header.width))))
    table.ignored = {column for title in ignored for column in _columns_called(table, title)}
    columns = _columns(table, text, currency)
    _refuse_cut_amounts(table, columns)
    payments, line_of_id = [], dict[str, int]()
    for row in table.rows:
        with at_line(row.line):
            receiver, wei = table.cell(row, columns.receivers), _wei(table, row, columns, currency)
            message = "" if columns.messages is None else table.cell(row, columns.messages, optional=True)
            name = "" if columns.names is None else table.cell(row, columns.names, optional=True)
            payment_id = "" if columns.ids is None else id_key(table.cell(row, columns.ids))
        if not wei:
            raise TextError("the amount is 0; give an amount, or delete the row", row.line)
        if payment_id and line_of_id.setdefault(payment_id, row.line) != row.line:
            raise TextError(
                f"line {line_of_id[payment_id]} has the id {payment_id} too; give each row its own", row.line
            )
        payments.append(Payment(row.line, receiver, wei, message, payment_id, name))
    _refuse_unread(table, currency)
    return Reading(payments, [payment.line for payment in payments], table.remarks())


def _columns_called(table: Table, title: str) -> list[int]:
    """Return the columns with this title or number. Raises TextError if there is none."""
    if table.header is None:
        raise table.error(f"has no header, which --ignore-column needs; {_EXPECTED}")
    cells, wanted = table.header.cells, bare(title).casefold()
    columns = [column for column, cell in enumerate(cells) if wanted in (cell.casefold(), str(column + 1))]
    if not wanted or not columns:
        titles = listing(map(table.title, range(len(cells))))
        raise table.error(f"has no column {quoted(title)} to ignore; its columns are {titles}")
    return columns


def _columns(table: Table, text: str, currency: Currency | None) -> _Columns:
    """Choose the columns to read. Raises TextError if one is missing or in doubt."""
    if table.header is None:
        if table.width != 2:
            raise table.error(f"has {table.width} columns and no header, so their meaning is unknown; {_EXPECTED}")
        # The parser takes lines above the first amount for titles, but they may be payments with a wrong amount.
        above = text.splitlines()[: table.rows[0].line - 1]
        for line, written in enumerate(above, start=1):
            if written.strip(' \t,;"') and not written.lstrip().startswith(("#", "sep=")):
                raise TextError(f"has no amount; give one, or {_EXPECTED}", line)
        return _Columns(receivers=0, amounts=1)
    own_units = filter(None, map(column_name, () if currency is None else (currency.name, currency.symbol)))
    amounts, unit = table.column_with_unit(_AMOUNTS, {*UNITS, *own_units})
    messages, ids, names = table.column(_MESSAGES), table.column(_IDS), table.column(("name",))
    # Beside a title such as "receiver", which says who is paid, addresses may be anything, such as those of tokens.
    receivers = None if names is None else _addresses_beside(table, names, taken=(amounts, messages, ids))
    if receivers is None:
        receivers, names = table.column(_RECEIVERS), None
    if receivers is None or amounts is None:
        raise table.error(f"no columns of receivers and amounts; {_EXPECTED}")
    return _Columns(receivers, amounts, unit if unit in UNITS else "coins", messages, ids, names)


def _addresses_beside(table: Table, names: int, taken: Sequence[int | None]) -> int | None:
    """Return the column with an address for each name; None if no other column has any. Raises TextError in doubt."""
    found = {column for row in table.rows for column, cell in enumerate(row.cells) if _ADDRESS.fullmatch(cell)}
    columns = sorted(found.difference(taken, table.ignored))
    if columns in ([], [names]):
        return None
    column, title = columns[0], table.title(columns[0])
    if len(columns) > 1:
        problem = f"columns {title} and {table.title(columns[1])} both have addresses"
        raise table.error(f"{problem}; keep only the receivers' addresses, and only rows in the chain's own money")
    name_of = dict[bytes, str]()
    for row in table.rows:
        if not _ADDRESS.fullmatch(row.at(column)):
            raise TextError(f"column {title} has addresses, but none in this row; give every row its own", row.line)
        with at_line(row.line):
            address, name = parse_address(row.at(column)), row.at(names)
        if name and (other := name_of.setdefault(address, name)).casefold() != name.casefold():
            problem = f"column {title} has the same address for {quoted(other)} and {quoted(name)}"
            raise TextError(f"{problem}; if that account is to get both amounts, give both rows one name", row.line)
    table.notes.append(f"the addresses in column {title} are paid; the names are only shown")
    return column


def _refuse_cut_amounts(table: Table, columns: _Columns) -> None:
    """Raise TextError for a row such as `eva,12,50`, whose amount may continue in the next cell."""
    following = columns.amounts + 1
    # Every row needs an id, so a column that numbers all rows is not the rest of their amounts.
    is_numbering = following == columns.ids and all(row.at(following).isdecimal() for row in table.rows)
    if table.delimiter != "," or is_numbering:
        return
    for row in table.rows:
        if joined := table.cut_amount(row, columns.amounts):
            one, two = f'"{joined}"', f'{row.at(columns.amounts)},"{row.at(following)}"'
            advice = f"write {one} for one amount or {two} for two cells, or use semicolons between all cells"
            raise TextError(f"{quoted(joined)} may be one amount or two cells; {advice}", row.line)


def _refuse_unread(table: Table, currency: Currency | None) -> None:
    """Raise TextError if a column has values, but is neither read nor ignored."""
    filled = {column for row in table.rows for column, cell in enumerate(row.cells) if cell}
    unread = sorted(filled - table.used - table.ignored)
    if not unread or table.header is None:
        return
    described, options, advice = [], [], ""
    for column in unread:
        line_of_value = dict[str, int]()
        for row in table.rows:
            if row.at(column):
                line_of_value.setdefault(row.at(column), row.line)
        samples = (f"{quoted(value)} in line {line}" for value, line in line_of_value.items())
        described.append(f"{table.title(column)} ({listing(samples, _SAMPLES_MAX)})")
        title = table.header.at(column)
        is_clear = title and title.isprintable() and _columns_called(table, title) == [column]
        options += ["--ignore-column", title if is_clear else str(column + 1)]
        if any(map(_ADDRESS.fullmatch, line_of_value)):
            advice = " The receivers' addresses are paid only if the column of names has the title name."
    money = "coins" if currency is None else currency.name
    raise TextError(
        f"columns that are not read: {', '.join(described)}.{advice} If every row is to be paid in full, in {money}, "
        f"whatever these columns say, add {command_line(options)}"
    )


def _wei(table: Table, row: Row, columns: _Columns, currency: Currency | None) -> int:
    text = table.amount(row, columns.amounts, columns.unit, currency and currency.decimals)
    return parse_amount(text) if currency is None else currency.parse(text)
