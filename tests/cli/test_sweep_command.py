"""Tests of `raclette sweep`: the parameter grids of the papers, and resuming after an interruption."""

import json
from pathlib import Path

import pytest

from cli.shell import Shell
from raclette.lab.experiments.selfish import revenue
from raclette.lab.sweep import read_rows

SMALL = ("--set", "attacker.blocks=200", "--workers", "0")


@pytest.mark.slow
def test_revenue_against_share_by_gamma_beside_equation_8(shell: Shell, tmp_path: Path) -> None:
    out = tmp_path / "grid"
    words = ("sweep", "selfish-race", "--over", "attacker.share=0.1:0.45:8", "--over", "gamma=0,0.5,1", "--seeds", "1")
    outcome = shell(*words, *SMALL, "--metric", "revenue", "--out", str(out), "--json")
    assert outcome.code == 0, outcome.err
    found = outcome.json
    assert (found["runs"], found["failed"], found["broken"]) == (24, 0, 0)
    rows = read_rows(out / "results.parquet")
    assert len({(row["attacker.share"], row["gamma"]) for row in rows}) == 24
    for row in rows:
        assert row["share"] == pytest.approx(row["attacker.share"])
        assert row["attack.gamma"] == row["gamma"]
        assert row["attack.published.revenue"] == pytest.approx(revenue(row["attacker.share"], row["gamma"]), abs=1e-6)
    table = (out / "figures" / "revenue.csv").read_text()
    assert "formula of Eyal and Sirer, gamma = 0.5" in table
    assert "honest mining" in table
    page = (out / "report.html").read_text()
    assert "Whether the attack pays is undecided, since one seed gives no interval." in page
    assert "By the formula the attack pays from 0.333 on." in page


@pytest.mark.slow
def test_sweep_does_not_repeat_finished_runs(shell: Shell, tmp_path: Path) -> None:
    out = tmp_path / "spends"
    words = ["sweep", "double-spend-race", "--over", "confirmations=1,3", "--seeds", "2", *SMALL, "--out", str(out)]
    words += ["--metric", "success-rate"]
    assert shell(*words, "--json").json["run_before"] == 0
    journal = out / "rows.jsonl"
    kept = journal.read_text().splitlines(keepends=True)
    journal.write_text("".join(kept[:3]) + kept[3][:20])  # killed while the last row was written
    again = shell(*words, "--label", "confirmations=depth (blocks)", "--json").json
    assert ">depth (blocks)</text>" in (out / "figures" / "success-rate.svg").read_text()
    assert (again["runs"], again["run_before"], again["broken"]) == (4, 3, 0)
    assert [json.loads(line) for line in journal.read_text().splitlines()] == [json.loads(line) for line in kept]
    assert "Rosenfeld" in (out / "figures" / "success-rate.csv").read_text()


def test_sweep_refuses_an_invalid_value_before_running(shell: Shell, tmp_path: Path) -> None:
    out = tmp_path / "none"
    said = shell.refusal(2, "sweep", "selfish-race", "--over", "gamma=0,2", "--out", str(out))
    assert "attacker.gamma: 2; accepted is a share from 0 to 1" in said
    assert not out.exists()


@pytest.mark.slow
def test_sweep_needs_beyond_for_a_majority_attacker(shell: Shell, tmp_path: Path) -> None:
    words = ("sweep", "selfish-race", "--over", "attacker.share=0.4,0.55", "--seeds", "1", *SMALL)
    assert "of the hash power: nakamoto tolerates less than half" in shell.refusal(
        2, *words, "--out", str(tmp_path / "a")
    )
    assert shell(*words, "--out", str(tmp_path / "b"), "--beyond", "--json").json["runs"] == 2


@pytest.mark.parametrize(
    ("metric", "hint"),
    [("revenu", 'did you mean "revenue"'), ("messages-per-block", "accepted are"), ("x.y", "accepted")],
)
def test_a_metric_that_no_run_has_is_refused_before_anything_runs(
    shell: Shell, tmp_path: Path, metric: str, hint: str
) -> None:
    out = tmp_path / "none"
    said = shell.refusal(2, "sweep", "selfish-race", *SMALL, "--metric", metric, "--out", str(out))
    assert f"--metric {metric}: no run reports this metric; " in said
    assert hint in said
    assert not out.exists()


@pytest.mark.slow
@pytest.mark.parametrize("where", ["raclette.lab.sweep.scenario.run_seed", "raclette.lab.scenario.run.run_instant"])
def test_sweep_repeats_runs_that_did_not_finish(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, where: str
) -> None:
    """Outside the simulation an exception becomes an error, inside it a violation."""

    def run_out_of_memory(*_: object) -> None:
        raise MemoryError

    monkeypatch.setattr("raclette.lab.report.sweep.write_sweep_report", lambda *_, **__: None)
    words = ("sweep", "selfish-race", "--seeds", "2", *SMALL, "--out", str(tmp_path), "--json")
    with monkeypatch.context() as short:
        short.setattr(where, run_out_of_memory)
        assert shell(*words).code == 1
    second, third = shell(*words), shell(*words)
    assert (second.code, second.json["run_before"], second.json["runs"]) == (0, 0, 2)
    assert (third.code, third.json["run_before"]) == (0, 2)
