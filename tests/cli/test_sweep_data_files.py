"""Tests that rows belong to the version of the data files that made them."""

import json
from pathlib import Path

import pytest

from cli.shell import Shell
from raclette import run_scenario
from raclette.cli.laboratory.grid import read_grid
from raclette.lab import tables
from raclette.lab.scenario import Scenario
from raclette.lab.scenario.named_files import named_files

pytestmark = pytest.mark.slow

SCENARIO = 'nodes = 4\n[topology]\nkind = "file"\nfile = "links.txt"\n[workload]\ncount = 1\n[stop]\nseconds = 2\n'
RING = "0 1\n1 2\n2 3\n3 0\n"
MESH = RING + "0 2\n1 3\n"
SWEEP = ("sweep", "mine.toml", "--seeds", "2", "--workers", "0", "--json")
LINKS, JOURNAL, PLAN = Path("links.txt"), Path("sweep-mine/rows.jsonl"), Path("sweep-mine/sweep.json")


@pytest.fixture(autouse=True)
def _study(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("raclette.lab.report.sweep.write_sweep_report", lambda *_, **__: None)
    Path("mine.toml").write_text(SCENARIO)
    LINKS.write_text(MESH)


def test_named_files_finds_every_kind_and_no_bundled_contract() -> None:
    files = {Path(name).resolve() for name in ("ping.csv", "links.txt", "best.json", "liar.json", "built.json")}
    for file in files:
        file.touch()
    raw = {
        "network": {"latencies": "ping.csv"},
        "topology": {"file": "links.txt"},
        "attacker": {"policy": "best.json"},
        "liars": [{"kind": "policy", "file": "liar.json"}],
    }
    contracts = {"own": {"code": "built.json:src/a.sol:Own"}, "bundled": {"code": "token"}}
    scenario = Scenario.model_validate({"ledger": "evm", "workload": {"contracts": contracts}})
    assert named_files(raw, scenario, Path()) == files


def test_plan_notices_an_edit_of_a_file_on_an_axis() -> None:
    Path("other.txt").write_text(MESH)
    plan = read_grid("mine.toml", ["topology.file=links.txt,other.txt"], [], [1], beyond=False).plan
    Path("other.txt").write_text(RING)
    assert plan.code.difference() == f"{Path('other.txt').resolve()} has changed"


def test_sweep_refuses_its_folder_until_the_file_is_restored(shell: Shell) -> None:
    assert shell(*SWEEP).code == 0
    stored_by_0_20 = {"files": {str(LINKS.resolve()): "21023898c95af3df"}}
    PLAN.write_text(json.dumps(json.loads(PLAN.read_text()) | stored_by_0_20))
    LINKS.write_text(RING)
    assert "links.txt has changed since its runs were made" in shell.refusal(2, *SWEEP)
    LINKS.write_text(MESH)
    assert shell(*SWEEP).json["run_before"] == 2


def test_sweep_resumes_a_folder_without_hashes_of_data_and_warns(shell: Shell) -> None:
    shell(*SWEEP)
    plan = json.loads(PLAN.read_text())
    PLAN.write_text(json.dumps({key: plan[key] for key in ("plan", "command", "cells", "software")}))
    JOURNAL.write_text(JOURNAL.read_text().splitlines(keepends=True)[0])
    resumed = shell(*SWEEP)
    assert (resumed.code, resumed.json["runs"], resumed.json["run_before"]) == (0, 2, 1)
    assert "no hash of links.txt" in resumed.err


def test_row_draws_no_figures_from_an_edited_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tables, "RECORDS_MAX", 0)
    [row] = run_scenario("mine.toml")
    LINKS.write_text(RING)
    html = row._repr_html_()
    assert "links.txt has changed" in html
    assert "<figure>" not in html
