"""SVG of the latency-throughput curves that `choice.py` measures, for light and dark pages.

The picture helps to choose a consensus protocol. It has two kinds of panel, laid out two in a row:

- One for each `Place` (a simulated network), with a `Curve` for each protocol. Its points are `curve.loads`, each with
  a `speed` in transactions per second (x) and a latency (y). The first is the idle network: `curve.latency_ms`. A much
  slower protocol would flatten the other curves, so it only gets a bar up to its `peak_rate`, in a *strip* on top.
- A last one with a row for each `Trouble`: a protocol's longest waits for finality under a faulty leader.

Coordinates are pixels from a panel's top left corner. Small offsets are spacing: `y + 4` centres a text on y.
`series` maps each protocol to its colour's number, 0 to 7, in all panels. `say` formats a number with its unit.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from itertools import pairwise
from math import ceil, floor, log10
from typing import NamedTuple

from raclette.explorer.rendering import text_of
from raclette.lab.compare.choice import CPU_RATE_LIMIT, Curve, Place, Trouble
from raclette.lab.figures.amounts import say
from raclette.lab.report.names import capital

# In pixels: the picture's width (that of a documentation page), a panel's height, and the gap between panels.
WIDTH, PANEL_HEIGHT, GAP = 880, 310, 20
PANEL_WIDTH = (WIDTH - GAP) // 2
# Margins around a panel's axes. The right one holds the protocols' names.
_LEFT, _RIGHT, _TOP, _BOTTOM = 52, 74, 46, 40
# Height of a row in the strip, and the minimum distance between two names.
_ROW_HEIGHT = 15
# A curve goes into the strip if its idle latency is more than this many times the panel's lowest.
_SLOW_FACTOR = 5
# Transactions a second at the left edge, which is labelled "idle": a logarithmic axis has no 0.
_IDLE_RATE = 10
# Matches (number, colour) of a series in `report.css`, which has eight for light pages and then eight for dark ones.
_SERIES_COLOUR = re.compile(r"--s(\d): (#\w{6})")
# Colours of (text, secondary text, grid, background), for light and for dark pages.
_THEME_COLOURS = (("#22252b", "#636a76", "#d9dce1", "#ffffff"), ("#e8e6e3", "#a5a19b", "#3d3f45", "#16181d"))


class _Axes(NamedTuple):
    """The logarithmic scales of a panel."""

    right: float  # transactions per second at the right edge
    low: float  # latency in ms at the bottom
    high: float  # latency in ms at the top
    top: float  # pixels from the panel's top to the plot area

    def x(self, speed: float) -> float:
        """Return the pixels from the panel's left edge."""
        fraction = log10(max(speed, _IDLE_RATE) / _IDLE_RATE) / log10(self.right / _IDLE_RATE)
        return _LEFT + fraction * (PANEL_WIDTH - _LEFT - _RIGHT)

    def y(self, latency_ms: float) -> float:
        """Return the pixels from the panel's top."""
        return (
            PANEL_HEIGHT
            - _BOTTOM
            - log10(latency_ms / self.low) / log10(self.high / self.low) * (PANEL_HEIGHT - _BOTTOM - self.top)
        )


def draw(curves: Sequence[Curve], troubles: Sequence[Trouble]) -> str:
    """Return the SVG. Curves without measurements are left out."""
    curves = [curve for curve in curves if curve.loads]
    names = list(dict.fromkeys([curve.protocol for curve in curves] + [trouble.protocol for trouble in troubles]))
    series = {name: number % 8 for number, name in enumerate(names)}
    rate_max = 1.2 * max((curve.peak_rate for curve in curves), default=CPU_RATE_LIMIT)  # all places' right edge
    panels = [
        _place_panel(place, [curve for curve in curves if curve.place == place], series, rate_max)
        for place in dict.fromkeys(curve.place for curve in curves)
    ]
    panels += [_trouble_panel(troubles, series)] if troubles else []
    height = ceil(len(panels) / 2) * (PANEL_HEIGHT + GAP) - GAP
    body = "".join(
        f'<g transform="translate({index % 2 * (PANEL_WIDTH + GAP)} {index // 2 * (PANEL_HEIGHT + GAP)})">{panel}</g>'
        for index, panel in enumerate(panels)
    )
    return (
        f'<svg class="choice" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" '
        'role="img" font-family="Inter, Helvetica, Arial, DejaVu Sans, sans-serif" font-size="12">'
        f"<title>How soon transactions are final, against how many come</title><style>{_style()}</style>"
        f'<rect class="paper" width="{WIDTH}" height="{height}"/>{body}</svg>\n'
    )


def _style() -> str:
    """Return the CSS, with the colour-blind-safe palette of `report.css`.

    The classes "sN" and "fN" stroke and fill in colour N, "to" is a thin line, and "core" the dashed CPU limit.
    """
    palette = _SERIES_COLOUR.findall(text_of("report.css"))  # `text_of` reads a static file
    light, dark = (_colours(palette[begin : begin + 8], ink) for begin, ink in zip((0, 8), _THEME_COLOURS, strict=True))
    return (
        ".choice{max-width:100%;height:auto}.choice path{fill:none;stroke-width:2}.choice .grid{stroke-width:1}"
        ".choice .core{stroke-width:1;stroke-dasharray:3 3}.choice .to{stroke-width:1}"
        ".choice text{paint-order:stroke;stroke-width:3px;stroke-linejoin:round}.choice .end{text-anchor:end}"
        f".choice .middle{{text-anchor:middle}}{light}@media(prefers-color-scheme:dark){{{dark}}}"
    )


def _colours(series: Sequence[tuple[str, str]], ink: tuple[str, str, str, str]) -> str:
    """Return one theme's CSS, for pairs of (number, colour) and an entry of `_THEME_COLOURS`."""
    text, soft, grid, paper = ink
    return (
        f".choice text{{fill:{text};stroke:{paper}}}.choice .soft{{fill:{soft}}}.choice .paper{{fill:{paper}}}"
        f".choice .grid{{stroke:{grid}}}.choice .core{{stroke:{soft}}}"
        + "".join(f".choice .s{n}{{stroke:{colour}}}.choice .f{n}{{fill:{colour}}}" for n, colour in series)
    )


def _text(x: float, y: float, text: str, css_class: str = "", attributes: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" class="{css_class}"{attributes}>{escape(text)}</text>'


def _title(title: str, subtitle: str) -> str:
    bold = ' font-weight="600" font-size="14"'
    return _text(0, 14, capital(title), attributes=bold) + _text(0, 31, subtitle, "soft")


# A place


def _place_panel(place: Place, curves: Sequence[Curve], series: Mapping[str, int], rate_max: float) -> str:
    slow_above_ms = _SLOW_FACTOR * min(curve.latency_ms for curve in curves)
    slow = [curve for curve in curves if curve.latency_ms > slow_above_ms]
    quick = [curve for curve in curves if curve.latency_ms <= slow_above_ms]
    latencies = [load.latency_ms for curve in quick for load in curve.loads]
    # The factors leave room below and above the curves. The plot area begins under the strip, if there is one.
    axes = _Axes(rate_max, min(latencies) / 1.3, max(latencies) * 1.2, _TOP + _ROW_HEIGHT * len(slow) + 6 * bool(slow))
    parts = [_title(place.name, str(place)), *_grid(axes)]
    for row, curve in enumerate(slow):
        y, end = _TOP + _ROW_HEIGHT * row + 6, axes.x(curve.peak_rate)
        parts.append(f'<path class="s{series[curve.protocol]}" d="M{_LEFT} {y}H{end:.1f}"/>')
        parts.append(_text(end + 6, y + 4, f"{curve.protocol}, after {say(curve.latency_ms, 'ms')}"))
    for curve in quick:
        points = [(axes.x(load.speed), axes.y(load.latency_ms)) for load in curve.loads]
        _, idle_y = points[0]  # the idle point is drawn at the left edge
        line = "L".join(f"{x:.1f} {y:.1f}" for x, y in [(_LEFT, idle_y), *points[1:]])
        parts.append(f'<path class="s{series[curve.protocol]}" d="M{line}"/>')
        parts += _error_bars(curve, axes, series[curve.protocol])
    return "".join([*parts, *_curve_labels(quick, axes, series)])


def _error_bars(curve: Curve, axes: _Axes, colour: int) -> Iterator[str]:
    """Draw the confidence interval of each load, cut at the edges of the panel."""
    for index, load in enumerate(curve.loads):
        low, high = (axes.y(min(max(bound, axes.low), axes.high)) for bound in load.bounds)
        if low - high >= 1:  # at least a pixel long; y grows downwards
            x = axes.x(load.speed) if index else _LEFT
            bar = f"M{x - 2:.1f} {low:.1f}h4m-2 0V{high:.1f}m-2 0h4"  # a vertical line with a cap at each end
            yield f'<path class="to s{colour}" d="{bar}"/>'


def _grid(axes: _Axes) -> Iterator[str]:
    """Draw grid lines, axis labels, and a line at `CPU_RATE_LIMIT`, the rate that one core is assumed to execute."""
    bottom, right_x = PANEL_HEIGHT - _BOTTOM, PANEL_WIDTH - _RIGHT
    for value in _ticks(axes.low, axes.high):
        y = axes.y(value)
        yield f'<path class="grid" d="M{_LEFT} {y:.1f}H{right_x}"/>' + _text(
            _LEFT - 6, y + 4, say(value, "ms"), "soft end"
        )
    for power in range(round(log10(_IDLE_RATE)), floor(log10(axes.right)) + 1):
        text = "idle" if 10**power == _IDLE_RATE else f"{10**power:,}"
        yield _text(axes.x(10**power), bottom + 16, text, "soft middle")
    cpu_limit_x = axes.x(CPU_RATE_LIMIT)
    yield f'<path class="core" d="M{cpu_limit_x:.1f} {axes.top:.1f}V{bottom}"/>'
    yield _text(cpu_limit_x - 4, bottom - 5, "one core, assumed", "soft end")
    yield _text((_LEFT + right_x) / 2, bottom + 32, "transactions a second", "soft middle")


def _ticks(low: float, high: float) -> list[float]:
    """Return round tick values for a logarithmic axis; the wider the range, the fewer in each decade."""
    steps = (1,) if high > 200 * low else (1, 2, 5) if high > 8 * low else (1, 2, 3, 5, 7)
    values = [step * 10.0**power for power in range(floor(log10(low)), ceil(log10(high))) for step in steps]
    return [value for value in values if low <= value <= high]


def _curve_labels(curves: Sequence[Curve], axes: _Axes, series: Mapping[str, int]) -> Iterator[str]:
    """Draw a dot at each curve's end, and a thin line from it to the name, which is moved to avoid overlap."""
    ends = sorted(
        (axes.y(curve.loads[-1].latency_ms), axes.x(curve.loads[-1].speed), curve.protocol) for curve in curves
    )
    for (y, x, name), label_y in zip(
        ends, spread([y for y, _, _ in ends], _ROW_HEIGHT, axes.top, PANEL_HEIGHT - _BOTTOM), strict=True
    ):
        colour = series[name]
        yield f'<circle class="f{colour}" cx="{x:.1f}" cy="{y:.1f}" r="3.5"/>'
        yield f'<path class="to s{colour}" d="M{x:.1f} {y:.1f}L{x + 10:.1f} {label_y:.1f}"/>'
        yield _text(x + 13, label_y + 4, name)


def spread(wanted: Sequence[float], apart: float, low: float, high: float) -> list[float]:
    """Return ascending positions near `wanted`, at least `apart`, between `low` and `high` if they fit."""
    # Push each position past its predecessor. Then cap the last one at `high`, and push the others back as needed.
    positions: list[float] = []
    for want in wanted:
        positions.append(max(want, positions[-1] + apart if positions else low))
    positions[-1:] = [min(positions[-1], high)] if positions else []
    for later, before in pairwise(range(len(positions) - 1, -1, -1)):
        positions[before] = min(positions[before], positions[later] - apart)
    return positions


# Trouble


def _trouble_panel(troubles: Sequence[Trouble], series: Mapping[str, int]) -> str:
    """Draw the longest waits as dots on a logarithmic axis: filled if the leader crashes, hollow if it equivocates."""
    times = [time for trouble in troubles for time in (trouble.died_ms, trouble.lied_ms, trouble.timeout_ms) if time]
    low, high = min(times, default=1) / 1.5, max(times, default=10) * 1.2
    left, right, bottom = 74, PANEL_WIDTH - 130, PANEL_HEIGHT - _BOTTOM  # leaves room for names (left) and waits

    def x(time: float) -> float:
        return left + log10(time / low) / log10(high / low) * (right - left)

    place = troubles[0].place  # taken to be the same for all
    title = f"faulty leader among {place.nodes}, {place.delay_ms} ms, {place.mbit_s:,} Mbit/s"
    parts = [_title(title, "Longest wait: crash (dot), equivocation (ring); tick: timeout")]
    # Keep every second tick, unless there is only one per decade.
    for value in _ticks(low, high)[:: 2 if high < 200 * low else 1]:
        parts.append(f'<path class="grid" d="M{x(value):.1f} {_TOP}V{bottom}"/>')
        parts.append(_text(x(value), bottom + 16, say(value, "ms"), "soft middle"))
    row_height = (bottom - _TOP) / max(8, len(troubles))  # a few rows are not stretched over the panel
    for row, trouble in enumerate(troubles):
        y, colour = _TOP + (row + 0.5) * row_height, series[trouble.protocol]
        parts.append(_text(left - 8, y + 4, trouble.protocol, "end"))
        if trouble.timeout_ms:
            parts.append(f'<path class="to s{colour}" d="M{x(trouble.timeout_ms):.1f} {y - 10:.1f}v20"/>')
        for wait, attributes in (
            (trouble.died_ms, f'class="f{colour}" r="3.5"'),
            (trouble.lied_ms, f'class="s{colour}" r="6" fill="none"'),
        ):
            if wait:
                parts.append(f'<circle {attributes} cx="{x(wait):.1f}" cy="{y:.1f}"/>')
        # A wait is None if the run ended before a transaction was final. `why` is the error of a run that failed.
        waits = " / ".join(say(wait, "ms") if wait else "cut off" for wait in (trouble.died_ms, trouble.lied_ms))
        parts.append(_text(right + 10, y + 4, "not measured" if trouble.why else waits, "soft", ' font-size="11"'))
    return "".join(parts)
