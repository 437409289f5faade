"""Tests of tactic `long-chain`, which checks that the work per event on a long chain is bounded."""

import pytest

from raclette.lab.hunt import run_schedule
from raclette.lab.hunt.long_chain import LongSchedule, draw_long_chain
from raclette.lab.hunt.tactics import TACTICS

LONG = LongSchedule("nakamoto", 1, 1_300, 1)


@pytest.mark.slow
def test_long_chain_finds_a_walk_through_the_whole_chain_for_one_old_block() -> None:
    assert run_schedule(TACTICS["long-chain"], LONG).breaches == ()
    assert run_schedule(TACTICS["long-chain"], LONG, "N21").checkers == ("work-of-event",)


@pytest.mark.long
def test_long_chain_holds_for_a_committee() -> None:
    for seed in range(4):
        schedule = draw_long_chain("pbft", seed)
        assert run_schedule(TACTICS["long-chain"], schedule).breaches == ()


def test_long_chain_schedules_are_read_back() -> None:
    for seed in range(8):
        schedule = draw_long_chain("pbft", seed)
        assert LongSchedule.from_json("pbft", schedule.to_json(), "schedule") == schedule
