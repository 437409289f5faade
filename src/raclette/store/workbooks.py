"""The sheets of a workbook (.xlsx) as text, with what makes a row look absent."""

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

# Bounds on the time and memory that a small archive can demand. Empty cells before a row's last one count.
UNPACKED_BYTES_MAX = 1 << 25
CELLS_MAX = 2_000_000
# The text of a formula without a stored result, in the style of a spreadsheet's errors.
NO_RESULT = "#FORMULA!"
HIDDEN, STRUCK = "hidden", "struck"
_ZIP, _OLD_OFFICE = b"PK\x03\x04", b"\xd0\xcf\x11\xe0"
# Spreadsheets round numbers to 15 digits.
_EXACT_END = 10**15
# No text is legible in a row of fewer points.
_HEIGHT_MIN = 3
_TRUE = ("1", "true")
_STRICT = re.compile(rb"purl\.oclc\.org/ooxml/(spreadsheetml|officeDocument)")
_SAVE = "save it as CSV"


class SheetRow(NamedTuple):
    """A row with values, without the empty cells at its end. `look` is HIDDEN, STRUCK or empty.

    In a text file, `width` counts those empty cells too.
    """

    line: int
    cells: tuple[str, ...]
    look: str = ""
    width: int = 0

    def at(self, column: int) -> str:
        """Return a cell; empty if the row is shorter."""
        return self.cells[column] if column < len(self.cells) else ""


class Sheet(NamedTuple):
    """A sheet with values; that of a text file has no name."""

    name: str
    rows: list[SheetRow]
    is_hidden: bool = False


def is_workbook(data: bytes) -> bool:
    """Return whether a file is an archive, as .xlsx is. Raises TextError for the formats of older programs."""
    if data.startswith(_OLD_OFFICE):
        raise TextError(f"is an .xls or an encrypted workbook; {_SAVE} or .xlsx")
    return data.startswith(_ZIP)


def read_workbook(data: bytes) -> list[Sheet]:
    """Return the sheets that have values. Raises TextError."""
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:  # it unpacks no more than the declared sizes
            if sum(part.file_size for part in archive.infolist()) > UNPACKED_BYTES_MAX:
                raise TextError(f"is a workbook of more than {UNPACKED_BYTES_MAX} bytes when unpacked; {_SAVE}")
            looks = _looks(archive)
            if _STRICT.search(archive.read("xl/workbook.xml")):
                data = _transitional(archive)
        with warnings.catch_warnings(action="ignore"):  # about styles and extensions
            return [sheet for sheet in _sheets(data, looks) if sheet.rows]
    except TextError:
        raise
    except Exception as error:  # openpyxl passes on whatever its parsers raise
        raise TextError(f"is not a readable .xlsx workbook ({type(error).__name__}); {_SAVE}") from None


def _transitional(archive: zipfile.ZipFile) -> bytes:
    """Return a "Strict Open XML" workbook with the usual namespaces, the only ones that openpyxl knows."""
    with zipfile.ZipFile(data := io.BytesIO(), "w") as copy:
        for name in dict.fromkeys(archive.namelist()):
            copy.writestr(name, _STRICT.sub(rb"schemas.openxmlformats.org/\1/2006", archive.read(name)))
    return data.getvalue()


def _looks(archive: zipfile.ZipFile) -> dict[str, dict[int, str]]:
    """Return by sheet and line what openpyxl omits in the mode that bounds its memory: hidden rows, inline formats."""
    targets = {one["Id"]: one["Target"] for _, one in _tags(archive, "xl/_rels/workbook.xml.rels", "Relationship")}
    found: dict[str, dict[int, str]] = {}
    for _, sheet in _tags(archive, "xl/workbook.xml", "sheet"):
        line, look, found[sheet["name"]] = 0, "", {}
        for tag, one in _tags(archive, posixpath.join("/xl", targets.pop(sheet["id"]))[1:], "row", "strike"):
            if tag == "row":
                line = int(one.get("r", line + 1))
                is_hidden = one.get("hidden") in _TRUE or float(one.get("ht", _HEIGHT_MIN)) < _HEIGHT_MIN
                found[sheet["name"]][line], look = HIDDEN if is_hidden else look, ""
            elif one.get("val", "1") in _TRUE:
                look = STRUCK
    return found


def _tags(archive: zipfile.ZipFile, path: str, *names: str) -> Iterator[tuple[str, dict[str, str]]]:
    """Yield name and attributes, without namespaces, at the end of each of these elements of an XML file."""
    from defusedxml.ElementTree import iterparse

    with archive.open(path) as file:
        for _, element in iterparse(file):
            if (name := element.tag.rpartition("}")[2]) in names:
                yield name, {key.rpartition("}")[2]: value for key, value in element.items()}
            element.clear()


def _sheets(data: bytes, looks: dict[str, dict[int, str]]) -> Iterator[Sheet]:
    from openpyxl import load_workbook

    values, formulas = (
        load_workbook(io.BytesIO(data), read_only=True, data_only=data_only, keep_links=False, rich_text=True)
        for data_only in (True, False)
    )
    count = 0
    for sheet, written in zip(values.worksheets, formulas.worksheets, strict=True):
        rows = []
        for line, (row, written_row) in enumerate(zip(_rows(sheet), _rows(written), strict=True), 1):
            count += len(row) + 1
            if count > CELLS_MAX:
                raise TextError(f"is a workbook of more than {CELLS_MAX} cells; {_SAVE}")
            texts = list(map(_text_of, row, written_row))
            is_struck = any(text and _is_struck(cell) for text, cell in zip(texts, row, strict=True))
            while texts and not texts[-1]:
                texts.pop()
            if texts:
                look = looks[sheet.title].get(line) or (STRUCK if is_struck else "")
                rows.append(SheetRow(line, tuple(texts), look))
        yield Sheet(sheet.title, rows, sheet.sheet_state != "visible")


def _rows(sheet: Any) -> Iterator[Any]:
    sheet.reset_dimensions()  # some programs declare too few rows
    yield from sheet.iter_rows()


def _is_struck(cell: Any) -> bool:
    """Return whether the cell is struck out, or a part of its text that has a format of its own."""
    runs = [run for run in cell.value if not isinstance(run, str)] if isinstance(cell.value, list) else []
    return any(part.font.strike for part in (cell, *runs))


def _text_of(cell: Any, source: Any) -> str:
    """Format a cell on one line. A number that may have been rounded gets an exponent, which amounts refuse."""
    from openpyxl.utils.escape import unescape

    value = cell.value
    if value is None:
        return NO_RESULT if source.data_type == "f" and cell.data_type == "n" else ""
    if isinstance(value, datetime):
        return value.isoformat(" ", "seconds").removesuffix(" 00:00:00")
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        text = format(Decimal(f"{value:.15g}"), "f") if abs(value) < _EXACT_END else f"{value:.14e}"
        # A number cell has one reading, but its three decimals would look like thousands.
        return f"{text}0" if abs(value) >= 1 and len(text.partition(".")[2]) == 3 else text
    return " ".join(unescape(str(value)).split())
