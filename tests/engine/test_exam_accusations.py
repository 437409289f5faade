"""The exam notices who convicts a liar only if its words come in the right order."""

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
    """The first leader falls silent, so that the others give up its turns."""

    def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
        return {"validators": ["0x" + node_id.hex() for node_id in ids], "delta_ms": 100}

    world = ExamWorld(make_engine, parameters, silent=0)
    world.run(1_200)
    return world


def test_simplex_convicts_in_any_order(world: ExamWorld) -> None:
    check_accusations(world)


def test_who_compares_in_one_order_only_fails(world: ExamWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    """Who has given an iteration up may not finalize it, nor the other way round."""

    def contradicts(first: Phase, first_hash: bytes, second: Phase, second_hash: bytes) -> bool:
        return (first, second) == (Phase.DUMMY, Phase.FINALIZED)

    monkeypatch.setattr("raclette.protocols.simplex.voting.contradicts", contradicts)
    with pytest.raises(InvariantBroken, match="only if a forged finalize comes after a dummy"):
        check_accusations(world)


def test_evidence_that_convicts_in_one_order_only_fails(world: ExamWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    def careless(first: Vote, second: Vote) -> bytes:
        return evidence.encode_evidence(first, second if first.phase <= second.phase else first)

    monkeypatch.setattr("raclette.protocols.simplex.voting.encode_evidence", careless)
    with pytest.raises(InvariantBroken, match="evidence is valid in either message order"):
        check_accusations(world)
