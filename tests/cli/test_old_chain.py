"""Tests of what the commands say about a long history: the progress of `join`, and the rows of `lab bench join`."""

import asyncio
from types import SimpleNamespace

import pytest
from rich.progress import Progress

from raclette.cli.benchmarks import joining
from raclette.cli.nodes import join
from raclette.ledgers.evm.block_hashes import HISTORY_CODE
from raclette.node.view import SyncProgress


def test_join_shows_the_remaining_time_while_the_chain_grows(monkeypatch):
    lines = []
    states = [*(SyncProgress(0, 2_000 * step, 305_997 + step) for step in (1, 2, 3)), None, SyncProgress(0, 1, 9)]
    monkeypatch.setattr(join, "PROGRESS_S", 0)
    monkeypatch.setattr(join, "_say", lines.append)
    monkeypatch.setattr(join, "progress_bar", lambda wanted: Progress(get_time=lambda: 2 * len(lines), disable=True))
    view = SimpleNamespace(syncing=lambda: states.pop(0), head=SimpleNamespace(number=306_000))
    with pytest.raises(IndexError, match="empty list"):
        asyncio.run(join._show_progress(view))
    assert lines[2:] == [
        "Fetched 6,000 of 306,000 blocks; about 5 min left.",
        "The node has caught up with its peers, at block 306,000.",
        "Fetched 1 of 9 blocks.",
    ]


@pytest.mark.slow
@pytest.mark.live
def test_bench_fetches_checks_and_restores_the_chain_of_a_new_evm_network(tmp_path):
    joining._build(tmp_path / "old", 720, 2, "evm", 100)  # one hour
    assert HISTORY_CODE in (tmp_path / "old" / "genesis.json").read_text()
    rows = joining._measure_old(tmp_path / "old", tmp_path, 720)
    assert rows.keys() == {name for name in joining._NAMES if name.startswith(("old", "year"))}
    assert rows["year_restore_min"] == pytest.approx(rows["old_restore_s"] * 24 * 365 / 60)
    assert rows["year_database_gb"] == pytest.approx(rows["old_database_mb"] * 24 * 365 / 1000)
