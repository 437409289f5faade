"""Tests of the tactic `forks`, of the kit's examples, and of what the tools say about a custom protocol."""

import json
from pathlib import Path

import pytest
from score.bugs import EXAMPLES, KNOWN, Bug
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.lab.hunt.forks.schedule import DECISION, Delay, ForkSchedule, Propose, Restart
from raclette.lab.hunt.tactics import TACTICS
from raclette.primitives.errors import ConfigError
from raclette.sim.harness.checker import omitting

pytestmark = pytest.mark.slow
FORKS = TACTICS["forks"]
# Bugs that need hundreds of seeds; `make score` hunts them, and test_hunt_attacks.py plays their stored attacks.
RARE = ("any_report",)


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def command(line, code=0):
    done = CliRunner().invoke(app, line.split())
    assert done.exit_code == code, done.output
    return " ".join(done.output.split())


@pytest.mark.parametrize("bug", [bug for bug in KNOWN if bug.name not in RARE], ids=lambda bug: bug.name)
def test_a_schedule_that_breaks_a_planted_bug_leaves_the_example_whole(bug):
    bug.write(Path())
    Bug("correct", bug.example).write(Path())
    checker = "liveness" if bug.name == "lock_kept" else "agreement"
    with omitting(["lemmas"]):  # a broken lemma would end the run before the fork
        seed = next(seed for seed in range(1000) if checker in FORKS.run(FORKS.draw(bug.name, seed)).checkers)
    assert FORKS.run(FORKS.draw("correct", seed)).breaches == ()


@pytest.mark.parametrize("example", [name for name in EXAMPLES if name != "minimmit"])  # see test_minimmit.py
def test_each_example_is_short_and_passes_the_exam(example):
    command(f"new protocol copied --like {example.replace('_', '-')}")
    assert len(Path("copied.py").read_text().partition("# The steps of the safety proof")[0].splitlines()) < 250
    assert '"copied"' in Path("test_copied.py").read_text()
    assert "does not show safety" in command("exam copied")


def test_the_skeleton_of_the_course_fails_with_its_run():
    command("new protocol mint --like lock-exercise")
    assert "lemma-lock-holds" in command("hunt mint --tactic forks --seeds 1 --jobs 1 --shrink 0", 1)
    told = command("hunt mint --tactic forks --seeds 1 --without lemmas --jobs 1 --out found", 1)
    assert told.count("is FINAL at height") >= 2
    assert "Round by round" in Path("found/transcript.txt").read_text()
    assert Path("found/diagram.svg").exists()
    assert "agreement" in command("hunt mint --replay found/replay.json --page run.html", 1)
    assert "--tactic forks --first" in command("exam mint --without lemmas", 1)


def test_a_pass_names_tactics_and_rare_situations():
    Bug("correct", "tendermint").write(Path())
    told = command("hunt correct --tactic forks --seeds 5 --jobs 1")
    assert "runs of each tactic: forks 5" in told
    assert "for two blocks at one height" in told


def test_a_failed_check_has_a_transcript():
    Bug("undecided", "tendermint", edits=(("self.finalize(word.block_hash, quorum)", "pass"),)).write(Path())
    assert "transcript: exam-undecided.txt" in command("exam undecided", 1)
    assert "Received prevote round=1" in Path("exam-undecided.txt").read_text()


def test_a_smaller_quorum_is_refused_in_words():
    smaller = "Latest(quorum, latest.decision", "Latest(Quorum(word, quorum.votes[:2]), latest.decision"
    Bug("smaller", "tendermint", edits=(smaller,)).write(Path())
    assert "the kit has one quorum size, here 3" in command("sim --protocol smaller --transactions 2", 2)


def test_a_replay_file_is_read_back_or_refused():
    Bug("correct", "tendermint").write(Path())
    steps = Delay(1, "prevote", (0, 1), 3), Restart(DECISION, "", (1,)), Propose(2, 7, (0,))
    schedule = ForkSchedule("correct", 1, 5, liar=2, steps=steps)
    text = json.dumps(schedule.to_json())
    assert FORKS.read("correct", json.loads(text), "schedule") == schedule
    with pytest.raises(ConfigError, match=r"steps\.0\.phase: 'prevot' is unknown"):
        FORKS.read("correct", json.loads(text.replace("prevote", "prevot")), "schedule")


def test_a_pass_names_a_guard_that_never_refused():
    guard = (
        "is_next and self.may_prevote(block_hash, 0)",
        "round != 987654 and is_next and self.may_prevote(block_hash, 0)",
    )
    Bug("guarded", "tendermint", edits=(guard,)).write(Path())
    line = Path("guarded.py").read_text().partition("987654")[0].count("\n") + 1
    told = command("hunt guarded --tactic forks --seeds 3 --jobs 1")
    assert f"guarded.py:{line}: never false: round != 987654" in told
    assert "never true: round != 987654" not in told
