"""Tests that runs, sweeps and notebooks name the settings that had no effect, and only those."""

from pathlib import Path

import pytest

import raclette
from cli.shell import Shell
from raclette.lab.sweep.results import read_rows

pytestmark = pytest.mark.slow

SMALL = 'title = "Four nodes"\n[workload]\ncount = 10\n[stop]\nseconds = 1\n'


@pytest.fixture(autouse=True)
def _study(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("small.toml").write_text(SMALL)


def sweep(shell: Shell, tables: str, over: str) -> str:
    """Sweep the small scenario with further tables; return the terminal's notes, which the report must have too."""
    Path("small.toml").write_text(SMALL + tables)
    options = ("--seeds", "1", "--workers", "0", "--metric", "transactions", "--out", "out")
    done = shell("sweep", "small.toml", "--over", over, *options)
    assert done.code == 0, done.err
    assert all(note in Path("out/report.html").read_text() for note in done.err.splitlines())
    return done.err


@pytest.mark.parametrize("ledger", ["bank", "tame"])
def test_mischief_is_noted_if_no_attack_was_submitted(shell: Shell, ledger: str) -> None:
    Path("tame.py").write_text("from raclette.ledgers.bank import make_ledger, sample_transactions, traits\n")
    done = shell("sim", "small.toml", "--set", f"ledger={ledger}", "--set", "workload.mischief=5", "--log", "log")
    is_idle = Path("log").read_text().count(" submit ") == 10
    assert ("workload.mischief had no effect" in done.out) == is_idle == (ledger == "tame")


def test_sweep_notes_the_size_at_which_no_committee_was_elected(shell: Shell) -> None:
    tables = '[protocol]\nname = "hybrid"\nblock_interval_s = 1\nstable_depth = 2\n'
    said = sweep(shell, tables, "protocol.committee_size,stop.seconds=4:20,128:20")
    assert [row["elections"] > 0 for row in read_rows(Path("out/results.parquet"))] == [True, False]
    assert said.startswith("No committee was elected")
    assert "1 of 2 runs, first protocol.committee_size=128" in said


def test_sweep_notes_the_rate_at_which_the_load_is_too_short(shell: Shell) -> None:
    said = sweep(shell, '[network]\nmodel = "wan"\n', "workload.rate=5,1000")
    rows = read_rows(Path("out/results.parquet"))
    assert [row["throughput"] < row["workload.rate"] / 2 for row in rows] == [False, True]
    assert said.startswith("The load was too short")
    assert "1 of 2 runs, first workload.rate=1000" in said


def test_sweep_notes_a_share_that_selects_no_node(shell: Shell) -> None:
    said = sweep(shell, '[[liars]]\nkind = "silent"\n', "liars[0].nodes=10%,25%")
    assert "selected no node. This concerns 1 of 2 runs, first liars[0].nodes=10%" in said


def test_notebook_notes_that_malicious_makes_no_liar() -> None:
    senate = {"protocol.name": "senate", "metrics": ["transactions"]}
    table = raclette.run_sweep("small.toml", {"protocol.malicious": [0, 1]}, 1, senate, jobs=1, progress=False)
    page = table._repr_html_()
    assert "makes no node misbehave" in page
    assert "Four nodes (changed: protocol.name=senate, metrics)" in page


def test_title_names_the_changed_settings(shell: Shell) -> None:
    assert shell("sim", "small.toml", "--set", "nodes=2").out.startswith("Four nodes (changed: nodes=2)\n")
    assert shell("sim", "small.toml", "--seed", "2").out.startswith("Four nodes\n")


@pytest.mark.parametrize(("name", "checker"), [("evm-robbed-vault", "outcomes"), ("evm-front-running", "fair-order")])
def test_checker_is_accepted_where_the_scenario_brings_it(shell: Shell, name: str, checker: str) -> None:
    chosen = ("--set", f'checkers=["{checker}"]')
    assert shell("scenarios", "check", name, *chosen).code == 0
    assert "does not apply here" in shell.refusal(2, "scenarios", "check", "small.toml", *chosen)
