"""Tests of run metrics: unfinished waits are censored, the warm-up is excluded, and unmeasured values are empty."""

import pytest
from sweep_figures import metric_figures

from raclette.lab.scenario import ScenarioError, run_seed, scenario_from, verdict
from raclette.lab.scenario.metrics import measure
from raclette.lab.sweep.axes import Axis
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.censored_waits import Waits
from raclette.sim.record import NEVER, BlockRecord, Finality, RunRecord, TransactionTimes, WarmUp

NAMES = ("throughput", "latency-p50", "latency-p99", "block-interval")
NETWORK = {"model": "constant", "latency": "20ms"}


def chain(blocks=8, nodes=1):
    """Make a record of 100 s whose blocks are 50 ms apart."""
    made = [BlockRecord("", n - 1, n, 0, SECOND + n * 50 * MILLISECOND, 0, 0, 1, True) for n in range(blocks + 1)]
    reached = [[block.born + node * MILLISECOND for node in range(nodes)] for block in made]
    return RunRecord("pbft", 1, nodes, end=100 * SECOND, honest=[True] * nodes, blocks=made, reached=reached)


def run(executed, lost, warm_up=0):
    """Measure a transaction every 100 ms that is executed after 3 ms, and then `lost` that never are."""
    record = chain()
    record.orders = [
        TransactionTimes(n * 100 * MILLISECOND, n * 100 * MILLISECOND + 3 * MILLISECOND) for n in range(executed)
    ]
    record.orders += [TransactionTimes((executed + n) * 100 * MILLISECOND, NEVER) for n in range(lost)]
    record.warm_up = warm_up
    return measure(NAMES, {}, record)


def test_metrics_of_a_healthy_chain_are_those_of_its_load():
    assert run(100, 0) == {"throughput": pytest.approx(100 / 9.903, abs=1e-5), "block-interval": 50.0} | dict.fromkeys(
        ("latency-p50", "latency-p99"), 3.0
    )


def test_metrics_of_a_dead_chain_cover_the_whole_run():
    assert run(60, 40) == {"throughput": 0.6, "latency-p50": 3.0, "block-interval": 50.0}
    assert "latency-p50" not in run(40, 60)
    assert run(0, 10) == {"throughput": 0.0, "block-interval": 50.0}


def test_metrics_leave_out_the_warm_up():
    assert run(60, 40, warm_up=5 * SECOND) == {"throughput": pytest.approx(10 / 95, abs=1e-6)}
    record = chain()
    assert WarmUp(blocks=3).end(record) == record.blocks[4].born
    assert WarmUp(blocks=8).end(record) > record.end


def test_percentile_follows_kaplan_and_meier():
    # Survival is 4/5 after 1, 8/15 after 3, 4/15 after 4; the last wait is censored.
    waits = Waits([1, 3, 4], [2, 9])
    assert [waits.percentile(percent) for percent in (10, 20, 46, 47, 73, 74)] == [1, 3, 3, 4, 4, None]
    assert [Waits(range(100)).percentile(percent) for percent in (0, 50, 99)] == [0, 50, 99]


def test_finality_is_censored_at_a_stuck_node_and_ignores_a_crashed_one():
    record, names = chain(nodes=2), ("finality-p50", "finality-p99")
    record.finals = [Finality(block.born + 7 * MILLISECOND, 0, n) for n, block in enumerate(record.blocks) if n]
    assert measure(names, {}, record) == {}
    record.down = [1]
    assert measure(names, {}, record) == dict.fromkeys(names, 7.0)


def test_stale_rate_leaves_out_undecided_blocks_and_propagation_contested_ones():
    record = chain(blocks=3, nodes=2)
    for height in (2, 4):
        record.blocks.append(BlockRecord("", height - 1, height, 0, SECOND, 0, 0, 1))
        record.reached.append([SECOND, NEVER])
    record.reached[2][1] += SECOND
    found = measure(("stale-rate", "propagation-p90"), {}, record)
    assert found == {"stale-rate": 25.0, "blocks-made": 4, "stale-blocks": 1, "propagation-p90": 1.0}


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["full", "engine"])
def test_finality_of_mysticeti_takes_three_message_delays(fidelity):
    stop = {"seconds": 2} if fidelity == "full" else {"blocks": 5}
    given = {"protocol": "mysticeti", "fidelity": fidelity, "network": NETWORK, "workload": {"count": 5}, "stop": stop}
    assert 60 <= run_seed(scenario_from(given), 1).metrics["finality-p50"] < 120


@pytest.mark.slow
def test_messages_per_block_do_not_depend_on_the_idle_end_of_a_run():
    given = {"network": NETWORK, "workload": {"count": 5}}
    short, long = (run_seed(scenario_from(given | {"stop": {"seconds": seconds}}), 1).metrics for seconds in (2, 30))
    assert short == long


def test_engine_fidelity_leaves_unmeasured_metrics_empty_and_names_its_defaults():
    scenario = scenario_from({"protocol": "nakamoto", "fidelity": "engine", "stop": {"blocks": 9, "warm_up": 4}})
    outcome = run_seed(scenario, 1)
    assert outcome.metrics["blocks-made"] == 5
    assert not {"transactions", "messages-per-block", "deepest-reorg", "evidence"} & outcome.metrics.keys()
    assert outcome.report["p50_ms"] is None
    assert any('difficulty_rule = "ema"' in note for note in verdict("", scenario, [outcome])["notes"])


@pytest.mark.parametrize("warm_up", [9, -1, "soon", 1.5])
def test_scenario_refuses_a_warm_up_that_is_malformed_or_too_long(warm_up):
    with pytest.raises(ScenarioError, match=r"stop\.warm_up"):
        scenario_from({"stop": {"blocks": 9, "warm_up": warm_up}})


def test_sweep_map_leaves_a_cell_without_measurement_empty():
    rows = [{"a": a, "b": b, "latency-p50": 700.0} for a, b in ((1, 1), (1, 2), (2, 1))]
    _, heat = metric_figures(rows, [Axis("a", (1, 2)), Axis("b", (1, 2))], "latency-p50")
    assert heat.layers[0].z == [[700.0, 700.0], [700.0, None]]
