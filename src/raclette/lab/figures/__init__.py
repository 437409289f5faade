"""Figures as plain data, rendered as HTML and SVG for pages, by matplotlib for print, and as CSV.

Each kind of layer needs both renderers. In return a report has about 50 KB and no scripts, and pictures need no
browser. Plotly would add 4.5 MB to each page, and Vega a second runtime.
"""

import csv
from collections.abc import Sequence
from html import escape
from io import StringIO
from pathlib import Path
from typing import Any

from raclette.lab.figures.figure import Axis, Bars, Dots, Figure, Graph, Heatmap, Layer, Line, Points, Spans, columns
from raclette.lab.figures.html_table import rows_html

_COLUMNS = ("x", "y", "label", "value", "low", "high", "from", "group", "note")


def to_csv(figure: Figure) -> str:
    """Return a header and one row per point. The first column names the layer; unused columns are omitted."""
    tables = [(layer.name, dict(columns(layer))) for layer in figure.layers]
    used = [name for name in _COLUMNS if any(name in table for _, table in tables)]
    out = StringIO()
    writer = csv.writer(out, lineterminator="\n")
    writer.writerow(["layer", *used])
    for layer, table in tables:
        length = len(next(iter(table.values()), ()))
        for row in range(length):
            writer.writerow([layer, *(table[name][row] if name in table else "" for name in used)])
    return out.getvalue()


def write_figure(
    figure: Figure,
    directory: Path,
    *,
    head: Sequence[str] = (),
    rows: Sequence[Sequence[Any]] = (),
    title: str = "",
    answer: Sequence[str] = (),
) -> tuple[Path, Path, Path]:
    """Write NAME.html (works offline), NAME.png, NAME.svg, NAME.pdf and NAME.csv into `directory`.

    The directory is made if missing. On the page, `title` and the summary sentences `answer` precede the figure, and
    a table of `rows` under `head` follows it. Returns the paths of the page, the PNG and the CSV. Raises OSError.
    """
    from raclette.lab.figures.page import div, frame
    from raclette.lab.figures.picture import write_pictures

    directory.mkdir(parents=True, exist_ok=True)
    html, png, numbers = (directory / f"{figure.name}.{ending}" for ending in ("html", "png", "csv"))
    top = f"<h1>{escape(title)}</h1>" if title else ""
    top += "".join(f'<p class="answer">{escape(sentence)}</p>' for sentence in answer)
    html.write_text(
        frame(title or figure.title, top + div(figure) + rows_html(head, rows)), encoding="utf-8", newline="\n"
    )
    write_pictures(figure, directory)
    numbers.write_text(to_csv(figure), encoding="utf-8", newline="\n")
    return html, png, numbers


__all__ = [
    "Axis",
    "Bars",
    "Dots",
    "Figure",
    "Graph",
    "Heatmap",
    "Layer",
    "Line",
    "Points",
    "Spans",
    "to_csv",
    "write_figure",
]
