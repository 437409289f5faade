"""Tests that the exam rejects engines whose head or decisions depend on the order of messages."""

from collections.abc import Sequence

import pytest

from raclette.chain.validator_registry import Member
from raclette.exams.engine.orders import check_orders
from raclette.exams.engine.world import ExamWorld
from raclette.primitives.errors import InvariantBroken
from raclette.protocols import senate
from raclette.protocols.nakamoto import make_engine
from raclette.protocols.nakamoto.forkchoice import BlockTree, Entry
from raclette.protocols.nakamoto.waiting import Waiting, WaitingRoom


@pytest.fixture(scope="module")
def worlds() -> list[ExamWorld]:
    """Two runs; in the second one miner is silent, so that a different chain grows."""
    parameters = {"time_refresh_ms": 200, "initial_difficulty": 16, "minimum_difficulty": 8}
    worlds = [ExamWorld(make_engine, parameters, silent=silent) for silent in (None, 0)]
    for world in worlds:
        world.run(1_000)
    return worlds


def test_nakamoto_finds_the_heaviest_branch_in_any_order(worlds: list[ExamWorld]) -> None:
    check_orders(*worlds)


def test_exam_rejects_engine_that_drops_orphan_blocks(worlds: list[ExamWorld], monkeypatch: pytest.MonkeyPatch) -> None:
    def forget(self: WaitingRoom, parent_hash: bytes) -> list[Waiting]:
        return []

    monkeypatch.setattr(WaitingRoom, "take_children", forget)
    with pytest.raises(InvariantBroken, match="lead to the same head in any message order"):
        check_orders(*worlds)


def test_exam_rejects_latest_block_as_head(worlds: list[ExamWorld], monkeypatch: pytest.MonkeyPatch) -> None:
    def latest(self: BlockTree, entry: Entry) -> Entry:
        return entry

    monkeypatch.setattr(BlockTree, "_best_after", latest)
    with pytest.raises(InvariantBroken, match="lead to the same head in any message order"):
        check_orders(*worlds)


@pytest.mark.slow
def test_exam_rejects_engine_that_drops_messages_of_the_next_height(monkeypatch: pytest.MonkeyPatch) -> None:
    """Such messages arrive early at a replica that decides the previous height slightly late."""
    parameters = {"seats": 10, "entry_window_ms": 20, "round_timeout_ms": 1_000}

    def roll(ids: Sequence[bytes]) -> tuple[Member, ...]:
        return tuple(Member(node, node[:20], 100 + place) for place, node in enumerate(ids))

    worlds = [ExamWorld(senate.make_engine, parameters, roll=roll, silent=silent) for silent in (None, 0)]
    for world in worlds:
        world.run(1_500)
    check_orders(*worlds)
    monkeypatch.setattr(senate.SenateEngine, "_keep_early", lambda self, peer, message: None)
    with pytest.raises(InvariantBroken, match="the same votes decide in any message order"):
        check_orders(*worlds)
