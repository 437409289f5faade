"""Output of lists with thousands of rows."""

from collections.abc import Collection, Sequence
from pathlib import Path

from rich.cells import cell_len

from raclette.cli.command_horizon import lag_notes
from raclette.cli.output import console, readable
from raclette.cli.summaries import tell_summary
from raclette.store.files import write_file
from raclette.store.spreadsheets import as_text, to_csv

Rows = Sequence[Sequence[object]]
_NAME_COLUMNS = ("name", "member")


def print_rows(columns: Sequence[str], rows: Rows, *, numbers: Collection[str] = ()) -> None:
    """Print one unwrapped line for each row, without empty columns. `print_table` takes seconds for long lists."""
    padded = []
    for place, heading in enumerate(columns):
        cells = ["" if row[place] is None else readable(row[place]) for row in rows]
        if any(cells):
            width = max(map(cell_len, (heading, *cells)))
            align = str.rjust if heading in numbers else str.ljust
            padded.append([align(cell, width + len(cell) - cell_len(cell)) for cell in (heading, *cells)])
    console.out("\n".join("  ".join(line).rstrip() for line in zip(*padded, strict=True)))


def write_rows(
    path: Path,
    columns: Sequence[str],
    rows: Rows,
    *,
    is_secret: bool = False,
    decimal_comma: bool = False,
    notes: Sequence[str] = (),
) -> None:
    """Write a CSV file, for its owner alone if `is_secret`. Members' names stay text. Raises OSError.

    The file ends with the `notes`, and with the node's lag.
    """

    def cell(column: str, value: object) -> object:
        return as_text(value) if column in _NAME_COLUMNS and isinstance(value, str) else value

    table = [columns, *(list(map(cell, columns, row)) for row in rows)]
    content = to_csv(table, ";" if decimal_comma else ",", [*notes, *lag_notes()])
    write_file(path, content, 0o600 if is_secret else None)
    tell_summary([f"wrote {len(rows):,} row{'s' * (len(rows) != 1)} to {path}"])
