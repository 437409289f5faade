"""Tests that the double-spend success rate can be pooled from reports without their metrics."""

from raclette.lab.scenario import run_seed, scenario_from
from raclette.lab.scenario.summary import over_seeds
from raclette.lab.sweep.results import flat


def test_success_rate_is_pooled_from_reports_alone() -> None:
    attacker = {"strategy": "private-chain", "share": 0.4, "confirmations": 1, "blocks": 30}
    scenario = scenario_from({"protocol": {"name": "nakamoto"}, "fidelity": "instant", "attacker": attacker})
    runs = [run_seed(scenario, seed) for seed in (1, 2)]
    pooled = over_seeds("success-rate", [flat(run.report) for run in runs])
    assert pooled is not None
    assert pooled == over_seeds("success-rate", [run.metrics for run in runs])
