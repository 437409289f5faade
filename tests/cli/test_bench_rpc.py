"""`raclette bench rpc`: figures of a real `raclette dev`, and of what it is compared with."""

import shutil
import sys

import pytest

from cli.shell import Shell
from raclette.cli.benchmarks import request_rate as rpc_pace

KINDS = ("transfers", "token_transfers", "token_balances")
WORKS = {f"{kind}{how}" for kind in KINDS for how in ("", "_in_batches")}


def test_both_get_the_same_requests_and_are_compared(shell: Shell, tmp_path) -> None:
    """Here the other one is a second `raclette dev`, behind a script, as npm's anvil is."""
    anvil = tmp_path / "anvil"
    anvil.write_text(f'#!/bin/sh\n"{sys.executable}" -m raclette dev "$@"\n')
    anvil.chmod(0o755)
    found = shell("bench", "rpc", "--count", "16", "--anvil", str(anvil), "--json").json
    assert set(found["works"]) == WORKS
    for work in found["works"].values():
        assert work["ratio"] == pytest.approx(work["per_cpu_s"] / work["anvil_per_cpu_s"])
        assert work["per_s"] > 0


def test_without_anvil_it_says_what_to_install(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda _: None)
    monkeypatch.setattr(rpc_pace, "measure", lambda count, anvil: {"transfers": {"per_cpu_s": 1234.5, "per_s": 99.0}})
    outcome = shell("bench", "rpc")
    assert outcome.code == 0
    assert "npm install -g @foundry-rs/anvil" in outcome.err
    assert "1,234" in outcome.out
    assert "no program" in shell.refusal(2, "bench", "rpc", "--anvil", "nothing")
