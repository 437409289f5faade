"""Tests of reports on runs that stall, raise, or end within their warm-up."""

import json
from dataclasses import replace
from typing import Any

import pytest

from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.lab.report.run_analysis import RunAnalysis, analyse_run
from raclette.lab.report.run_summary import attack_result, summarise_runs
from raclette.lab.report.side_by_side import figures
from raclette.lab.scenario import open_scenario, read_scenario
from raclette.lab.scenario.metrics import METRICS, measure
from raclette.lab.scenario.notes import notes
from raclette.lab.scenario.summary import over_seeds
from raclette.lab.testbed.observe import RunObserver
from raclette.lab.testbed.run import _simulated_parameters
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim import measures
from raclette.sim.config import SimConfig, with_defaults
from raclette.sim.record import NEVER, BlockRecord, FaultPeriod, Finality, RunRecord, TransactionTimes
from raclette.sim.simulate import Simulation

REPORT: dict[str, Any] = {
    "protocol": "pbft", "ledger": "bank", "nodes": 4, "fidelity": "full", "agreed": True, "height": 3,
    "transactions": 3, "submitted": 3, "messages": {"vote": 400}, "liars": {}, "violations": [], "virtual_ms": 60_000,
}  # fmt: skip
CRASH = FaultPeriod(SECOND, NEVER, "crash", "node=0")


def run(**changes: Any) -> RunRecord:
    """Return a run of a minute, with a block and a transaction in each of its first three seconds."""
    blocks = [BlockRecord(f"0x{n}", n - 1, n, 1, n * SECOND, 0, 1, 1, canonical=True) for n in range(4)]
    orders = [TransactionTimes(n * SECOND, n * SECOND + 10 * MILLISECOND) for n in (1, 2, 3)]
    record = RunRecord("pbft", 1, 4, end=60 * SECOND, honest=[True] * 4, blocks=blocks, orders=orders)
    return replace(record, reached=[[block.born] * 4 for block in blocks], **changes)


def test_answer_reports_a_standstill_that_is_the_only_wait() -> None:
    fault = FaultPeriod(SECOND, 3 * SECOND, "partition", "groups=((0, 1), (2, 3))")
    course = analyse_run(run(orders=[TransactionTimes(SECOND, 3 * SECOND + 1)], faults=[fault]))
    assert summarise_runs([REPORT], [course])[0].endswith("and none of the workload was executed in that time.")


def test_answer_reports_a_dead_chain_and_its_unfinished_transactions() -> None:
    course = analyse_run(
        run(orders=[TransactionTimes(SECOND, NEVER), TransactionTimes(2 * SECOND, NEVER)], faults=[CRASH])
    )
    trouble, unfinished, _ = summarise_runs([REPORT | {"transactions": 0}], [course])
    assert "none of the workload was executed" in trouble
    assert unfinished == "2 of the payments were not executed by the end."
    assert course.troubles[0].wait == 58 * SECOND


def test_answer_survives_a_seed_that_raised() -> None:
    raised = {"protocol": "pbft", "agreed": False, "violations": [{"checker": "exception", "detail": "KeyError"}]}
    course = analyse_run(run(faults=[CRASH]))
    for reports, courses in (([REPORT, raised], [course, RunAnalysis()]), ([raised, REPORT], [RunAnalysis(), course])):
        first, last = summarise_runs(reports, courses)
        assert first.startswith("Node 0 lost power")
        assert last.endswith("(1 of 2 runs).")


def cheating(lie: str) -> dict[str, Any]:
    groups = {lie: {"hash_share": 0.4, "main": 1}}
    return REPORT | {"protocol": "nakamoto", "liars": {"n00": lie}, "attack": {"groups": groups, "height": 3}}


def test_answer_takes_the_block_interval_from_the_blocks() -> None:
    assert "A block came every 1 s." in summarise_runs([cheating("time-warp")], [analyse_run(run())])


def test_result_says_if_a_private_miner_never_paid() -> None:
    assert attack_result([cheating("private-chain")]) == "No double spend was attempted."


def test_run_within_its_warm_up_measures_nothing() -> None:
    record = run(warm_up=61 * SECOND, traffic=[0, 0])
    for name in ("unfinished", "blocks-made", "stale-blocks"):
        assert METRICS[name].of(REPORT, record) is None
        assert METRICS[name].of(REPORT, run()) is not None
    for protocol in ("pbft", "nakamoto"):
        assert len(summarise_runs([REPORT | {"protocol": protocol}], [analyse_run(record)])) == 1


def test_notes_name_what_no_run_measured() -> None:
    file, height = open_scenario("quiet-pbft"), {"height": {"runs": 1}}
    asked = read_scenario(file, {"metrics": ["height", "latency-p99"]})
    assert notes(asked, height, 1)[-1] == "Censored or not measured in every run: latency-p99."
    assert notes(read_scenario(file, {"stop.warm_up": 500}), height, 1)[-1].startswith("Fewer than two blocks")


def test_summary_allows_for_unfinished_transactions_that_no_seed_showed() -> None:
    estimate = over_seeds("unfinished", [{"unfinished": 0}] * 3)
    assert estimate is not None
    assert estimate.value == 0 < estimate.high


def test_side_by_side_curve_stops_below_the_unfinished_transactions() -> None:
    record = run(orders=[TransactionTimes(0, 10 * MILLISECOND), TransactionTimes(0, NEVER)])
    [figure] = [each for each in figures(None, record) if each.name == "latency"]
    assert max(figure.layers[0].y) == 49
    assert "1, and 1 unfinished" in figure.caption


def test_testbed_has_no_finality_where_it_cannot_see_the_proposal() -> None:
    block = {"transactions": [], "miner": "0x0", "size": "0x1", "difficulty": "0x1"}
    for protocol, ended in (("pbft", []), ("nakamoto", [5])):
        record = RunRecord(protocol, 1, 1, fidelity="processes", honest=[True], finals=[Finality(15, 0, 1)])
        seen = RunObserver([], record, {})
        for height in (0, 1):
            seen._add(block | {"hash": hex(height), "parentHash": hex(height - 1), "number": hex(height)}, 10 * height)
        assert measures.finalities(record).ended == ended


def test_side_by_side_leaves_the_same_warm_up_out_of_both_curves() -> None:
    [figure] = [each for each in figures(run(warm_up=2 * SECOND), run()) if each.name == "latency"]
    assert "(simulator: 2; processes: 2)" in figure.caption


@pytest.mark.parametrize(("protocol", "is_seen"), [("ballot", False), ("pbft", False), ("nakamoto", True)])
def test_testbed_leaves_the_stale_rate_blank_where_it_sees_no_proposals(protocol: str, is_seen: bool) -> None:
    blocks = [BlockRecord(f"0x{height}", height - 1, height, 0, height, 1, 0, 1, canonical=True) for height in range(3)]
    record = RunRecord(protocol, 1, 1, "processes", end=3, honest=[True], blocks=blocks)
    assert ("stale-rate" in measure(["stale-rate"], {}, record)) == is_seen


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_testbed_has_the_parameters_of_its_simulated_run(protocol: str, tmp_path) -> None:
    config = SimConfig(protocol, nodes=4)
    network = LocalNetwork(NetworkPlan(tmp_path, nodes=4, protocol=protocol, parameters=_simulated_parameters(config)))
    record = Simulation(config, record=True).record
    assert with_defaults(protocol, network.genesis.protocol_parameters) == record.conditions.parameters
    assert RunRecord.from_json(json.loads(json.dumps(record.to_json()))).conditions.network == "lan"


@pytest.mark.parametrize("faults", [[], [CRASH]])
def test_testbed_caption_names_shading_only_if_the_processes_had_faults(faults: list[FaultPeriod]) -> None:
    assert ("Shaded" in figures(run(faults=[CRASH]), run(faults=faults))[0].caption) == bool(faults)
