"""Tests of the intervals and tolerances of experiments with few runs, and of the independence of their points."""

from collections.abc import Callable
from random import Random
from statistics import correlation

import pytest

from raclette.lab.experiments import chain_growth, ghost
from raclette.lab.experiments.chain_quality import worst_attack
from raclette.lab.experiments.contract import PASS, UNJUDGED, no_progress
from raclette.lab.experiments.selfish import simulate
from raclette.lab.experiments.statistics import (
    confidence_interval,
    describe_tolerance,
    mean_and_error,
    ratio_and_error,
    sampling_tolerance,
    share_interval,
)


@pytest.mark.parametrize("runs", [2, 4, 8])
def test_few_runs_keep_the_promised_levels(runs: int) -> None:
    random, studies = Random(runs), 4_000
    found = [mean_and_error([random.gauss(0, 1) for _ in range(runs)]) for _ in range(studies)]
    covered = sum(low <= 0 <= high for low, high in (confidence_interval(*each) for each in found))
    assert covered / studies == pytest.approx(0.95, abs=0.011)
    assert sum(abs(mean) > sampling_tolerance(error) for mean, error in found) <= 2  # a quarter is expected


def test_tolerance_follows_the_degrees_of_freedom() -> None:
    error = ratio_and_error([1, 3, 2, 5], [9, 9, 8, 9])[1]
    assert (
        describe_tolerance(error, "4 runs")
        == describe_tolerance(error.times(3), "4 runs")
        == "32.6 standard errors of 4 runs"
    )
    assert sampling_tolerance(0.5) == pytest.approx(2.0)


def test_batches_without_a_hit_have_an_interval() -> None:
    low, high = share_interval(*ratio_and_error([0] * 50, [20] * 50), 1_000)
    assert (low, high) == (0, pytest.approx(1 - 0.025 ** (1 / 1_000)))


@pytest.mark.parametrize(
    "draw",
    [
        lambda seed, alpha: simulate(seed, 0, alpha, 0.5, 1_000)[0],
        lambda seed, alpha: worst_attack(seed, alpha, 1_000)[0],
    ],
)
def test_neighbouring_points_have_independent_draws(draw: Callable[[int, float], float]) -> None:
    first, second = ([draw(seed, alpha) for seed in range(60)] for alpha in (0.3, 0.31))
    assert abs(correlation(first, second)) < 0.45  # 3.5 standard errors; common draws give more than 0.9


def test_point_has_the_same_rows_in_any_grid() -> None:
    experiment = chain_growth.EXPERIMENT
    alone, grid = (
        experiment.run(experiment.settings({"load": loads, "blocks": 1_000}), no_progress).rows
        for loads in ("1", "0.5,1")
    )
    assert alone == grid[len(alone) :]


def test_ghost_does_not_pass_rows_that_two_runs_cannot_judge() -> None:
    settings = ghost.EXPERIMENT.settings({"load": 2, "blocks": 200, "runs": 2, "nodes": 0})
    verdicts = {row.quantity: row.verdict for row in ghost.run(settings, no_progress).rows}
    assert (verdicts["growth, GHOST"], verdicts["growth, longest chain"]) == (UNJUDGED, PASS)
