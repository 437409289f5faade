"""Tests that the exam detects message fields that no signature covers, which a relaying peer could alter."""

from collections.abc import Sequence
from typing import Any

import pytest

from raclette.exams.engine.signatures import check_signatures
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvariantBroken
from raclette.protocols.pbft import make_engine
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.quorum import Certificate, Committee
from raclette.protocols.pbft.statement import Statement


def examine() -> None:
    """Check the signatures of the messages that replicas send when their first leader is silent."""

    def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
        return {"validators": ["0x" + node_id.hex() for node_id in ids], "checkpoint_interval": 4, "window": 16}

    world = ExamWorld(make_engine, parameters, silent=0)
    world.run(1_500)
    messages = [message for _, message in world.sent]
    assert any(message.kind == "view-change" and len(message.claims()) > 1 for message in messages)
    check_signatures(world[1].engine, messages, world.signatures.holds)


@pytest.mark.slow
def test_pbft_signatures_cover_whole_messages() -> None:
    examine()


@pytest.mark.slow
@pytest.mark.parametrize("forgotten", ["view", "height", "kind"])
def test_exam_detects_an_unsigned_vote_field(forgotten: str, monkeypatch: pytest.MonkeyPatch) -> None:
    whole = Committee.prepare_digest

    def partial(self: Committee, statement: Statement) -> bytes:
        return whole(self, statement if forgotten == "kind" else statement._replace(**{forgotten: 0}))

    monkeypatch.setattr(Committee, "prepare_digest", partial)
    if forgotten == "kind":
        monkeypatch.setattr(Committee, "commit_digest", whole)
    with pytest.raises(InvariantBroken, match="a signature covers the whole message"):
        examine()


@pytest.mark.slow
def test_exam_detects_an_unsigned_certificate_in_a_view_change(monkeypatch: pytest.MonkeyPatch) -> None:
    """A view change names the sender's prepared block; without it the next leader could propose another one."""
    whole = Codec.view_change_content

    def partial(self: Codec, view: int, checkpoint: Certificate | None, prepared: Certificate | None) -> bytes:
        return whole(self, view, checkpoint, None)

    monkeypatch.setattr(Codec, "view_change_content", partial)
    with pytest.raises(InvariantBroken, match="view-change: a signature covers the whole message"):
        examine()
