"""Tests that the exam rejects engines that detect equivocation in only one message order."""

from collections.abc import Sequence
from typing import Any

import pytest

from raclette.exams.engine.accusations import check_accusations
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvariantBroken
from raclette.protocols.simplex import evidence, make_engine
from raclette.protocols.simplex.messages import Vote
from raclette.protocols.simplex.statements import Phase


@pytest.fixture(scope="module")
def world() -> ExamWorld:
    """A run whose first leader is silent, so that the others skip its iterations."""

    def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
        return {"validators": ["0x" + node_id.hex() for node_id in ids], "delta_ms": 100}

    world = ExamWorld(make_engine, parameters, silent=0)
    world.run(1_200)
    return world


@pytest.mark.slow
def test_simplex_detects_equivocation_in_any_order(world: ExamWorld) -> None:
    check_accusations(world)


def test_exam_rejects_order_dependent_conflict_check(world: ExamWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    """A replica must not both give up and finalize an iteration, in either order."""

    def contradicts(first: Phase, first_hash: bytes, second: Phase, second_hash: bytes) -> bool:
        return (first, second) == (Phase.DUMMY, Phase.FINALIZED)

    monkeypatch.setattr("raclette.protocols.simplex.voting.contradicts", contradicts)
    with pytest.raises(InvariantBroken, match="only if a forged finalize comes after a dummy"):
        check_accusations(world)


@pytest.mark.slow
def test_exam_rejects_evidence_valid_in_one_order_only(world: ExamWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    def careless(first: Vote, second: Vote) -> bytes:
        return evidence.encode_evidence(first, second if first.phase <= second.phase else first)

    monkeypatch.setattr("raclette.protocols.simplex.voting.encode_evidence", careless)
    with pytest.raises(InvariantBroken, match="evidence is valid in either message order"):
        check_accusations(world)
