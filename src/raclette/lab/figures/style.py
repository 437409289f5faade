"""Print style, and settings shared by both renderers. Colours come from `report.css`."""

import re
from functools import lru_cache
from typing import NamedTuple

from raclette.lab.figures.amounts import digits

MARKERS = ("o", "s", "^", "D", "v", "P", "X", "*")
GRID = "#e3e3e3"
SHADE = "#f2b13c"
INK = "#222222"
COLOUR_SCALE = "YlOrBr"
# Inches; with the dots per inch a picture is 1,440 by 960 (or 2,160 by 960) pixels: a column of print, sharp.
SIZE, SIZE_WIDE, DPI = (7.2, 4.8), (10.8, 4.8), 200
# Cells of a heat map that still show their numbers.
NUMBERED_CELLS_MAX = 150
_HONEST, _LIAR = 0, 3
_LAYER = re.compile(r"--s\d: (#\w{6})")


class Vertex(NamedTuple):
    """How a vertex of a graph is drawn: the number of its colour, and faint if it does not count."""

    colour: int
    faint: bool = False


def vertex(group: str) -> Vertex:
    """Return a block's style: liars have their own colour, and stale blocks are faint."""
    return Vertex(_LIAR if group.endswith("liar") else _HONEST, group.startswith("lost"))


@lru_cache(maxsize=1)
def _palette() -> list[str]:
    from raclette.explorer.rendering import text_of

    return _LAYER.findall(text_of("report.css"))[:8]


def colour(number: int) -> str:
    """Return the print colour of the layer with this number."""
    found = _palette()
    return found[number % len(found)]


def cell_text(value: float) -> str:
    """Format the value of a heat map's cell."""
    return digits(value)


def tick_text(value: float | str) -> str:
    """Format a tick; floats get four digits."""
    return value if isinstance(value, str) else f"{value:.4g}" if isinstance(value, float) else str(value)
