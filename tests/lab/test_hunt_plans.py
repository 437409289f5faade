"""Tests that each planned schedule exposes the bugs that it was designed for."""

import math

import pytest
from findings import Finding, drawn, run

from raclette.lab.hunt import Replay
from raclette.lab.hunt.tactics import tactic_of
from raclette.protocols.nakamoto.lab.plans import HISTORIES_S, PARTITION_S, WARM_UP_S


def test_planned_schedule_keeps_its_parameters() -> None:
    """With a longer block interval the chain would be too young for NAK-35 when the miner is cut off."""
    schedules = [tactic_of("nakamoto", seed, ["engines"]).draw("nakamoto", seed) for seed in range(200)]
    planned = [schedule for schedule in schedules if schedule.duration == 1_000 * (WARM_UP_S + PARTITION_S)]
    assert len(planned) > 5
    assert {(one.parameters["block_interval_s"], one.parameters["difficulty_rule"]) for one in planned} == {
        (1, "fixed")
    }


def test_planned_cut_comes_after_block_64_even_with_bad_luck():
    """The blocks before a cut are Poisson distributed; a fifth may be lost to forks."""
    mean = 0.8 * min(WARM_UP_S, *(before + after for before, _, after in HISTORIES_S))
    assert sum(math.exp(-mean) * mean**blocks / math.factorial(blocks) for blocks in range(65)) < 1e-7


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "mutant", "rule"), [("nakamoto", "R28", "rules"), ("senate", "R29", "leaders")])
def test_planned_adversary_stops_progress_only_with_the_bug(
    protocol: str, mutant: str, rule: str, finding: Finding
) -> None:
    """The attack itself succeeds, without the check that compares the engine with the specification."""

    def check(replay: Replay) -> None:
        assert run(replay, mutant, without=[rule]).checkers == ("liveness",)
        assert run(replay).breaches == ()

    finding(check, drawn(protocol))
