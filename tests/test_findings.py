"""Tests of the stored findings: a replay draws nothing, a stale file names its remedy, and a renewal mends it."""

import json
from contextlib import nullcontext
from pathlib import Path

import pytest
from findings import FOLDER, catches, caught_by, drawn, find, load

from raclette.lab.hunt import Replay, trial
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.primitives.errors import ConfigError


def candidates(seeds=range(20)):
    return drawn("pbft", seeds, ["gossip"])


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    current, stale = (replay.to_json() for replay in candidates([14, 3]))
    for name, values in {"current": current, "stale": stale, "unreadable": current | {"format": 0}}.items():
        (tmp_path / name).write_text(json.dumps(values))
    return tmp_path


def multiple_of_seven(replay: Replay) -> None:
    assert replay.schedule.seed in (7, 14)


@pytest.mark.parametrize("name", ["stale", "unreadable", "module/new"])
def test_unusable_finding_names_the_command_that_renews_it(name: str, folder: Path) -> None:
    with pytest.raises((AssertionError, ConfigError, FileNotFoundError), match="`make findings`"):
        find(folder / name, "replay", multiple_of_seven, candidates())
    renewed = find(folder / name, "renew", multiple_of_seven, candidates())
    assert renewed == find(folder / name, "replay", multiple_of_seven, ()) == next(candidates([7]))
    assert '\n "tactic": "gossip",\n' in (folder / name).read_text()


def test_only_a_search_ignores_a_current_finding_and_it_stores_nothing(folder: Path) -> None:
    found = [find(folder / "current", mode, multiple_of_seven, candidates()) for mode in ("search", "renew", "replay")]
    assert [replay.schedule.seed for replay in found] == [7, 14, 14]


@pytest.mark.parametrize("mode", ["search", "renew"])
def test_search_fails_if_none_of_its_seeds_passes(mode: str, folder: Path) -> None:
    with pytest.raises(pytest.fail.Exception, match="none of 5 candidates"):
        find(folder / "stale", mode, multiple_of_seven, candidates(range(5)))
    assert load(folder / "stale").schedule.seed == 3


@pytest.mark.parametrize(
    ("breaches", "message"), [((), "is not caught"), ((Breach("certificates", ""),), "fails without the bug")]
)
def test_checks_reject_schedule_on_which_the_bug_has_no_effect(breaches, message, monkeypatch) -> None:
    monkeypatch.setattr(trial, "run_schedule", lambda *_, **__: Outcome(0, "gossip", breaches))
    with pytest.raises(AssertionError, match=message):
        catches("P1")(next(candidates()))
    with pytest.raises(AssertionError, match=message):
        caught_by(next(candidates()), nullcontext())


def test_every_stored_finding_belongs_to_a_test() -> None:
    """Delete the file of a test that is gone."""
    paths = {path.stem: path for path in FOLDER.parent.rglob("test_*.py")}
    tests = {(file.parent.name, file.stem.partition("-")[0]) for file in FOLDER.glob("*/*.json")}
    assert {(file, test) for file, test in tests if f"def {test}(" not in paths[file].read_text("utf-8")} == set()
