"""Figures of mining races: revenue, double spends and reorganisations, compared with theory.

A *race* (fidelity "instant") simulates an attacker against honest miners, without nodes or a network. In a run's
report, `attack.groups.attacker` has the attacker's results and `attack.published` the values that published formulas
predict. A line's `series` selects its colour.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from raclette.lab.figures import Axis, Bars, Figure, Layer, Line
from raclette.lab.report.names import counted
from raclette.lab.report.statistics import Estimate, mean_count, pooled_share, single
from raclette.lab.sweep.axes import Axis as SweepAxis
from raclette.lab.sweep.axes import Value
from raclette.lab.sweep.results import Row
from raclette.sim.record import RunRecord

# Runs that one figure shows: more curves, or bars, cannot be told apart.
CURVES_MAX, BARS_MAX = 6, 20
# Points of a curve of earnings.
_POINTS = 200
# Column prefix of theoretical values, and their labels and captions by metric.
PUBLISHED = "attack.published."
THEORY = {
    "revenue": ("formula of Eyal and Sirer", "The formula is equation (8) of Eyal and Sirer 2014."),
    "success-rate": (
        "formula of Rosenfeld",
        "The formula is equation (1) of Rosenfeld 2014, for an attacker that never gives up.",
    ),
}
# The colours of reference lines, after the `CURVES_MAX` colours of the runs.
_THEORY_SERIES, _HONEST_SERIES = 6, 7
_ATTACKER = 0  # the attacker's miner number


class RecordedRun(Protocol):
    """A run with its record, as `report.run.Run`."""

    @property
    def report(self) -> Mapping[str, Any]:
        """`SimReport.to_json()`."""

    @property
    def record(self) -> RunRecord:
        """The run's record."""


def _attacker(report: Mapping[str, Any]) -> Mapping[str, Any]:
    found: Mapping[str, Any] = report["attack"]["groups"]["attacker"]
    return found


def _count_double_spends(reports: Sequence[Mapping[str, Any]]) -> tuple[int, int]:
    """Return the successful and the finished double spends of all runs."""
    won = sum(_attacker(report).get("successes", 0) for report in reports)
    return won, won + sum(_attacker(report).get("failures", 0) for report in reports)


def earnings_figure(runs: Sequence[RecordedRun]) -> Figure | None:
    """Draw the attacker's share of the growing chain for each run; return None for an empty chain."""
    layers: list[Layer] = []
    longest = 0
    for run in runs[:CURVES_MAX]:
        line = _chain_share_line(run.record, f"run {run.record.seed}" if len(runs) > 1 else "the attacker's share")
        if line is not None:
            layers.append(line)
            longest = max(longest, int(line.x[-1]))
    if not layers:
        return None
    attack = runs[0].report["attack"]
    power = _attacker(runs[0].report)["hash_share"]
    layers.append(Line("its share of the hash power", (0, longest), (power, power), dashed=True, series=_HONEST_SERIES))
    caption = "The curve converges to the attack's long-run revenue as the chain grows."
    if "revenue" in attack["published"]:
        predicted = attack["published"]["revenue"]
        name, citation = THEORY["revenue"]
        if predicted != power:
            layers.append(Line(name, (0, longest), (predicted, predicted), dashed=True, series=_THEORY_SERIES))
            caption += f" {citation}"
    title, y = "The attacker's share of the chain, by height", Axis("share of the chain", limits=(0, 1))
    return Figure("race-revenue", title, Axis("blocks"), y, layers, caption)


def _chain_share_line(record: RunRecord, name: str) -> Line | None:
    """Return the attacker's share of the main chain up to each height, or None for an empty chain."""
    main = sorted((block.height, block.miner) for block in record.blocks if block.canonical and block.height)
    if not main:
        return None
    won, heights, shares = 0, [], []
    step = max(1, len(main) // _POINTS)
    for count, (height, miner) in enumerate(main, 1):
        won += miner == _ATTACKER
        if count % step == 0 or count == len(main):
            heights.append(height)
            shares.append(won / count)
    return Line(name, heights, shares)


def double_spend_figure(reports: Sequence[Mapping[str, Any]]) -> Figure | None:
    """Draw the success rate of double spends per run and in total; return None if no attempt ended."""
    won, ended = _count_double_spends(reports)
    if not ended:
        return None
    hits, trials = zip(*(_count_double_spends([report]) for report in reports), strict=True)
    # Attempts are `independent` of each other, so even a single run gives a confidence interval.
    names, rates = ["all runs"], [pooled_share(hits, trials, independent=True)]
    for report in reports[:BARS_MAX] if len(reports) > 1 else ():
        run_won, run_ended = _count_double_spends([report])
        if run_ended:
            names.append(f"run {report['seed']}")
            rates.append(pooled_share([run_won], [run_ended], independent=True))
    theory = reports[0]["attack"]["published"].get("success-rate")
    caption = f"{won:,} of {ended:,} attempts succeeded. The marks are 95 % confidence intervals."
    if theory is not None:
        name, citation = THEORY["success-rate"]
        names.append(name)
        rates.append(single(theory))  # an estimate without an interval
        caption += f" {citation}"
    layers = [_bars("succeeded", names, rates)]
    title, y = "Successful double spends", Axis("success rate", unit="0 to 1")
    return Figure("race-success", title, Axis("runs"), y, layers, caption)


def _bars(name: str, labels: Sequence[str], rates: Sequence[Estimate]) -> Bars:
    if not any(e.has_interval for e in rates):
        return Bars(name, labels, [e.value for e in rates])
    return Bars(name, labels, [e.value for e in rates], [e.low for e in rates], [e.high for e in rates])


def reorg_depths_figure(reports: Sequence[Mapping[str, Any]]) -> Figure | None:
    """Draw reorganisations by depth, per 1,000 mined blocks; return None without any."""
    occurring = sorted({int(depth) for report in reports for depth in report["attack"]["reorganisations"]})
    if not occurring:
        return None
    # In a race, each event is one mined block.
    per_thousand = 1_000 * len(reports) / sum(report["events"] for report in reports)
    counts = [[report["attack"]["reorganisations"].get(str(depth), 0) for report in reports] for depth in occurring]
    rates = [mean_count(each).scaled(per_thousand) for each in counts]
    caption = "Reorganisations at honest miners by depth, per 1,000 mined blocks."
    if len(reports) > 1:
        caption += " The marks are 95 % confidence intervals."
    title, y = "Depth of reorganisations", Axis("per 1,000 blocks")
    bars = _bars("times", [counted(depth, "block") for depth in occurring], rates)
    return Figure("race-depths", title, Axis("depth"), y, [bars], caption)


# Reference lines for the figures of a sweep, which has one row of settings and results for each run


def theory_curve(
    rows: Sequence[Row], metric: str, x_axis: SweepAxis, others: Sequence[SweepAxis], rest: Sequence[Value], series: int
) -> Line | None:
    """Return the theoretical `metric` along `x_axis`, or None with fewer than two values.

    A row is used only if its values on the axes `others` equal `rest`.
    """
    predictions: dict[float, float] = {}
    for row in rows:
        x_value, predicted = row.get(x_axis.key), row.get(f"{PUBLISHED}{metric}")
        is_on_curve = all(row.get(axis.key) == value for axis, value in zip(others, rest, strict=True))
        if is_on_curve and isinstance(x_value, (int, float)) and predicted is not None:
            predictions[x_value] = float(predicted)
    if len(predictions) < 2:
        return None
    where = ", ".join(f"{axis.key} = {value}" for axis, value in zip(others, rest, strict=True))
    name = THEORY[metric][0] if metric in THEORY else "theory"
    x = sorted(predictions)
    return Line(
        f"{name}, {where}" if where else name, x, [predictions[x_value] for x_value in x], dashed=True, series=series
    )


def honest_line(rows: Sequence[Row], metric: str, x_axis: SweepAxis) -> Line | None:
    """Return the revenue of honest mining, or None unless the axis changes the attacker's `share` of hash power."""
    shares = {
        row[x_axis.key]: float(row["share"])
        for row in rows
        if metric == "revenue" and "share" in row and isinstance(row.get(x_axis.key), (int, float))
    }
    if len(set(shares.values())) < 2:
        return None
    x = sorted(shares)
    return Line("honest mining", x, [shares[x_value] for x_value in x], dashed=True, series=_HONEST_SERIES)
