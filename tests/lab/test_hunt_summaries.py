"""Tests of what a hunt and a replay say about exceptions, unfinished shrinking and unplayed steps."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from score.bugs import KNOWN, UNSEEN, Bug
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.lab.hunt import HuntConfig, read_replay, run_schedule
from raclette.lab.hunt.forks.schedule import Delay, ForkSchedule
from raclette.lab.hunt.hunter import Finding, shrink_and_save
from raclette.lab.hunt.probes.schedule import SUBMIT, TIMER, Step
from raclette.lab.hunt.shrink import drop_unplayed
from raclette.lab.hunt.tactics import TACTICS

pytestmark = pytest.mark.slow
BUGS = {bug.name: bug for bug in (*KNOWN, *UNSEEN)}
STORED = Path(__file__).with_name("probe_of_round_unproven.json")
RAISING = """
from raclette.protocols.kit.examples.qbft import *


class Own(Qbft):
    name = "own"

    def on_final(self, proof):
        if {condition}:
            self.leader(None)
        super().on_final(proof)


make_engine = Own
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def hunt(line, code):
    done = CliRunner().invoke(app, ["hunt", *line.split()], catch_exceptions=False)
    assert done.exit_code == code, done.output
    return json.loads(done.stdout) if "--json" in line else " ".join(done.output.split())


@pytest.mark.parametrize(
    ("tactic", "condition"),
    [("forks", "self.said(RoundChange)"), ("forks", "True"), ("probes", "True"), ("engines", "True")],
)
def test_summary_of_an_exception_has_the_users_line_and_the_story(tactic, condition):
    Path("own.py").write_text(RAISING.format(condition=condition))
    line = f"own --tactic {tactic} --seeds 3 --jobs 1 --shrink 0 --out found"
    finding = hunt(f"{line} --json", 1)["findings"][0]
    where = f"{Path('own.py').resolve()}:10 in on_final"
    assert finding["breach"]["where"] == where
    assert bool(finding["story"]) == (tactic != "engines")
    for told in (hunt(line, 1), hunt("own --replay found/replay.json", 1)):
        assert where in told
        assert " ".join(" ".join(finding["story"]).split()) in told


def test_exception_is_shrunk_in_a_run_with_a_story_although_its_first_seed_has_none():
    Bug("own", "qbft", edits=(("self.keep(Prepared(quorum))", "raise KeyError"),)).write(Path())
    first, *later = hunt("own --first 1 --seeds 3 --jobs 1 --shrink 0 --json", 1)["findings"]
    assert (first["tactic"], first["folder"], first["story"]) == ("engines", "", [])
    assert sum(bool(finding["story"]) for finding in later) == 1


def test_summary_says_whether_shrinking_ran_out_of_time():
    Path("own.py").write_text(RAISING.format(condition="True"))
    line = "own --tactic forks --seeds 1 --jobs 1 --out found --shrink"
    assert not hunt(f"{line} 3600 --json", 1)["findings"][0]["shrink_timed_out"]
    assert hunt(f"{line} 0 --json", 1)["findings"][0]["shrink_timed_out"]
    assert "shrinking ran out of time after 0 s" in hunt(f"{line} 0", 1)
    assert hunt("own --replay found/replay.json --json", 1)["unplayed"] == []


def test_finding_drops_impossible_and_unreached_steps_without_time_to_shrink(monkeypatch):
    BUGS["round_unproven"].write(Path())
    stored = read_replay(STORED, "round_unproven")
    steps = [Step(0, 0, TIMER, "unset"), *stored.schedule.parts, Step(0, 0, SUBMIT, data="00")]
    padded = stored.schedule.with_parts(steps)
    monkeypatch.setitem(TACTICS, "probes", replace(stored.tactic, draw=lambda protocol, seed: padded))
    finding = Finding(5, "probes", run_schedule(stored.tactic, padded).breaches[0], "")
    shrink_and_save(finding, Path("found"), HuntConfig("round_unproven", shrink_seconds=0))
    assert read_replay(Path("found/replay.json"), "round_unproven").schedule == stored.schedule


def test_unplayed_step_stays_if_the_failure_needs_it():
    steps = tuple(Delay(round, "vote", (0,)) for round in range(4))
    schedule = ForkSchedule("own", 0, 4, steps=steps)
    assert drop_unplayed(schedule, [False, False, True, False], lambda one: steps[1] in one.parts).parts == steps[1:3]


@pytest.mark.parametrize(("place", "verdict"), [(0, "was played"), (25, "was not played")])
def test_replay_says_whether_its_last_step_was_played(place, verdict):
    Bug("round_unproven", "qbft").write(Path())
    replay = json.loads(STORED.read_text())
    replay["schedule"]["steps"].insert(place, {"time": 0, "place": 0, "action": "timer", "name": "unset"})
    Path("replay.json").write_text(json.dumps(replay))
    told = hunt("round_unproven --replay replay.json", 0)
    assert f"not played in full (25 of 26 steps; its last step {verdict}" in told
    assert "no longer fits" not in told
    assert hunt("round_unproven --replay replay.json --json", 0)["last_step_played"] is (place == 0)


def test_replay_no_longer_fits_after_a_message_gains_a_field():
    gains = ('prepared this block."""\n', 'prepared this block."""\n\n    extra: int')
    fills = ("Commit(prepares.word.round, ", "Commit(prepares.word.round, 0, ")
    Bug("round_unproven", "qbft", edits=(*BUGS["round_unproven"].edits, gains, fills)).write(Path())
    Path("replay.json").write_bytes(STORED.read_bytes())
    assert "the replay no longer fits the protocol" in hunt("round_unproven --replay replay.json", 0)
    commits = STORED.read_text().count('"commit"')
    assert hunt("round_unproven --replay replay.json --json", 0)["undecodable"] == commits
