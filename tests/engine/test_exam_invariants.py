"""Tests that the exam of a named protocol runs that protocol's own invariants and adversary."""

import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from raclette.exams import protocols as exams
from raclette.exams.engine import direct
from raclette.exams.engine.invariants import questions
from raclette.exams.engine.world import ExamWorld
from raclette.exams.protocols import examine, world_of
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.question import Skipped
from raclette.protocols import find_protocol
from raclette.sim.harness.fallback_adapter import Plain

# Finalises only even heights; the contract says that their ancestors are then final too.
SPARSE = """
from raclette.engine.effects import Certify, Finalize
from raclette.protocols.simplex import Parameters, SimplexEngine

class make_engine(SimplexEngine):
    def __init__(self, setup):
        super().__init__(setup)
        self.header_of = setup.chain.header

    def handle(self, event):
        is_odd = lambda one: isinstance(one, Finalize) and self.header_of(one.block_hash).number % 2
        return tuple(Certify(*one) if is_odd(one) else one for one in super().handle(event))
"""
REQUIRED = """
from raclette.protocols import pbft

class Parameters(pbft.Parameters):
    colour: str

exam = {"colour": "blue"}

def make_engine(setup):
    Parameters(**setup.parameters)
    rest = {key: value for key, value in setup.parameters.items() if key != "colour"}
    return pbft.make_engine(setup._replace(parameters=rest))
"""
UNDECLARED_WORK = """
from raclette.protocols.nakamoto import Parameters, make_engine

exam = {"initial_difficulty": 1024, "minimum_difficulty": 1024}
"""


@pytest.fixture
def outline(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a function that runs only the invariants of a named exam, and gives "run" or the reason of each skip."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    for module in (exams, direct):
        monkeypatch.setattr(module, "questions", lambda *setup, **more: iter(()))

    def run(name: str, text: str = "", **chosen: Any) -> list[str]:
        if text:
            (tmp_path / f"{name}.py").write_text(text)
        asked = next(exams.exam_runs(name, chosen)).questions
        return [one.helps if isinstance(one, Skipped) else "run" for one in asked]

    return run


def start(name: str, **options: Any) -> Any:
    return questions(find_protocol(name), partial(world_of, name), **options)


def test_exam_adversary_finds_replica_that_accepts_a_second_proposal() -> None:
    with find_mutant("pbft", "P12").plant():
        asked = start("pbft")
        assert "crashes" in next(asked).asks
        assert "Byzantine" in next(asked).asks
        with pytest.raises(InvariantBroken, match=r"invariant equivocation: r\d signed two prepares"):
            next(asked)


def test_exam_crash_finds_replica_that_forgets_its_vote() -> None:
    with find_mutant("simplex", "X9").plant():
        asked = start("simplex")
        assert "crashes" in next(asked).asks
        with pytest.raises(InvariantBroken, match="invariant equivocation: r0"):
            next(asked)


@pytest.mark.slow
def test_exam_skips_only_the_omitted_invariant() -> None:
    with find_mutant("nakamoto", "N5").plant():
        skipped, *asked = start("nakamoto", without=["fork-choice"])
        assert skipped == Skipped("invariant fork-choice", "left out by --without")
        assert [isinstance(one, Skipped) for one in asked] == [False, False]
        with pytest.raises(InvariantBroken, match="invariant fork-choice"):
            list(start("nakamoto", without=["difficulty"]))


@pytest.mark.slow
def test_exam_by_name_includes_the_invariants() -> None:
    with find_mutant("nakamoto", "N5").plant(), pytest.raises(InvariantBroken, match="invariant fork-choice"):
        examine("nakamoto")


@pytest.mark.slow
@pytest.mark.parametrize(("name", "text"), [("sparse", SPARSE), ("required", REQUIRED), ("work", UNDECLARED_WORK)])
def test_exam_invariants_accept_correct_custom_protocol(outline: Any, name: str, text: str) -> None:
    assert outline(name, text) == ["run", "run"]


@pytest.mark.slow
def test_exam_adversary_runs_for_ballot_with_agreement_checked(outline: Any) -> None:
    assert outline("ballot") == ["run", "run"]
    assert outline("ballot", quorum="2/3", faults="1/9") == [
        "run",
        "run",
        "a liar weighs more than the value of faults",
    ]


def test_exam_adversary_controls_the_lightest_replica(outline: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    liars = []
    monkeypatch.setattr(ExamWorld, "run", lambda world, events: liars.append(set(world.liars)))
    outline("pbft", weights=[5, 2, 1, 2])
    assert liars == [set(), {2}]


def test_exam_adversary_runs_with_chosen_parameters(outline: Any) -> None:
    with find_mutant("pbft", "P12").plant(), pytest.raises(InvariantBroken, match="invariant equivocation"):
        outline("pbft", checkpoint_interval=4, window=16)


@pytest.mark.slow
def test_exam_says_why_the_adversary_is_skipped(outline: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    assert outline("nakamoto", finality_depth=2)[1].startswith("finality_depth 2: a tenth of the hash power")
    sixth = "from raclette.protocols.senate import DECLARATION, Parameters, make_engine"
    assert outline("sixth", sixth) == ["run", "the protocol does not claim to tolerate that"]
    monkeypatch.setattr(Plain, "lies_for", lambda adapter, message: [])
    assert outline("required", REQUIRED)[-1] == "the adversary has no lie for the messages of this run"


def test_adapter_adds_no_liar_to_a_protocol_that_tolerates_none(outline: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    protocol = find_protocol("pbft")
    monkeypatch.setitem(vars(protocol), "declared", replace(protocol.declared, liars=lambda nodes: 0))
    assert outline("pbft") == ["run", "the protocol does not claim to tolerate that"]
