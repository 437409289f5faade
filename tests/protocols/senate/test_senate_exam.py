"""Tests that the senate engine passes the engine exam, also with very unequal stakes."""

from collections.abc import Sequence

import pytest

from raclette.chain.validator_registry import Member
from raclette.exams.engine.suite import check_engine
from raclette.protocols.senate import make_engine


@pytest.mark.slow
@pytest.mark.parametrize("stakes", [(1, 10, 100, 1_000), pytest.param((0, 5, 7, 0), marks=pytest.mark.long)])
def test_the_engine_passes_the_exam(stakes: tuple[int, ...]) -> None:
    """If one holder owns a quorum, no peer can supply a block that it voted for and lost in a crash."""

    def roll(ids: Sequence[bytes]) -> tuple[Member, ...]:
        return tuple(Member(node, node[:20], stake) for node, stake in zip(ids, stakes, strict=True))

    check_engine(make_engine, {"seats": 10, "entry_window_ms": 20, "round_timeout_ms": 1_000}, roll=roll)
