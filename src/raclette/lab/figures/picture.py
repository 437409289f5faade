"""Rendering of figures as PNG, SVG and PDF, by matplotlib and without a screen.

A `Figure` is plain data: a title, two axes and *layers* (lines, bars and so on). `draw` puts all layers into one plot.

- `canvas` is matplotlib's figure and `axes` its plot. Matplotlib is imported on first use, and its objects are `Any`.
- A *series* is a number that selects a colour and a marker. Bars take the next number; a curve may name its own.
- A layer's `low` and `high` hold the ends of each value's error interval, or are both empty.
- A *category* is a label of `Bars`. Category i is at x = i, where the bars of all layers stand side by side.
"""

from collections.abc import Sequence
from io import BytesIO
from itertools import count
from math import nan
from pathlib import Path
from textwrap import fill
from typing import Any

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
from raclette.lab.figures.style import (
    COLOUR_SCALE,
    DPI,
    GRID,
    INK,
    MARKERS,
    NUMBERED_CELLS_MAX,
    SHADE,
    SIZE,
    SIZE_WIDE,
    cell_text,
    colour,
    tick_text,
    vertex_style,
)

# Without dates, and with a fixed salt for the SVG's identifiers, equal figures give equal files.
_METADATA: dict[str, dict[str, str | None]] = {
    "png": {"Software": "raclette"},
    "svg": {"Creator": "raclette", "Date": None},
    "pdf": {"Creator": "raclette", "CreationDate": None},
}
# Publishers reject Type 3 fonts, so the PDF embeds TrueType. Labels are plain text, also with dollar signs.
_SETTINGS: Any = {"svg.hashsalt": "raclette", "svg.fonttype": "none", "pdf.fonttype": 42, "text.parse_math": False}
# Where text wraps: characters per line of a legend entry or category, and per inch of the title or an axis label.
_ENTRY_CHARS, _TITLE_CHARS_PER_INCH, _LABEL_CHARS_PER_INCH = 32, 9, 11
# Inches around the legend.
_LEGEND_MARGIN = 0.3
# Inches between the error bars of two curves.
_ERROR_BAR_GAP_INCHES = 0.05


def write_pictures(figure: Figure, directory: Path) -> None:
    """Write NAME.png, NAME.svg and NAME.pdf into `directory`. Raises OSError."""
    _write(figure, {ending: directory / f"{figure.name}.{ending}" for ending in _METADATA})


def to_svg(figure: Figure) -> bytes:
    """Return the content of NAME.svg."""
    svg = BytesIO()
    _write(figure, {"svg": svg})
    return svg.getvalue()


def _write(figure: Figure, paths: dict[str, Path | BytesIO]) -> None:
    from matplotlib import rc_context

    with rc_context(_SETTINGS):
        canvas = draw(figure)
        for ending, path in paths.items():
            canvas.savefig(path, format=ending, metadata=_METADATA[ending] | {"Title": figure.title})


def draw(figure: Figure) -> Any:
    """Return the figure as a matplotlib figure whose layout is computed once and then fixed."""
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure as Canvas

    width, height = SIZE_WIDE if figure.wide else SIZE
    canvas = Canvas(figsize=(width, height), dpi=DPI, layout="constrained")
    FigureCanvasAgg(canvas)  # attaches itself to `canvas` as its renderer
    axes = canvas.add_subplot()
    axes.set_title(fill(figure.title, int(width * _TITLE_CHARS_PER_INCH)), fontsize=12, color=INK)
    series_numbers, bar_indexes = count(), count()
    bars = [layer for layer in figure.layers if isinstance(layer, Bars)]
    labels = categories(bars)
    _prepare(axes, figure)
    layers = merge_identical_lines(figure)  # lines with the same points become one, with their names joined
    shifts = error_bar_shifts(layers)  # along x, so that the error bars of curves do not cover each other
    for layer in layers:
        if isinstance(layer, Bars):
            # The layers share 0.8 of a category's width, centred on its tick. Dots share 0.5; they replace bars on a
            # logarithmic axis, or if a layer asks for them.
            step = (0.5 if draws_bars_as_dots(figure) else 0.8) / len(bars)
            shift = (next(bar_indexes) - (len(bars) - 1) / 2) * step
            x = [labels.index(label) + shift for label in layer.labels]
            if draws_bars_as_dots(figure):
                _dots(axes, layer, next(series_numbers), x)
            else:
                errors = _errors(layer.values, layer.low, layer.high)
                axes.bar(
                    x, layer.values, step, yerr=errors, capsize=3, color=colour(next(series_numbers)), label=layer.name
                )
        elif isinstance(layer, Heatmap):
            _heatmap(canvas, axes, layer)
        elif isinstance(layer, Graph):
            _graph(axes, layer)
        elif isinstance(layer, Spans):
            _spans(axes, layer)
        else:
            series = layer.series if layer.series >= 0 else next(series_numbers)  # negative means automatic
            _curve(axes, layer, series, shifts.get(id(layer), 0))
    if labels:
        _name_categories(axes, labels)
    for axis, drawn in ((figure.x, axes.xaxis), (figure.y, axes.yaxis)):
        if axis.scale == "log" and axis.ticks:
            _log_ticks(drawn)
    if needs_legend(figure):
        _legend(canvas, axes, [layer.name for layer in layers])
    engine: Any = canvas.get_layout_engine()
    engine.execute(canvas)
    canvas.set_layout_engine(None)
    return canvas


def _legend(canvas: Any, axes: Any, order: Sequence[str]) -> None:
    """Put the legend to the right of the plot, and enlarge the canvas so that the plot keeps its size."""
    entries = list(zip(*axes.get_legend_handles_labels(), strict=True))
    if not entries:
        return
    # Entries are (handle, label). Follow `order`, the layers' names; other labels, such as a graph's groups, go last.
    entries.sort(key=lambda entry: order.index(entry[1]) if entry[1] in order else len(order))
    handles, labels = [handle for handle, _ in entries], [fill(label, _ENTRY_CHARS) for _, label in entries]
    legend = canvas.legend(handles, labels, loc="outside right center", fontsize=9, frameon=False)
    box, (width, height) = legend.get_window_extent(), canvas.get_size_inches()
    canvas.set_size_inches(round(width + box.width / DPI, 1), round(max(height, box.height / DPI + _LEGEND_MARGIN), 1))


def _log_ticks(axis: Any) -> None:
    """Label a logarithmic axis with plain numbers, more densely where it spans few decades."""
    from matplotlib.ticker import LogLocator, MaxNLocator, NullFormatter

    low, high = axis.axes.get_xlim() if axis.axis_name == "x" else axis.axes.get_ylim()
    if high <= 100 * low:  # at most two decades: ticks at 1, 2 and 5, or evenly spaced up to a factor of 5
        axis.set_major_locator(LogLocator(subs=(1, 2, 5)) if high > 5 * low else MaxNLocator(6))
    axis.set_major_formatter("{x:g}")
    axis.set_minor_formatter(NullFormatter())


def _prepare(axes: Any, figure: Figure) -> None:
    for axis, name in ((figure.x, "x"), (figure.y, "y")):
        _configure_axis(axes, axis, name)
    axes.spines[["top", "right"]].set_visible(False)
    axes.tick_params(labelsize=9, colors=INK)
    if not any(isinstance(layer, Heatmap) for layer in figure.layers):
        axes.grid(visible=True, color=GRID, linewidth=0.8)
        axes.set_axisbelow(True)


def _configure_axis(axes: Any, axis: Axis, name: str) -> None:
    """Set the label with its unit (`shown`), the scale, ticks and limits of the axis `name`: "x" or "y"."""
    inches = SIZE[0] if name == "x" else SIZE[1]
    getattr(axes, f"set_{name}label")(fill(axis.shown, int(inches * _LABEL_CHARS_PER_INCH)), fontsize=10, color=INK)
    getattr(axes, f"set_{name}scale")(axis.scale)
    if not axis.ticks:  # a flag, not a list
        getattr(axes, f"set_{name}ticks")([])
    elif axis.whole:
        from matplotlib.ticker import MaxNLocator

        getattr(axes, f"{name}axis").set_major_locator(MaxNLocator(integer=True))
    if axis.limits is not None:
        getattr(axes, f"set_{name}lim")(*axis.limits)


def _curve(axes: Any, layer: Line | Points, series: int, shift: float = 0) -> None:
    """Draw a line or points. Markers and error bars move along x by `shift` times `_ERROR_BAR_GAP_INCHES`."""
    hex_colour = colour(series)
    if isinstance(layer, Points) or layer.marked:  # markers with error bars; other lines show intervals as a band
        errors = _errors(layer.y, layer.low, layer.high)
        marker = MARKERS[series % len(MARKERS)] + ("-" if isinstance(layer, Line) else "")
        drawn = axes.errorbar(
            layer.x, layer.y, yerr=errors, fmt=marker, color=hex_colour, markersize=5, capsize=3, label=layer.name
        )
        if shift:
            from matplotlib.transforms import offset_copy

            for part in drawn.get_children():
                part.set_transform(offset_copy(axes.transData, axes.figure, x=_ERROR_BAR_GAP_INCHES * shift))
        return
    step = "post" if layer.steps else None
    if layer.low:
        axes.fill_between(layer.x, layer.low, layer.high, color=hex_colour, alpha=0.18, linewidth=0, step=step)
    axes.plot(
        layer.x,
        layer.y,
        color=hex_colour,
        linewidth=1.7,
        linestyle="--" if layer.dashed else ":" if layer.dotted else "-",
        drawstyle="steps-post" if layer.steps else "default",
        label=layer.name,
    )


def _errors(middle: Sequence[Number], low: Sequence[Number], high: Sequence[Number]) -> list[list[Number]] | None:
    """Convert intervals to matplotlib's `yerr`: the distances [below, above] the values. None without intervals."""
    if not low:
        return None
    below = [max(0, value - bottom) for value, bottom in zip(middle, low, strict=True)]
    return [below, [max(0, top - value) for top, value in zip(high, middle, strict=True)]]


def _dots(axes: Any, layer: Bars, series: int, x: Sequence[float]) -> None:
    """Draw a dot for each value; write values that a logarithmic axis cannot show at its lower edge."""
    shown = [i for i, value in enumerate(layer.values) if value > 0 or axes.get_yscale() != "log"]
    columns = ([column[i] for i in shown] if column else [] for column in (x, layer.values, layer.low, layer.high))
    at, values, low, high = columns
    _curve(axes, Points(layer.name, at, values, low, high), series)
    for i in sorted(set(range(len(x))) - set(shown)):
        text = cell_text(layer.values[i])
        # With this transform, x is a data value and y a fraction of the plot's height.
        axes.text(x[i], 0.01, text, color=colour(series), ha="center", transform=axes.get_xaxis_transform())


def _name_categories(axes: Any, labels: Sequence[str]) -> None:
    # Slant the labels if they would need more than ten characters per inch.
    crowded = max(map(len, labels)) * len(labels) > 10 * axes.figure.get_figwidth()
    names = [fill(label, _ENTRY_CHARS) for label in labels]
    axes.set_xticks(range(len(labels)), names, rotation=35 if crowded else 0, ha="right" if crowded else "center")
    axes.set_xlim(-0.6, len(labels) - 0.4)
    axes.grid(visible=False, axis="x")


def _heatmap(canvas: Any, axes: Any, layer: Heatmap) -> None:
    """Colour the grid `z[row][column]`, leaving None empty. A small grid also shows its values as text."""
    shown = [[nan if value is None else value for value in row] for row in layer.z]
    drawn = axes.imshow(shown, cmap=COLOUR_SCALE, aspect="auto", origin="lower")
    axes.set_xticks(range(len(layer.x)), [tick_text(x) for x in layer.x])
    axes.set_yticks(range(len(layer.y)), [tick_text(y) for y in layer.y])
    canvas.colorbar(drawn, ax=axes, label=layer.name)
    if len(layer.x) * len(layer.y) > NUMBERED_CELLS_MAX:
        return
    values = [value for row in layer.z for value in row if value is not None]
    middle = (min(values, default=0) + max(values, default=0)) / 2
    for row, cells in enumerate(layer.z):
        for column, value in enumerate(cells):
            if value is None:
                continue
            ink = "black" if value <= middle else "white"  # higher values have darker cells
            axes.text(column, row, cell_text(value), ha="center", va="center", fontsize=8, color=ink)


def _spans(axes: Any, layer: Spans) -> None:
    """Shade ranges of the x axis, each with its note at the top."""
    for start, end, note in zip(layer.starts, layer.ends, layer.notes, strict=True):
        axes.axvspan(start, end, color=SHADE, alpha=0.35, linewidth=0)
        axes.text(
            (start + end) / 2,
            0.99,
            note,
            fontsize=7,
            rotation=90,
            ha="center",
            va="top",
            transform=axes.get_xaxis_transform(),
        )


def _graph(axes: Any, layer: Graph) -> None:
    """Draw edges and vertices. `layer.group` is empty, or names each vertex's group, which selects its style."""
    from matplotlib.collections import LineCollection

    segments = [[(layer.x[a], layer.y[a]), (layer.x[b], layer.y[b])] for a, b in layer.edges]
    axes.add_collection(LineCollection(segments, colors="#999999", linewidths=0.8, zorder=1))
    for group in list(dict.fromkeys(layer.group)) or [layer.name]:
        chosen = [i for i in range(len(layer.x)) if not layer.group or layer.group[i] == group]
        x, y = [layer.x[i] for i in chosen], [layer.y[i] for i in chosen]
        style = vertex_style(group)
        axes.scatter(
            x, y, s=22, marker="s", color=colour(style.colour), alpha=0.4 if style.faint else 1, label=group, zorder=2
        )
    axes.autoscale_view()
