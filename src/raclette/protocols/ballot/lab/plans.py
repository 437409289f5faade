"""Hand-made fault schedules of `ballot`, for conditions that the hunt (randomised testing) rarely draws together.

In `ballot`, miners make candidate blocks, and stakeholders elect one for each height. In voting version 1, a quorum is
a share of the voters, and votes weigh by rank in stake. In version 2, both go by stake. The scenarios are:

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
# The replicas in each scenario. All of them mine and vote.
NODES = 10
# In version 1, the three richest of ten voters weigh 2.5 and the others 1 (BAL-3).
HEAVY_VOTERS = 3
# The stride that shuffles the stakes: ten places get 100, 800, 500, 200 and so on.
STAKE_STEP = 7
# Choices for the partition's duration. Each side elects several blocks in that time.
PARTITION_MS = (6_000, 9_000, 12_000)
_VERSION_OF_BANDS = 1  # the voting version in which votes weigh by rank in stake (BAL-3)
# Of the other schedules, one in so many has returning voters, and one in so many a stockpile.
_RETURNING_VOTERS_ONE_IN, _STOCKPILE_ONE_IN = 8, 16
# The parameter "faults" (the tolerated Byzantine share of the weight) for each "quorum". Unless zero, it covers one
# liar among `NODES`, since in version 2 `adapter.py` makes all stakes about equal.
FAULTS = {"1/3": "0/1", "2/3": "1/9", "3/4": "1/6"}
# Choices for the number of extra identities over which the liar splits its stake. A repeated choice is likelier.
PSEUDONYMS = (0, 0, 3, 12)
# The time for candidate blocks to be mined and spread before the vote, and the timeout of a voting round.
WINDOW_MS, ROUND_MS = 100, 200


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Return the randomly drawn `schedule`, or by chance one of the scenarios, with the same protocol and seed."""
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
    """Return a schedule with a partition into a heavy side of four voters and a light side of six.

    The three richest need a fourth voter, the poorest, to exceed a third of the voters. They then weigh 8.5 against 6.
    """
    stakes = stakes_of(NODES)
    richest = sorted(range(NODES), key=lambda place: -stakes[place])
    heavy_side = {*richest[:HEAVY_VOTERS], richest[-1]}
    groups = tuple(1 if place in heavy_side else 0 for place in range(NODES))  # each place's side
    parameters = {**schedule.parameters, "quorum": "1/3", "faults": "0/1", "voting_version": _VERSION_OF_BANDS}
    # A candidate counts as created at most `claim_bound_ms` before its arrival.
    parameters |= {"window_ms": 100, "claim_bound_ms": 20}
    steps: list[Step] = [Cut(at=0, lasting=partition_ms, groups=groups)]  # the partition
    # One transaction each second, sent to all replicas.
    steps += [
        Submit(at=1_000 * number, number=number, to=tuple(range(NODES))) for number in range(partition_ms // 1_000)
    ]
    # Drop the drawn liars, their second instances (twins) and the replicas without a vote (observers).
    all_honest = replace(schedule, nodes=NODES, liars=(), twins=(), observers=0)
    return replace(all_honest, parameters=parameters, duration=partition_ms + 1_000, steps=tuple(steps))


def _with_liar(schedule: EngineSchedule, random: Random, plan: str, quorum: str, duration: int) -> EngineSchedule:
    """Return a schedule of voting version 2 whose only fault is the last member, which runs the attack `plan`."""
    parameters = {
        **schedule.parameters,
        "quorum": quorum,
        "faults": FAULTS[quorum],
        "voting_version": 2,  # votes weigh by stake
        "candidates": 40,  # the expected number of candidate blocks per block interval
    }
    # A round's timeout doubles up to `round_cap_ms`, so here it stays constant.
    parameters |= {"window_ms": WINDOW_MS, "claim_bound_ms": 20, "round_ms": ROUND_MS, "round_cap_ms": ROUND_MS}
    # A miner renews its candidate every `time_refresh_ms`. The other keys are not the protocol's: `adapter.py` reads
    # them to register the voters. "names" is the number of extra accounts that never vote.
    parameters |= {"time_refresh_ms": 200, "names": 0, "pseudonyms": random.choice(PSEUDONYMS)}
    steps = (Plan(at=0, lasting=0, place=NODES - 1, plan=plan), Submit(at=0, number=0, to=tuple(range(NODES))))
    base = EngineSchedule(
        schedule.protocol, schedule.seed, NODES, duration, parameters, liars=(NODES - 1,), steps=steps
    )
    # After `duration`, when progress is judged, the liar either stops or continues its attack.
    return replace(base, silent_end=True) if random.chance(1, 2) else replace(base, keeps_lying=True)


def _returning_voters(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Stop voters until the others need the liar's votes. When they return, others may restart, or leave for good."""
    quorum = random.choice(("2/3", "3/4"))
    begin = random.below(3 * WINDOW_MS)  # the absent voters are down from `begin` to `end`, in ms
    end = begin + random.between(4, 16) * ROUND_MS
    quorum_size = int(Fraction(quorum) * NODES) + 1  # voters: strictly more than that share
    honest = random.sample(range(NODES - 1), NODES - 1)  # in random order
    present, absent = honest[: quorum_size - 1], honest[quorum_size - 1 :]  # `present` is one short of a quorum
    crashes = [Crash(at=begin, lasting=0, place=place) for place in absent]
    if random.chance(1, 2):
        # `end` is the schedule's duration, so the present voters restart just as the absent ones return.
        crashes += [Crash(at=end - 1, lasting=0, place=place) for place in present]
    # These are down from `end` on (`absent_end`). The remaining honest voters are still a quorum.
    leaving = present[: random.between(0, len(honest) - quorum_size)]
    # The liar times its votes around the voters' round timers, to make them open round after round.
    base = _with_liar(schedule, random, TIMED_VOTES, quorum, duration=end)
    return replace(base, steps=(*base.steps, *crashes), absent_end=tuple(sorted(leaving)))


__all__ = ["planned", "stakes_of"]
