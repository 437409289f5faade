"""Planned schedules of proof of work: a miner is cut off for longer than it takes until blocks are final.

Swarms end before blocks are final by depth. Here the chain is old enough to have a usual pace (NAK-35) when a miner
with a fifth of the hash power is left alone, and stays so until its own blocks lie as deep as final ones. In the
second plan that miner is Byzantine, an observer hears only it, and all miners may have paused before.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, Step, Submit
from raclette.primitives.randomness import Random

_PLANS_PART, _ECLIPSES_PART = 16, 12
NODES = 5
# Seconds before and during the cut, at one block a second on average. Blocks 1 to 64 become final at any pace
# (NAK-37), so even an unlucky chain that loses some blocks to forks must be past them before a miner is cut off.
OLD, APART = 150, 150
# A sixth of the hash power finalises its own blocks at this depth in about one of 100,000 eclipses.
MINERS, SAFE_DEPTH = 6, 20
# Seconds, at one block a second: mining, a pause of all miners, and mining again; then the eclipse.
PASTS_S, ECLIPSE_S = ((0, 0, OLD), (0, 0, 180), (40, 600, OLD - 40), (90, 600, 150)), (180, 260)


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return a planned schedule for some draws, otherwise `schedule`."""
    if random.chance(1, _PLANS_PART):
        return _lone_miner(schedule)
    return _eclipse(schedule, random) if random.below(_ECLIPSES_PART) == 1 else schedule


def _lone_miner(schedule: EngineSchedule) -> EngineSchedule:
    given = {**schedule.parameters, "block_interval_s": 1, "difficulty_rule": "fixed", "fork_choice": "heaviest"}
    given |= {"finality_depth": SAFE_DEPTH, "mine_empty": True, "refresh_ms": 1_000, "time_refresh_ms": 5_000}
    steps: list[Step] = [Cut(1_000 * OLD, 1_000 * APART, (*[0] * (NODES - 1), 1))]
    steps += [Submit(10_000 * number, number, tuple(range(NODES))) for number in range((OLD + APART) // 10)]
    alone = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0, wire=False)
    return replace(alone, parameters=given, duration=1_000 * (OLD + APART), steps=tuple(steps))


def _eclipse(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    given = {**schedule.parameters, "block_interval_s": 1, "half_life_s": 300, "finality_depth": SAFE_DEPTH}
    given |= {"difficulty_rule": random.choice(("fixed", "ema")), "fork_choice": "heaviest", "mine_empty": True}
    given |= {"refresh_ms": 1_000, "time_refresh_ms": 5_000}
    liar, miners = MINERS - 1, tuple(range(MINERS))
    paused, pause, after = (1_000 * seconds for seconds in random.choice(PASTS_S))
    began, lasting = paused + pause + after, 1_000 * random.between(*ECLIPSE_S)
    steps: list[Step] = [Crash(paused, pause, place) for place in miners if pause]
    steps += [Cut(began, lasting, (*[0] * liar, 1, 1)), Plan(began, 0, liar, "stockpile")]
    steps += [Submit(at, number, miners) for number, at in enumerate(range(0, began + lasting, 60_000))]
    eclipsed = replace(schedule, nodes=MINERS, liars=(liar,), twins=(), observers=1, wire=False, silent_end=False)
    return replace(eclipsed, parameters=given, duration=began + lasting, steps=tuple(steps))


__all__ = ["planned"]
