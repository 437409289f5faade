"""Tests of lemmas that judge a final block: which block they get, and what its replica has received."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from score.bugs import FINALITY, Bug
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.engine.events import BlockReceived, Received
from raclette.lab.hunt import run_seed
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.primitives.errors import Misuse
from raclette.primitives.signing import Claim
from raclette.protocols.kit import FinalBlock, Quorum, lemma
from raclette.protocols.kit.examples.fast_hotstuff import Timeout, Vote
from raclette.protocols.kit.finalisation import Settled
from raclette.protocols.kit.lab.final_blocks import ReceivedWords
from raclette.protocols.kit.lab.lemmas import lemmas_of, recording_lemmas
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.world import EngineWorld, Violation

pytestmark = pytest.mark.slow
MANUAL = Path(__file__).parents[2] / "docs/reference/lemmas.md"
CONFIRMED = "lemma-final-block-is-confirmed"
TEMPLATE = """from raclette.protocols.kit.example import *

@lemma(FinalBlock)
def probe(final, history):
    return {result}

make_engine = Example
"""
SUBCLASS = """from raclette.protocols.kit.example import Confirm, Example, Parameters, Quorum, Vote

class Own(Example):
    proof = Quorum[{kind}]

make_engine = Own
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_template(result="True"):
    Path("own.py").write_text(TEMPLATE.format(result=result))


def started(**options):
    adapter, ids = find_adapter("own"), [replica_id(number) for number in range(4)]
    world = EngineWorld(adapter.factory(), adapter.parameters({}, ids), ids, checkers=adapter.checkers(), **options)
    world.start()
    return world


def finalise_without_first_confirmations(world):
    """Make block 1 final only as an ancestor, and keep everything from r0."""

    def drops(sender, receiver, message):
        return receiver.place == 0 or (getattr(message, "kind", "") == "confirm" and message.round == 1)

    world.drops = drops
    world.submit(b"payment", to=[1, 2, 3])
    assert world.run_until(lambda: world[1].height > 0, 60_000)
    assert world[1].height == 2


def test_lemma_refuses_final_block_beside_words():
    with pytest.raises(Misuse, match="FinalBlock alone"):
        lemma(Vote, FinalBlock)


@pytest.mark.parametrize(("kind", "inherits"), [("Confirm", True), ("Vote", False)])
def test_subclass_inherits_commit_rule_only_with_the_same_proof(kind, inherits):
    Path("own.py").write_text(SUBCLASS.format(kind=kind))
    names = [one.name for one in lemmas_of("own")]
    assert (CONFIRMED in names, "lemma-parent-has-quorum" in names) == (inherits, True)


@pytest.mark.parametrize("descendants_max", [0, 256])
def test_lemma_gets_the_decided_block_and_no_ancestor(descendants_max):
    write_template("final.header.number == final.round == 2")
    world = started(liars=[3])  # every quorum needs the liar's word
    for replica in world.instances:
        replica.engine.descendants_max = descendants_max
    with recording_lemmas() as ran:
        finalise_without_first_confirmations(world)
    assert {"lemma-probe", CONFIRMED} <= ran


@pytest.mark.parametrize("by_sync", [True, False])
def test_certificate_of_an_ancestor_is_judged_by_its_descendant(by_sync):
    write_template("final.round == 2 and bool(final.received(Vote)) == (final.replica != history.committee.ids[0])")
    world = started()
    finalise_without_first_confirmations(world)
    late, chain, peer = world[0], world[1].chain, world[1].node_id
    header = chain.canonical(1)
    block, certificate = chain.block(header.hash), chain.certificate(header.hash)
    announced = Received(late.clock, peer, Settled(header, certificate, (), block))
    with recording_lemmas() as ran:
        late.handle(BlockReceived(late.clock, peer, block, certificate) if by_sync else announced)
    assert late.height == 1
    assert {"lemma-probe", CONFIRMED} <= ran


def test_received_words_outlast_a_restart():
    write_template("bool(final.received(Confirm, round=1))")
    world = started()
    for payment in (b"first", b"second"):
        world.submit(payment)
        assert world.run_until(lambda: world.have_all(world.alive), 60_000)
        world[0].disk.sync()
        world.crash(0)
        world.restart(0)
    assert not world.excuses


def test_received_words_include_those_inside_a_quorum_and_not_those_of_a_copy():
    first, second = Claim(b"a", b"vote", b""), Claim(b"b", b"timeout", b"")
    vote, original = Vote(1, bytes(32), bytes(32), 0), ReceivedWords()
    original.add(Quorum(Timeout(2, Quorum(vote, (first,))), (second,)))
    original.copy().add(replace(vote, claim=Claim(b"c", b"vote", b"")))
    assert [(type(word), word.sender) for word in original.of_round(None)] == [(Vote, b"a"), (Timeout, b"b")]


@pytest.mark.parametrize(
    ("result", "message"),
    [
        ("final.has_quorum(final.received(Confirm), 4)", "final block .* equal words of 3 seats, 4 needed"),
        ("final.has_quorum(3 * final.received(Word, sender=final.replica))", "equal words of 1 seats"),
        ("not final.received(Vote, rond=1)", "mistake in the lemma at own.py:5: Vote has no field 'rond'"),
    ],
)
def test_finding_explains_the_answers(result, message):
    write_template(result)
    with pytest.raises(Violation, match=message):
        finalise_without_first_confirmations(started())


@pytest.mark.parametrize("tactic", ["engines", "forks", "probes", "terms", "nodes", "node-terms", "catching-up"])
def test_tactic_judges_final_blocks_also_in_later_terms(tactic):
    write_template("history.start.number == 0" if "terms" in tactic else "False")
    broken = (run_seed("own", seed, tactics=[tactic]).checkers for seed in range(1, 10))
    assert next(filter(None, broken)) == ("lemma-probe",)


@pytest.mark.parametrize("bug", FINALITY, ids=lambda bug: bug.name)
def test_probes_find_a_wrong_commit_rule(bug):
    bug.write(Path())
    failure = next(run for seed in range(20) if (run := run_seed(bug.name, seed, tactics=["probes"])).failed)
    assert failure.checkers[0].startswith("lemma-final-block")
    assert "Broken by" in failure.breaches[0].detail


def test_exam_finds_a_wrong_commit_rule():
    Bug("own", "streamlet", edits=(("FINAL_STREAK = 3", "FINAL_STREAK = 2"),)).write(Path())
    done = CliRunner().invoke(app, ["exam", "own"])
    assert done.exit_code == 1
    assert "A replica finalises a block only between" in " ".join(done.output.split())


@pytest.mark.parametrize(("streak", "broken"), [(3, set()), (2, {"lemma-final-block-begins-three-chain"})])
def test_three_chain_of_the_manual_judges_a_protocol_with_that_rule(streak, broken):
    (shown,) = re.findall(r"```python\n(@lemma.*?)```", MANUAL.read_text("utf-8"), re.DOTALL)
    edits = (
        ("FINAL_STREAK = 3", f"FINAL_STREAK = {streak}"),
        ("    streak: int\n", "    streak: int\n    grandparent: Hash\n"),
        ("header.number, streak)", "header.number, streak, parent.word.parent_hash if parent else bytes(32))"),
        ("return proof.word.parent_hash", "return proof.word.grandparent"),
        ("@lemma(FinalBlock)", shown),
    )
    Bug("own", "streamlet", edits=edits).write(Path())
    assert {name for seed in range(20) for name in run_seed("own", seed, tactics=["forks"]).checkers} == broken
