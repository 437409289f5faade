"""Tests that every experiment agrees with theory at the ends of its settings, or refuses them.

The cases are generated from the registry, so they include each new experiment and parameter.
"""

import json
from collections.abc import Iterator

import pytest

from raclette.lab.experiments import experiments, find
from raclette.lab.experiments.contract import FAIL, PASS, UNJUDGED, Parameter, Result, Value, no_progress
from raclette.primitives.errors import ConfigError

# Settings that make a quick run cheaper still.
SMALL: dict[str, dict[str, Value]] = {
    "propagation": {"nodes": 30},
    "stale-rate": {"nodes": 30, "model_blocks": 1_000},
    "ghost": {"nodes": 8, "load": 2},
    "double-spend": {"world_blocks": 0, "trials": 5_000},
    "optimal-selfish": {"top": 20},
    "uniform-tie-breaking": {"depth": 10},
    "publish-or-perish": {"depth": 6},
    "fruits": {"alpha": 0.4, "depth": 16},
    "responsiveness": {"delay_ms": 20, "interval_s": 5, "blocks": 50, "transactions": 20},
    "hybrid-fraction": {"runs": 0},
    "pbft-messages": {"n": 4},
    "hops": {"n": 4},
    "grinding": {"heights": 100},
    "ballot-quorum": {"nodes": 6, "blocks": 10},
}
# Parameters whose upper end takes too long: the sizes of samples and networks, and some of single experiments.
COSTLY = {
    *("blocks", "engine_blocks", "model_blocks", "network_blocks", "world_blocks", "heights", "segments"),
    *("trials", "engine_trials", "draws", "runs", "committees", "transactions", "networks", "nodes"),
    *("gossip.n", "hops.n", "uplinks.n", "grinding.tries", "responsiveness.interval_s", "fruits.depth"),
    *("optimal-selfish.top", "uniform-tie-breaking.depth", "publish-or-perish.depth", "hybrid-fraction.large"),
}


def ends(name: str, parameter: Parameter) -> Iterator[Value]:
    yield parameter.low
    if parameter.whole and parameter.low == 0 and parameter.high > 1:
        yield 1  # 0 often turns a part off
    if parameter.many:
        yield parameter.low, parameter.low
    if not {parameter.name, f"{name}.{parameter.name}"} & COSTLY:
        yield parameter.high


def run(name: str, **chosen: Value) -> Result:
    experiment = find(name)
    return experiment.result(experiment.settings(SMALL.get(name, {}) | chosen, quick=True), no_progress)


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "key", "value"),
    [(one.id, key.name, value) for one in experiments() for key in one.parameters for value in ends(one.id, key)],
    ids=str,
)
def test_experiment_agrees_with_theory_at_an_end_or_refuses_it(name: str, key: str, value: Value) -> None:
    try:
        outcome: Result | str = run(name, **{key: value})
    except ConfigError as error:
        outcome = str(error)
    if isinstance(outcome, str):
        assert outcome.partition(":")[0] in {parameter.name for parameter in find(name).parameters}
        return
    assert outcome.rows
    assert [row for row in outcome.rows if row.verdict == FAIL] == []
    json.dumps([row.to_json() for row in outcome.rows], allow_nan=False)
    if name != "gossip":  # its references below 1 are hops, not shares
        shares = [row for row in outcome.rows if row.verdict == PASS and 0 < (row.published or 0) < 1]
        assert [row for row in shares if row.tolerance >= max(row.published, 1 - row.published)] == []


@pytest.mark.slow
def test_senate_seats_gives_a_single_holder_everything() -> None:
    assert [(row.simulated, row.verdict) for row in run("senate-seats", stakes=5).rows] == [(1, PASS), (1, PASS)]


@pytest.mark.slow
def test_grinding_with_one_try_expects_the_share_of_the_stake() -> None:
    for row in run("grinding", tries=1).rows[-4:]:
        assert (row.published, row.relation, row.verdict) == (pytest.approx(0.3), "", PASS)


@pytest.mark.slow
def test_experiment_says_why_a_single_trial_is_not_judged() -> None:
    result = run("double-spend", q=0.1, z=1, engine_trials=1)
    assert [row.verdict for row in result.rows] == [PASS, UNJUDGED, PASS]
    assert result.notes[0].startswith("Not judged (race in the engine's tree): every share from 0 to 1 would pass")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["hops", "pbft-messages"])
def test_experiment_finishes_many_decisions_on_a_slow_network(name: str) -> None:
    assert run(name, decisions=20, delay_ms=999).verdict == PASS


def test_parameter_refuses_a_number_too_large_for_a_float() -> None:
    with pytest.raises(ConfigError, match="alpha: 1e999 is not allowed"):
        find("selfish").settings({"alpha": "1e999"})


@pytest.mark.slow
def test_propagation_does_not_compare_two_blocks_with_simblock() -> None:
    assert run("propagation", nodes=1_000, blocks=2).verdict == UNJUDGED


@pytest.mark.slow
def test_publish_or_perish_does_not_judge_by_an_inflated_reference() -> None:
    assert run("publish-or-perish", k=1, alpha=0.48, depth=8).rows[0].verdict == UNJUDGED


@pytest.mark.long
@pytest.mark.parametrize("name", [one.id for one in experiments() if one.id != "ghost"])  # its 4 quick runs are too few
def test_experiment_withholds_no_verdict_at_its_quick_defaults(name: str) -> None:
    result = find(name).result(find(name).settings({}, quick=True), no_progress)
    assert result.verdict == PASS
    without_reference = ["slope over n - 1, hotstuff"] if name == "uplinks" else []  # no paper gives one for a rotation
    assert [row.quantity for row in result.rows if row.why_unjudged] == without_reference
