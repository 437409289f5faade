"""Tests that the exam of a named protocol runs that protocol's own invariants and adversary."""

from functools import partial

import pytest

from raclette.exams.engine.invariants import questions
from raclette.exams.protocols import examine, world_of
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import InvariantBroken
from raclette.protocols import find_protocol


def ask(name: str, **options: object) -> list[str]:
    return [one.asks for one in questions(find_protocol(name), partial(world_of, name), **options)]


def test_exam_adversary_finds_replica_that_accepts_a_second_proposal() -> None:
    with find_mutant("pbft", "P12").plant():
        assert len(ask("pbft", with_adversary=False)) == 1
        with pytest.raises(InvariantBroken, match=r"invariant equivocation: r\d signed two prepares"):
            ask("pbft")


def test_exam_crash_finds_replica_that_forgets_its_vote() -> None:
    with find_mutant("simplex", "X9").plant(), pytest.raises(InvariantBroken, match="invariant equivocation: r0"):
        ask("simplex", with_adversary=False)


def test_exam_skips_only_the_omitted_invariant() -> None:
    with find_mutant("nakamoto", "N5").plant():
        assert len(ask("nakamoto", without=["fork-choice"])) == 2
        with pytest.raises(InvariantBroken, match="invariant fork-choice"):
            ask("nakamoto", without=["difficulty"])


def test_exam_by_name_includes_the_invariants() -> None:
    with find_mutant("nakamoto", "N5").plant(), pytest.raises(InvariantBroken, match="invariant fork-choice"):
        examine("nakamoto")
