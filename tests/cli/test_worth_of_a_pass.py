"""Tests that a passed exam or hunt says what it has not checked."""

import importlib
import json
from functools import partial
from pathlib import Path

import pytest
from score.bugs import Bug

from raclette.exams.engine.kit import questions
from raclette.exams.engine.rules import check_certificates
from raclette.exams.protocols import world_of
from raclette.lab.hunt.branches import Branches, branches_of
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.question import Skipped

pytestmark = pytest.mark.slow
GUARDS = """
SIZE_MAX = 9

def first(items):
    if len(items) > SIZE_MAX:
        return None
    items = items * 10
    if len(items) > SIZE_MAX:
        items = items[:1]
    return isinstance(items, list) and list(items)
"""
VARIANT = """
from raclette.protocols.kit.example import *

@message
class Unsaid(Word): ...

class Own(Example):
    messages = (*Example.messages, Unsaid)

@lemma(Unsaid)
def idle(word, history):
    return False

make_engine = Own
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_untested_guards_include_limits_calls_and_twins_of_tested_ones(tmp_path, monkeypatch):
    Path("own_guards.py").write_text(GUARDS)
    monkeypatch.syspath_prepend(tmp_path)
    branches = Branches([module := importlib.import_module("own_guards")], is_own=True)
    with branches.watched():
        assert (module.first([7]), module.first([])) == ([7], [])
    assert [str(one) for one in branches.all if one.name not in branches.passed] == [
        "own_guards.py:5: never true: len(items) > SIZE_MAX",
        "own_guards.py:10: never false: isinstance(items, list)",
    ]


def test_hunt_names_its_lemmas_or_says_that_most_bugs_survive(shell):
    Bug("own", "fast_hotstuff", edits=()).write(Path())
    hunt = partial(shell, "hunt", "own", "--tactic=forks", "--seeds=2", "--jobs=1")
    assert "lemma-no-vote-after-timeout" in hunt().out.partition("lemmas that never ran:")[0]
    assert "most bugs can survive" in hunt("--without=lemmas").out


@pytest.mark.parametrize("options", [("--seeds=2", "--jobs=1"), ("--replay=1",)])
def test_hunt_names_the_lemma_that_never_ran(shell, options):
    Path("own.py").write_text(VARIANT)
    found = json.loads(shell("hunt", "own", "--tactic=forks", "--json", *options).out)
    assert found["lemmas_never_run"] == ["lemma-idle"]


def test_exam_names_the_lemma_that_never_ran(shell):
    Path("own.py").write_text(VARIANT)
    checked, _, skipped = shell("exam", "own").out.partition("lemmas that never ran:")
    assert "lemma-parent-has-quorum" in checked
    assert ("lemma-idle" in checked, "lemma-idle" in skipped) == (False, True)


def test_guards_include_base_classes_and_imports_but_no_helper_of_a_lemma():
    Path("own_limits.py").write_text(GUARDS)
    Path("own.py").write_text("import own_limits" + VARIANT)
    branches = branches_of("own")
    assert {one.file for one in branches.all} == set(branches.files) == {"own_limits.py", "example.py"}
    assert not any("parent_of" in name for name in branches.names)


def test_helper_of_both_a_lemma_and_the_replica_keeps_its_guards():
    text = VARIANT.replace("return False", "return first([])").replace("(Example):", "(Example):\n    pick = first")
    Path("own.py").write_text(GUARDS + text)
    assert "own.first: len(items) > SIZE_MAX: yes" in " ".join(branches_of("own").names)


def with_a_tuple_as_proof(weight):
    """Write Minimmit with single votes as its finality proof, and return its exam's world."""
    votes = (
        "tuple(one for one in self.heard(Vote, quorum.word.round).values() if one.block_hash == quorum.word.block_hash)"
    )
    check = f"if {weight}(proof.votes) < self.committee.quorum: raise kit.InvalidCertificate('few', 'too few')"
    edits = (
        ("proof = Quorum[Vote]", "proof = Notarisation"),
        ("finalize(quorum.word.block_hash, quorum)", f"finalize(quorum.word.block_hash, Notarisation({votes}))"),
        ("return proof.word.block_hash", f"{check}\n        return proof.votes[0].block_hash"),
    )
    Bug("own", "minimmit", edits=edits).write(Path())
    (world := world_of("own")).run()
    return world


def test_exam_accepts_a_proof_that_ignores_repeats_and_says_that_it_skips_proves():
    check_certificates(with_a_tuple_as_proof("self.seats_of"))
    *_, last = questions(partial(world_of, "own", silent=0))
    assert (type(last), "`proves`" in last.asks) == (Skipped, True)


def test_exam_rejects_a_proof_that_counts_repeats():
    with pytest.raises(InvariantBroken, match="no signature twice"):
        check_certificates(with_a_tuple_as_proof("len"))
