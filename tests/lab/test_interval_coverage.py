"""Tests of the coverage of every kind of confidence interval, over many simulated studies with a known truth."""

from collections.abc import Callable
from math import comb, inf, pi, sqrt, tan
from random import Random

import pytest

from raclette.lab.report.distributions import beta_cdf, beta_quantile, student
from raclette.lab.report.statistics import (
    Estimate,
    batched_share,
    difference,
    mean,
    mean_count,
    median,
    pooled_share,
    share,
)
from raclette.lab.scenario.summary import over_seeds, summarise

STUDIES = 600
# Three standard errors around 95 % in that many studies.
LEAST, MOST = 0.923, 0.977


def coverage(study: Callable[[Random], Estimate | None], truth: float) -> float:
    random = Random(1)
    found = [study(random) for _ in range(STUDIES)]
    return sum(each is not None and each.low <= truth <= each.high for each in found) / STUDIES


def normal(random: Random, count: int, middle: float = 0.0, deviation: float = 1.0) -> list[float]:
    return [random.gauss(middle, deviation) for _ in range(count)]


def hits(random: Random, trials: int, chance: float) -> int:
    return sum(random.random() < chance for _ in range(trials))


def bursts(random: Random, length: int) -> list[bool]:
    """Draw a series with a share of 0.4 in which a value repeats the one before it with probability 0.7 or more."""
    series = [random.random() < 0.4]
    while len(series) < length:
        series.append(series[-1] if random.random() < 0.7 else random.random() < 0.4)
    return series


@pytest.mark.parametrize("level", [0.5, 0.95, 1 - 1 / 16_000])
def test_student_matches_closed_forms(level: float) -> None:
    assert student(1, level) == pytest.approx(tan(pi * level / 2), rel=1e-8)
    assert student(2, level) == pytest.approx(level * sqrt(2 / (1 - level**2)), rel=1e-8)
    assert student(1e6, level) == pytest.approx(student(inf, level), rel=1e-5)


def test_student_matches_tables_and_rejects_bad_arguments() -> None:
    assert [round(student(degrees), 3) for degrees in (7, 30, 40, 120)] == [2.365, 2.042, 2.021, 1.98]
    for degrees, level in ((0, 0.95), (3, 1.0)):
        with pytest.raises(ValueError, match="expected 0 < level < 1"):
            student(degrees, level)


@pytest.mark.parametrize(("a", "b"), [(0.05, 4), (1, 300), (40, 60), (3, 1e7), (2e6, 3e6)])
def test_beta_quantile_inverts_the_distribution(a: float, b: float) -> None:
    assert beta_cdf(beta_quantile(0.025, a, b), a, b) == pytest.approx(0.025, rel=1e-5)


@pytest.mark.parametrize("runs", [2, 3, 8, 40])
def test_mean_covers_with_few_runs(runs: int) -> None:
    assert LEAST < coverage(lambda random: mean(normal(random, runs)), 0) < MOST


def test_difference_covers_with_unequal_sizes_and_spreads() -> None:
    assert LEAST < coverage(lambda random: difference(normal(random, 4, 5, 3), normal(random, 9, 3)), 2) < MOST


def test_paired_difference_covers_and_removes_the_common_noise() -> None:
    def study(random: Random) -> Estimate:
        common = normal(random, 4, 0, 1_000)
        found = difference([each + random.gauss(2, 1) for each in common], common, paired=True)
        assert found.high - found.low < 20
        return found

    assert LEAST < coverage(study, 2) < MOST


def test_median_covers_skewed_values() -> None:
    assert LEAST < coverage(lambda random: median([random.lognormvariate(0, 2) for _ in range(17)]), 1) < MOST
    assert median([6, 1, 2, 3, 4, 5]) == (3.5, 1, 6)


@pytest.mark.parametrize("trials", [3, 20, 100])
def test_share_covers_every_probability(trials: int) -> None:
    found = [share(count, trials) for count in range(trials + 1)]
    covered = []
    for chance in (step / 2_000 for step in range(1, 2_000, 3)):
        covering = [count for count, each in enumerate(found) if each.low <= chance <= each.high]
        covered.append(sum(comb(trials, k) * chance**k * (1 - chance) ** (trials - k) for k in covering))
    # Counts are discrete, so the coverage oscillates around its level. Wilson's interval alone falls to 84 %.
    assert min(covered) > 0.91
    assert sum(covered) / len(covered) > 0.95


@pytest.mark.slow
@pytest.mark.parametrize("runs", [1, 2, 8])
def test_batched_share_covers_bursts_where_wilson_does_not(runs: int) -> None:
    length = 240 // runs
    assert LEAST < coverage(lambda random: batched_share([bursts(random, length) for _ in range(runs)]), 0.4) < 0.99
    assert coverage(lambda random: share(sum(bursts(random, 240)), 240), 0.4) < 0.7


@pytest.mark.slow
@pytest.mark.parametrize("counted", [True, False])
@pytest.mark.parametrize("chance", [0.0005, 0.004, 0.05])
def test_stale_rate_covers_rare_events(chance: float, counted: bool) -> None:
    def study(random: Random) -> Estimate | None:
        stale = [hits(random, 100, chance) for _ in range(3)]
        rows = [{"stale-rate": n} | ({"stale-blocks": n, "blocks-made": 100} if counted else {}) for n in stale]
        return over_seeds("stale-rate", rows)

    assert coverage(study, 100 * chance) > LEAST


@pytest.mark.slow
@pytest.mark.parametrize("runs", [2, 5])
def test_revenue_covers_runs_that_differ_by_more_than_chance(runs: int) -> None:
    def study(random: Random) -> Estimate | None:
        return over_seeds("revenue", [{"revenue": each, "height": 5_000} for each in normal(random, runs, 0.4, 0.05)])

    assert LEAST < coverage(study, 0.4) < 0.99


@pytest.mark.slow
@pytest.mark.parametrize("runs", [1, 4])
def test_success_rate_covers_with_unequal_numbers_of_attempts(runs: int) -> None:
    def study(random: Random) -> Estimate | None:
        counts = [(hits(random, tried, 0.2), tried) for tried in (60, 2, 9, 30)[:runs]]
        return over_seeds("success-rate", [{"success-rate": k / n, "successes": k, "attempts": n} for k, n in counts])

    assert LEAST < coverage(study, 0.2) < 0.995


@pytest.mark.parametrize("rate", [0.1, 1.0])
def test_mean_count_covers_rare_events(rate: float) -> None:
    assert coverage(lambda random: mean_count([hits(random, 20, rate / 20) for _ in range(3)]), rate) > LEAST


def test_intervals_of_no_event_are_the_exact_ones() -> None:
    found = summarise([{"stale-rate": 0.0, "stale-blocks": 0, "blocks-made": 100}] * 3)["stale-rate"]
    assert (found["mean"], found["low"]) == (0, 0)
    assert found["high"] == found["ci95"] == pytest.approx(100 * (1 - 0.025 ** (1 / 300)), abs=1e-6)
    assert mean_count([0, 0]).high == pytest.approx(3.689 / 2, abs=1e-3)


@pytest.mark.parametrize("metric", ["stale-rate", "liars-blocks", "attacker-stale", "honest-stale", "revenue"])
def test_share_metrics_narrow_with_the_counts_of_the_rows(metric: str) -> None:
    bare = over_seeds(metric, [{metric: 0.0}] * 3)
    counted = over_seeds(metric, [{metric: 0.0, "height": 1_000, "share": 0.3}] * 3)
    assert bare is not None
    assert counted is not None
    assert 0 == counted.low < counted.high < bare.high / 100


def test_metrics_stay_in_their_ranges() -> None:
    rows = [{"revenue": each, "share": 0.5, "gain": 200 * each - 100, "height": 9 + 90 * each} for each in (0.1, 0.9)]
    ends = {name: (entry["low"], entry["high"]) for name, entry in summarise(rows).items()}
    assert (ends["revenue"], ends["gain"], ends["height"][0]) == ((0, 1), (-100, 100), 0)
    assert summarise([{"slippage": 0.1}, {"slippage": 0.9}])["slippage"]["low"] < 0


def test_one_value_has_no_interval_but_equal_values_have_one() -> None:
    alone = [mean([2.0]), difference([3.0], [0.5, 1.5]), mean_count([2]), median([1, 2, 3]), mean([1]).scaled(2)]
    assert [(each.has_interval, *each) for each in alone] == [(False, 2, 2, 2)] * 5
    assert not pooled_share([1, 0], [4, 0]).has_interval
    assert mean([2.0, 2.0]).has_interval
    entry = summarise([{"height": 2.0}])["height"]
    assert (entry["ci95"], entry["low"], entry["high"]) == (0, None, None)
    assert over_seeds("height", [{}, {"height": None}]) is None


def test_estimators_reject_impossible_input() -> None:
    with pytest.raises(ValueError, match="5 hits in 4 trials"):
        share(5, 4)
    with pytest.raises(ValueError, match="at least one trial"):
        batched_share([[]])
    with pytest.raises(ValueError, match="have 2 and 1 values"):
        difference([1, 2], [1], paired=True)
