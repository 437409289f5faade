"""Tests of large simulations: their progress in a terminal, design D's presets, and the cost of greetings."""

from contextlib import contextmanager

import pytest

from raclette.cli.laboratory import run_progress
from raclette.node.sync.download_scheduler import DownloadScheduler

pytestmark = pytest.mark.slow
SMALL = ("tx-rate", "--set", "nodes=5", "--set", "workload.count=10", "--set", "stop.seconds=2")


@pytest.mark.parametrize("words", [SMALL, ("--seconds", "2", "--transactions", "5")])
def test_single_run_shows_virtual_time_and_an_estimate_and_stays_the_same(shell, monkeypatch, words):
    plain, shown = shell("sim", *words, "--json").json["digest"], []
    monkeypatch.setattr(run_progress, "waiting_line", contextmanager(lambda title: iter([shown.append])))
    assert shell("sim", *words, "--json").json["digest"] == plain
    assert any("1.0 s of virtual time" in line and line.endswith(" left") for line in shown)
    assert shown[-1].endswith("the network settles")


@pytest.mark.parametrize(("preset", "share"), [("genic", "100.0%"), ("10_rich_man", "20.0%"), ("unequal", "32.0%")])
def test_sim_takes_a_preset_by_its_name(shell, preset, share):
    done = shell("sim", *SMALL, "--chain", preset)
    assert done.code == 0, done.out
    assert f" {share} " in done.out.replace(" %", "%").partition("Stake and leaders")[2]


def test_greeting_examines_only_its_sender(shell, monkeypatch):
    examined, is_better = [], DownloadScheduler.is_better
    monkeypatch.setattr(DownloadScheduler, "is_better", lambda *given: examined.append(1) or is_better(*given))
    assert shell("sim", "tx-rate", "--chain=unequal", "--set=nodes=30", "--set=workload.count=1", *SMALL[-2:]).code == 0
    assert 30**2 < len(examined) < 30**3 // 2
