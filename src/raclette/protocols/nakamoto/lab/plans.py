"""Hand-made fault schedules of proof of work: a miner is cut off until its own blocks are deep enough to be final.

They must not become final, because their branch gains work much more slowly than usual (NAK-35 in spec/nakamoto.md).
The randomly drawn runs of the hunt (randomised testing) are too short to test that.

A *schedule* determines one simulated run. Its *steps* take their start and duration in ms first. `Cut` is a partition,
with a group for each *place* (replica's index). `Submit` sends a numbered transaction to some places.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, Step, Submit
from raclette.primitives.randomness import Random

# One in `_LONE_MINER_ONE_IN` schedules gets a lone miner, and one in `_ECLIPSE_ONE_IN` of the others an eclipse.
_LONE_MINER_ONE_IN, _ECLIPSE_ONE_IN = 16, 12
NODES = 5
# Seconds before and during the cut, at one block a second on average. Blocks 1 to 64 become final at any pace
# (NAK-37), so even an unlucky chain that loses some blocks to forks must be past them before a miner is cut off.
WARM_UP_S, PARTITION_S = 150, 150
# Miners in an eclipse, and the depth of finality. At this depth, one of six miners gets its own blocks finalised in
# about one of 100,000 eclipses.
MINERS, SAFE_DEPTH = 6, 20
# Choices for the time before an eclipse, as seconds of (mining, a pause of all miners, mining again), and the range of
# the eclipse's duration.
HISTORIES_S, ECLIPSE_S = ((0, 0, WARM_UP_S), (0, 0, 180), (40, 600, WARM_UP_S - 40), (90, 600, 150)), (180, 260)


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return a planned schedule for some draws, otherwise `schedule`."""
    if random.chance(1, _LONE_MINER_ONE_IN):
        return _lone_miner(schedule)
    return _eclipse(schedule, random) if random.below(_ECLIPSE_ONE_IN) == 1 else schedule


def _lone_miner(schedule: EngineSchedule) -> EngineSchedule:
    """Cut off the last of five equal, honest miners."""
    parameters = {**schedule.parameters, "block_interval_s": 1, "difficulty_rule": "fixed", "fork_choice": "heaviest"}
    parameters |= {"finality_depth": SAFE_DEPTH, "mine_empty": True, "refresh_ms": 1_000, "time_refresh_ms": 5_000}
    steps: list[Step] = [Cut(at=1_000 * WARM_UP_S, lasting=1_000 * PARTITION_S, groups=(*[0] * (NODES - 1), 1))]
    steps += [
        Submit(at=10_000 * number, number=number, to=tuple(range(NODES)))
        for number in range((WARM_UP_S + PARTITION_S) // 10)
    ]
    # No replica is Byzantine or runs twice (`twins`), and messages pass without being encoded (`wire`).
    all_honest = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0, wire=False)
    return replace(all_honest, parameters=parameters, duration=1_000 * (WARM_UP_S + PARTITION_S), steps=tuple(steps))


def _eclipse(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Let a node that does not mine (the observer) hear only a Byzantine miner, which withholds and redates blocks."""
    parameters = {**schedule.parameters, "block_interval_s": 1, "half_life_s": 300, "finality_depth": SAFE_DEPTH}
    parameters |= {"difficulty_rule": random.choice(("fixed", "ema")), "fork_choice": "heaviest", "mine_empty": True}
    parameters |= {"refresh_ms": 1_000, "time_refresh_ms": 5_000}
    liar, miners = MINERS - 1, tuple(range(MINERS))
    pause_at, pause, mining_after = (1_000 * seconds for seconds in random.choice(HISTORIES_S))
    eclipse_at, lasting = pause_at + pause + mining_after, 1_000 * random.between(*ECLIPSE_S)
    steps: list[Step] = [Crash(pause_at, pause, place) for place in miners if pause]
    # The observer has the last place. The attack has no end, and continues after the partition (`silent_end=False`).
    steps += [
        Cut(eclipse_at, lasting, groups=(*[0] * liar, 1, 1)),
        Plan(eclipse_at, lasting=0, place=liar, plan="stockpile"),
    ]
    steps += [Submit(at, number, miners) for number, at in enumerate(range(0, eclipse_at + lasting, 60_000))]
    eclipsed = replace(schedule, nodes=MINERS, liars=(liar,), twins=(), observers=1, wire=False, silent_end=False)
    return replace(eclipsed, parameters=parameters, duration=eclipse_at + lasting, steps=tuple(steps))


__all__ = ["planned"]
