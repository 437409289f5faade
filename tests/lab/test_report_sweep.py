"""Tests that a sweep's report plots its rows with confidence intervals over the seeds."""

import re
from pathlib import Path

import pytest
from sweep_figures import metric_figures

from raclette.lab.figures import Bars, Heatmap, Line
from raclette.lab.figures.page import div
from raclette.lab.figures.picture import draw
from raclette.lab.report.sweep import estimates, sweep_overview, write_sweep_report
from raclette.lab.report.sweep_axes import dimensions
from raclette.lab.sweep import Axis
from raclette.lab.sweep.results import Row

AXES = (Axis("attacker.share", (0.1, 0.2)), Axis("gamma", (0, 1)))


def rows() -> list[Row]:
    return [
        {"cell": f"{x}{y}{seed}", "attacker.share": x, "gamma": y, "seed": seed, "error": "", "agreed": x < 0.2}
        | {"height": 10 * x + y + seed}
        for x in (0.1, 0.2)
        for y in (0, 1)
        for seed in (1, 2, 3)
    ]


def test_a_quantity_has_a_mean_for_each_combination_and_a_verdict_has_a_share() -> None:
    heights = estimates(rows(), AXES, "height")
    assert {place: round(estimate.value, 6) for place, estimate in heights.items()} == {
        (0.1, 0): 3, (0.1, 1): 4, (0.2, 0): 4, (0.2, 1): 5
    }  # fmt: skip
    assert heights[0.1, 0].low < 3 < heights[0.1, 0].high
    agreed = estimates(rows(), AXES, "agreed")[0.2, 1]
    assert agreed.value == 0
    assert 0.5 < agreed.high < 0.6  # Wilson: none of three


def test_two_axes_are_curves_and_a_map() -> None:
    curves, heat = metric_figures(rows(), AXES, "height")
    assert [layer.name for layer in curves.layers] == ["gamma = 0", "gamma = 1"]
    assert isinstance(curves.layers[0], Line)
    assert list(curves.layers[0].y) == pytest.approx([3, 4])
    cells = heat.layers[0]
    assert isinstance(cells, Heatmap)
    assert [list(row) for row in cells.z] == [pytest.approx([3, 4]), pytest.approx([4, 5])]


def test_an_axis_of_words_becomes_bars() -> None:
    named = [row | {"network": "lan" if row["gamma"] else "wan"} for row in rows()]
    (figure,) = metric_figures(named, [Axis("network", ("lan", "wan"))], "height")
    assert isinstance(figure.layers[0], Bars)
    assert list(figure.layers[0].labels) == ["lan", "wan"]


def test_report_draws_durations_as_a_sorted_curve_in_their_finest_unit() -> None:
    axis = Axis("network.latency", ("0.1s", "2.5ms", 0, "40ms"))
    runs = [{axis.key: value, "seed": 1, "agreed": True, "height": height} for height, value in enumerate(axis.values)]
    answer, figures = sweep_overview(runs, [axis])
    assert "at network latency = 100 ms" in answer[0]
    for figure in (figures[0], *metric_figures(runs, [axis], "height")):
        (line,) = figure.layers
        assert isinstance(line, Line)
        assert (list(line.x), list(line.y)) == ([0, 2.5, 40, 100], [2, 1, 3, 0])
        assert figure.x.label == "network latency (ms)"


@pytest.mark.parametrize("values", [("1s", "1000ms"), ("1s", "never")])
def test_report_keeps_bars_unless_all_values_are_different_durations(values: tuple[str, str]) -> None:
    runs = [{"wait": value, "seed": 1, "height": 1} for value in values]
    (figure,) = metric_figures(runs, [Axis("wait", values)], "height")
    assert isinstance(figure.layers[0], Bars)


def test_a_quantity_that_no_row_has_is_no_figure() -> None:
    assert metric_figures(rows(), AXES, "nonsense") == []


@pytest.mark.slow
def test_errors_and_broken_properties_are_counted_apart(tmp_path: Path) -> None:
    bad = {
        "cell": "x",
        "attacker.share": 0.1,
        "gamma": 0,
        "seed": 9,
        "error": "Trace\nValueError: <no>",
        "agreed": False,
    }
    page = write_sweep_report([*rows(), bad], AXES, tmp_path, title="Sweep", replay="raclette sweep x")
    text = page.read_text()
    assert "1 of 13 runs failed with an error; 6 of 13 runs had an unexpected violation." in text
    assert "with gamma = 0: 3 at attacker&#x27;s share = 0.1, 4 at attacker&#x27;s share = 0.2; undecided" in text
    assert "ValueError: &lt;no&gt;" in text
    assert text.count('<figure id="height') == 1, "one drawing of each quantity"
    assert "figures/height-map.png" in text
    assert (tmp_path / "figures" / "height-map.png").exists()


def test_trials_are_added_up_over_seeds_before_they_become_a_share() -> None:
    """Two runs of nothing and one of ten are ten trials, and no interval goes below zero."""
    counts = {"attack.groups.attacker.successes": 0, "attack.groups.attacker.failures": 0}
    races = [row | counts for row in rows()]
    races[0] |= {"success-rate": 0.1, "attack.groups.attacker.successes": 1, "attack.groups.attacker.failures": 9}
    found = estimates(races, AXES, "success-rate")
    assert list(found) == [(0.1, 0)]
    assert found[0.1, 0].value == 0.1
    assert 0 < found[0.1, 0].low < 0.1 < found[0.1, 0].high < 0.5


@pytest.mark.slow
def test_sweep_report_names_the_checker_the_axis_and_rounds_long_fractions(tmp_path: Path) -> None:
    third = 0.85 / 3
    found = [row | {"attacker.share": third if row["attacker.share"] == 0.2 else 0.125} for row in rows()]
    found = [row | {"agreed": True, "stale-rate": row["height"]} for row in found]
    found[0] |= {"agreed": False, "as_expected": True, "violated": "fair-share: revenue 0.5; share 0.4"}
    axes = (Axis("attacker.share", (0.125, third)), AXES[1])
    text = write_sweep_report(found, axes, tmp_path, title="Sweep", metrics=["stale-rate"]).read_text()
    assert "1 of 12 runs had the expected violation (fair-share)." in text
    assert '<b class="over">stale rate (%)</b>' in text
    assert "share = 0.125" in text
    assert "share = 0.283" in text
    assert "0.2833" not in text


def test_sweep_axis_adds_digits_until_its_values_differ() -> None:
    values = (0.5 + 1 / 30_000, 0.5 + 11 / 30_000, 2 / 3)
    (x,) = dimensions([Axis("gamma", values)], {})
    assert [x.tick(value) for value in values] == ["0.5", "0.5004", "0.667"]


@pytest.mark.slow
def test_error_bars_of_two_curves_stand_apart_in_page_and_picture() -> None:
    figure = metric_figures(rows(), AXES, "height")[0]
    first, second = map(float, re.findall(r'class="whisker"[^>]* d="M([\d.]+)', div(figure)))
    assert second - first >= 5
    bars = draw(figure).axes[0].collections
    first, second = (bar.get_transform().transform(bar.get_segments()[0][0])[0] for bar in bars)
    assert second - first >= 3
