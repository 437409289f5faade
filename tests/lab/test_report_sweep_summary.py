"""Tests of the summary sentences, axes and missing values of a sweep's report."""

from collections.abc import Sequence
from html import unescape
from pathlib import Path
from random import Random

import pytest
from sweep_figures import metric_figures

from raclette.lab.figures import Bars, Line
from raclette.lab.report.statistics import Estimate, mean, single
from raclette.lab.report.sweep import estimates, write_sweep_report
from raclette.lab.report.sweep_axes import Dimension, dimensions
from raclette.lab.report.sweep_summary import describe_payoff, describe_trend, formula_threshold
from raclette.lab.sweep import Axis, make_plan, parse_axis
from raclette.lab.sweep.axes import Value, parse_labels
from raclette.lab.sweep.results import Row
from raclette.primitives.errors import ConfigError

SELFISH = {"attack.groups.attacker.lie": "selfish", "fidelity": "instant"}


def along(*values: Value) -> Dimension:
    return dimensions([Axis("x", values)], {})[0]


def curve(x: Dimension, middles: Sequence[float]) -> dict[Value, Estimate]:
    return {value: Estimate(middle, middle - 1, middle + 1) for value, middle in zip(x.values, middles, strict=True)}


def grid(axes: Sequence[Axis], seeds: int = 2) -> list[Row]:
    cells = make_plan({}, axes, range(seeds), "1").cells
    return [dict(cell.values) | {"agreed": True, "height": number} for number, cell in enumerate(cells)]


@pytest.mark.parametrize(
    ("gains", "told"),
    [
        ((-5, -5, 0.5, 5), "the attack pays from x = 4 on; between 2 and 4 these runs do not decide"),
        ((0, -5, 5, 5), "the attack pays from x = 3 on; between 2 and 3 these runs do not decide"),
        ((0, 0, 5, 5), "the attack pays from x = 3 on; below that these runs do not decide"),
        ((5, 5, 0, -5), "the attack pays up to x = 2; between 2 and 4 these runs do not decide"),
        ((5, 5, 5, 5), "the attack pays at any x tried (1 to 4)"),
        ((-5, -5, -5, 0), "by x, the attack does not pay at 1 to 3; it is undecided at 4"),
        ((5, 0, 5, 5), "by x, the attack pays at 1; it is undecided at 2; it pays at 3 to 4"),
        (
            (-5, 5, 5, -5),
            "the gain is not monotone: by x, the attack does not pay at 1; it pays at 2 to 3; it does not pay at 4",
        ),
        ((0, 0.5, 0, 0.9), "whether the attack pays is undecided, since every interval includes a gain of zero"),
    ],
)
def test_payoff_names_a_threshold_only_where_the_intervals_support_it(gains: Sequence[float], told: str) -> None:
    x = along(4, 1, 2, 3)
    assert describe_payoff(curve(x, gains), x) == told


def test_payoff_has_no_threshold_over_yes_and_no() -> None:
    x = along(False, True)
    assert describe_payoff(curve(x, (5, 0)), x) == "the attack pays with x = no; it is undecided with x = yes"


def test_one_seed_decides_nothing() -> None:
    x, points = along(1, 2), {1: single(-50), 2: single(50)}
    assert describe_payoff(points, x).endswith("undecided, since one seed gives no interval")
    assert describe_trend(points, x, str).endswith("undecided, since one seed gives no interval")


@pytest.mark.parametrize(
    ("values", "middles", "told"),
    [
        ((1, 2, 3), (1, 2, 9), "rises from 1 at x = 1 to 9 at x = 3"),
        ((1, 2, 3), (9, 2, 3), "falls from 9 at x = 1 to 3 at x = 3"),
        ((1, 2, 3), (1, 9, 2), "not monotone; lowest 1 at x = 1, highest 9 at x = 2"),
        ((1, 2, 3), (1, 2, 3), "1 at x = 1, 3 at x = 3; undecided, since the intervals overlap"),
        ((1, 2, 3), (1, 4, 3), "1 at x = 1, 3 at x = 3; it rises in part of the range, and the ends are undecided"),
        (("a", "b", "c"), (9, 1, 2), "lowest 1 at x = b (undecided against c), highest 9 at x = a"),
    ],
)
def test_trend_follows_the_intervals(values: Sequence[Value], middles: Sequence[float], told: str) -> None:
    x = along(*values)
    assert describe_trend(curve(x, middles), x, str) == told


def test_formula_threshold_applies_to_selfish_mining_along_share_or_gamma() -> None:
    x = along(0.1, 0.4)
    shares = [SELFISH | {"x": value, "share": value, "attack.gamma": 0} for value in x.values]
    gammas = [SELFISH | {"x": value, "share": 0.25, "attack.gamma": value} for value in x.values]
    assert formula_threshold(shares, x) == pytest.approx(1 / 3)
    assert formula_threshold(gammas, x) == pytest.approx(0.5)
    assert formula_threshold([row | {"attack.groups.attacker.lie": "stubborn"} for row in shares], x) is None
    assert formula_threshold([row | {"share": 0.3} for row in shares], x) is None


def test_numeric_axis_is_x_and_omitted_curves_are_counted() -> None:
    axes = [parse_axis(text) for text in ("on=false,true", "kind=a,b,c", "trail=0,1", "protocol.wait_ms=30,10,20")]
    (figure,) = metric_figures(grid(axes), axes, "height")
    assert figure.title.endswith("by wait (8 of 12 curves)")
    assert figure.x.shown == "wait (ms)"
    first = figure.layers[0]
    assert isinstance(first, Line)
    assert (first.name, first.x, first.y) == ("on = no, kind = a, trail = 0", [10, 20, 30], [2.5, 4.5, 0.5])


def test_yes_and_no_become_bars_without_error_bars_for_one_seed() -> None:
    axes = [parse_axis("on=false,true")]
    (figure,) = metric_figures(grid(axes, 1), axes, "height", {"on": "relay", "height": "length"})
    assert figure.title == "Length, by relay"
    assert figure.layers == [Bars("mean", ["no", "yes"], [0, 1], [], [])]


@pytest.mark.slow
def test_point_with_a_censored_run_is_reported_and_not_averaged(tmp_path: Path) -> None:
    axes = [Axis("x", (1, 2))]
    rows = [{"x": x, "agreed": True, "latency-p50": value} for x, value in ((1, 5), (1, 5), (2, 5), (2, None))]
    assert list(estimates(rows, axes, "latency-p50")) == [(1,)]
    text = unescape(write_sweep_report(rows, axes, tmp_path, title="Sweep").read_text())
    assert "is censored or not measured at x = 2 (missing in 1 of 2 runs)." in text
    assert "(1 point without a value)" in text


@pytest.mark.slow
def test_small_difference_is_written_with_enough_digits(tmp_path: Path) -> None:
    rows = [{"x": x, "agreed": True, "latency-p50": 2.6 + x / 100} for x in (1, 1, 2, 2)]
    text = write_sweep_report(rows, [Axis("x", (1, 2))], tmp_path, title="Sweep").read_text()
    assert "rises from 2.61 ms at x = 1 to 2.62 ms at x = 2." in text


def test_linked_keys_follow_one_axis() -> None:
    axes = [parse_axis("a,b=1:10ms, 2:20ms")]
    assert [cell.values for cell in make_plan({}, axes, [1], "1").cells] == [
        (("a", 1), ("b", "10ms")),
        (("a", 2), ("b", "20ms")),
    ]
    assert metric_figures(grid(axes), axes, "height")[0].x.shown == "a, with b 10ms to 20ms"
    with pytest.raises(ConfigError, match="--over b: occurs twice"):
        make_plan({}, [*axes, parse_axis("b=1")], [1], "1")


def test_linked_points_with_an_equal_first_value_stay_apart() -> None:
    axes = [parse_axis("a,b=1:10,1:20")]
    (bars,) = metric_figures(grid(axes, 1), axes, "height")[0].layers
    assert bars == Bars("mean", ["1, 10", "1, 20"], [0, 1], [], [])


@pytest.mark.parametrize(
    ("text", "said"),
    [("a,b=1,2", "'1' is not one value"), ("a,b=1:", "'1:' is not"), ("a,=1:2", "empty"), ("a,b=1:2,1:2", "twice")],
)
def test_malformed_linked_axis_is_refused(text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        parse_axis(text)


def test_labels_need_a_known_key_and_a_text() -> None:
    assert parse_labels(["nodes=n = 3f + 1"], ["nodes"]) == {"nodes": "n = 3f + 1"}
    with pytest.raises(ConfigError, match='did you mean "nodes"'):
        parse_labels(["node=replicas"], ["nodes"])
    with pytest.raises(ConfigError, match="no text"):
        parse_labels(["nodes"], ["nodes"])


@pytest.mark.parametrize("runs", [2, 3, 8])
def test_trend_of_many_points_is_rarely_claimed_for_a_flat_curve(runs: int) -> None:
    """Unwidened intervals claim a trend in about 35 of 100 such studies."""
    x, random = along(*range(20)), Random(1)

    def study(slope: float) -> str:
        return describe_trend(
            {at: mean([random.gauss(slope * at, 1) for _ in range(runs)]) for at in range(20)}, x, str, runs
        )

    assert sum("undecided, since" not in study(0) for _ in range(100)) <= 8
    assert study(5).startswith("rises from")
