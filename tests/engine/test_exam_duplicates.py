"""Tests that the exam rejects engines that count a duplicate list entry twice towards a quorum."""

from collections.abc import Sequence
from typing import Any

import pytest

from raclette.exams.engine.duplicates import check_duplicates
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvariantBroken
from raclette.protocols.pbft import make_engine
from raclette.protocols.pbft.messages import NewView
from raclette.protocols.pbft.view_change import ViewChanging


def test_a_leader_cannot_prove_its_view_with_one_replica_named_twice(monkeypatch: pytest.MonkeyPatch) -> None:
    def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
        return {"validators": ["0x" + node_id.hex() for node_id in ids], "checkpoint_interval": 4, "window": 16}

    world = ExamWorld(make_engine, parameters, silent=0)
    world.run(1_500)
    check_duplicates(world)

    def proves(self: ViewChanging, message: NewView) -> bool:
        return len(message.view_changes) >= self.core.committee.quorum

    monkeypatch.setattr(ViewChanging, "proves", proves)
    with pytest.raises(InvariantBroken, match="new-view: a duplicate in a list counts once"):
        check_duplicates(world)
