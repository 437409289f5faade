"""Reading of a table's file: text, or a workbook (.xlsx), which is converted to CSV with one line for each row."""

import codecs
import csv
import io
import warnings
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from typing import Any, TypeVar

from raclette.primitives.spelling import quoted
from raclette.primitives.tables import Reading, listing
from raclette.primitives.text import TextError, decode
from raclette.store.text_files import read_bytes

T = TypeVar("T")

# Bounds on the time and memory that a small archive can demand. Empty cells before a row's last one count.
UNPACKED_BYTES_MAX = 1 << 25
CELLS_MAX = 2_000_000
_ZIP, _OLD_OFFICE = b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
# Spreadsheets round numbers to 15 digits.
_EXACT_END = 10**15
_SAVE = "save it as CSV"


def read_table(path: Path, parse: Callable[[str], Reading[T]], *, windows_1252: bool = False) -> Reading[T]:
    """Return what `parse` makes of a file's text. Raises OSError, or TextError; errors and summary name the file.

    With `windows_1252`, text that is no Unicode is read in that encoding, in which Excel saves CSV.
    """
    notes = []
    try:
        data = read_bytes(path)
        if data.startswith(_OLD_OFFICE):
            raise TextError(f"is an .xls or an encrypted workbook; {_SAVE} or .xlsx")
        if windows_1252 and (converted := _from_windows_1252(data)):
            data, notes = converted, ["read as Windows-1252; if a name looks wrong, save the file as UTF-8"]
        found = parse(_workbook_as_csv(data) if data.startswith(_ZIP) else decode(data))
    except TextError as error:
        raise error.within(str(path)) from None
    first, *others = found.summary + notes
    return replace(found, summary=[f"{path}: {first}", *(f"  {line}" for line in others)])


def _from_windows_1252(data: bytes) -> bytes | None:
    """Return the text in UTF-8; None if the data is binary or Unicode, or has bytes that Windows-1252 lacks."""
    if b"\0" in data or data.startswith(codecs.BOM_UTF8) or data.decode(errors="ignore").encode() == data:
        return None
    try:
        return data.decode("cp1252").encode()
    except UnicodeDecodeError:
        return None


def _workbook_as_csv(data: bytes) -> str:
    """Convert the only sheet that has values. Raises TextError."""
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:  # it unpacks no more than the declared sizes
            if sum(part.file_size for part in archive.infolist()) > UNPACKED_BYTES_MAX:
                raise TextError(f"is a workbook of more than {UNPACKED_BYTES_MAX} bytes when unpacked; {_SAVE}")
        with warnings.catch_warnings(action="ignore"):  # about styles and extensions
            sheets = _sheets(data)
    except TextError:
        raise
    except Exception as error:  # openpyxl passes on whatever its parsers raise
        raise TextError(f"is not a readable .xlsx workbook ({type(error).__name__}); {_SAVE}") from None
    if len(sheets) > 1:
        raise TextError(f"has the sheets {listing(map(quoted, sheets))}; accepted: one sheet with values, or CSV")
    text = io.StringIO()
    csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n").writerows(next(iter(sheets.values()), []))
    return text.getvalue()


def _sheets(data: bytes) -> dict[str, list[list[str]]]:
    """Return the rows of each sheet that has values."""
    from openpyxl import load_workbook

    values, formulas = (
        load_workbook(io.BytesIO(data), read_only=True, data_only=data_only, keep_links=False)
        for data_only in (True, False)
    )
    found, cells = {}, 0
    for sheet, written in zip(values.worksheets, formulas.worksheets, strict=True):
        rows = []
        for line, (row, written_row) in enumerate(zip(_rows(sheet), _rows(written), strict=True), 1):
            cells += len(row) + 1
            if cells > CELLS_MAX:
                raise TextError(f"is a workbook of more than {CELLS_MAX} cells; {_SAVE}")
            for cell, source in zip(row, written_row, strict=True):
                if source.data_type == "f" and cell.value is None and cell.data_type == "n":
                    raise TextError("a formula has no stored result; save the workbook in a spreadsheet program", line)
            texts = [_as_text(cell.value) for cell in row]
            rows.append([] if texts and texts[0].startswith("# ") and not any(texts[1:]) else texts)
        if any(map(any, rows)):
            found[sheet.title] = rows
    return found


def _rows(sheet: Any) -> Iterator[Any]:
    sheet.reset_dimensions()  # some programs declare too few rows
    yield from sheet.iter_rows()


def _as_text(value: object) -> str:
    """Format a cell on one line. A number that may have been rounded gets an exponent, which amounts refuse."""
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        return format(Decimal(f"{value:.15g}"), "f") if abs(value) < _EXACT_END else f"{value:.14e}"
    return "" if value is None else " ".join(str(value).split())
