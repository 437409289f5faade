"""Tests of the committees in the records, tables and figures of simulated runs."""

import json
from collections import Counter
from itertools import pairwise

import pytest

from raclette.lab.report.committees import committee_tables
from raclette.lab.report.run import Run, main_figures
from raclette.lab.scenario import open_scenario, read_scenario, verdict
from raclette.lab.scenario.resolve import resolve
from raclette.lab.scenario.run import run_seed
from raclette.protocols.hybrid import report
from raclette.sim.record import RunRecord

pytestmark = pytest.mark.slow


def run(name, changes, figure):
    scenario = read_scenario(open_scenario(name), changes)
    outcome = run_seed(scenario, 1, record=True)
    assert outcome.agreed, outcome.violations
    assert figure in [one.name for one in main_figures(Run(outcome.report, outcome.record))]
    stored = json.loads(json.dumps(outcome.record.to_json()))
    assert RunRecord.from_json(stored) == outcome.record
    del stored["holders"], stored["days"]  # as an earlier release wrote it
    assert figure not in [one.name for one in main_figures(Run(outcome.report, RunRecord.from_json(stored)))]
    return scenario, outcome.record, verdict(name, scenario, [outcome])


def test_tx_rate_compares_stake_with_blocks_led():
    scenario, record, found = run("tx-rate", {"nodes": 10, "workload.count": 60, "stop.seconds": 4}, "stake")
    stakes, holders = resolve(scenario, 1).stake[:10], found["holders"]
    assert [one["stake"] for one in holders] == pytest.approx([stake / sum(stakes) for stake in stakes])
    made = Counter(block.miner for block in record.blocks[1:] if block.final)
    assert [one["made"] for one in holders] == [made[node] for node in range(10)]
    (table,) = committee_tables(found, 1)
    assert (table.rows[0][0], table.rows[-1][0]) == (f"node {stakes.index(max(stakes))}", "3 others")
    assert sum(int(row[table.head.index("blocks led")]) for row in table.rows) == made.total()


def test_hybrid_rotation_lists_more_committees_than_a_node_reports(monkeypatch):
    monkeypatch.setattr(report, "DAYS_MAX", 3)
    _, _, found = run("hybrid-rotation", {"workload.count": 40, "workload.rate": 1}, "committees")
    days = found["committees"]
    assert [day["day"] for day in days[:4]] == [1, 2, 3, 4]
    assert {sum(day["seats"]) for day in days[1:]} == {6}
    assert all(one["ordered"][1] + 1 == other["ordered"][0] for one, other in pairwise(days) if other["ordered"])
    (table,) = committee_tables(found, 1)
    assert [(row[1], row[-1]) for row in table.rows[:2]] == [("genesis", "handed over"), ("1-6", "handed over")]
