"""Faults that continue while progress is judged: liars that keep lying, and members that leave when others return.

They begin when a world heals, so they change nothing before that moment. An adapter's `plan` may set the fields
`keeps_lying` and `absent_end` of its schedule itself.

A run of engines injects faults, then *heals* its simulated network (the *world*) and requires progress. *Liars* are
Byzantine replicas, and a *seat* is a unit of voting weight. The *adapter* describes the protocol to the hunt; it is
`Bounded` if the protocol promises progress only within limits of its own.
"""

from dataclasses import replace
from typing import Protocol, runtime_checkable

from raclette.lab.hunt.engines.latency import Bounded
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash
from raclette.lab.hunt.engines.withheld_certificates import WITHHELD_CERTIFICATE
from raclette.primitives.randomness import Random
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.seats import faults_of

_STREAM = 171
# Of the schedules whose liars still run after healing, one in `LYING_ONE_IN` renews their lies; in the others they may
# withhold certificates. In one of `LEAVING_ONE_IN` schedules, as many members leave as the protocol tolerates.
LYING_ONE_IN, LEAVING_ONE_IN = 2, 4


@runtime_checkable
class Tolerant(Protocol):
    """An adapter that decides which lasting faults are within its protocol's liveness claim."""

    def tolerates(self, schedule: EngineSchedule) -> bool:
        """Return whether progress is promised with the schedule's `faulty` members, parameters and lasting delay."""


def is_tolerated(adapter: Adapter, schedule: EngineSchedule) -> bool:
    """Return whether the protocol must make progress despite the schedule's lasting faults.

    A `Tolerant` adapter decides itself, and any other `Bounded` one tolerates none. For the rest, the faulty members
    must be within the protocol's tolerance both in number and in seats.
    """
    if isinstance(adapter, Tolerant):
        return adapter.tolerates(schedule)
    if isinstance(adapter, Bounded) or len(schedule.faulty) > adapter.liars_max(schedule.nodes):
        return False
    weights = schedule.parameters.get("weights")
    return not weights or sum(weights[member] for member in schedule.faulty) <= faults_of(sum(weights))


def with_lasting_faults(adapter: Adapter, schedule: EngineSchedule) -> EngineSchedule:
    """Add lasting faults to some schedules, using a random sequence that leaves the other draws unchanged."""
    random = Random(schedule.seed, _STREAM)
    keeps_lying, has_leavers = random.chance(1, LYING_ONE_IN), random.chance(1, LEAVING_ONE_IN)
    members, withholds = random.sample(range(schedule.nodes), schedule.nodes), random.chance(1, 2)
    if schedule.liars and not schedule.silent_end:  # the liars still run after healing
        if keeps_lying:
            schedule = replace(schedule, keeps_lying=True)
        elif withholds and not adapter.seals:  # `seals`: blocks are mined
            plans = (
                Plan(at=schedule.duration, lasting=0, place=liar, plan=WITHHELD_CERTIFICATE) for liar in schedule.liars
            )
            schedule = replace(schedule, steps=(*schedule.steps, *plans))
    if not has_leavers:
        return schedule
    # Members that never crashed leave first, so that a quorum needs the votes of those that return.
    crashed = {step.place for step in schedule.steps if isinstance(step, Crash)}
    for member in sorted(members, key=lambda member: member in crashed):
        harder = replace(schedule, absent_end=tuple(sorted((*schedule.absent_end, member))))
        if member not in schedule.liars and is_tolerated(adapter, harder):
            schedule = harder
    return schedule


__all__ = ["Tolerant", "is_tolerated", "with_lasting_faults"]
