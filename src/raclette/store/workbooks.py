"""Reading of an Excel workbook (.xlsx) as rows of text, for tables that users supply, such as lists of voters.

A user may hide or strike out a row and consider it deleted. Each row therefore has a *look* (HIDDEN, STRUCK or empty),
so that callers can warn of such rows. A row's *line* is its number in the sheet, from 1.
"""

import io
import posixpath
import re
import warnings
import zipfile
from collections.abc import Iterator
from datetime import datetime
from decimal import Decimal
from typing import Any, NamedTuple

from raclette.primitives.text import TextError

# Limits on the time and memory that a small archive can demand. CELLS_MAX includes the empty cells within a row.
UNPACKED_BYTES_MAX = 1 << 25
CELLS_MAX = 2_000_000
# The text of a formula without a stored result, in the style of a spreadsheet's errors.
NO_RESULT = "#FORMULA!"
HIDDEN, STRUCK = "hidden", "struck"
_ZIP_MAGIC, _OLD_OFFICE_MAGIC = b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
# Spreadsheets round numbers to 15 digits.
_EXACT_END = 10**15
# A row that is lower than this many points is illegible, and counts as hidden.
_HEIGHT_MIN_PT = 3
# So does a column that is narrower than this many characters.
_WIDTH_MIN = 0.5
_COLUMNS_MAX = 16_384  # the limit of the file format
# The spellings of a true attribute in XML.
_TRUE = ("1", "true")
_STRICT_NAMESPACE = re.compile(rb"purl\.oclc\.org/ooxml/(spreadsheetml|officeDocument)")
_ADVICE = "save it as CSV"


class SheetRow(NamedTuple):
    """A row with values, without the empty cells at its end. `look` is HIDDEN, STRUCK or empty.

    The reader of voter lists uses this class for text files too, and sets `width` to the number of cells including
    those empty ones. For a workbook, `width` is 0. `hidden_columns` has the indexes of the row's values that stand
    in hidden columns.
    """

    line: int
    cells: tuple[str, ...]
    look: str = ""
    width: int = 0
    hidden_columns: tuple[int, ...] = ()

    def at(self, column: int) -> str:
        """Return a cell; empty if the row is shorter."""
        return self.cells[column] if column < len(self.cells) else ""


class Sheet(NamedTuple):
    """A sheet that has values. A text file is represented as one sheet with an empty name."""

    name: str
    rows: list[SheetRow]
    is_hidden: bool = False


class _Looks(NamedTuple):
    """The look of each row of a sheet by its line, and the hidden columns as a mask whose bit 0 is column A."""

    rows: dict[int, str]
    hidden_columns: int


def is_workbook(data: bytes) -> bool:
    """Return whether a file is an archive, as .xlsx is. Raises TextError for the formats of older programs."""
    if data.startswith(_OLD_OFFICE_MAGIC):
        raise TextError(f"is an .xls or an encrypted workbook; {_ADVICE} or .xlsx")
    return data.startswith(_ZIP_MAGIC)


def read_workbook(data: bytes) -> list[Sheet]:
    """Return the sheets that have values. Raises TextError."""
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:  # it unpacks no more than the declared sizes
            if sum(part.file_size for part in archive.infolist()) > UNPACKED_BYTES_MAX:
                raise TextError(f"is a workbook of more than {UNPACKED_BYTES_MAX} bytes when unpacked; {_ADVICE}")
            looks = _read_looks(archive)
            if _STRICT_NAMESPACE.search(archive.read("xl/workbook.xml")):
                data = _with_usual_namespaces(archive)
        with warnings.catch_warnings(action="ignore"):  # about styles and extensions
            return [sheet for sheet in _sheets(data, looks) if sheet.rows]
    except TextError:
        raise
    except Exception as error:  # openpyxl passes on whatever its parsers raise
        raise TextError(f"is not a readable .xlsx workbook ({type(error).__name__}); {_ADVICE}") from None


def _with_usual_namespaces(archive: zipfile.ZipFile) -> bytes:
    """Return a "Strict Open XML" workbook with the usual namespaces, the only ones that openpyxl knows."""
    with zipfile.ZipFile(data := io.BytesIO(), "w") as copy:
        for name in dict.fromkeys(archive.namelist()):  # an archive may list a name twice
            copy.writestr(name, _STRICT_NAMESPACE.sub(rb"schemas.openxmlformats.org/\1/2006", archive.read(name)))
    return data.getvalue()


def _read_looks(archive: zipfile.ZipFile) -> dict[str, _Looks]:
    """Return the looks of rows and columns, by sheet name, from the workbook's XML.

    openpyxl's read-only mode, which bounds its memory, omits what is hidden and the formats of inline strings.
    """
    # Relationship id -> the path of a file in the archive. Each sheet names its XML file by such an id.
    targets = {
        attrs["Id"]: attrs["Target"] for _, attrs in _elements(archive, "xl/_rels/workbook.xml.rels", "Relationship")
    }
    looks: dict[str, _Looks] = {}
    for _, sheet in _elements(archive, "xl/workbook.xml", "sheet"):
        line, look, row_looks, hidden_columns = 0, "", dict[int, str](), 0
        # A target is absolute or relative to /xl, and names in the archive have no leading slash. With `pop`, a second
        # sheet that names the same id is an error.
        sheet_path = posixpath.join("/xl", targets.pop(sheet["id"]))[1:]
        for tag, attrs in _elements(archive, sheet_path, "row", "strike", "col"):
            # Elements arrive at their end tags, so a `strike` comes before the `row` that contains it.
            if tag == "row":
                # `r` is the row's number, which may be omitted, and `ht` its height in points.
                line = int(attrs.get("r", line + 1))
                is_hidden = attrs.get("hidden") in _TRUE or float(attrs.get("ht", _HEIGHT_MIN_PT)) < _HEIGHT_MIN_PT
                row_looks[line] = HIDDEN if is_hidden else look
                look = ""
            elif tag == "col":  # describes the columns from `min` to `max`, counted from 1
                if attrs.get("hidden") in _TRUE or float(attrs.get("width", _WIDTH_MIN)) < _WIDTH_MIN:
                    first, last = sorted(min(int(attrs[end]), _COLUMNS_MAX) for end in ("min", "max"))
                    hidden_columns |= (1 << last) - (1 << (first - 1))
            elif attrs.get("val", "1") in _TRUE:  # a `strike` element, which applies unless `val` turns it off
                look = STRUCK
        looks[sheet["name"]] = _Looks(row_looks, hidden_columns)
    return looks


def _elements(archive: zipfile.ZipFile, path: str, *names: str) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield name and attributes, without namespaces, at the end of each of these elements of an XML file."""
    from defusedxml.ElementTree import iterparse

    with archive.open(path) as file:
        for _, element in iterparse(file):
            if (name := element.tag.rpartition("}")[2]) in names:  # the parser writes "{namespace}name"
                yield name, {key.rpartition("}")[2]: value for key, value in element.items()}
            element.clear()


def _sheets(data: bytes, looks: dict[str, _Looks]) -> Iterator[Sheet]:
    """Yield each sheet with its non-empty rows. `looks` is the result of `_read_looks`."""
    from openpyxl import load_workbook

    # openpyxl gives either the formulas or their stored results. Finding a formula without a result needs both.
    values, formulas = (
        load_workbook(io.BytesIO(data), read_only=True, data_only=data_only, keep_links=False, rich_text=True)
        for data_only in (True, False)
    )
    cell_count = 0
    for sheet, formula_sheet in zip(values.worksheets, formulas.worksheets, strict=True):
        rows, (row_looks, hidden_columns) = [], looks[sheet.title]
        for line, (row, formula_row) in enumerate(zip(_rows(sheet), _rows(formula_sheet), strict=True), 1):
            cell_count += len(row) + 1  # an empty row counts too
            if cell_count > CELLS_MAX:
                raise TextError(f"is a workbook of more than {CELLS_MAX} cells; {_ADVICE}")
            texts = list(map(_text_of, row, formula_row, strict=False))
            is_struck = any(text and _is_struck(cell) for text, cell in zip(texts, row, strict=True))
            while texts and not texts[-1]:
                texts.pop()
            if texts:
                look = row_looks.get(line) or (STRUCK if is_struck else "")
                hidden = tuple(column for column, text in enumerate(texts) if text and hidden_columns >> column & 1)
                rows.append(SheetRow(line, tuple(texts), look, hidden_columns=hidden))
        yield Sheet(sheet.title, rows, is_hidden=sheet.sheet_state != "visible")


def _rows(sheet: Any) -> Iterator[Any]:
    sheet.reset_dimensions()  # some programs declare too few rows
    yield from sheet.iter_rows()


def _is_struck(cell: Any) -> bool:
    """Return whether the cell is struck out, or a part of its text that has a format of its own."""
    # A cell with mixed formats has a list as its value: plain strings, and runs of text with their own font.
    runs = [run for run in cell.value if not isinstance(run, str)] if isinstance(cell.value, list) else []
    return any(part.font.strike for part in (cell, *runs))


def _text_of(cell: Any, formula_cell: Any) -> str:
    """Format a cell on one line. `formula_cell` is the same cell, loaded with its formula in place of the result.

    A number that the spreadsheet may have rounded gets an exponent, so that the parser of amounts rejects it.
    """
    from openpyxl.utils.escape import unescape

    value = cell.value
    if value is None:
        # Type "f" is a formula. A missing result has the default type "n"; a result that is empty text has another.
        return NO_RESULT if formula_cell.data_type == "f" and cell.data_type == "n" else ""
    if isinstance(value, datetime):
        return value.isoformat(" ", "seconds").removesuffix(" 00:00:00")
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        text = format(Decimal(f"{value:.15g}"), "f") if abs(value) < _EXACT_END else f"{value:.14e}"
        # Write 1.234 as "1.2340", so that its point cannot be mistaken for a thousands separator.
        return f"{text}0" if abs(value) >= 1 and len(text.partition(".")[2]) == 3 else text
    return " ".join(unescape(str(value)).split())
