"""Output of lists with thousands of rows, to the terminal or to a CSV file."""

from collections.abc import Collection, Sequence
from pathlib import Path

from rich.cells import cell_len

from raclette.cli.command_horizon import lag_notes
from raclette.cli.output import console, readable
from raclette.cli.summaries import print_notes
from raclette.store.files import write_file
from raclette.store.spreadsheets import as_text, to_csv

Rows = Sequence[Sequence[object]]
_NAME_COLUMNS = ("name", "member")


def print_rows(columns: Sequence[str], rows: Rows, *, numbers: Collection[str] = ()) -> None:
    """Print one unwrapped line for each row. Empty columns are omitted, and those in `numbers` are right-aligned.

    This replaces `output.print_table` for long lists, for which that function takes seconds.
    """
    padded_columns = []
    for index, heading in enumerate(columns):
        cells = ["" if row[index] is None else readable(row[index]) for row in rows]
        if any(cells):
            width = max(map(cell_len, (heading, *cells)))
            align = str.rjust if heading in numbers else str.ljust
            padded_columns.append([align(cell, width + len(cell) - cell_len(cell)) for cell in (heading, *cells)])
    console.out("\n".join("  ".join(line).rstrip() for line in zip(*padded_columns, strict=True)))


def write_rows(
    path: Path,
    columns: Sequence[str],
    rows: Rows,
    *,
    is_secret: bool = False,
    decimal_comma: bool = False,
    notes: Sequence[str] = (),
) -> None:
    """Write a CSV file, which only its owner can read if `is_secret`. Raises OSError.

    Names are marked as text, so that a spreadsheet does not convert them. The file ends with the `notes`, and with a
    warning if the node was behind the chain.
    """

    def cell(column: str, value: object) -> object:
        return as_text(value) if column in _NAME_COLUMNS and isinstance(value, str) else value

    table = [columns, *(list(map(cell, columns, row, strict=False)) for row in rows)]
    content = to_csv(table, ";" if decimal_comma else ",", [*notes, *lag_notes()])
    write_file(path, content, 0o600 if is_secret else None)
    print_notes([f"wrote {len(rows):,} row{'s' * (len(rows) != 1)} to {path}"])
