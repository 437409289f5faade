"""Seeded walks through the pages' real scripts on a faulty network; `walks/invariants.mjs` says what must hold."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from further_seeds import further
from required_programs import report_missing
from walk_world import world_of

from raclette.webapp import batched_sender

pytestmark = [pytest.mark.live, pytest.mark.slow]
WALK = ("node", "--experimental-vm-modules", "--no-warnings", Path(__file__).parent / "walks/main.mjs")


@pytest.mark.parametrize("seed", [0, *further(*range(1, 34))])
@pytest.mark.parametrize("role", ["voter", "organiser", "trustee", "newcomer", "member", "administrator"])
def test_pages_say_what_the_chain_has(role, seed, tmp_path, monkeypatch):
    if not shutil.which("node") or int(subprocess.check_output(["node", "--version"])[1:].split(b".")[0]) < 20:
        report_missing("Node.js 20")
    monkeypatch.setattr(batched_sender, "INTERVAL_S", 0)
    with world_of(role) as plan:
        (tmp_path / "plan.json").write_text(json.dumps(plan | {"seed": seed}))
        walk = subprocess.run([*WALK, tmp_path / "plan.json"], timeout=240)
    assert walk.returncode == 0, "the walk's steps are in its output"


def test_two_tabs_that_join_at_once_sign_one_joining(tmp_path, monkeypatch):
    test_pages_say_what_the_chain_has("newcomer", 28, tmp_path, monkeypatch)
