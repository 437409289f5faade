"""Style of printed figures (`picture.py`), and the settings that they share with figures on web pages (`page.py`).

The layers' colours are read from the pages' stylesheet, `report.css`, so that both look alike.
"""

import re
from functools import lru_cache
from typing import NamedTuple

from raclette.lab.figures.amounts import digits

MARKERS = ("o", "s", "^", "D", "v", "P", "X", "*")
GRID = "#e3e3e3"
SHADE = "#f2b13c"
INK = "#222222"
COLOUR_SCALE = "YlOrBr"
# (width, height) in inches. At this resolution a picture has 1,440 by 960 pixels, and a wide one 2,160 by 960.
SIZE, SIZE_WIDE, DPI = (7.2, 4.8), (10.8, 4.8), 200
# A heat map with more cells than this shows only colours, without numbers.
NUMBERED_CELLS_MAX = 150
# Indexes into the palette, for the blocks of honest nodes and of liars (Byzantine nodes).
_HONEST, _LIAR = 0, 3
# Matches the stylesheet's variables --s0 to --s7, the eight colours of layers.
_LAYER_COLOUR = re.compile(r"--s\d: (#\w{6})")


class VertexStyle(NamedTuple):
    """The style of a block in a drawn block tree: its index into the palette, and whether it is translucent."""

    colour: int
    faint: bool = False


def vertex_style(group: str) -> VertexStyle:
    """Return a block's style: liars have their own colour, and stale blocks are faint.

    `group` is a label from `report.chain_figures.block_tree`, such as "on the chain" or "lost, by a liar".
    """
    return VertexStyle(_LIAR if group.endswith("liar") else _HONEST, group.startswith("lost"))


@lru_cache(maxsize=1)
def _palette() -> list[str]:
    from raclette.explorer.rendering import text_of

    return _LAYER_COLOUR.findall(text_of("report.css"))[:8]


def colour(number: int) -> str:
    """Return the print colour of the layer with this number."""
    palette = _palette()
    return palette[number % len(palette)]


def cell_text(value: float) -> str:
    """Format the value of a heat map's cell."""
    return digits(value)


def tick_text(value: float | str) -> str:
    """Format a tick; floats get four digits."""
    return value if isinstance(value, str) else f"{value:.4g}" if isinstance(value, float) else str(value)
