"""Planned schedules of ballot: two branches that both win elections.

A quorum of a third lets both sides of a partition elect blocks. Swarms draw partitions that are too short for it. Here
one side has most of the weight and the other most of the miners, so that the longer branch is often the lighter one.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Cut, Step, Submit
from raclette.primitives.randomness import Random

_PLANS_PART = 16
# Three of ten voters weigh 2.5 times as much as the others (BAL-3): with one more they are four, just above the quorum.
NODES, HEAVY, STAKE_STEP = 10, 3, 7
# How long the sides are apart: several blocks of each.
APART_MS = (6_000, 9_000, 12_000)
_VERSION_OF_BANDS = 1


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return the planned schedule once in `_PLANS_PART` draws, otherwise `schedule`."""
    return _two_branches(schedule, random.choice(APART_MS)) if random.chance(1, _PLANS_PART) else schedule


def stakes_of(nodes: int) -> list[int]:
    """Return the members' stakes in the hunt's worlds: distinct and unsorted."""
    return [100 * (1 + place * STAKE_STEP % nodes) for place in range(nodes)]


def _two_branches(schedule: EngineSchedule, apart_ms: int) -> EngineSchedule:
    stakes = stakes_of(NODES)
    richest = sorted(range(NODES), key=lambda place: -stakes[place])
    heavy = {*richest[:HEAVY], richest[-1]}
    groups = tuple(int(place in heavy) for place in range(NODES))
    given = {**schedule.parameters, "quorum": "1/3", "faults": "0/1", "voting_version": _VERSION_OF_BANDS}
    given |= {"window_ms": 100, "claim_bound_ms": 20}
    steps: list[Step] = [Cut(0, apart_ms, groups)]
    steps += [Submit(1_000 * number, number, tuple(range(NODES))) for number in range(apart_ms // 1_000)]
    alone = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0)
    return replace(alone, parameters=given, duration=apart_ms + 1_000, steps=tuple(steps))


__all__ = ["planned", "stakes_of"]
