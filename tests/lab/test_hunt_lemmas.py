"""Tests of lemmas: their declaration, their history, and the tools that check them."""

import json
from pathlib import Path

import pytest
from score.bugs import Bug
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.lab.hunt.branches import branches_of
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.trial import run_seed
from raclette.primitives.errors import Misuse
from raclette.protocols.kit import Note, Word, lemma
from raclette.protocols.kit.examples.fast_hotstuff import Vote
from raclette.protocols.kit.lab.lemmas import Lemmas, lemmas_of, recording_lemmas
from raclette.sim.config import SimConfig
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.world import EngineWorld, Violation
from raclette.sim.simulate import Simulation

pytestmark = pytest.mark.slow
VOTES_LATE = ("said.round >= round", "said.round > round")
LATE = "lemma-no-vote-after-timeout"
PROBE = '''from raclette.protocols.kit.examples.fast_hotstuff import *

@lemma(Vote)
def probe(word, history):
    """The probe holds."""
    return {result}

make_engine = FastHotstuff
'''
NETWORKS = (
    *("engines", "forks", "twins", "phases", "rivals", "calm", "steady", "terms", "borders"),
    *("nodes", "node-terms", "operations", "catching-up"),
)


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_example(*edits):
    Bug("own", "fast_hotstuff", edits=edits).write(Path())


def write_probe(result):
    Path("own.py").write_text(PROBE.format(result=result))


def started(**options):
    adapter, ids = find_adapter("own"), [replica_id(number) for number in range(4)]
    world = EngineWorld(adapter.factory(), adapter.parameters({}, ids), ids, checkers=adapter.checkers(), **options)
    world.start()
    return world


def pay(world):
    world.submit(b"payment %d" % len(world.submitted))
    assert world.run_until(lambda: world.have_all(world.alive), 60_000)


def command(line, code):
    done = CliRunner().invoke(app, line.split())
    assert done.exit_code == code, done.output
    return " ".join(done.output.split())


@pytest.mark.parametrize("kinds", [(), (Note,), ("vote",), (pay,)])
def test_lemma_refuses_anything_but_classes_of_words(kinds):
    with pytest.raises(Misuse, match=r"as in @lemma\(Vote\)"):
        lemma(*kinds)


@pytest.mark.parametrize("function", [pay, EngineWorld.crash, lambda word, history: True])
def test_lemma_refuses_function_that_could_not_be_found_or_called(function):
    with pytest.raises(Misuse, match="top level"):
        lemma(Word)(function)


def test_subclass_inherits_and_replaces_lemmas():
    text = PROBE.format(result="True").replace("*", "FastHotstuff, Parameters, Vote, lemma")
    text = text.replace("def probe", "def no_vote_after_timeout")
    Path("own.py").write_text(text + "class Own(FastHotstuff): ...\nmake_engine = Own\n")
    sentences = {one.name: one.sentence for one in lemmas_of("own")}
    assert (len(sentences), sentences[LATE]) == (6, "The probe holds.")


@pytest.mark.parametrize("tactic", NETWORKS)
def test_tactic_reports_the_false_lemma_and_no_true_one(tactic):
    write_probe("word.round < 2")
    broken = (run_seed("own", seed, tactics=[tactic]).checkers for seed in range(1, 10))
    assert next(filter(None, broken)) == ("lemma-probe",)


def test_hunt_shrinks_replays_and_omits_broken_lemma():
    write_example(VOTES_LATE)
    hunt = "hunt own --tactic twins --first 2 --seeds 1 --jobs 1"
    command(f"{hunt} --out found", 1)
    assert json.loads(Path("found/replay.json").read_text())["checkers"] == [LATE]
    shown = command("hunt own --replay found/replay.json", 1)
    for part in (LATE, "A replica does not vote in a round after", "'s Vote(round=", "'s Timeout(round="):
        assert part in shown
    command(f"hunt own --replay found/replay.json --without {LATE}", 0)
    command(f"{hunt} --without lemmas", 0)
    assert LATE in command(f"{hunt} --without no-vote-after-timeout", 2)


def test_written_attack_and_exam_check_lemmas():
    write_probe("False")
    attack = {"format": 1, "tactic": "forks", "schedule": {"nodes": 4, "rounds": 3, "steps": []}}
    Path("attack.json").write_text(json.dumps(attack))
    assert "The probe holds." in command("hunt own --replay attack.json", 1)
    assert "The probe holds." in command(f"exam own --without {LATE}", 1)


def test_simulation_checks_lemmas_only_on_request():
    write_example()
    for names in ((), ("lemmas",)):
        checkers = Simulation(SimConfig(protocol="own", checkers=names)).checkers
        assert any(checker.name == "lemmas" for checker in checkers) == bool(names)


def test_untested_conditions_omit_lemmas_and_defaults():
    write_example()
    names = " ".join(branches_of("own").names)
    assert "has_timed_out" in names
    assert "self.kept(Highest): yes" in names
    assert "skip_is_justified" not in names
    assert "Highest(None, ()): no" not in names


def test_lemmas_of_an_imported_module_count_unless_it_is_another_protocol():
    Path("own_proof.py").write_text(
        PROBE.format(result="True").replace("make_engine = FastHotstuff", "del make_engine")
    )
    Path("own.py").write_text(
        "import own_proof\n"
        "from raclette.protocols.kit import example\n"
        "from raclette.protocols.kit.examples.fast_hotstuff import Parameters, make_engine\n"
    )
    names = [one.name for one in lemmas_of("own")]
    assert "lemma-probe" in names
    assert "lemma-confirm-or-give-up" not in names


def test_lemma_has_not_run_on_a_guessed_word():
    write_probe("False")
    lemmas = Lemmas(lemmas_of("own"))
    history = lemmas.history_of(started()[0])
    with recording_lemmas() as ran:
        assert "lemma-probe" in lemmas.broken_by(Vote(1, bytes(32), bytes(32), 0), history)
    assert not ran


@pytest.mark.parametrize(
    ("result", "message"),
    [
        ("word.view > 0", "6: AttributeError"),
        ("None", "3: it returned None"),
        ("history.words(Vote)", "3: it returned a list"),
        ("not history.words(Timeout, rond=1)", "6: Timeout has no field 'rond'"),
        ("not history.words(Highest)", "6: Highest is not a class of signed words"),
        ("not history.words(type('Vote', (), {}))", "6: Vote is another class than the Vote"),
        ("not history.words(Vote, sender=0)", "6: sender got 0"),
        ("not history.words(Vote, round=range(3))", "6: round got a range"),
        ("not history.extends(word, word.block_hash)", "6: got a Vote"),
    ],
)
def test_mistake_in_lemma_names_its_line(result, message):
    write_probe(result)
    with pytest.raises(Violation, match=f"lemma-probe: mistake in the lemma at own.py:{message}"):
        pay(started())


@pytest.mark.parametrize(
    "result",
    [
        "word not in history.words(Vote)",
        "history.seats_of([word, word]) == 1",
        "history.start.number == 0 and history.extends(word.block_hash, history.start.hash)",
        "(rounds := [one.round for one in history.words(Word, sender=word.sender)]) == sorted(rounds)",
        "not history.words(Word, sender=history.committee.ids[1])",
        "history.could_form_quorum([word], 2) and not history.could_form_quorum([word, word])",
        "history.extends(word.block_hash, word.parent_hash) and not history.extends(word.parent_hash, word.block_hash)",
        "history.round_of(history.header_of(word.block_hash)) == word.round and not history.header_of(bytes(32))",
    ],
)
def test_history_answers_beside_a_lying_leader(result):
    write_probe(result)
    world = started(liars=[1])
    pay(world)
    pay(world)
    assert not world.excuses


def test_history_has_unsent_words_of_a_restarted_replica():
    write_example(VOTES_LATE, ("Timeout(round, high))", "Timeout(round, high), self.me)"))
    world = started()
    world.isolate(0)
    world.submit(b"early", to=[0])
    world.run_for(2_000)
    world[0].disk.sync()
    world.crash(0)
    world.restart(0)
    world.heal()
    assert not world.messages["vote"]
    with pytest.raises(Violation, match="r0's Timeout"):
        pay(world)


@pytest.mark.parametrize("effects", range(8))
def test_crash_within_an_event_breaks_no_lemma(effects):
    write_example()
    world = started()
    # Without the fourth replica, the first certificate needs the vote of the leader, which crashes.
    world.crash(0)
    world[1].dies_after, world[1].on_death = effects, lambda replica: replica.crash(0)
    world.submit(b"first")
    world.run_for(100)
    assert world.crashed_mid_event
    world.settle()
    pay(world)


def test_replica_that_lost_its_words_counts_as_a_liar_within_the_tolerance():
    write_probe("not history.could_form_quorum([], 1)")
    for wiped in ([0], [0, 2]):
        world = started()
        pay(world)
        for place in wiped:
            world[place].crash(wipe=True)
            world.restart(place)
        if len(wiped) == 1:
            with pytest.raises(Violation, match="0 honest and 1 faulty seats"):
                pay(world)
        else:
            pay(world)
            assert any(excuse.startswith("lemmas: not checked") for excuse in world.excuses)
