"""Seeded walks through the pages' real scripts on a faulty network; `walks/invariants.mjs` says what must hold."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from further_seeds import further
from planted_page_bugs import BUGS, JOINING_RACES, RELEASE_SEEDS
from required_programs import report_missing
from walk_world import world_of

from raclette.webapp import batched_sender
from raclette.webapp.site import STATIC

pytestmark = [pytest.mark.live, pytest.mark.slow]
WALK = ("node", "--experimental-vm-modules", "--no-warnings", Path(__file__).parent / "walks/main.mjs")
SEEDS = [
    0,
    *(pytest.param(seed, marks=pytest.mark.long) for seed in RELEASE_SEEDS[1:]),
    *further(*range(len(RELEASE_SEEDS), 34)),
]


@pytest.fixture
def walk(tmp_path, monkeypatch):
    """Return a function that plays a walk, prints its steps, and returns the broken invariant or an empty text."""
    if not shutil.which("node") or int(subprocess.check_output(["node", "--version"])[1:].split(b".")[0]) < 26:
        report_missing("Node.js 26")
    monkeypatch.setattr(batched_sender, "INTERVAL_S", 0)

    def play(role, seed, edits=()):
        with world_of(role) as plan:
            (tmp_path / "plan.json").write_text(json.dumps(plan | {"seed": seed, "edits": edits}))
            ended = subprocess.run(
                [*WALK, tmp_path / "plan.json"], timeout=240, stdout=subprocess.PIPE, encoding="utf-8"
            )
        print(f"{role}, seed {seed}:\n{ended.stdout}")
        broken = ended.stdout.partition("\nBroken: ")[2]
        assert ended.returncode == (1 if broken else 0)
        return broken

    return play


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("role", ["voter", "organiser", "trustee", "newcomer", "member", "administrator"])
def test_pages_say_what_the_chain_has(role, seed, walk):
    assert not walk(role, seed)


@pytest.mark.parametrize("seed", JOINING_RACES)
def test_two_tabs_that_join_at_once_sign_one_joining(seed, walk):
    assert not walk("newcomer", seed)


def test_planted_bugs_fit_the_scripts():
    for bug in BUGS.values():
        for edit in bug.edits:
            assert (STATIC / edit.script).read_text("utf-8").count(edit.old) == 1, edit


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_walks_of_a_release_find_planted_bug(bug, walk):
    assert any(bug.verdict in walk(bug.role, seed, bug.edits) for seed in bug.seeds)
