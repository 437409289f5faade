"""Column widths that fit a table into a terminal without breaking words."""

import re
from collections.abc import Sequence

from rich.cells import cell_len

# What a column may be broken into: words, or phrases as "20 of 20".
WORDS, PHRASES = re.compile(r"\S+"), re.compile(r"[\d,]+ of [\d,]+|\S+")


def column_widths(columns: Sequence[Sequence[str]], room: int, parts: re.Pattern[str] = WORDS) -> list[int] | None:
    """Return a width for each column (heading and cells), at most `room` in total; None if whole `parts` need more."""
    widest = [max(map(cell_len, cells)) for cells in columns]
    if sum(widest) <= room:
        return widest
    widths = [max((cell_len(part) for cell in cells for part in parts.findall(cell)), default=0) for cells in columns]
    if sum(widths) > room:
        return None
    # What is left goes where it saves most lines: a column of T characters in all has some T / width of them.
    texts = [sum(map(cell_len, cells)) for cells in columns]
    for _ in range(room - sum(widths)):
        narrow = [place for place, width in enumerate(widths) if width < widest[place]]
        widths[max(narrow, key=lambda place: texts[place] / max(1, widths[place]) ** 2)] += 1
    return widths
