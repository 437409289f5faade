"""Tests that each planned schedule exposes the bugs that it was designed for."""

import pytest

from raclette.lab.hunt.tactics import tactic_of
from raclette.lab.hunt.trial import run_schedule
from raclette.lab.mutants import find_mutant
from raclette.protocols.nakamoto.lab.plans import APART, OLD

SHOWN = [("nakamoto", "R28", 35), ("nakamoto", "R50", 139), ("nakamoto", "R51", 14), ("senate", "R29", 5)]
SHOWN += [("ballot", "N1", 146), ("ballot", "H5", 51), ("nakamoto", "N23", 41), ("hybrid", "S3b", 21)]


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "mutant", "seed"), SHOWN)
def test_hunt_catches_the_planted_bug_at_this_seed(protocol: str, mutant: str, seed: int) -> None:
    tactic = tactic_of(protocol, seed)
    outcome = run_schedule(tactic, tactic.draw(protocol, seed), mutant)
    assert outcome.checkers[0] in find_mutant(protocol, mutant).invariants


def test_planned_schedule_keeps_its_parameters() -> None:
    """With a longer block interval the chain would be too young for NAK-35 when the miner is cut off."""
    schedules = [tactic_of("nakamoto", seed, ["engines"]).draw("nakamoto", seed) for seed in range(200)]
    planned = [schedule for schedule in schedules if schedule.duration == 1_000 * (OLD + APART)]
    assert len(planned) > 5
    assert {(one.parameters["block_interval_s"], one.parameters["difficulty_rule"]) for one in planned} == {
        (1, "fixed")
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "mutant", "seed", "rule"), [("nakamoto", "R28", 35, "rules"), ("senate", "R29", 14, "leaders")]
)
def test_planned_adversary_stops_progress_only_with_the_bug(protocol: str, mutant: str, seed: int, rule: str) -> None:
    """The attack itself succeeds, without the check that compares the engine with the specification."""
    tactic = tactic_of(protocol, seed)
    schedule = tactic.draw(protocol, seed)
    assert run_schedule(tactic, schedule, mutant, without=[rule]).checkers == ("liveness",)
    assert run_schedule(tactic, schedule).breaches == ()
