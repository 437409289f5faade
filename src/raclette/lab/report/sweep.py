"""The report of a sweep: each metric against one axis, with a curve for each combination of the other axes.

A *sweep* runs a scenario with several seeds for each *cell*, a combination of the values of its axes. A *row* has the
settings and results of one run; `results_of` gives the results their own names where a swept key has the same name. The
result "agreed" means that no checker found a violation.

A *place* is a tuple with one value for each axis, x first. A *rest* is a place without x, and so identifies a curve. A
*gap* is a place without an estimate. The *answer* is the summary at the top of the page.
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
from raclette.lab.report.sweep_axes import Place, dimensions, say_place, value_in, with_numeric_durations
from raclette.lab.report.sweep_summary import Curve, formula_threshold, payoff, trend
from raclette.lab.scenario.summary import over_seeds
from raclette.lab.sweep.axes import Axis as SweepAxis
from raclette.lab.sweep.results import Row, results_of

# Curves in one figure: more cannot be told apart.
CURVES_MAX = 8
ERRORS_SHOWN = 20
# Most curves that the summary describes, and most points without a value that a figure lists.
ANSWERS_MAX, GAPS_SHOWN = 3, 5
# From this time on, values are shown in seconds.
LONG_MS = 3_000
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

# Metrics whose trials are added up over seeds: a run without a trial is no gap.
TRIALS = ("success-rate",)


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
    `labels` name keys and metrics. `notes` stand below the answer. Raises OSError.
    """
    failed = [row for row in rows if row.get("error")]
    results, shown, answer = _analyse(rows, axes, metrics, labels or {})
    document = Document(title)
    document.answer(answer)
    for note in notes:
        document.text(note)
    if failed:
        errors = [(row["cell"], row["seed"], row["error"].strip().splitlines()[-1]) for row in failed[:ERRORS_SHOWN]]
        document.table(("cell", "seed", "error"), errors)
    for each in shown:
        figures = _figures(each)
        for figure in figures[:1]:
            document.figure(figure)
        if not figures and each.gaps:
            document.text(each.say_gaps())
        with document.folded(f"Table: {each.name}"):
            for figure in figures[1:]:
                document.linked(figure, "Heat map:")
            mean = f"mean ({each.unit})" if each.unit else "mean"
            document.table((*(d.name for d in each.along), "runs", mean, "95 % from", "to"), _table(each))
    unchanged = {
        capital(each.name): each.say(next(iter(each.found.values())).value)
        for each in results
        if each not in shown and each.found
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
    """Return those of `METRICS`, or for races of `RACE_METRICS`, that the rows have."""
    rows = list(map(results_of, rows))
    usual = RACE_METRICS if any(row.get("fidelity") == "instant" for row in rows) else METRICS
    return [name for name in usual if any(row.get(name) is not None for row in rows)]


def sweep_overview(rows: Sequence[Row], axes: Sequence[SweepAxis]) -> tuple[list[str], list[Figure]]:
    """Return the summary and the figures that the report shows by default."""
    _, shown, answer = _analyse(rows, axes, (), {})
    return answer, [figure for each in shown for figure in _figures(each)[:1]]


def _analyse(
    rows: Sequence[Row], axes: Sequence[SweepAxis], metrics: Sequence[str], labels: Mapping[str, str]
) -> "tuple[list[_Results], list[_Results], list[str]]":
    """Return the results of all metrics, those that are shown, and the summary.

    Without explicit `metrics`, only those that vary are shown. The summary describes the first shown one but "agreed".
    """
    good, axes, labels = with_numeric_durations([row for row in rows if not row.get("error")], axes, labels)
    results = [_Results(good, axes, metric, labels) for metric in metrics or usual_metrics(good)]
    shown = [each for each in results if metrics or each.changes]
    lead = next((each for each in shown if each.metric != "agreed" and axes), None)
    answer = [] if lead is None else list(_answer(lead, _Results(good, axes, "gain", labels)))
    return results, shown, [*answer, _verdict(rows, [row for row in rows if row.get("error")])]


def estimates(rows: Iterable[Row], axes: Sequence[SweepAxis], metric: str) -> dict[Place, Estimate]:
    """Estimate the metric at each combination of values, keyed in the order of `axes`.

    A combination is left out if one of its runs has no value: the mean of the other runs would be biased, for
    example towards the runs that did not stall. Trials are added up, so that a run without any does no harm.
    """
    found = {place: _estimate(runs, metric) for place, runs in _grouped(rows, axes).items()}
    return {place: estimate for place, estimate in found.items() if estimate is not None}


def _grouped(rows: Iterable[Row], axes: Sequence[SweepAxis]) -> dict[Place, list[Row]]:
    groups: dict[Place, list[Row]] = {}
    for row in rows:
        if not row.get("error"):
            groups.setdefault(tuple(value_in(axis, row) for axis in axes), []).append(row)
    return groups


def _measured(runs: Sequence[Row], metric: str) -> int:
    """Count the runs that have a value for the metric."""
    return sum(isinstance(results_of(row).get(metric), (int, float)) for row in runs)


def _estimate(runs: Sequence[Row], metric: str) -> Estimate | None:
    is_whole = metric in TRIALS or _measured(runs, metric) == len(runs)
    return over_seeds(metric, list(map(results_of, runs))) if is_whole else None


class _Results:
    """One metric over a sweep.

    `along` are the axes, x first. `runs` has the rows and `found` the estimates, both by place. `rests` lists the
    curves that have at least one estimate.
    """

    def __init__(self, rows: Sequence[Row], axes: Sequence[SweepAxis], metric: str, labels: Mapping[str, str]) -> None:
        self.metric = metric
        self.name, self.unit = name_and_unit(metric)
        if metric == "agreed":
            self.name, self.unit = "share of runs without a violation", "0 to 1"
        if metric in labels:
            self.name, unit = split_label(labels[metric])
            self.unit = self.unit or unit
        self.along = dimensions(axes, labels)
        ordered = [each.axis for each in self.along]
        self.runs = _grouped(rows, ordered)
        self.found = estimates(rows, ordered, metric)
        self.gaps = [place for place in self.runs if place not in self.found]
        have = {place[1:] for place in self.found}
        self.rests = [rest for rest in product(*(each.values for each in self.along[1:])) if rest in have]

    @property
    def changes(self) -> bool:
        """Whether the points differ, or some have no value."""
        return bool(self.gaps) or len({round(estimate.value, 9) for estimate in self.found.values()}) > 1

    def say(self, value: float) -> str:
        return say(value, self.unit)

    def formatter(self, curve: Curve) -> Callable[[float], str]:
        """Return `say`, or a format with more digits if `say` would write different ends or extremes alike."""
        values = [estimate.value for estimate in curve.values()]
        pairs = ((values[0], values[-1]), (min(values), max(values)))
        if all(a == b or self.say(a) != self.say(b) for a, b in pairs):
            return self.say
        unit = f" {self.unit}" if self.unit not in ("", "0 to 1") else ""
        return lambda value: f"{value:,.6g}{unit}"

    def curve(self, rest: Place) -> Curve:
        return {x: self.found[x, *rest] for x in self.along[0].values if (x, *rest) in self.found}

    def rows(self, rest: Place) -> list[Row]:
        return [row for x in self.along[0].values for row in self.runs.get((x, *rest), ())]

    def say_gaps(self) -> str:
        """Name the points without a value, and how many of their runs lack it."""
        texts = []
        for place in self.gaps[:GAPS_SHOWN]:
            runs = self.runs[place]
            missing = f"missing in {len(runs) - _measured(runs, self.metric)} of {counted(len(runs), 'run')}"
            texts.append(f"{say_place(self.along, place)} ({missing})".strip())
        more = f"; and {counted(len(self.gaps) - GAPS_SHOWN, 'other point')}" if len(self.gaps) > GAPS_SHOWN else ""
        return f"{capital(self.name)} is censored or not measured at {'; '.join(texts)}{more}."


def _verdict(rows: Sequence[Row], failed: Sequence[Row]) -> str:
    """Count the runs with an error, with an unexpected violation, and with an expected one."""
    violated = [row for row in rows if not row.get("agreed") and not row.get("error")]
    groups = {
        "failed with an error": failed,
        "had an unexpected violation": [row for row in violated if not row.get("as_expected")],
        "had the expected violation": [row for row in violated if row.get("as_expected")],
    }
    runs = counted(len(rows), "run")
    parts = [f"{len(some):,} of {runs} {what}{_checkers(some)}" for what, some in groups.items() if some]
    return f"{'; '.join(parts)}." if parts else f"{runs}, without a violation."


def _checkers(rows: Sequence[Row]) -> str:
    """Name the checkers that failed first in these runs, in parentheses; empty if the rows name none."""
    names = sorted({row["violated"].partition(":")[0] for row in rows if row.get("violated")})
    return f" ({', '.join(names)})" if names else ""


def _answer(results: _Results, gains: _Results) -> Iterator[str]:
    """Describe the first curves: where an attack pays if the metric is its income, and else the metric's trend.

    `gains` is the attacker's revenue relative to its fair share: the attack pays where that is above zero.
    """
    x, *others = results.along
    is_income = results.metric in ("revenue", "gain") and bool(gains.found)
    has_intervals = any(each.has_interval for each in gains.found.values())
    if is_income and not has_intervals:
        yield f"{capital(payoff(gains.curve(gains.rests[0]), x))}."
    for rest in results.rests[:ANSWERS_MAX]:
        where, curve = say_place(others, rest), results.curve(rest)
        formula = formula_threshold(gains.rows(rest), x) if is_income else None
        if is_income and has_intervals and len(gains.curve(rest)) > 1:
            text = payoff(gains.curve(rest), x) + ("" if formula is None else f"; the formula says {formula:.3g}")
            yield f"With {where}, {text}." if where else f"{capital(text)}."
        elif len(curve) > 1:
            subject = f"{results.name}, with {where}" if where else results.name
            runs = min(len(results.runs[value, *rest]) for value in curve)
            text = f"{capital(subject)}: {trend(curve, x, results.formatter(curve), runs)}."
            yield text if formula is None else f"{text} By the formula the attack pays from {formula:.3g} on."
    if len(results.rests) > ANSWERS_MAX:
        yield f"These are {ANSWERS_MAX} of {len(results.rests)} combinations; the tables below have all."
    if results.gaps:
        yield results.say_gaps()


def _figures(results: _Results) -> list[Figure]:
    """Return the figure of the curves, followed by a heat map if there is a second axis that varies and no third."""
    if not results.found or not results.along:
        return []
    x, *others = results.along
    is_long = results.unit == "ms" and max(each.value for each in results.found.values()) >= LONG_MS
    y, divisor = Axis(results.name, unit="s" if is_long else results.unit), 1_000 if is_long else 1
    rests = results.rests[:CURVES_MAX]
    layers = [_layer(results, rest, number, divisor) for number, rest in enumerate(rests)]
    intervals = any(each.has_interval for each in results.found.values())
    caption = "Estimates over all seeds, with 95 % confidence intervals." if intervals else "One seed: no intervals."
    if x.numeric:
        caption += " Curves are shifted slightly to separate the bars." if intervals and len(rests) > 1 else ""
        # Add reference lines: what a published formula predicts, and what honest mining would earn.
        theory = list(_theory(results, rests))
        caption += f" {THEORY[results.metric][1]}" if theory and results.metric in THEORY else ""
        honest = honest_line([row for rest in rests for row in results.rows(rest)], results.metric, x.axis)
        layers += [*theory, *([honest] if honest is not None else [])]
    remarks = [f"{counted(len(results.gaps), 'point')} without a value"] if results.gaps else []
    notes = [results.say_gaps()] if results.gaps else []
    if len(rests) < len(results.rests):
        remarks.insert(0, f"{len(rests)} of {len(results.rests)} {'curves' if x.numeric else 'series'}")
        caption += " The table below has all combinations."
    title = f"{capital(results.name)}, by {x.name}" + (f" ({'; '.join(remarks)})" if remarks else "")
    name = "".join(letter if letter.isalnum() else "-" for letter in results.metric)
    figures = [Figure(name, title, x.drawn(), y, layers, caption, footnotes=notes)]
    if len(others) == 1 and len(others[0].values) > 1:
        figures.append(_heat_map(results, f"{name}-map", y, divisor))
    return figures


def _layer(results: _Results, rest: Place, series: int, divisor: int) -> Layer:
    """Return one curve with its values divided by `divisor`: a line if x is numeric, and otherwise bars."""
    x, *others = results.along
    curve = results.curve(rest)
    y, low, high = ([estimate[i] / divisor for estimate in curve.values()] for i in range(3))
    if not any(estimate.has_interval for estimate in curve.values()):
        low, high = [], []
    name = say_place(others, rest) or "mean"
    if not x.numeric:
        return Bars(name, [x.tick(value) for value in curve], y, low, high)
    numbers = [value for value in curve if not isinstance(value, str)]
    return Line(name, numbers, y, low, high, series=series, marked=True)


def _theory(results: _Results, rests: Sequence[Place]) -> Iterator[Line]:
    x, *others = results.along
    for number, rest in enumerate(rests):
        line = theory_curve(results.rows(rest), results.metric, x.axis, others=(), rest=(), series=number)
        if line is not None:
            yield replace(line, name=f"{line.name}, {say_place(others, rest)}") if others else line


def _heat_map(results: _Results, name: str, quantity: Axis, divisor: int) -> Figure:
    x, y = results.along
    found = results.found
    cells = [[found[a, b].value / divisor if (a, b) in found else None for a in x.values] for b in y.values]
    ticks = [[value if each.numeric else each.tick(value) for value in each.values] for each in (x, y)]
    heat = Heatmap(quantity.shown, ticks[0], ticks[1], cells)
    caption = "Estimates over all seeds. An empty cell has no value."
    return Figure(name, capital(results.name), Axis(x.drawn().label), Axis(y.drawn().label), [heat], caption)


def _table(results: _Results) -> list[tuple[Any, ...]]:
    rows = []
    for place, runs in results.runs.items():
        estimate, measured = results.found.get(place), _measured(runs, results.metric)
        numbers: tuple[float | str, ...] = ("-", "-", "-")
        if estimate is not None:
            numbers = tuple(estimate) if estimate.has_interval else (estimate.value, "-", "-")
        ticks = (each.tick(value) for each, value in zip(results.along, place, strict=True))
        rows.append((*ticks, measured if measured == len(runs) else f"{measured} of {len(runs)}", *numbers))
    return rows
