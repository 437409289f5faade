"""The exam notices what a signature leaves out: whoever passes the message on could make another one of it."""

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
    """What replicas say when their first leader has fallen silent."""

    def parameters(ids: Sequence[bytes]) -> dict[str, Any]:
        return {"validators": ["0x" + node_id.hex() for node_id in ids], "checkpoint_interval": 4, "window": 16}

    world = ExamWorld(make_engine, parameters, silent=0)
    world.run(1_500)
    messages = [message for _, message in world.sent]
    assert any(message.kind == "view-change" and len(message.claims()) > 1 for message in messages)
    check_signatures(world[1].engine, messages, world.signatures.holds)


def test_pbft_signs_all_that_it_says() -> None:
    examine()


@pytest.mark.parametrize("forgotten", ["view", "height", "kind"])
def test_a_vote_that_could_be_another_is_noticed(forgotten: str, monkeypatch: pytest.MonkeyPatch) -> None:
    whole = Committee.prepare_digest

    def partial(self: Committee, statement: Statement) -> bytes:
        return whole(self, statement if forgotten == "kind" else statement._replace(**{forgotten: 0}))

    monkeypatch.setattr(Committee, "prepare_digest", partial)
    if forgotten == "kind":
        monkeypatch.setattr(Committee, "commit_digest", whole)
    with pytest.raises(InvariantBroken, match="a signature covers the whole message"):
        examine()


def test_a_proof_that_could_be_taken_out_of_a_word_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Who leaves a view says which block it holds prepared. Without that the next leader may put another one there."""
    whole = Codec.view_change_content

    def partial(self: Codec, view: int, checkpoint: Certificate | None, prepared: Certificate | None) -> bytes:
        return whole(self, view, checkpoint, None)

    monkeypatch.setattr(Codec, "view_change_content", partial)
    with pytest.raises(InvariantBroken, match="view-change: a signature covers the whole message"):
        examine()
