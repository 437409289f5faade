"""Data model of a figure: axes and layers of plain numbers, shared by both renderers and the CSV export.

Code that measures something describes its chart here, without a plotting library. `page.py` renders it as HTML and
`picture.py` for print; the functions below make the decisions that both share. A *layer* is one set of data:

    Figure("latency", "Latency", Axis("nodes"), Axis("median", unit="ms"), [Line("pbft", [4, 7], [80, 95])])

A layer's `name` labels it in the legend. Its sequences are parallel, with an entry per point, unless it says otherwise;
an optional one may be empty. `low` and `high` are the ends of an interval, not distances from the value.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Literal

from raclette.lab.figures.amounts import say
from raclette.primitives.errors import Misuse

Scale = Literal["linear", "log"]
Number = int | float
type Numbers = Sequence[Number]


@dataclass(frozen=True)
class Axis:
    """An axis. Give the unit in `label`, or as `unit` to format single values with it (`amounts.say`).

    `limits` fix the range; `whole` puts ticks at integers only; `ticks=False` draws none.
    """

    label: str
    scale: Scale = "linear"
    limits: tuple[Number, Number] | None = None
    whole: bool = False
    unit: str = ""
    ticks: bool = True

    @property
    def shown(self) -> str:
        """The label with its unit."""
        return f"{self.label} ({self.unit})" if self.unit else self.label

    def say(self, value: Number) -> str:
        """Format a value with the axis' unit."""
        return say(value, self.unit)


@dataclass(frozen=True)
class Line:
    """Connected points, with a band from `low` to `high` if given.

    `dashed` and `dotted` are line styles, by convention for theoretical curves. `steps` holds each y until the next x.
    `marked` adds a dot at each point, and draws error bars instead of the band. `series` is the number of a colour, so
    that layers can share one; with -1 the renderer assigns colours in turn.
    """

    name: str
    x: Numbers
    y: Numbers
    low: Numbers = ()
    high: Numbers = ()
    dashed: bool = False
    steps: bool = False
    series: int = -1
    dotted: bool = False
    marked: bool = False


@dataclass(frozen=True)
class Points:
    """Single points, with error bars from `low` to `high` and `notes` as tooltips. `series` is as in `Line`."""

    name: str
    x: Numbers
    y: Numbers
    low: Numbers = ()
    high: Numbers = ()
    notes: Sequence[str] = ()
    series: int = -1


@dataclass(frozen=True)
class Bars:
    """One bar for each label, with error bars if `low` and `high` are given. Several layers stand side by side.

    On a logarithmic axis a bar's length has no meaning, so the layer is drawn as `Dots`.
    """

    name: str
    labels: Sequence[str]
    values: Numbers
    low: Numbers = ()
    high: Numbers = ()


@dataclass(frozen=True)
class Dots(Bars):
    """One dot for each label, with error bars if `low` and `high` are given. The axis need not begin at zero."""


@dataclass(frozen=True)
class Heatmap:
    """A grid `z[row][column]` over `y[row]` and `x[column]`. `name` labels the colour; None leaves a cell empty."""

    name: str
    x: Sequence[Number | str]
    y: Sequence[Number | str]
    z: Sequence[Sequence[Number | None]]


@dataclass(frozen=True)
class Graph:
    """Vertices at (x, y), with `edges` as (from, to) indices. Equal `group`s share a colour; `notes` name vertices."""

    name: str
    x: Numbers
    y: Numbers
    edges: Sequence[tuple[int, int]]
    group: Sequence[str] = ()
    notes: Sequence[str] = ()


@dataclass(frozen=True)
class Spans:
    """Ranges of the x axis that are shaded from top to bottom, such as the periods of faults."""

    name: str
    starts: Numbers
    ends: Numbers
    notes: Sequence[str]


type Layer = Line | Points | Bars | Heatmap | Graph | Spans


@dataclass(frozen=True)
class Figure:
    """A chart. `name` is the stem of its files, and `caption` says what is seen and how it was measured.

    `wide` selects the wider format in print. Raises Misuse if the columns of a layer differ in length.
    """

    name: str
    title: str
    x: Axis
    y: Axis
    layers: Sequence[Layer]
    caption: str = ""
    wide: bool = False
    footnotes: Sequence[str] = field(default_factory=tuple)

    def __post_init__(self) -> None:
        for layer in self.layers:
            lengths = {len(column) for _, column in columns(layer)}
            if len(lengths) > 1:
                raise Misuse(
                    f"figure {self.name}: the columns of {layer.name!r} have lengths {sorted(lengths)}; all columns "
                    "must have the same length"
                )


def merge_identical_lines(figure: Figure) -> list[Layer]:
    """Return the layers to draw, merging lines with equal x and y, which would hide each other.

    Lines "a" and "b" become "a, b (equal)", with the style and interval of the first.
    """
    lines_by_points: dict[tuple[object, ...], list[Line]] = {}
    drawn: list[Layer] = []
    for layer in figure.layers:
        if isinstance(layer, Line):
            same = lines_by_points.setdefault((tuple(layer.x), tuple(layer.y)), [])
            same.append(layer)
            if len(same) > 1:
                continue
        drawn.append(layer)
    separator = "; " if any("," in layer.name for layer in figure.layers) else ", "
    # The joined name of each line that stands for several. Keyed by `id`, since a layer with lists is not hashable.
    names = {
        id(same[0]): separator.join(line.name for line in same) for same in lines_by_points.values() if len(same) > 1
    }
    return [replace(layer, name=f"{names[id(layer)]} (equal)") if id(layer) in names else layer for layer in drawn]


def error_bar_shifts(layers: Sequence[object]) -> dict[int, float]:
    """Return a shift along x for each curve with error bars, so that the bars do not cover each other.

    The keys are `id(layer)`. The shifts are centred on 0 (-1, 0, 1 for three), in steps of the renderer's choice.
    """
    marked = [layer for layer in layers if isinstance(layer, Line) and layer.marked and layer.low]
    return {id(layer): index - (len(marked) - 1) / 2 for index, layer in enumerate(marked)}


def draws_bars_as_dots(figure: Figure) -> bool:
    """Return whether the figure's `Bars` are drawn as dots: on a logarithmic axis, or beside a layer of `Dots`."""
    return figure.y.scale == "log" or any(isinstance(layer, Dots) for layer in figure.layers)


def categories(layers: Sequence[Bars]) -> list[str]:
    """Return the labels of all layers, each once, in order of appearance."""
    return list(dict.fromkeys(label for layer in layers for label in layer.labels))


def needs_legend(figure: Figure) -> bool:
    """Return whether there are several layers, not counting heatmaps and spans, or several groups in a graph."""
    layers = [layer for layer in figure.layers if not isinstance(layer, (Heatmap, Spans))]
    return len(layers) > 1 or any(isinstance(layer, Graph) and len(set(layer.group)) > 1 for layer in layers)


def columns(layer: Layer) -> list[tuple[str, Sequence[Number | str]]]:
    """Return the layer as a table of (heading, values), without the optional columns that are empty.

    A heatmap has a row per cell. A graph has one per vertex, so only one incoming edge is kept, as suits a tree."""
    table: list[tuple[str, Sequence[Number | str]]]
    if isinstance(layer, Bars):
        table = [("label", layer.labels), ("value", layer.values), ("low", layer.low), ("high", layer.high)]
    elif isinstance(layer, Heatmap):
        table = [
            ("x", [x for _ in layer.y for x in layer.x]),
            ("y", [y for y in layer.y for _ in layer.x]),
            ("value", ["" if value is None else value for row in layer.z for value in row]),
        ]
    elif isinstance(layer, Graph):
        parent = [-1] * len(layer.x)  # by vertex: the start of the last edge that leads to it; -1 if none does
        for a, b in layer.edges:
            parent[b] = a
        table = [("x", layer.x), ("y", layer.y), ("from", parent), ("group", layer.group), ("note", layer.notes)]
    elif isinstance(layer, Spans):
        table = [("low", layer.starts), ("high", layer.ends), ("note", layer.notes)]
    else:
        table = [("x", layer.x), ("y", layer.y), ("low", layer.low), ("high", layer.high)]
        if isinstance(layer, Points):
            table.append(("note", layer.notes))
    optional = {"low", "high", "note", "group"}
    return [(name, column) for name, column in table if len(column) or name not in optional]
