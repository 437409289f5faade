"""Tables for the terminal, whose cells wrap between words."""

import re
from collections.abc import Collection, Iterable, Sequence
from itertools import product
from typing import Any

from rich.cells import cell_len
from rich.text import Text

from raclette.cli.output import PIPE_WIDTH, console, print_pairs, readable

# Spaces between columns. A table uses the widest gap with which no word has to be split.
_GAPS = (3, 2, 1)
# Units that a cell is wrapped between: words, or phrases such as "20 of 20".
WORDS, PHRASES = re.compile(r"\S+"), re.compile(r"[\d,]+ of [\d,]+|\S+")


def column_widths(columns: Sequence[Sequence[str]], room: int, parts: re.Pattern[str] = WORDS) -> list[int] | None:
    """Return a width for each column (heading and cells), at most `room` characters in total.

    `parts` matches the pieces of text that must not be split across lines. Returns None if those do not fit.
    """
    widest = [max(map(cell_len, cells)) for cells in columns]
    if sum(widest) <= room:
        return widest
    widths = [max((cell_len(part) for cell in cells for part in parts.findall(cell)), default=0) for cells in columns]
    if sum(widths) > room:
        return None
    # Spare width goes where it saves most lines: a column of T characters takes about T / width lines.
    # One more character of width therefore saves about T / width**2 lines.
    total_lengths = [sum(map(cell_len, cells)) for cells in columns]
    for _ in range(room - sum(widths)):
        narrow = [column for column, width in enumerate(widths) if width < widest[column]]
        widths[max(narrow, key=lambda column: total_lengths[column] / max(1, widths[column]) ** 2)] += 1
    return widths


def print_table(
    title: str,
    columns: Iterable[str],
    rows: Iterable[Iterable[Any]],
    *,
    numbers: Collection[str] = (),
    width_max: int = PIPE_WIDTH,
) -> None:
    """Print a table with the headings `columns`. Those that are also in `numbers` get right-aligned columns.

    On a terminal, cells wrap between words. If whole words do not fit, each row is printed as name-value pairs.
    """
    from rich.box import SIMPLE_HEAD
    from rich.table import Table

    if title:
        console.print(Text(readable(title), style="italic"))
    headings = list(columns)
    cells = [[readable(cell) for cell in row] for row in rows]
    column_cells = [[head, *(row[column] for row in cells)] for column, head in enumerate(headings)]
    # Take the first layout that fits: narrow the gaps first, and only then allow breaks within phrases.
    for parts, gap in product((PHRASES, WORDS), _GAPS):
        widths = column_widths(column_cells, min(console.width, width_max) - gap * (len(headings) - 1), parts)
        if widths is not None:
            break
    else:  # no layout fits
        for row in cells:
            print_pairs("", dict(zip(headings, row, strict=True)))
            console.print()
        return
    # The box's blank divider supplies one space of each gap.
    table = Table(header_style="bold", box=SIMPLE_HEAD, show_edge=False, pad_edge=False, padding=(0, gap - 1, 0, 0))
    for head, width in zip(headings, widths, strict=True):
        table.add_column(Text(head), justify="right" if head in numbers else "left", width=width)
    for row in cells:
        table.add_row(*map(Text, row))
    console.print(table)
