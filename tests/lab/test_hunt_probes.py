"""Tests of the tactic `probes`: its turns, its search, and the replay that alone may report a finding."""

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from score.bugs import EXAMPLES, KNOWN, UNSEEN, Bug

from raclette.lab.hunt import HuntConfig, hunt, read_replay, run_schedule, run_seed, tactic_of
from raclette.lab.hunt.probes.network import Network
from raclette.lab.hunt.probes.schedule import RECEIVE, TIMER, ProbeSchedule, Step
from raclette.lab.hunt.tactics import TACTICS
from raclette.primitives.errors import ConfigError
from raclette.protocols.kit.lab.lemmas import lemmas_of

PROBES = TACTICS["probes"]
BUGS = {bug.name: bug for bug in (*KNOWN, *UNSEEN)}
# Never regenerate this file: it stands for the findings that users have kept.
STORED = Path(__file__).with_name("probe_of_round_unproven.json")


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(example="qbft", *edits):
    Bug("own", example, edits=edits).write(Path())


def plant(name):
    write(BUGS[name].example, *BUGS[name].edits)


def first_failure():
    return next(run for seed in range(20) if (run := run_seed("own", seed, tactics=["probes"])).failed)


def after_proposal():
    """Return a network in which r1 has proposed, and its envelope to r0."""
    write()
    network = Network(ProbeSchedule("own", 0, 4), lemmas_of("own"))
    network.give(1, b"payment")
    return network, next(envelope for envelope in network.outbox if envelope.message.kind == "proposal")


def forwarded_by_liar():
    """Return a schedule of two steps: r1 gets a payment, and the liar r3 passes its proposal to r0."""
    network, envelope = after_proposal()
    network.corrupt([3])
    network.give(0, envelope.message, 3)
    return network.recorded()


def refusals(schedule, *steps):
    return [line.partition(": ")[2] for line in PROBES.run(schedule.with_parts(steps)).unplayed]


def test_probes_get_turns_unless_lemmas_are_left_out():
    write()
    with_lemmas, without = ({tactic_of("own", seed, (), left).name for seed in range(300)} for left in ((), ["lemmas"]))
    assert with_lemmas ^ without == with_lemmas - without == {"probes"}


def test_built_in_protocol_refuses_probes():
    with pytest.raises(ConfigError, match="does not apply to simplex"):
        tactic_of("simplex", 0, ["probes"])


def test_branch_leaves_its_origin_unchanged():
    network, envelope = after_proposal()
    before, first, second = network.recorded(), network.branch(), network.branch()
    first.corrupt([3])
    first.give(*envelope)
    second.give(*envelope)
    assert first.outbox == second.outbox != []
    assert network.recorded() == before
    assert first.outbox[0].message not in network.lemmas.history_of(network[0])


def test_liars_stay_within_the_tolerance():
    network, _ = after_proposal()
    network.corrupt([2, 3])
    assert network.liars == {2}


def test_liar_forwards_only_signatures_that_were_sent():
    schedule = forwarded_by_liar()
    assert refusals(schedule, *schedule.steps) == []
    assert refusals(schedule, schedule.steps[1]) == ["it holds an honest signature that was never sent"]


def test_honest_replica_delivers_only_what_it_sent():
    schedule = forwarded_by_liar()
    payment, proposal = schedule.steps
    assert refusals(schedule, payment, replace(proposal, sender=2)) == ["the sender is honest and has not sent it"]


def test_replay_verifies_signatures():
    schedule = forwarded_by_liar()
    payment, proposal = schedule.steps
    assert refusals(schedule, payment, replace(proposal, data=proposal.data[:-8] + "12345678")) == [
        "a signature is invalid"
    ]


def test_replay_fires_only_timers_that_are_set():
    assert refusals(forwarded_by_liar(), Step(0, 0, TIMER, "patience")) == ["the timer is not set"]


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"liars": (2, 3)}, "at most 1 of the seats"),
        ({"liars": (4,)}, "replica numbers below 4"),
        ({"steps": (Step(0, 3, TIMER),)}, "only `sender` may be a liar"),
        ({"steps": (Step(0, 0, "wait"),)}, "'wait' is unknown"),
        ({"steps": (Step(0, 0, RECEIVE, data="xy"),)}, "hexadecimal"),
    ],
)
def test_edited_schedule_is_refused(change, error):
    values = replace(forwarded_by_liar(), **change).to_json()
    with pytest.raises(ConfigError, match=error):
        PROBES.read("own", values, "schedule")


@pytest.mark.slow
@pytest.mark.parametrize("example", EXAMPLES)
def test_correct_example_passes_and_its_walk_is_possible(example):
    write(example)
    outcome = run_seed("own", 0, tactics=["probes"])
    assert (outcome.breaches, outcome.unplayed) == ((), ())
    assert outcome.happened["probes"] > 100
    assert outcome.excused == ("liveness: not asked in a run of probes",)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["lock_forgotten", "other_block", "round_unproven", "unequal_words"])
def test_probes_find_a_missing_guard(name):
    plant(name)
    assert first_failure().checkers[0].startswith("lemma-")


@pytest.mark.slow
def test_exception_of_a_probed_replica_is_a_finding():
    write("qbft", ("if again and again.block_hash", "if again and again.changes[0] and again.block_hash"))
    assert first_failure().breaches[0].detail == "IndexError: tuple index out of range"


@pytest.mark.slow
def test_replica_that_cannot_be_copied_is_named_as_a_gap():
    write("qbft", ("self.patience = ", "self.view_of_bytes = memoryview(b'')\n        self.patience = "))
    outcome = run_seed("own", 0, tactics=["probes"])
    assert not outcome.failed
    assert any("cannot be copied" in reason for reason in outcome.excused)


@pytest.mark.slow
def test_violation_that_only_copies_show_is_counted_as_unconfirmed():
    remembers = "self.patience = ", "self.address = id(self)\n        self.patience = "
    raises = "if again and again.block_hash", "assert self.address == id(self)\n        if again and again.block_hash"
    write("qbft", remembers, raises)
    schedule = PROBES.draw("own", 0)
    outcome = PROBES.run(schedule)
    assert not outcome.failed
    assert outcome.happened["unconfirmed-violations"] > 1
    assert any("did not confirm" in reason for reason in outcome.excused)
    assert "unconfirmed" not in schedule.to_json()


@pytest.mark.slow
def test_error_while_forging_is_a_gap_and_no_finding():
    field = "    prepared_hash: Hash\n"
    write("qbft", (field, f"{field}    def __post_init__(self):\n        assert self.prepared_round < self.round\n"))
    outcome = run_seed("own", 0, tactics=["probes"])
    assert not outcome.failed
    assert any("the search raised AssertionError" in reason for reason in outcome.excused)


@pytest.mark.slow
def test_finding_is_shrunk_and_its_file_fails_again():
    plant("other_parent")
    failure = first_failure()
    hunt(HuntConfig("own", seeds=1, first=failure.seed, jobs=1, tactics=("probes",), out=Path("found")))
    assert {path.name for path in Path("found").iterdir()} == {"replay.json", "transcript.txt", "diagram.svg"}
    schedule = read_replay(Path("found/replay.json"), "own").schedule
    assert len(schedule.steps) < len(PROBES.draw("own", failure.seed).steps)
    assert run_schedule(PROBES, schedule).checkers == failure.checkers


@pytest.mark.slow
def test_seed_gives_the_same_schedule_in_another_process():
    write()
    command = [sys.executable, "-m", "raclette", "hunt", "own", "--replay", "2", "--json"]
    done = subprocess.run(command, env=os.environ | {"PYTHONHASHSEED": "77"}, capture_output=True, check=True)
    assert json.loads(done.stdout)["schedule"] == PROBES.draw("own", 2).to_json()


def play_stored(*edits):
    Bug("round_unproven", "qbft", edits=edits).write(Path())
    replay = read_replay(STORED, "round_unproven")
    return run_schedule(replay.tactic, replay.schedule, sink=[].append)


def test_stored_file_still_breaks_its_lemma():
    outcome = play_stored(*BUGS["round_unproven"].edits)
    assert (outcome.checkers, outcome.unplayed) == (("lemma-prepare-is-justified",), ())


def test_stored_file_passes_without_the_bug():
    outcome = play_stored()
    assert (outcome.breaches, outcome.unplayed) == ((), ())


def test_story_shows_a_false_word_inside_a_proposal():
    lie = "round 3 r3 round-change A, prepared_round 2, with the quorum of prepare A of round 1"
    assert lie.split() in [line.split() for line in play_stored().story]


@pytest.mark.slow
def test_probes_find_replicas_counted_instead_of_seats():
    heads = "3 * len({one.sender for one in changes}) > 2 * self.committee.size"
    write("qbft", ("self.seats_of(changes) >= self.committee.quorum", heads))
    assert first_failure().checkers == ("lemma-prepare-is-justified",)
