"""Tests of the events, names and words in the transcript and the story of a finding."""

import json
import re
from pathlib import Path

import pytest
from score.bugs import KNOWN, UNSEEN, Bug

from raclette.lab.hunt import TACTICS, HuntConfig, hunt, read_replay, run_schedule, write_finding
from raclette.lab.hunt.probes.schedule import FETCH, SUBMIT, TIMER, ProbeSchedule, Step

pytestmark = pytest.mark.slow
BUGS = {bug.name: bug for bug in (*KNOWN, *UNSEEN)}
STORED = Path(__file__).with_name("probe_of_round_unproven.json")
FALSE_LEMMA = '''
from raclette.protocols.kit import lemma
from raclette.protocols.kit.examples.qbft import *


class Own(Qbft):
    name = "own"


@lemma(Prepare)
def never_prepares(prepare, history):
    """No replica prepares."""
    return False


make_engine = Own
'''


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def stored_replay():
    BUGS["round_unproven"].write(Path())
    return read_replay(STORED, "round_unproven")


def test_transcript_has_each_step_of_a_probe_in_order():
    replay = stored_replay()
    write_finding(Path("found"), replay, [])
    logged = re.findall(r" s  r(\d) +(receive|timer|submit) +\w+=(\S+)", Path("found/transcript.txt").read_text())
    assert logged == [(str(step.place), step.action, step.name or step.data) for step in replay.schedule.steps]
    assert {TIMER, SUBMIT} <= {action for _, action, _ in logged}


def test_log_has_a_fetched_block():
    block = next(step.block for step in stored_replay().schedule.steps if step.block)
    schedule = ProbeSchedule("round_unproven", 0, 4, liars=(3,), steps=(Step(0, 0, FETCH, sender=3, block=block),))
    entries = []
    run_schedule(TACTICS["probes"], schedule, sink=entries.append)
    assert [(entry.node, entry.what, entry.detail["height"]) for entry in entries] == [(0, "fetched", 1)]


@pytest.mark.parametrize(
    ("tactic", "prefix"), [("probes", "r"), ("forks", "r"), ("engines", "r"), ("twins", "r"), ("nodes", "n")]
)
def test_finding_has_one_name_for_a_replica(tactic, prefix):
    Path("own.py").write_text(FALSE_LEMMA)
    config = HuntConfig("own", seeds=1, jobs=1, tactics=(tactic,), out=Path("found"), shrink_seconds=0)
    breach = hunt(config).findings[0].breach
    for text in (str(breach), Path("found/transcript.txt").read_text(), Path("found/diagram.svg").read_text()):
        assert set(re.findall(r"\b([nr])\d+\b", text)) == {prefix}
    assert set(breach.to_json()) == {"checker", "detail", "time", "node"}


@pytest.mark.parametrize(("carried", "version"), [(5, 1), (6, 2), (7, 3)])
def test_story_says_which_version_of_a_word_a_message_carries(carried, version):
    def report(prepared_round):
        return {"prepared_round": prepared_round, "prepared_hash": "genesis", "prepares": None}

    def say(phase, fields):
        return {"kind": "say", "round": 2, "phase": phase, "places": [1], "fields": fields}

    proposal = say("proposal", {"header": "child of genesis", "changes": [report(carried)]})
    steps = [say("round-change", report(5)), proposal]
    # The second version is signed before the proposal, or only after one that carries the first.
    steps.insert(2 if version == 1 else 1, say("round-change", report(6)))
    attack = {"format": 1, "tactic": "forks", "schedule": {"rounds": 2, "decides": 9, "liar": 2, "steps": steps}}
    Path("attack.json").write_text(json.dumps(attack))
    Bug("own", "qbft").write(Path())
    story = "\n".join(write_finding(Path("found"), read_replay(Path("attack.json"), "own"), []).story)
    assert re.search(rf"r2 +round-change \w \(version {version}\), prepared_round {carried}", story), story
    assert re.search(rf"r2 +proposal .*, r2's round-change \w of round 2 \(version {version}\)", story), story
