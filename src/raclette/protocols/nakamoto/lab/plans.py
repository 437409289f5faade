"""Planned schedules of proof of work: one miner is cut off for longer than it takes until blocks are final.

Swarms end before blocks are final by depth. Here the chain is old enough to have a usual pace (NAK-35) when a miner
with a fifth of the hash power is left alone, and stays so until its own blocks lie as deep as final ones.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Cut, Step, Submit
from raclette.primitives.randomness import Random

_PLANS_PART = 16
NODES, DEPTH = 5, 5
# Blocks until final ones show a usual pace, and blocks of all miners while one is cut off.
OLD, APART = 90, 50


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return the planned schedule once in `_PLANS_PART` draws, otherwise `schedule`."""
    return _lone_miner(schedule) if random.chance(1, _PLANS_PART) else schedule


def _lone_miner(schedule: EngineSchedule) -> EngineSchedule:
    given = {**schedule.parameters, "block_interval_s": 1, "difficulty_rule": "fixed", "fork_choice": "heaviest"}
    given |= {"finality_depth": DEPTH, "mine_empty": True, "refresh_ms": 1_000, "time_refresh_ms": 5_000}
    steps: list[Step] = [Cut(1_000 * OLD, 1_000 * APART, (*[0] * (NODES - 1), 1))]
    steps += [Submit(10_000 * number, number, tuple(range(NODES))) for number in range((OLD + APART) // 10)]
    alone = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0, wire=False)
    return replace(alone, parameters=given, duration=1_000 * (OLD + APART), steps=tuple(steps))


__all__ = ["planned"]
