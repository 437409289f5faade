"""Hand-made fault schedules of `ballot`, for conditions that the hunt (randomised testing) rarely draws together.

- Two branches that both win elections. A quorum of a third lets both sides of a partition elect blocks. One side has
  most of the weight and the other most of the miners, so that the longer branch is often the lighter one.
- Voters that crash and return. Meanwhile the others reach a quorum only with a Byzantine voter (the *liar*).
- A liar that floods nodes with cheaply mined blocks (a *stockpile*).

A *schedule* determines one simulated run. Its *steps* begin `at` a time in ms; one with `lasting=0` has no end of its
own, but crashes and partitions end after the schedule's `duration`. A *place* is a replica's index. BAL-n are rules of
spec/ballot.md.
"""

from dataclasses import replace
from fractions import Fraction

from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, Step, Submit
from raclette.primitives.randomness import Random
from raclette.protocols.ballot.lab.attacks import STOCKPILE, TIMED_VOTES

# One in this many schedules is replaced by the one with two branches.
_TWO_BRANCHES_ONE_IN = 16
# The `HEAVY_VOTERS` richest of ten voters weigh 2.5 times as much as the others (BAL-3). With one more voter they are
# four, just above the quorum of a third. `STAKE_STEP` is the stride that shuffles the stakes.
NODES, HEAVY_VOTERS, STAKE_STEP = 10, 3, 7
# Choices for the partition's duration. Each side elects several blocks in that time.
PARTITION_MS = (6_000, 9_000, 12_000)
_VERSION_OF_BANDS = 1  # the voting version in which votes weigh by rank in stake (BAL-3)
# Of the other schedules, one in so many has returning voters, and one in so many a stockpile.
_RETURNING_VOTERS_ONE_IN, _STOCKPILE_ONE_IN = 8, 16
# Quorum -> tolerated Byzantine share. Where that is not zero, it covers one liar among `NODES` equal voters.
FAULTS = {"1/3": "0/1", "2/3": "1/9", "3/4": "1/6"}
# Choices for the number of extra identities over which the liar splits its stake.
PSEUDONYMS = (0, 0, 3, 12)
# The time for candidate blocks to be mined and spread before the vote, and the timeout of a voting round.
WINDOW_MS, ROUND_MS = 100, 200


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return a planned schedule for some draws, otherwise `schedule`."""
    if random.chance(1, _TWO_BRANCHES_ONE_IN):
        return _two_branches(schedule, random.choice(PARTITION_MS))
    if random.chance(1, _RETURNING_VOTERS_ONE_IN):
        return _returning_voters(schedule, random)
    if random.chance(1, _STOCKPILE_ONE_IN):
        return _with_liar(schedule, random, STOCKPILE, random.choice(("1/3", "1/3", "2/3")), duration=20 * WINDOW_MS)
    return schedule


def stakes_of(nodes: int) -> list[int]:
    """Return the simulated voters' stakes, unsorted. They are distinct unless `STAKE_STEP` divides `nodes`."""
    return [100 * (1 + place * STAKE_STEP % nodes) for place in range(nodes)]


def _two_branches(schedule: EngineSchedule, partition_ms: int) -> EngineSchedule:
    # The heavy side has the richest voters and the poorest one. `groups` gives each place's side.
    stakes = stakes_of(NODES)
    richest = sorted(range(NODES), key=lambda place: -stakes[place])
    heavy_side = {*richest[:HEAVY_VOTERS], richest[-1]}
    groups = tuple(int(place in heavy_side) for place in range(NODES))
    parameters = {**schedule.parameters, "quorum": "1/3", "faults": "0/1", "voting_version": _VERSION_OF_BANDS}
    # A candidate counts as created at most `claim_bound_ms` before its arrival.
    parameters |= {"window_ms": 100, "claim_bound_ms": 20}
    steps: list[Step] = [Cut(at=0, lasting=partition_ms, groups=groups)]  # the partition
    # One transaction each second, sent to all replicas.
    steps += [
        Submit(at=1_000 * number, number=number, to=tuple(range(NODES))) for number in range(partition_ms // 1_000)
    ]
    all_honest = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0)
    return replace(all_honest, parameters=parameters, duration=partition_ms + 1_000, steps=tuple(steps))


def _with_liar(schedule: EngineSchedule, random: Random, plan: str, quorum: str, duration: int) -> EngineSchedule:
    """Return a schedule of voting version 2 whose only fault is the last member, which follows `plan`."""
    parameters = {
        **schedule.parameters,
        "quorum": quorum,
        "faults": FAULTS[quorum],
        "voting_version": 2,  # votes weigh by stake
        "candidates": 40,  # the expected number of candidate blocks per block interval
    }
    parameters |= {"window_ms": WINDOW_MS, "claim_bound_ms": 20, "round_ms": ROUND_MS, "round_cap_ms": ROUND_MS}
    # The test adapter reads "names" (the number of registered accounts that never vote) and "pseudonyms".
    parameters |= {"time_refresh_ms": 200, "names": 0, "pseudonyms": random.choice(PSEUDONYMS)}
    steps = (Plan(at=0, lasting=0, place=NODES - 1, plan=plan), Submit(at=0, number=0, to=tuple(range(NODES))))
    base = EngineSchedule(
        schedule.protocol, schedule.seed, NODES, duration, parameters, liars=(NODES - 1,), steps=steps
    )
    # After `duration`, when progress is judged, the liar either stops or continues its attack.
    return replace(base, silent_end=True) if random.chance(1, 2) else replace(base, keeps_lying=True)


def _returning_voters(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Stop voters until the others need the liar's votes. When they return, others may restart, or leave for good."""
    quorum, begin = random.choice(("2/3", "3/4")), random.below(3 * WINDOW_MS)
    end = begin + random.between(4, 16) * ROUND_MS
    quorum_size = int(Fraction(quorum) * NODES) + 1
    honest = random.sample(range(NODES - 1), NODES - 1)  # in random order
    present, absent = honest[: quorum_size - 1], honest[quorum_size - 1 :]  # `present` is one short of a quorum
    crashes = [Crash(at=begin, lasting=0, place=place) for place in absent]
    if random.chance(1, 2):
        # All crashes end at `end`, so this restarts the present voters just as the absent ones return.
        crashes += [Crash(at=end - 1, lasting=0, place=place) for place in present]
    # These stay down after `end`. The remaining honest voters are still a quorum.
    leaving = present[: random.between(0, len(honest) - quorum_size)]
    # The liar times its votes around the voters' round timers, to make them open round after round.
    base = _with_liar(schedule, random, TIMED_VOTES, quorum, end)
    return replace(base, steps=(*base.steps, *crashes), absent_end=tuple(sorted(leaving)))


__all__ = ["planned", "stakes_of"]
