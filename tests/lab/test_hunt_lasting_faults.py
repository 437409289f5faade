"""Tests of the faults that continue while the hunt judges progress."""

from dataclasses import replace
from typing import Any

import pytest

from raclette.lab.hunt import run_schedule
from raclette.lab.hunt.engines.lasting_faults import is_tolerated
from raclette.lab.hunt.engines.lies import Lie, Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steady import conditions_of, draw_steady
from raclette.lab.hunt.engines.steps import Crash, Step, Submit
from raclette.lab.hunt.engines.unasked_messages import AGAIN, Unsolicited
from raclette.lab.hunt.outcome import Outcome
from raclette.lab.hunt.tactics import TACTICS
from raclette.primitives.errors import ConfigError
from raclette.sim.harness.adapter import find_adapter

ALL = (0, 1, 2, 3)
PARAMETERS = {"view_timeout_ms": 100, "view_timeout_cap_ms": 200}


def schedule_of(*steps: Step, **fields: Any) -> EngineSchedule:
    return EngineSchedule("pbft", 1, 4, 50, PARAMETERS, steps=(Submit(0, 0, ALL), *steps), **fields)


def play(schedule: EngineSchedule) -> Outcome:
    return run_schedule(TACTICS["engines"], schedule)


@pytest.mark.parametrize(
    ("step", "counter"),
    [
        (Lie(0, 20, 1, "other-block", ALL), "lie:other-block"),
        (Plan(0, 20, 1, "half-heard"), "plan:half-heard"),
        (Unsolicited(20, 1, AGAIN, ALL), "babble:again"),
    ],
)
def test_liar_that_keeps_lying_resumes_steps_that_have_ended(step: Step, counter: str) -> None:
    schedule = schedule_of(step, liars=(1,))
    ended, resumed = play(schedule), play(replace(schedule, keeps_lying=True))
    assert resumed.breaches == ()
    assert resumed.happened[counter] > ended.happened[counter]


def test_returning_member_replaces_one_that_leaves() -> None:
    assert play(schedule_of(Crash(0, 0, 1), absent_end=(2,))).breaches == ()


@pytest.mark.slow
def test_absent_members_do_not_restart_in_the_healed_world() -> None:
    assert play(schedule_of(Crash(0, 51, 1), absent_end=(1, 2))).checkers == ("liveness",)


def test_lasting_faults_count_liars_and_seats() -> None:
    adapter, schedule = find_adapter("pbft"), schedule_of(absent_end=(2,))
    assert is_tolerated(adapter, schedule)
    assert not is_tolerated(adapter, replace(schedule, liars=(1,)))
    assert not is_tolerated(adapter, replace(schedule, parameters={**PARAMETERS, "weights": [1, 1, 2, 1]}))


@pytest.mark.parametrize("absent", [[4], [0, 1, 2, 3]])
def test_schedule_rejects_impossible_absences(absent: list[int]) -> None:
    with pytest.raises(ConfigError, match=r"schedule\.absent_end"):
        EngineSchedule.from_json("pbft", {**schedule_of().to_json(), "absent_end": absent}, "schedule")


def test_hunt_draws_lasting_faults() -> None:
    drawn: list[Any] = [TACTICS["engines"].draw("pbft", seed) for seed in range(30)]
    assert any(schedule.keeps_lying for schedule in drawn)
    assert any(schedule.absent_end for schedule in drawn)


def test_steady_draws_short_caps_returns_and_lies() -> None:
    drawn = [draw_steady(find_adapter("pbft"), seed) for seed in range(50)]
    steps = [step for schedule in drawn for step in schedule.steps]
    assert any(conditions_of(one).hop_ms > one.parameters["view_timeout_cap_ms"] for one in drawn)
    assert any(isinstance(step, Crash) and step.lasting for step in steps)
    assert any(isinstance(step, Lie) for step in steps)
