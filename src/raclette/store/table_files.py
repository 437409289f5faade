"""Reading of a table that a user supplies, such as a list of voters, from a text file or a workbook (.xlsx).

A workbook is converted to CSV, so that the same parser reads both. A parser returns a `Reading`: the parsed items, and
a `summary` of lines that the command prints.
"""

import csv
import io
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from raclette.primitives.spelling import quoted
from raclette.primitives.tables import Reading, listing
from raclette.primitives.text import TextError, decode
from raclette.store.text_files import read_bytes
from raclette.store.workbooks import NO_RESULT, SheetRow, is_workbook, read_workbook

RowSelection = Callable[[list[SheetRow]], list[SheetRow]]


def read_table[T](path: Path, parse: Callable[[str], Reading[T]], select_rows: RowSelection = list) -> Reading[T]:
    """Return what `parse` makes of a file's text. Raises OSError, or TextError; errors and summary name the file.

    `select_rows` gets a workbook's rows, and returns those to read.
    """
    try:
        data = read_bytes(path)
        text, notes = _workbook_as_csv(data, select_rows) if is_workbook(data) else (decode(data), [])
        reading = parse(text)
    except TextError as error:
        raise error.within(str(path)) from None
    first, *others = reading.summary + notes
    return replace(reading, summary=[f"{path}: {first}", *(f"  {line}" for line in others)])


def _workbook_as_csv(data: bytes, select_rows: RowSelection) -> tuple[str, list[str]]:
    """Convert the only sheet that has values; also return notes on its rows. Raises TextError."""
    sheets = read_workbook(data)
    if len(sheets) > 1:
        names = listing(quoted(sheet.name) for sheet in sheets)
        raise TextError(f"has the sheets {names}; keep only one sheet with values, or save that sheet as CSV")
    # Skip comments: rows with a single cell that begins with "# ".
    rows = [row for sheet in sheets for row in sheet.rows if len(row.cells) > 1 or not row.cells[0].startswith("# ")]
    rows = select_rows(rows)
    text, line = io.StringIO(), 0
    writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
    for row in rows:
        if NO_RESULT in row.cells:
            raise TextError("a formula has no stored result; save the workbook in a spreadsheet program", row.line)
        # Pad with empty lines, so that line numbers in errors equal the sheet's row numbers.
        text.write("\n" * (row.line - line - 1))
        writer.writerow(row.cells)
        line = row.line
    hidden = [row.line for row in rows if row.look]  # `look` is empty unless a row is hidden or struck out
    return text.getvalue(), [f"warning: hidden or struck-out rows are read too: {listing(hidden)}"] if hidden else []
