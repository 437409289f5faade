"""Tests that ballot's plans and invariants catch planted bugs in planned schedules, and hold without them."""

from dataclasses import replace

import pytest
from findings import Finding, drawn, run

from raclette.lab.hunt import Replay
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut
from raclette.lab.hunt.tactics import TACTICS
from raclette.lab.hunt.trial import run_schedule
from raclette.protocols.ballot.lab.attacks import STOCKPILE, TIMED_VOTES
from raclette.protocols.ballot.lab.plans import FAULTS

pytestmark = pytest.mark.slow


def schedule_of(quorum: str, duration: int, *steps: Plan | Crash | Cut, **changes: int) -> EngineSchedule:
    """Return ten voters with equal stakes; those that follow a plan are liars."""
    given = {"quorum": quorum, "faults": FAULTS[quorum], "voting_version": 2, "names": 0, "candidates": 4}
    given |= {"initial_difficulty": 1 << 20, "block_interval_s": 1, "window_ms": 100, "claim_bound_ms": 20}
    given |= {"round_ms": 200, "round_cap_ms": 200, **changes}
    liars = tuple(step.place for step in steps if isinstance(step, Plan))
    return EngineSchedule("ballot", 1, 10, duration, given, liars, steps=steps)


def check(schedule: EngineSchedule, mutant: str, invariant: str) -> str:
    """Require that the schedule fails only with the planted bug; return the violation's text."""
    assert run_schedule(TACTICS["engines"], schedule).breaches == ()
    (breach,) = run_schedule(TACTICS["engines"], schedule, mutant).breaches
    assert breach.checker == invariant
    return breach.detail


def test_returning_voters_must_join_the_rounds_that_a_liar_opened() -> None:
    absent, restarting = [Crash(0, 0, place) for place in range(3)], [Crash(1_500, 0, place) for place in range(3, 9)]
    schedule = schedule_of("2/3", 1_501, Plan(0, 0, 9, TIMED_VOTES), *absent, *restarting, pseudonyms=3, candidates=40)
    check(replace(schedule, seed=2, silent_end=True, absent_end=(3, 4)), "R20", "liveness")


def test_stockpile_of_a_split_holding_is_stored_only_as_far_as_its_votes_pay() -> None:
    check(schedule_of("1/3", 2_000, Plan(0, 0, 9, STOCKPILE), pseudonyms=12), "R22", "memory")


def test_fork_choice_check_reports_a_longer_branch_that_is_lighter() -> None:
    """Four voters elect from the start; six others, restarted later, elect fewer blocks with more weight."""
    late = [Crash(0, 500, place) for place in range(4, 10)]
    schedule = schedule_of("1/3", 3_000, Cut(0, 3_000, (0,) * 4 + (1,) * 6), *late, candidates=400)
    assert "ranks higher" in check(schedule, "N1", "fork-choice")


def test_fork_choice_check_reports_an_ignored_heavier_certificate() -> None:
    check(schedule_of("1/3", 1_000), "R40", "fork-choice")


@pytest.mark.long
def test_messages_about_old_blocks_cost_little_on_a_long_chain(finding: Finding) -> None:
    def check(replay: Replay) -> None:
        assert run(replay).breaches == ()
        assert run(replay, "R21").checkers == ("work-of-event",)

    finding(check, drawn("ballot", range(3), ["long-chain"]))
