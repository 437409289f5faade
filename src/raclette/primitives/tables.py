"""The parser of lists and CSV-like tables that users write or export, such as voters, hosts and balances.

`parse_table` guesses the delimiter and the header, and returns a `Table`. The caller picks columns and converts each
row into an *item*, such as one voter. `collect` then removes duplicates and writes the summary that the command prints.
`ItemColumn` picks the column for lists that need only one.

    Payroll for May       a *title*: free text above the header or the data
    name;amount (ETH)     the *header*, which is optional
    alice;1,5             a data row; the point or comma in a number is its *mark*

Each data row yields one item, or causes a TextError with its line number. The summary lists whatever is left out:
titles, comments, other columns and duplicates. docs/reference/table-files.md describes the accepted forms.
"""

import re
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

from raclette.primitives.delimited import QUOTED_CELL, split_records, take_delimiter
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.spelling import bare, quoted
from raclette.primitives.text import TextError

# The number of example items, ambiguous columns or repeated lines that a message shows.
_SHOWN_MAX = 3
# A number with a point or comma and an optional unit. The group `fraction` has the digits after the mark.
_NUMBER_WITH_MARK = re.compile(r"\+?\d*(?P<mark>[.,])(?P<fraction>\d+)[^\d.,]*")
# Such a number whose mark may be a decimal or a thousands separator, as in 12.500.
_AMBIGUOUS_NUMBER = re.compile(r"\+?(?P<whole>[1-9]\d{0,2})(?P<mark>[.,])(?P<fraction>\d{3})[^\d.,]*")
# A number whose thousands are separated by apostrophes or spaces, so that its point or comma can only be decimal.
_GROUPED_THOUSANDS = re.compile(
    r"\+?(?P<whole>[1-9]\d{0,2}(?P<gap>['’ \u00a0\u2009\u202f])\d{3}(?:(?P=gap)\d{3})*)(?P<rest>(?:[.,]\d+)?[^\d.,]*)"
)
# A number with two marks: the first separates thousands, and the other decimals, as in 1,250.50 or 1.250,50.
_WITH_BOTH_MARKS = re.compile(
    r"(?P<whole>\+?[1-9]\d{0,2}(?P<gap>[.,])\d{3}(?:(?P=gap)\d{3})*)(?!(?P=gap))[.,](?P<rest>\d+[^\d.,]*)"
)
# An amount that contains a comma, whatever that separates, with an optional exponent and unit.
_AMOUNT_WITH_COMMA = re.compile(
    r"\D*(?:\d+|\d{1,3}(?:[.'’\s]\d{3})+)\.?,[.'’]?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?(?:[^\d\s]+|\s\D+)?"
)
_NO_CENTS = ".,-\u2013\u2014"  # the characters with which a whole amount may end, as in 500.-
_SPACE = re.compile(r"[^\S\t]")
_WITH_EXPONENT = re.compile(r"\+?[\d.,]+[eE][+-]?\d+\b")
# The default number of entries that `listing` shows.
_NAMES_SHOWN_MAX = 12
# The header must be among this many rows at the top.
HEADER_SEARCH_ROWS = 12
# A comment begins with # at the start of a line or after a space. Exceptions are Excel's errors (#REF!), a column named
# #, and a number inside a cell (Room #3).
_COMMENT = (
    r"(?:^#(?![,;\t]+\w)"  # at the start of a line, unless # is the first of several cells
    r"|(?<=[^\S\n])#(?![,;\t]|\d[^\n]*[,;\t]))"  # after a space, unless # ends a cell, or a digit and more cells follow
    r"(?![A-Z/0]+[!?]|N/A)"  # not an error of Excel
    r"[^\n]*"
)
# Group 1 is a quoted cell, which is matched so that a # inside it begins no comment. Spaces that trail the cell are
# matched outside the group and so get dropped, since the strict CSV reader would refuse them.
_QUOTED_OR_COMMENT = re.compile(rf"({QUOTED_CELL})(?: +(?=[,;\t#]|$))?|{_COMMENT}", re.MULTILINE)
# A cell that can be a column's name: it has no digit, @, point or colon, and is no usual word for a missing value.
_POSSIBLE_COLUMN_NAME = re.compile(
    r"(?!(?:n/?a|no|none|null|tb[adc]|todo|pending|unknown|missing)$)[^\W\d][^\d@.:]*", re.IGNORECASE
)
# Words of usual column names. Without them, a first row such as "carol,later" cannot be told from a header.
_USUAL_HEADER_WORD = re.compile(
    r"\w*(?:addr|adres|wallet)\w*|\w*name|e|mail|email|id|ip|ipv[46]|eth|ethereum|evm|public|key|pubkey|node|user|role"
    r"|nom|nombre|nome|naam|namn|navn|nimi|имя|姓名|名前|이름|konto|compte|cuenta|conta"
    r"|direcci[oó]n|indirizzo|endere[cç]o|osoite|адрес|地址|アドレス|주소"
)


class Row(NamedTuple):
    """A row's first line, counted from 1, and its cells without the empty ones at the end."""

    line: int
    cells: tuple[str, ...]
    width: int = 0  # the number of cells as written, with those empty ones
    written: str = ""  # its text, with quotes and spaces

    def at(self, column: int) -> str:
        """Return a cell; empty if the row is shorter."""
        return self.cells[column] if column < len(self.cells) else ""


@dataclass(frozen=True)
class Reading[T]:
    """The distinct items of a file, the line of each (0: unknown), and the summary that commands print."""

    items: list[T]
    lines: list[int]
    summary: list[str]


@dataclass
class Table:
    """A parsed table: its header, if it has one, and its data rows.

    `delimiter` is a space if the lines were split into words. `notes` are lines for the summary, and `used` holds the
    indexes of the columns that the caller has read. The columns in `ignored` are not found by their names.
    """

    header: Row | None
    rows: list[Row]
    delimiter: str
    notes: list[str]
    used: set[int] = field(default_factory=set)
    ignored: set[int] = field(default_factory=set)
    # Cache for `amount`: column -> the marks that are known to be decimal separators there.
    _decimal_marks: dict[int, set[str]] = field(default_factory=dict, repr=False, compare=False)

    @property
    def names(self) -> list[str]:
        """The header's cells, normalised by `column_name`; empty for an ignored column."""
        cells = self.header.cells if self.header else ()
        return ["" if column in self.ignored else column_name(cell) for column, cell in enumerate(cells)]

    @property
    def width(self) -> int:
        """The number of columns."""
        return max([len(self.names), *(len(row.cells) for row in self.rows)])

    def error(self, message: str) -> TextError:
        """Return an error that points at the header's line or else at that of the first row."""
        if self.header:
            return TextError(message, self.header.line)
        return TextError(message, self.rows[0].line if self.rows else 0)

    def title(self, column: int) -> str:
        """Return how messages refer to a column: its name in quotes, or else its number, counted from 1."""
        return quoted(self.header.at(column)) if self.header and self.header.at(column) else str(column + 1)

    def only(self, columns: Sequence[int], what: str) -> int | None:
        """Return the single candidate column for `what`; None if there is none. Raises TextError for several."""
        if len(columns) > 1:
            titles = " and ".join(map(self.title, columns[:_SHOWN_MAX]))
            raise self.error(f"columns {titles} could each hold the {what}; name only one of them in the header")
        return columns[0] if columns else None

    def column(self, names: Sequence[str]) -> int | None:
        """Return the column that has one of `names`, or None. Raises TextError if there are several."""
        return self.only([column for column, name in enumerate(self.names) if name in names], names[0])

    def column_with_unit(self, names: Sequence[str], units: Collection[str]) -> tuple[int | None, str]:
        """Return the column called NAME, NAME (UNIT), NAME in UNIT or UNIT, and its unit if it has one."""
        # `column_name` has removed the parentheses from the header, so a unit is simply the last word.
        forms = [f"{name} {unit}".strip() for name in (*names, "") for unit in ("", *units) if name or unit]
        column = self.column([*forms, *(f"{name} in {unit}" for name in names for unit in units)])
        unit = "" if column is None else self.names[column].split()[-1]
        return column, unit if unit in units else ""

    def cell(self, row: Row, column: int, *, optional: bool = False) -> str:
        """Return a cell and mark its column as read. Raises TextError if it is empty or the row is too long."""
        self.used.add(column)
        if self.header and len(row.cells) > len(self.header.cells):
            message = f"the row has {len(row.cells)} cells, but the header has only {len(self.header.cells)}"
            raise TextError(f"{message}; put double quotes around a cell that contains {self.delimiter!r}", row.line)
        if not row.at(column) and not optional:
            raise TextError(f"column {self.title(column)} is empty; fill it in, or delete the row", row.line)
        if self.header and row.at(column) and row.at(column) == self.header.at(column):
            raise TextError(f"{quoted(row.at(column))} repeats the header; delete this row", row.line)
        return row.at(column)

    def number(self, row: Row, column: int, unit: str) -> str:
        """Return a cell as the text of a number with a unit; `unit` is appended if the cell has none.

        Raises TextError if there is no unit at all, or for a number such as 1,500 in a table with semicolons, where a
        comma may be a decimal separator.
        """
        if self.delimiter == ";":
            self._require_unambiguous(row, column, decimal_marks=())
        return self._with_unit(self.cell(row, column), row, column, unit)

    def amount(self, row: Row, column: int, unit: str, decimals: int | None = None) -> str:
        """Return an amount of money as `number` does, but check for ambiguous marks whatever the delimiter is.

        An amount such as 12.500 is accepted only if its column shows that the mark is a decimal separator: another cell
        uses it unambiguously (3.5), or every cell has exactly the currency's number of `decimals`. Apostrophes or
        spaces may separate thousands, and so may the first of two different marks.
        """
        self._require_whole_number(row, column)
        if column not in self._decimal_marks:
            cells = [_ungrouped(other.at(column)) for other in self.rows]
            matches = [match for match in map(_NUMBER_WITH_MARK.fullmatch, cells) if match is not None]
            is_fixed_point = len(matches) == len(cells) and all(len(match["fraction"]) == decimals for match in matches)
            decimal = {one["mark"] for one in matches if is_fixed_point or not _AMBIGUOUS_NUMBER.fullmatch(one[0])}
            # A mark that also separates thousands somewhere, as in 1.250,50, proves nothing.
            grouping = {both["gap"] for both in map(_WITH_BOTH_MARKS.fullmatch, cells) if both is not None}
            self._decimal_marks[column] = decimal - grouping
        self._require_unambiguous(row, column, self._decimal_marks[column])
        text = self.cell(row, column)
        if _WITH_EXPONENT.match(text):
            message = f"{quoted(text)} has an exponent, so a spreadsheet may have rounded it"
            raise TextError(f"{message}; format the column to show all digits, and save the file again", row.line)
        if _GROUPED_THOUSANDS.fullmatch(text):
            text = _ungrouped(text).replace(",", ".")
        elif both := _WITH_BOTH_MARKS.fullmatch(text):
            text = f"{both['whole'].replace(both['gap'], '')}.{both['rest']}"
        elif re.fullmatch(r"\d+,\d{1,2}[^\d.,]*", text):  # too few digits for a separator of thousands
            text = text.replace(",", ".")
        return self._with_unit(text, row, column, unit)

    def cut_amount(self, row: Row, column: int) -> str | None:
        """Return the amount that a cell and the next one may be together, such as `12,50` or `1 250`, or None."""
        rest = row.at(column + 1)
        joined = row.at(column) + self.delimiter + rest
        if self.delimiter == " ":
            is_cut = bool(rest[:1].isdigit() and _GROUPED_THOUSANDS.fullmatch(joined.rstrip(_NO_CENTS)))
        else:
            is_cut = self.delimiter == "," and bool(_AMOUNT_WITH_COMMA.fullmatch(joined))
        # Quotes, a tab or further spaces between the cells show that they are two.
        return joined if is_cut and _SPACE.sub(" ", joined) in _SPACE.sub(" ", row.written) else None

    def _require_whole_number(self, row: Row, column: int) -> None:
        """Raise TextError if the delimiter may have cut an amount in two, as in `12,50,` or `1 250`."""
        self.cell(row, column)  # an empty cell or a row that is too long is reported first
        is_too_wide = self.header is not None and row.width > self.header.width
        if (is_too_wide or self.delimiter == " ") and (joined := self.cut_amount(row, column)):
            message = f"{quoted(joined)} may be one amount or two cells"
            advice = "use semicolons between cells, and give each row as many as the header"
            raise TextError(f"{message}; {advice}", row.line)

    def _require_unambiguous(self, row: Row, column: int, decimal_marks: Collection[str]) -> None:
        """Raise TextError if the cell's mark may separate thousands and is not among `decimal_marks`."""
        text = self.cell(row, column)
        if (match := _AMBIGUOUS_NUMBER.fullmatch(text)) and match["mark"] not in decimal_marks:
            whole, fraction = match["whole"], match["fraction"]
            # Suggest the same value with other than three decimals: 12.5 for 12.500, and 12.3450 for 12.345.
            clear_fraction = fraction.rstrip("0") if fraction.endswith("0") else f"{fraction}0"
            as_decimal = f"{whole}.{clear_fraction}".removesuffix(".")
            message = f"{quoted(text)} is ambiguous: {match['mark']!r} may separate decimals or thousands"
            raise TextError(f"{message}; write {as_decimal} or {whole}{fraction}, whichever you mean", row.line)

    def _with_unit(self, text: str, row: Row, column: int, unit: str) -> str:
        """Return the number `text` with `unit` appended, unless it ends in a unit of its own. Raises TextError."""
        if self.delimiter == ";":  # spreadsheets use semicolons in locales with a decimal comma: 1,5 is 1.5
            text = re.sub(r"^(\d+),(\d+[^\d.,]*)$", r"\1.\2", text)
        if text[-1].isalpha():
            return text
        if not unit:
            message = f"{quoted(text)} in column {self.title(column)} has no unit"
            raise TextError(f"{message}; write the unit in the header or in each cell", row.line)
        return f"{text} {unit}"

    def remarks(self) -> list[str]:
        """Return lines for the summary: which columns were read and which were not, then the `notes`."""
        filled_columns = {column for row in self.rows for column, cell in enumerate(row.cells) if cell}
        lines = []
        if self.used and (self.header or len(filled_columns) > 1):
            for status, columns in (("read", self.used), ("not read", filled_columns - self.used)):
                if columns:
                    lines.append(f"columns {status}: {listing(map(self.title, sorted(columns)))}")
        return lines + self.notes


def _ungrouped(cell: str) -> str:
    """Remove the apostrophes or spaces between a number's thousands."""
    match = _GROUPED_THOUSANDS.fullmatch(cell)
    return match["whole"].replace(match["gap"], "") + match["rest"] if match else cell


def column_name(cell: str) -> str:
    """Return a header cell in lower case, with single spaces for punctuation."""
    return " ".join(re.findall(r"[^\W_]+", cell.casefold()))


def listing(words: Iterable[object], most: int = _NAMES_SHOWN_MAX) -> str:
    """Join the first `most` words with commas, and count the rest."""
    texts = list(map(str, words))
    return ", ".join(texts[:most]) + (f" and {len(texts) - most} more" if len(texts) > most else "")


@contextmanager
def at_line(line: int) -> Iterator[None]:
    """Convert a parsing error within the block into a TextError at `line`, unless it names a line already."""
    try:
        yield
    except TextError as error:
        raise TextError(error.said, error.line or line) from None
    except (ConfigError, DecodeError, ValueError) as error:
        raise TextError(str(error), line) from None


def collect[T](
    noun: str,
    entries: Iterable[tuple[int, Hashable, T]],
    remarks: Callable[[], Iterable[str]],
    show: Callable[[T], str] = str,
    *,
    may_repeat: bool = True,
) -> Reading[T]:
    """Deduplicate (line number, key, item) entries by key, and return the items with their summary.

    `remarks` returns further lines for the summary. It is called last, when `entries` has read all its columns.
    `noun` names an item in messages, and `show` formats one. Raises TextError if there is no item, or if a key occurs
    again with a different item. Without `may_repeat`, any repeated key is an error.
    """
    by_key: dict[Hashable, tuple[int, T]] = {}
    repeated = []
    for line, key, item in entries:
        if key not in by_key:
            by_key[key] = line, item
            continue
        first_line, earlier = by_key[key]
        if earlier != item or not may_repeat:
            where = f" of line {first_line}" if first_line else ""
            raise TextError(f"{show(item)} conflicts with {show(earlier)}{where}; list each {noun} only once", line)
        repeated.append(f"line {line} (as line {first_line})" if line else show(item))
    if not by_key:
        raise TextError(f"has no {noun}s; write one {noun} per row")
    items = [item for _, item in by_key.values()]
    first_items = ", ".join(map(show, items[:_SHOWN_MAX])) + (", ..." if len(items) > _SHOWN_MAX else "")
    summary = [f"{len(items)} {noun}{'' if len(items) == 1 else 's'}: {first_items}", *remarks()]
    if repeated:
        summary.append(f"repeated, counted once: {listing(repeated, _SHOWN_MAX)}")
    return Reading(items, [line for line, _ in by_key.values()], summary)


def parse_table(
    text: str, is_header: Callable[[list[str]], bool], is_item: Callable[[str], bool], *, needs_label: bool = False
) -> Table:
    """Split text into header and rows. Raises TextError for unbalanced quotes.

    `is_header` recognises a header by its column names. A row with a cell for which `is_item` holds is data, and so
    are all rows below it. A header that `is_header` does not know is guessed from its position and form. With
    `needs_label`, that guess also requires a usual column name, such as "address" or "name" (`_USUAL_HEADER_WORD`).
    """
    table = _build_table(*_split_rows(text), is_header, is_item, needs_label)
    if table.header and len(table.header.cells) > 1 and table.delimiter != " " and "#" in text:
        # This may be a spreadsheet's export, which does not quote a cell such as "Team #2". The first parse may have
        # cut that off as a comment. Now that the header's line is known, parse again and keep such cells below it.
        return _build_table(*_split_rows(text, first_parse=table), is_header, is_item, needs_label)
    return table


def _build_table(
    rows: list[Row],
    delimiter: str,
    notes: list[str],
    is_header: Callable[[list[str]], bool],
    is_item: Callable[[str], bool],
    needs_label: bool,
) -> Table:
    """Divide the rows into titles, header and data. `parse_table` describes the last three arguments.

    The header is searched above the first row that has an item. In order of preference, it is a recognised row of
    several cells, a row that merely looks like column names, or a recognised row of one cell. Appends to `notes`.
    """
    data_start = next((index for index, row in enumerate(rows) if any(map(is_item, row.cells))), len(rows))
    top_rows = rows[: min(data_start, HEADER_SEARCH_ROWS)]
    known_headers = [row for row in top_rows if is_header([column_name(cell) for cell in row.cells])]
    header = next((row for row in known_headers if len(row.cells) > 1), None)
    first_data_row = rows[data_start] if data_start < len(rows) else None
    if header is None and first_data_row is not None:
        header = _guess_header(top_rows, first_data_row, is_item, needs_label)
        if header:
            notes.append(f"line {header.line} is the header: {listing(map(quoted, header.cells))}")
    # Accept a header of one cell, unless a single word stands above it: that word may be an item.
    if (
        header is None
        and known_headers
        and all(_has_several_words(row) for row in top_rows if row.line < known_headers[0].line)
    ):
        header = known_headers[0]
    titles = [row for row in top_rows if row.line < header.line] if header else []
    # Above a plain list without a header, rows of several words are titles, unless one of them looks like a list
    # of lower-case items, such as "alice,bob".
    is_plain_list = header is None and first_data_row is not None and len(first_data_row.cells) == 1
    if is_plain_list and all(map(_has_several_words, top_rows)):
        has_row_of_names = delimiter != " " and any(
            all(re.fullmatch(r"[a-z][\w-]*", cell) for cell in row.cells) for row in top_rows
        )
        titles = [] if has_row_of_names else top_rows
    notes += [f"line {row.line} is a title: {quoted(' '.join(row.cells))}" for row in titles]
    header_rows = 0 if header is None else 1
    rows = rows[len(titles) + header_rows :]
    # Without a header, a row whose only cell has several words uses another delimiter than the rest. Split it up.
    if header is None and any(len(row.cells) == 1 and _has_several_words(row) for row in rows):
        rows = [
            Row(row.line, tuple(re.split(r"[\s,;]+", row.cells[0]))) if len(row.cells) == 1 else row for row in rows
        ]
        delimiter = " "
    return Table(header, rows, delimiter, notes)


def _guess_header(top_rows: list[Row], data_row: Row, is_item: Callable[[str], bool], needs_label: bool) -> Row | None:
    """Find a header with unknown names, as in another language, above a `data_row` of several cells."""
    item_columns = [column for column, cell in enumerate(data_row.cells) if is_item(cell)]
    for row in top_rows:
        if needs_label and not any(map(_is_usual_column_name, row.cells)):
            continue
        names_item_columns = all(_POSSIBLE_COLUMN_NAME.fullmatch(row.at(column)) for column in item_columns)
        if names_item_columns and len(row.cells) >= len(data_row.cells) > 1:
            return row
    return None


def _is_usual_column_name(cell: str) -> bool:
    """Return whether a cell consists only of words that are usual in column names."""
    words = column_name(cell).split()
    return bool(words) and all(map(_USUAL_HEADER_WORD.fullmatch, words))


def _has_several_words(row: Row) -> bool:
    return len(row.cells) > 1 or re.search(r"[\s,;]", row.cells[0]) is not None


def _without_comments(text: str, first_parse: Table | None) -> str:
    """Remove comments, keeping the line numbers. Raises TextError for a line that may be a comment or a row.

    `first_parse` is the result of an earlier parse, if any. Below its header, a # that may be part of a cell is kept.
    """
    # The offset at which the header's line ends. Without a header, no text counts as being below it.
    body_start = (
        len("\n".join(text.split("\n")[: first_parse.header.line])) if first_parse and first_parse.header else len(text)
    )

    # Offsets just after quoted cells. A # there always begins a comment, since the cell has ended.
    quote_ends = {match.end() for match in _QUOTED_OR_COMMENT.finditer(text) if match[1]} if first_parse else set()

    def replacement(match: re.Match[str]) -> str:
        """Return the text to keep of a match: a quoted cell, a # that is data, or nothing of a comment."""
        quoted_cell = match[1]
        if quoted_cell:
            return quoted_cell
        if first_parse is None or match.start() < body_start or match.start() in quote_ends:
            return ""
        # A # in the middle of a line, or before a digit as in "#1", belongs to a cell.
        earlier_in_line = text[text.rfind("\n", 0, match.start()) : match.start()]
        if earlier_in_line.strip(" \n") or match[0][1:2].isdigit():
            return match[0]
        # The line begins with #. If it has several cells, it could also be a row whose first cell begins so.
        if first_parse.delimiter in match[0].rstrip(first_parse.delimiter):
            message = f"{quoted(match[0])} may be a row or a comment; delete the line or its #, or quote the cell"
            raise TextError(message, text.count("\n", 0, match.start()) + 1)
        return ""

    return _QUOTED_OR_COMMENT.sub(replacement, text)


def _split_rows(text: str, first_parse: Table | None = None) -> tuple[list[Row], str, list[str]]:
    """Return the rows that are not empty, the delimiter, and notes on comments and on cells with line breaks."""
    original_lines = text.split("\n")
    text = _without_comments(text, first_parse)
    lines = text.split("\n")
    comments = [
        number for number, line in enumerate(lines, 1) if not line.strip() and "#" in original_lines[number - 1]
    ]
    notes = [f"comment lines: {listing(comments)}"] if comments else []
    delimiter, text = take_delimiter(text)
    delimiter = delimiter or " "
    if delimiter == " ":
        text = re.sub(r"[^\S\n]", " ", text)
    rows, multiline_rows = [], []
    for first_line, last_line, written_cells in split_records(text, delimiter):
        cells = [_strip_cell(cell) for cell in written_cells]
        while cells and not cells[-1]:
            cells.pop()
        if cells:
            rows.append(Row(first_line, tuple(cells), len(written_cells), "\n".join(lines[first_line - 1 : last_line])))
        if last_line > first_line:
            multiline_rows.append(f"{first_line} to {last_line}")
    if multiline_rows:
        notes.append(f"one row each, because a quoted cell has line breaks: lines {listing(multiline_rows)}")
    return rows, delimiter, notes


def _strip_cell(cell: str) -> str:
    """Strip blanks, stray delimiters at the end, and single quotes."""
    cell = bare(bare(cell).rstrip(",;"))
    return cell[1:-1] if len(cell) > 1 and cell[0] == cell[-1] == "'" else cell


@dataclass(frozen=True)
class ItemColumn:
    """The rules that find the one column of a list of voters or hosts.

    An item is an address (of an account or a host) or a one-word name such as "alice". A file of a single row may list
    several addresses side by side.
    """

    noun: str  # what messages call an item
    names: Sequence[str]  # column names that identify the column, best first
    vague_names: Sequence[str]  # column names that count only if no column has addresses or one of `names`
    is_item: Callable[[str], bool]  # recognises only addresses, not one-word names
    names_in_a_row: bool = False  # whether a single row such as "alice,bob" is a list too

    def parse(self, text: str) -> Table:
        """Split text into header and rows. Raises TextError."""
        known = {*self.names, *self.vague_names}
        table = parse_table(text, lambda names: not known.isdisjoint(names), self.is_item, needs_label=True)
        header = table.header
        if header is None or table.delimiter != " " or len(header.cells) == 1:
            return table
        # If spaces delimit the cells, a value of several words shifts the later columns. The header then no longer
        # matches the rows, so it is treated as a title.
        is_ragged = any(len(row.cells) != len(header.cells) for row in table.rows)
        if is_ragged and any(map(self.is_item, table.rows[0].cells)):
            table.notes.append(f"line {header.line} is a title: {quoted(' '.join(header.cells))}")
            table.header = None
        return table

    def cells(self, table: Table) -> list[tuple[Row, str]]:
        """Return each row with its item. The only row of a file may hold several. Raises TextError."""
        rows = table.rows
        if not rows or (table.header is None and table.width == 1):
            return [(row, row.cells[0]) for row in rows]
        if table.header is None:
            cells = [cell for cell in rows[0].cells if cell]
            address_count = sum(map(self.is_item, cells))
            are_names = self.names_in_a_row and address_count == 0 and table.delimiter != " "
            # A single row is itself the list if it has only addresses, or only names.
            if len(rows) == 1 and (address_count == len(cells) or are_names):
                return [(rows[0], cell) for cell in cells]
            # No column can be identified, so look for each row's address among all of its words.
            if table.delimiter == " " or not any(self.is_item(cell) for row in rows for cell in row.cells):
                table.notes.append("words beside the addresses are not read")
                # Rows of several words go first, so that an error names one of them: a single word may be a valid name.
                return [
                    (row, self._address_among_words(row)) for row in sorted(rows, key=lambda row: len(row.cells) == 1)
                ]
        column = self._find_item_column(table)
        return [(row, table.cell(row, column)) for row in rows]

    def _address_among_words(self, row: Row) -> str:
        """Return the only address among a row's words. Raises TextError if there is not exactly one."""
        addresses = [cell for cell in row.cells if self.is_item(cell)]
        if len(row.cells) == 1 and "." in row.cells[0]:  # a full host name
            return row.cells[0]
        if len(addresses) != 1:
            message = f"{len(addresses)} addresses" if addresses else f"{len(row.cells)} words and no address"
            message = message if len(row.cells) > 1 else f"{quoted(row.cells[0])} is not an address"
            raise TextError(
                f"{message}; write one {self.noun} per line, or add a header such as {self.names[0]!r}", row.line
            )
        return addresses[0]

    def _find_item_column(self, table: Table) -> int:
        """Return the index of the column with the items. Raises TextError if no column fits, or several fit equally."""
        names = table.names
        with_addresses = sorted(
            {index for row in table.rows for index, cell in enumerate(row.cells) if self.is_item(cell)}
        )
        named = [index for index, name in enumerate(names) if name in self.names]
        # A column `address` with spaces in it is a postal address.
        with_spaces = {index for row in table.rows for index, cell in enumerate(row.cells) if " " in cell}
        named_unspaced = [index for index in named if index not in with_spaces]
        vague = [index for index, name in enumerate(names) if name in self.vague_names]
        # `self.names` is in order of preference; find the earliest that the header uses.
        best_rank = min((self.names.index(names[index]) for index in named_unspaced), default=0)
        # Groups of candidates, from the strongest evidence to the weakest. The first group that is not empty decides.
        for columns in (
            [index for index in named if index in with_addresses],
            [index for index in named_unspaced if names[index] == self.names[best_rank]],
            with_addresses,
            named,
            [index for index in vague if index not in with_spaces],
            vague,
        ):
            if (column := table.only(columns, self.noun)) is not None:
                if table.header and not table.header.at(column):
                    raise table.error(f"column {column + 1} is empty; fill in a {self.noun} or the column's name")
                return column
        raise table.error(f"no column of {self.noun}s; add a header such as {self.names[0]!r}")
