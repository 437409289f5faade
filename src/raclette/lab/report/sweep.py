"""The report of a sweep: each metric against one axis, with a curve for each combination of the other axes.

A *sweep* runs a scenario with several seeds for each *cell*, a combination of settings. With the axes nodes = 4, 7 and
protocol = pbft, simplex it has four cells. A cell's `Coordinates` begin with x, as in (4, "pbft"); the rest, ("pbft",),
is the *curve key*. Each cell is one point of a curve, or a *gap* if its runs give no estimate.

`_analyse` groups the runs into one `_MetricResults` for each metric, from which `_describe_curves`, `_figures` and
`_table` make the parts of the page. A `SweepAxis` is a varied setting, whereas an `Axis` belongs to a figure.

A *row* is a dict with one run's settings and metrics. A metric with the name of a setting is stored under a prefix, so
metrics are read through `results_of`. These keys give the run's outcome:

- "error": the text of a failure to run. Such a row enters no estimate.
- "agreed": no checker found a violation. Otherwise "violated" begins with the checker's name and a colon.
- "as_expected": the outcome is the one that the scenario expects, which may be a violation.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any

from raclette.lab.figures import Axis, Bars, Figure, Heatmap, Layer, Line
from raclette.lab.figures.amounts import say
from raclette.lab.report.document import Document
from raclette.lab.report.names import capital, counted, name_and_unit, split_label
from raclette.lab.report.race_figures import THEORY, honest_line, theory_curve
from raclette.lab.report.statistics import Estimate
from raclette.lab.report.sweep_axes import (
    Coordinates,
    dimensions,
    format_coordinates,
    position_on,
    with_numeric_durations,
)
from raclette.lab.report.sweep_summary import Curve, describe_payoff, describe_trend, formula_threshold
from raclette.lab.scenario.summary import over_seeds
from raclette.lab.sweep.axes import Axis as SweepAxis
from raclette.lab.sweep.results import Row, results_of

# Curves in one figure: more cannot be told apart.
CURVES_MAX = 8
ERRORS_SHOWN = 20  # rows in the table of failed runs
# The summary describes at most `ANSWERS_MAX` curves, and a figure lists at most `GAPS_SHOWN` gaps.
ANSWERS_MAX, GAPS_SHOWN = 3, 5
SHOW_SECONDS_FROM_MS = 3_000  # a figure in ms switches to seconds if a value reaches this
# Default metrics, where the rows have them.
METRICS = (
    "liars-blocks",
    "latency-p50",
    "latency-p99",
    "stale-rate",
    "messages-per-block",
    "height",
    "transactions",
    "agreed",
)
# The same for races, which simulate mining without a network (fidelity "instant").
RACE_METRICS = ("success-rate", "revenue", "gain", "stale-rate", "deepest-reorg", "agreed")

# Ratios of successes to trials. Both counts are added up over all seeds, so a run without any trial causes no gap.
POOLED_METRICS = ("success-rate",)


def write_sweep_report(
    rows: Sequence[Row],
    axes: Sequence[SweepAxis],
    directory: Path,
    *,
    title: str,
    metrics: Sequence[str] = (),
    scenario: str = "",
    replay: str = "",
    labels: Mapping[str, str] | None = None,
    notes: Sequence[str] = (),
) -> Path:
    """Write `report.html` and `figures/` into `directory`, and return the page's path.

    `metrics` are columns of the rows; the default is those of `METRICS` (or `RACE_METRICS`) that the rows have.
    `labels` name keys and metrics. `notes` are shown below the summary. The last section quotes `replay`, which says
    how to run the sweep again, and the text of the `scenario`. Raises OSError.
    """
    failed = [row for row in rows if row.get("error")]
    results, shown, summary = _analyse(rows, axes, metrics, labels or {})
    document = Document(title)
    document.answer(summary)
    for note in notes:
        document.text(note)
    if failed:
        errors = [(row["cell"], row["seed"], row["error"].strip().splitlines()[-1]) for row in failed[:ERRORS_SHOWN]]
        document.table(("cell", "seed", "error"), errors)
    for result in shown:
        figures = _figures(result)
        # The first figure has the curves. A heat map, if there is one, is only linked.
        for figure in figures[:1]:
            document.figure(figure)
        if not figures and result.gaps:
            document.text(result.say_gaps())
        with document.folded(f"Table: {result.name}"):
            for figure in figures[1:]:
                document.linked(figure, "Heat map:")
            mean = f"mean ({result.unit})" if result.unit else "mean"
            document.table((*(d.name for d in result.axes), "runs", mean, "95 % from", "to"), _table(result))
    # A metric that is not shown has the same value in all cells, so its first estimate stands for all.
    unchanged = {
        capital(result.name): result.say(next(iter(result.estimates.values())).value)
        for result in results
        if result not in shown and result.estimates
    }
    if axes and unchanged:
        with document.folded("Metrics that did not change"):
            document.pairs(unchanged)
    with document.folded("Settings, and how to run it again"):
        for text in (replay, scenario):
            if text:
                document.code(text)
    return document.write(directory)


def usual_metrics(rows: Sequence[Row]) -> list[str]:
    """Return the default metrics for which at least one row has a value."""
    rows = list(map(results_of, rows))
    usual = RACE_METRICS if any(row.get("fidelity") == "instant" for row in rows) else METRICS
    return [name for name in usual if any(row.get(name) is not None for row in rows)]


def sweep_overview(rows: Sequence[Row], axes: Sequence[SweepAxis]) -> tuple[list[str], list[Figure]]:
    """Return the summary and the figures that the report shows by default."""
    _, shown, summary = _analyse(rows, axes, (), {})
    return summary, [figure for each in shown for figure in _figures(each)[:1]]


def _analyse(
    rows: Sequence[Row], axes: Sequence[SweepAxis], metrics: Sequence[str], labels: Mapping[str, str]
) -> tuple[list[_MetricResults], list[_MetricResults], list[str]]:
    """Return the results of all metrics, those that are shown, and the summary.

    Without explicit `metrics`, only the metrics that vary are shown. The summary describes the first shown metric
    other than "agreed".
    """
    completed, axes, labels = with_numeric_durations([row for row in rows if not row.get("error")], axes, labels)
    results = [_MetricResults(completed, axes, metric, labels) for metric in metrics or usual_metrics(completed)]
    shown = [each for each in results if metrics or each.varies]
    main_metric = next((each for each in shown if each.metric != "agreed" and axes), None)
    summary: list[str] = []
    if main_metric is not None:
        gains = _MetricResults(completed, axes, "gain", labels)  # has no estimates if the rows lack this metric
        summary = list(_describe_curves(main_metric, gains))
    return results, shown, [*summary, _describe_outcomes(rows, [row for row in rows if row.get("error")])]


def estimates(rows: Iterable[Row], axes: Sequence[SweepAxis], metric: str) -> dict[Coordinates, Estimate]:
    """Estimate the metric at each combination of values, keyed in the order of `axes`.

    A combination is left out if one of its runs has no value: the mean of the other runs would be biased, for
    example towards the runs that did not stall. `POOLED_METRICS` are exempt.
    """
    by_cell = {cell: _estimate(runs, metric) for cell, runs in _rows_by_cell(rows, axes).items()}
    return {cell: estimate for cell, estimate in by_cell.items() if estimate is not None}


def _rows_by_cell(rows: Iterable[Row], axes: Sequence[SweepAxis]) -> dict[Coordinates, list[Row]]:
    groups: dict[Coordinates, list[Row]] = {}
    for row in rows:
        if not row.get("error"):
            groups.setdefault(tuple(position_on(axis, row) for axis in axes), []).append(row)
    return groups


def _count_measured(runs: Sequence[Row], metric: str) -> int:
    """Count the runs that have a value for the metric."""
    return sum(isinstance(results_of(row).get(metric), (int, float)) for row in runs)


def _estimate(runs: Sequence[Row], metric: str) -> Estimate | None:
    is_unbiased = metric in POOLED_METRICS or _count_measured(runs, metric) == len(runs)
    return over_seeds(metric, list(map(results_of, runs))) if is_unbiased else None


class _MetricResults:
    """One metric over a sweep.

    `metric` is its key in the rows; `name` and `unit` are for display, where the unit "0 to 1" marks a plain fraction.
    `axes` are `Dimension`s, x first, and empty if the sweep has none. Each wraps a `SweepAxis` (`axis`), and has its
    `values`, a label for each value (`tick`) and an `Axis` for figures (`drawn`).
    `runs` maps each cell to its rows, and `estimates` to its mean with a 95 % interval.
    `curve_keys` lists the curves that have at least one estimate.
    """

    def __init__(self, rows: Sequence[Row], axes: Sequence[SweepAxis], metric: str, labels: Mapping[str, str]) -> None:
        self.metric = metric
        self.name, self.unit = name_and_unit(metric)
        if metric == "agreed":
            self.name, self.unit = "share of runs without a violation", "0 to 1"
        if metric in labels:
            self.name, unit = split_label(labels[metric])
            self.unit = self.unit or unit
        self.axes = dimensions(axes, labels)
        ordered = [each.axis for each in self.axes]
        self.runs = _rows_by_cell(rows, ordered)
        self.estimates = estimates(rows, ordered, metric)
        self.gaps = [cell for cell in self.runs if cell not in self.estimates]
        measured_keys = {cell[1:] for cell in self.estimates}
        self.curve_keys = [
            curve_key for curve_key in product(*(each.values for each in self.axes[1:])) if curve_key in measured_keys
        ]

    @property
    def varies(self) -> bool:
        """Whether the points differ, or some have no value."""
        return bool(self.gaps) or len({round(estimate.value, 9) for estimate in self.estimates.values()}) > 1

    def say(self, value: float) -> str:
        """Format a value with the metric's unit."""
        return say(value, self.unit)

    def formatter(self, curve: Curve) -> Callable[[float], str]:
        """Return a number format that tells the curve's first value from its last, and its least from its greatest.

        That is `say`, or six digits if `say` would round a real change to something like "from 1.2 s to 1.2 s".
        """
        values = [estimate.value for estimate in curve.values()]
        pairs = ((values[0], values[-1]), (min(values), max(values)))
        if all(a == b or self.say(a) != self.say(b) for a, b in pairs):
            return self.say
        unit = f" {self.unit}" if self.unit not in ("", "0 to 1") else ""
        return lambda value: f"{value:,.6g}{unit}"

    def curve(self, curve_key: Coordinates) -> Curve:
        """Return the curve's estimates by x, without its gaps."""
        return {x: self.estimates[x, *curve_key] for x in self.axes[0].values if (x, *curve_key) in self.estimates}

    def rows(self, curve_key: Coordinates) -> list[Row]:
        return [row for x in self.axes[0].values for row in self.runs.get((x, *curve_key), ())]

    def say_gaps(self) -> str:
        """Name the points without a value, and how many of their runs lack it."""
        texts = []
        for cell in self.gaps[:GAPS_SHOWN]:
            runs = self.runs[cell]
            missing = f"missing in {len(runs) - _count_measured(runs, self.metric)} of {counted(len(runs), 'run')}"
            texts.append(f"{format_coordinates(self.axes, cell)} ({missing})".strip())
        more = f"; and {counted(len(self.gaps) - GAPS_SHOWN, 'other point')}" if len(self.gaps) > GAPS_SHOWN else ""
        return f"{capital(self.name)} is censored or not measured at {'; '.join(texts)}{more}."


def _describe_outcomes(rows: Sequence[Row], failed: Sequence[Row]) -> str:
    """Count the runs with an error, with an unexpected violation, and with an expected one."""
    violated = [row for row in rows if not row.get("agreed") and not row.get("error")]
    groups = {
        "failed with an error": failed,
        "had an unexpected violation": [row for row in violated if not row.get("as_expected")],
        "had the expected violation": [row for row in violated if row.get("as_expected")],
    }
    runs = counted(len(rows), "run")
    parts = [f"{len(some):,} of {runs} {what}{_failed_checkers_text(some)}" for what, some in groups.items() if some]
    return f"{'; '.join(parts)}." if parts else f"{runs}, without a violation."


def _failed_checkers_text(rows: Sequence[Row]) -> str:
    """Name the checkers that failed first in these runs, in parentheses; empty if the rows name none."""
    names = sorted({row["violated"].partition(":")[0] for row in rows if row.get("violated")})
    return f" ({', '.join(names)})" if names else ""


def _describe_curves(results: _MetricResults, gains: _MetricResults) -> Iterator[str]:
    """Describe the first curves: where an attack pays if the metric is its income, and else the metric's trend.

    `gains` is the attacker's revenue relative to its fair share: the attack pays where that is above zero.
    """
    x, *others = results.axes
    is_income = results.metric in ("revenue", "gain") and bool(gains.estimates)
    has_intervals = any(each.has_interval for each in gains.estimates.values())
    if is_income and not has_intervals:
        # Without intervals the payoff of every curve is undecided, so one sentence covers them all.
        # The loop below then adds each curve's trend.
        yield f"{capital(describe_payoff(gains.curve(gains.curve_keys[0]), x))}."
    for curve_key in results.curve_keys[:ANSWERS_MAX]:
        where, curve = format_coordinates(others, curve_key), results.curve(curve_key)
        # The x from which the attack pays in theory; None if that is unknown.
        formula = formula_threshold(gains.rows(curve_key), x) if is_income else None
        if is_income and has_intervals and len(gains.curve(curve_key)) > 1:
            text = describe_payoff(gains.curve(curve_key), x)
            if formula is not None:
                text += f"; the formula says {formula:.3g}"
            yield f"With {where}, {text}." if where else f"{capital(text)}."
        elif len(curve) > 1:
            subject = f"{results.name}, with {where}" if where else results.name
            fewest_runs = min(len(results.runs[value, *curve_key]) for value in curve)
            text = f"{capital(subject)}: {describe_trend(curve, x, results.formatter(curve), fewest_runs)}."
            yield text if formula is None else f"{text} By the formula the attack pays from {formula:.3g} on."
    if len(results.curve_keys) > ANSWERS_MAX:
        yield f"These are {ANSWERS_MAX} of {len(results.curve_keys)} combinations; the tables below have all."
    if results.gaps:
        yield results.say_gaps()


def _figures(results: _MetricResults) -> list[Figure]:
    """Return the figure of the curves, followed by a heat map if there is a second axis that varies and no third."""
    if not results.estimates or not results.axes:
        return []
    x, *others = results.axes
    in_seconds = results.unit == "ms" and max(each.value for each in results.estimates.values()) >= SHOW_SECONDS_FROM_MS
    y = Axis(results.name, unit="s" if in_seconds else results.unit)
    divisor = 1_000 if in_seconds else 1
    curve_keys = results.curve_keys[:CURVES_MAX]
    layers = [_layer(results, curve_key, number, divisor) for number, curve_key in enumerate(curve_keys)]
    has_intervals = any(each.has_interval for each in results.estimates.values())
    caption = (
        "Estimates over all seeds, with 95 % confidence intervals." if has_intervals else "One seed: no intervals."
    )
    if x.numeric:
        if has_intervals and len(curve_keys) > 1:  # the shift happens when the figure is drawn
            caption += " Curves are shifted slightly to separate the bars."
        # Add reference lines: what a published formula predicts, and what honest mining would earn.
        theory = list(_theory_lines(results, curve_keys))
        if theory and results.metric in THEORY:
            _, citation = THEORY[results.metric]
            caption += f" {citation}"
        drawn_rows = [row for curve_key in curve_keys for row in results.rows(curve_key)]
        honest = honest_line(drawn_rows, results.metric, x.axis)
        layers += theory
        if honest is not None:
            layers.append(honest)
    # What the figure omits is said briefly in its title (`remarks`), and the gaps in full below it (`notes`).
    remarks = [f"{counted(len(results.gaps), 'point')} without a value"] if results.gaps else []
    notes = [results.say_gaps()] if results.gaps else []
    if len(curve_keys) < len(results.curve_keys):
        remarks.insert(0, f"{len(curve_keys)} of {len(results.curve_keys)} {'curves' if x.numeric else 'series'}")
        caption += " The table below has all combinations."
    title = f"{capital(results.name)}, by {x.name}" + (f" ({'; '.join(remarks)})" if remarks else "")
    name = "".join(letter if letter.isalnum() else "-" for letter in results.metric)
    figures = [Figure(name, title, x.drawn(), y, layers, caption, footnotes=notes)]
    if len(others) == 1 and len(others[0].values) > 1:
        figures.append(_heat_map(results, f"{name}-map", y, divisor))
    return figures


def _layer(results: _MetricResults, curve_key: Coordinates, series: int, divisor: int) -> Layer:
    """Return one curve with its values divided by `divisor`: a line if x is numeric, and otherwise bars."""
    x, *others = results.axes
    curve = results.curve(curve_key)
    y = [estimate.value / divisor for estimate in curve.values()]
    low = [estimate.low / divisor for estimate in curve.values()]
    high = [estimate.high / divisor for estimate in curve.values()]
    if not any(estimate.has_interval for estimate in curve.values()):
        low, high = [], []  # no error bars
    name = format_coordinates(others, curve_key) or "mean"
    if not x.numeric:
        return Bars(name, [x.tick(value) for value in curve], y, low, high)
    numbers = [value for value in curve if not isinstance(value, str)]  # only narrows the type: x is numeric
    return Line(name, numbers, y, low, high, series=series, marked=True)


def _theory_lines(results: _MetricResults, curve_keys: Sequence[Coordinates]) -> Iterator[Line]:
    """Yield a published formula's prediction for each curve that has one, in that curve's colour."""
    x, *others = results.axes
    for number, curve_key in enumerate(curve_keys):
        # The rows already belong to one curve, so the filter (`others`, `rest`) is empty. `series` picks the colour.
        line = theory_curve(results.rows(curve_key), results.metric, x.axis, others=(), rest=(), series=number)
        if line is not None:
            yield replace(line, name=f"{line.name}, {format_coordinates(others, curve_key)}") if others else line


def _heat_map(results: _MetricResults, name: str, quantity: Axis, divisor: int) -> Figure:
    x, y = results.axes
    by_cell = results.estimates
    cells = [[by_cell[a, b].value / divisor if (a, b) in by_cell else None for a in x.values] for b in y.values]
    x_ticks, y_ticks = [[value if each.numeric else each.tick(value) for value in each.values] for each in (x, y)]
    heat = Heatmap(quantity.shown, x_ticks, y_ticks, cells)
    caption = "Estimates over all seeds. An empty cell has no value."
    return Figure(name, capital(results.name), Axis(x.drawn().label), Axis(y.drawn().label), [heat], caption)


def _table(results: _MetricResults) -> list[tuple[Any, ...]]:
    """Return for each cell its coordinates, number of runs, mean, and the two ends of the interval."""
    rows = []
    for cell, runs in results.runs.items():
        estimate, measured = results.estimates.get(cell), _count_measured(runs, results.metric)
        numbers: tuple[float | str, ...] = ("-", "-", "-")
        if estimate is not None:
            numbers = tuple(estimate) if estimate.has_interval else (estimate.value, "-", "-")
        ticks = (each.tick(value) for each, value in zip(results.axes, cell, strict=True))
        rows.append((*ticks, measured if measured == len(runs) else f"{measured} of {len(runs)}", *numbers))
    return rows
