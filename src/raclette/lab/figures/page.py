"""Renderer of figures as HTML and SVG without scripts.

A `Figure` has two axes and *layers*, each one set of data. `div` draws it in the first of these forms that applies, and
leaves out the layers of the other forms:

- `_heat_map`: its first `Heatmap`, as an HTML table.
- `_bars`: its `Bars`, as horizontal HTML bars. `figure.y` still describes the values, and `figure.x` the labels.
- `_plot`: `Line`, `Points`, `Spans` (shaded ranges of x) and the first `Graph` (vertices and edges), as SVG.

A layer's `low` and `high` hold the ends of each value's error interval, or are empty. A `_Scale` maps a value to a
*position* from 0 to 1. In SVG this becomes a *coordinate* in a square of 1,000 units, with y pointing down. The square
stretches to the page, while strokes, dots and text keep their size.

The classes and CSS variables are those of the block explorer's `report.css`, which `frame` embeds in the page.
"""

from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Sequence
from html import escape
from itertools import count
from math import ceil, floor, log10
from typing import NamedTuple

from raclette.lab.figures.figure import (
    Axis,
    Bars,
    Figure,
    Graph,
    Heatmap,
    Line,
    Number,
    Points,
    Spans,
    categories,
    draws_bars_as_dots,
    error_bar_shifts,
    merge_identical_lines,
    needs_legend,
)
from raclette.lab.figures.style import NUMBERED_CELLS_MAX, VertexStyle, cell_text, tick_text, vertex_style

# Approximate number of ticks on an axis. A narrow page hides every second one, which has the class "odd".
_TICKS = 7
# Least pixels between two vertices of a graph; a wider graph scrolls.
_VERTEX_PX = 12
# Pixels between two rows of a graph.
_ROW_PX = 26
# Units of the square between the error bars of two curves.
_ERROR_BAR_GAP = 7


def frame(title: str, body: str) -> str:
    """Wrap `body` in a self-contained page in the explorer's style."""
    from raclette.explorer.rendering import text_of

    icon = f"data:image/svg+xml;base64,{b64encode(text_of('icon.svg').encode()).decode()}"
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="generator" content="Raclette">'
        "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; "
        f'img-src data:">\n<title>{escape(title)} · Raclette</title><link rel="icon" href="{icon}">'
        f"<style>{text_of('style.css')}{text_of('report.css')}</style></head>\n"
        f'<body class="report"><header><span class="brand"><img src="{icon}" alt="" width="28" height="28">Raclette'
        f"</span></header>\n<main>{body}</main></body></html>\n"
    )


def div(figure: Figure) -> str:
    """Render the figure with title, caption and legend, for use in a `frame`."""
    layers = merge_identical_lines(figure)
    bars = [layer for layer in layers if isinstance(layer, Bars)]
    heat = next((layer for layer in layers if isinstance(layer, Heatmap)), None)
    if heat is not None:
        drawn = _heat_map(figure, heat)
    elif bars:
        drawn = _bars(figure, bars)
    else:
        drawn = _plot(figure, layers)
    notes = "".join(f"<li>{escape(note)}</li>" for note in figure.footnotes)
    caption = f"<figcaption>{escape(figure.caption)}{f'<ul>{notes}</ul>' if notes else ''}</figcaption>"
    if needs_legend(figure):  # the stylesheet calls the legend "key"
        drawn = f'<div class="keyed"><div>{drawn}</div><ul class="key">{"".join(_legend_items(layers))}</ul></div>'
    return f'<figure id="{escape(figure.name)}"><h3>{escape(figure.title)}</h3>{caption}{drawn}</figure>'


# What a layer looks like


class _LegendEntry(NamedTuple):
    """How the legend shows a layer: its colour's number, and the classes of its mark."""

    name: str
    colour: int
    kind: str = ""


def _legend_entries(layers: Iterable[object]) -> Iterator[_LegendEntry]:
    """Yield the legend's entries, whose colours must match those that `_plot`, `_bars` and `_graph` choose.

    A layer's `series` is the number of its colour, or -1 to take the next one.
    """
    numbers = count()
    for layer in layers:
        if isinstance(layer, (Line, Points)):
            number = layer.series if layer.series >= 0 else next(numbers)
            kind = ""
            if isinstance(layer, Line):
                kind = f"line{' dashed' if layer.dashed else ' dotted' if layer.dotted else ''}"
            yield _LegendEntry(layer.name, number, kind)
        elif isinstance(layer, Bars):
            yield _LegendEntry(layer.name, next(numbers))
        elif isinstance(layer, Graph):
            for group in dict.fromkeys(layer.group):
                style = vertex_style(group)
                yield _LegendEntry(group, style.colour, "faint" if style.faint else "")


def _legend_items(layers: Sequence[object]) -> Iterator[str]:
    for name, number, kind in _legend_entries(layers):
        yield f'<li style="{_colour(number)}"><i class="{kind}"></i>{escape(name)}</li>'


def _colour(number: int) -> str:
    """Return the CSS that sets an element's colour to one of the stylesheet's eight."""
    return f"--c:var(--s{number % 8})"


# Scales


class _Scale(NamedTuple):
    """A mapping of values to positions from 0 to 1."""

    low: float
    high: float
    is_log: bool = False

    def at(self, value: Number) -> float:
        """Return the position; a logarithmic scale clamps values at its lower end."""
        if self.is_log:
            return (log10(max(value, self.low)) - log10(self.low)) / (log10(self.high) - log10(self.low))
        return (value - self.low) / (self.high - self.low)


def _scale(axis: Axis, values: Iterable[Number], headroom: float = 0.04) -> _Scale:
    """Return a scale over the axis' limits, or else one that fits the values.

    A linear scale starts at zero, and leaves the fraction `headroom` free at the top. But if a value is negative, or
    all lie within 30 % of the largest, it covers only their range. The other factors set the margins around a range.
    """
    if axis.limits is not None:
        return _Scale(float(axis.limits[0]), float(axis.limits[1]), axis.scale == "log")
    ordered = sorted(value for value in values if axis.scale == "linear" or value > 0) or [1.0]
    low, high = float(ordered[0]), float(ordered[-1])
    if axis.scale == "log":
        return _Scale(low / 1.2, high * 1.2, is_log=True)
    if 0 <= low < 0.7 * high:
        return _Scale(0, high * (1 + headroom))
    margin = 0.06 * (high - low) or abs(high) / 10 or 1.0  # never zero, even if all values are equal or zero
    return _Scale(low - margin, high + margin)


def _x_scale(axis: Axis, values: Sequence[Number]) -> _Scale:
    """Return the scale of a horizontal axis, which starts at zero only if the values are near it."""
    if axis.limits is not None or axis.scale == "log" or len(set(values)) < 2:
        return _scale(axis, values)
    low, high = float(min(values)), float(max(values))
    margin = 0.02 * (high - low)
    return _Scale(0.0 if 0 <= low < 0.2 * high else low - margin, high + margin)


def _ticks(scale: _Scale, *, whole: bool) -> list[float]:
    """Return round values on the scale; with `whole`, evenly spaced ticks are at least 1 apart."""
    if scale.is_log:
        # Beyond two decades, mark only powers of ten. If fewer than two ticks fit, use the even spacing below.
        steps = (1,) if scale.high > 100 * scale.low else (1, 2, 5)
        powers = range(floor(log10(scale.low)), ceil(log10(scale.high)) + 1)
        ticks = [step * 10.0**power for power in powers for step in steps]
        ticks = [value for value in ticks if scale.low <= value <= scale.high]
        if len(ticks) > 1:
            return ticks
    # Round the step up to 1, 2 or 5 times a power of ten. The 0.999 and 1e-9 absorb floating-point errors.
    rough = (scale.high - scale.low) / _TICKS
    power = 10.0 ** floor(log10(rough))
    step = next(power * factor for factor in (1, 2, 5, 10) if power * factor >= rough * 0.999)
    step = max(1.0, step) if whole else step
    first = ceil(scale.low / step - 1e-9)
    return [number * step for number in range(first, floor(scale.high / step + 1e-9) + 1)]


def _tick_label(value: float) -> str:
    return f"{value:,.0f}" if not value % 1 else f"{value:.4g}"


# Curves, points, trees


def _plot(figure: Figure, layers: Sequence[object]) -> str:
    """Render lines, points, spans and a graph as SVG, with the labels as HTML on top so that they do not stretch."""
    graph = next((layer for layer in layers if isinstance(layer, Graph)), None)
    x = _x_scale(figure.x, [value for layer in layers for value in _axis_values(layer, "x")])
    # Leave space at the top for the spans' labels.
    headroom = 0.15 if any(isinstance(layer, Spans) for layer in layers) else 0.04
    y = _scale(figure.y, (value for layer in layers for value in _axis_values(layer, "y")), headroom)

    def at_x(value: Number) -> float:
        return 1000 * x.at(value)

    def at_y(value: Number) -> float:
        return 1000 * (1 - y.at(value))

    x_ticks = _ticks(x, whole=figure.x.whole) if figure.x.ticks else []
    y_ticks = _ticks(y, whole=figure.y.whole) if figure.y.ticks else []
    grid = "".join(f"M0 {at_y(value):.1f}H1000" for value in y_ticks)
    shapes = [f'<path class="grid" d="{grid}"/>' if grid else ""]
    shapes += [piece for layer in layers if isinstance(layer, Spans) for piece in _spans(layer, at_x)]
    colours = count()
    # By `id(layer)`: by how many gaps a curve moves along x, so that error bars do not cover each other.
    shifts = error_bar_shifts(layers)
    for layer in layers:
        if isinstance(layer, (Line, Points)):
            number = layer.series if layer.series >= 0 else next(colours)
            shapes += _curve(layer, number, at_x, at_y, _ERROR_BAR_GAP * shifts.get(id(layer), 0))
    if graph is not None:
        shapes += _graph(graph, at_x, at_y)
    texts = [
        f'<span class="y" style="bottom:{100 * y.at(value):.2f}%">{_tick_label(value)}</span>' for value in y_ticks
    ]
    texts += [
        f'<span class="x{" odd" if index % 2 else ""}" style="left:{100 * x.at(value):.2f}%">'
        f"{_tick_label(value)}</span>"
        for index, value in enumerate(x_ticks)
    ]
    texts += [piece for layer in layers if isinstance(layer, Spans) for piece in _span_labels(layer, x)]
    # An axis' `shown` is its label with the unit.
    texts.append(f'<b class="under">{escape(figure.x.shown)}</b>')
    texts.append(f'<b class="over">{escape(figure.y.shown)}</b>')
    margin_chars = max((len(_tick_label(value)) for value in y_ticks), default=0) + 1
    style, css_class = f"--left:{margin_chars}ch", ""
    if graph is not None:
        rows = len(set(graph.y))
        style += f";--height:{rows * _ROW_PX}px;min-width:{int((x.high - x.low) * _VERTEX_PX)}px"
        css_class = " low"  # makes the plot as tall as `--height`
    picture = (
        f'<svg viewBox="0 0 1000 1000" preserveAspectRatio="none" role="img" aria-label="{escape(figure.title)}">'
        f"{''.join(shapes)}</svg>"
    )
    plot = f'<div class="plot{css_class}" style="{style}">{picture}{"".join(texts)}</div>'
    return f'<div class="wide">{plot}</div>' if graph is not None else plot


def _axis_values(layer: object, name: str) -> Iterator[Number]:
    """Yield the values that the axis `name`, "x" or "y", must cover."""
    if isinstance(layer, (Line, Points)):
        yield from layer.x if name == "x" else (*layer.y, *layer.low, *layer.high)
    elif isinstance(layer, Graph):
        yield from layer.x if name == "x" else layer.y
    elif isinstance(layer, Spans) and name == "x":
        yield from (*layer.starts, *layer.ends)


# Maps a value to its coordinate in the square.
ToCoordinate = Callable[[Number], float]


def _curve(layer: Line | Points, series: int, at_x: ToCoordinate, at_y: ToCoordinate, shift: float) -> Iterator[str]:
    """Yield the SVG paths of a layer in colour `series`. A dot is a stroke of length zero ("h0")."""
    points = [(at_x(x) + shift, at_y(y)) for x, y in zip(layer.x, layer.y, strict=True)]
    colour = _colour(series)
    intervals = [(at_y(low), at_y(high)) for low, high in zip(layer.low, layer.high, strict=True)]
    # Points and `marked` lines get dots and error bars. Other lines show their intervals as a band.
    if isinstance(layer, Line) and layer.marked:
        yield f'<path style="{colour}" d="{_path(points)}"/>'
    if isinstance(layer, Points) or layer.marked:
        if intervals:
            ends = zip(points, intervals, strict=True)
            whiskers = "".join(f"M{x:.1f} {low:.1f}V{high:.1f}" for (x, _), (low, high) in ends)
            yield f'<path class="whisker" style="{colour}" d="{whiskers}"/>'
        if isinstance(layer, Points) and layer.notes:
            for (x, y), note in zip(points, layer.notes, strict=True):
                yield f'<path class="dot" style="{colour}" d="M{x:.1f} {y:.1f}h0"><title>{escape(note)}</title></path>'
        else:
            dots = "".join(f"M{x:.1f} {y:.1f}h0" for x, y in points)
            yield f'<path class="dot" style="{colour}" d="{dots}"/>'
        return
    if intervals:
        upper = [(x, high) for (x, _), (_, high) in zip(points, intervals, strict=True)]
        lower = [(x, low) for (x, _), (low, _) in zip(points, intervals, strict=True)][::-1]
        yield f'<path class="band" style="{colour}" d="{_path([*upper, *lower])}Z"/>'
    kind = "dashed" if layer.dashed else "dotted" if layer.dotted else ""
    yield f'<path class="{kind}" style="{colour}" d="{_path(points, steps=layer.steps)}"/>'


def _path(points: Sequence[tuple[float, float]], *, steps: bool = False) -> str:
    """Return an SVG path through the points; with `steps`, a step function without redundant points."""
    if not steps:
        return "M" + "L".join(f"{x:.1f} {y:.1f}" for x, y in points) if points else ""
    drawn, previous_y = "", None
    for index, (x, y) in enumerate(points):
        if previous_y is None:
            drawn = f"M{x:.1f} {y:.1f}"
        elif y != previous_y or index == len(points) - 1:
            drawn += f"H{x:.1f}V{y:.1f}"
        previous_y = y
    return drawn


def _spans(layer: Spans, at_x: ToCoordinate) -> Iterator[str]:
    for start, end in zip(layer.starts, layer.ends, strict=True):
        yield f'<path class="span" d="M{at_x(start):.1f} 0H{at_x(end):.1f}V1000H{at_x(start):.1f}Z"/>'


def _span_labels(layer: Spans, x: _Scale) -> Iterator[str]:
    """Label the spans, skipping repeated and overlapping labels."""
    last_note, occupied_until = "", 0.0
    for start, end, note in sorted(zip(layer.starts, layer.ends, layer.notes, strict=True)):
        left, right = x.at(start), x.at(end)
        if note != last_note and left >= occupied_until:
            # The width is a fraction of the plot's. Even a short span needs space for its text.
            width = max(right - left, 0.18)
            style = f"left:{100 * left:.1f}%;max-width:{100 * width:.1f}%"
            yield f'<span class="what" style="{style}">{escape(note)}</span>'
            last_note, occupied_until = note, left + width


def _graph(layer: Graph, at_x: ToCoordinate, at_y: ToCoordinate) -> Iterator[str]:
    edges = "".join(
        f"M{at_x(layer.x[a]):.1f} {at_y(layer.y[a]):.1f}L{at_x(layer.x[b]):.1f} {at_y(layer.y[b]):.1f}"
        for a, b in layer.edges
    )
    yield f'<path class="edge" d="{edges}"/>'
    for index, (x, y) in enumerate(zip(layer.x, layer.y, strict=True)):
        style = vertex_style(layer.group[index]) if layer.group else VertexStyle(0)
        note = f"<title>{escape(layer.notes[index])}</title>" if layer.notes else ""
        kind = "block faint" if style.faint else "block"
        yield f'<path class="{kind}" style="{_colour(style.colour)}" d="M{at_x(x):.1f} {at_y(y):.1f}h0">{note}</path>'


# Bars and maps of cells


def _bars(figure: Figure, layers: Sequence[Bars]) -> str:
    """Draw a row for each label, and in it a bar or a dot for each layer. Negative numbers need dots."""
    labels = categories(layers)
    values = [value for layer in layers for value in (*layer.values, *layer.low, *layer.high)]
    dots = draws_bars_as_dots(figure) or min(values, default=0) < 0
    scale = _scale(figure.y, values) if dots else _Scale(0, float(max(values, default=0)) or 1.0)
    rows = []
    for label in labels:
        bars = [
            _bar(figure.y, scale, layer, series, list(layer.labels).index(label), dot=dots)
            for series, layer in enumerate(layers)
            if label in layer.labels
        ]
        rows.append(f"<div>{escape(label)}</div><div>{''.join(bars)}</div>")
    if dots:
        ticks = "".join(
            f'<span class="{"odd" if index % 2 else ""}" style="--to:{scale.at(value):.4f}">{_tick_label(value)}</span>'
            for index, value in enumerate(_ticks(scale, whole=figure.y.whole))
        )
        name = escape(figure.y.shown) + (", logarithmic" if scale.is_log else "")
        rows.append(f'<div></div><div class="ruler"><div>{ticks}</div>{name}</div>')
    head = f'<p class="over">{escape(figure.x.shown)}</p>' if figure.x.label else ""
    return f'{head}<div class="bars{" dots" if dots else ""}">{"".join(rows)}</div>'


def _bar(axis: Axis, scale: _Scale, layer: Bars, series: int, index: int, *, dot: bool) -> str:
    """Render the layer's value at `index` in colour `series`.

    <i> is the bar, up to the position `--to`, and <u> its error bar. The text <b> follows both, at `--end`.
    """
    value = layer.values[index]
    error_bar = ""
    end = max(0.0, scale.at(value))
    if layer.low and layer.low[index] != layer.high[index]:
        low = max(0.0, scale.at(layer.low[index]))
        high = max(0.0, scale.at(layer.high[index]))
        error_bar = f'<u style="--low:{low:.4f};--high:{high:.4f}"></u>'
        end = max(end, high)
    style = f"{_colour(series)};--to:{max(0.0, scale.at(value)):.4f}"
    mark = f'<i class="dot" style="{style}"></i>' if dot else f'<i style="{style}"></i>'
    text = f'<b style="--end:{end:.4f}">{escape(axis.say(value))}</b>'
    return f'<div class="bar" title="{escape(layer.name)}">{mark}{error_bar}{text}</div>'


def _heat_map(figure: Figure, layer: Heatmap) -> str:
    """Render `z[row][column]` with row 0 at the bottom. Larger values get stronger colour, and None an empty cell."""
    values = [value for row in layer.z for value in row if value is not None]
    low, high = min(values, default=0), max(values, default=0)
    shows_values = len(values) <= NUMBERED_CELLS_MAX
    head = "".join(f"<th>{escape(tick_text(x))}</th>" for x in layer.x)
    rows = []
    for name, row in reversed(list(zip(layer.y, layer.z, strict=True))):
        cells = ""
        for value in row:
            if value is None:
                cells += "<td></td>"
                continue
            intensity = (value - low) / (high - low) if high > low else 0.0
            text = cell_text(value) if shows_values else ""
            # `--part` is the colour's strength. The class "full" gives strongly coloured cells dark text.
            cells += (
                f'<td class="{"full" if intensity > 0.55 else ""}" style="--part:{100 * intensity:.0f}%">{text}</td>'
            )
        rows.append(f"<tr><th>{escape(tick_text(name))}</th>{cells}</tr>")
    corner = f"{escape(figure.y.shown)} ↓ {escape(figure.x.shown)} →"
    return f'<div class="wide"><table class="heat"><tr><th>{corner}</th>{head}</tr>{"".join(rows)}</table></div>'
