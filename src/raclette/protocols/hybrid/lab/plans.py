"""Planned schedules of `hybrid`: combinations of faults that could fork the log and that random draws miss.

`hybrid` (spec/hybrid.md) has two chains. Miners build the slow *snail chain*, whose blocks are *stable* at the depth
"stable_depth". The miners of its blocks, or of easier *fruits*, get the *seats* of a committee. That committee orders
the second chain, the *log*, for one *day*, with the BFT protocol "inner". Its members sign an *entry* for each ordered
block, and entries of a third of the seats are the block's *proof*.

If a day fails to end, the snail chain ends it. "patience" snail blocks after the next election is stable comes the
day's *cut*: its members stop signing. After as many again it is *closed* at the highest proof in the snail chain
(HYB-14). The danger is a block above that proof that some member holds final, and most scenarios here aim at it.

A *schedule* determines one simulated run. `planned` picks a scenario, which passes its own `configure` function to
`_build_schedule`. A *place* is a replica's index, a *liar* a Byzantine replica, and the parameter "shares" lists the
relative hash power by place. Each fault takes its start and duration in ms first (0: until all faults end):

- `Cut` partitions the network; it is unrelated to a day's cut.
- `KindLoss` drops some kinds of messages to the places in `deaf`, and `Skew` shifts a clock.
- `Crash` stops a place, which restarts with `kept` of its unsynced writes.
- `Lie` makes a liar forge its messages to the places in `fooled`, and `Plan` makes it follow one of `strategies`.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from raclette.lab.hunt.engines.draw import ALL_WRITES
from raclette.lab.hunt.engines.lies import Lie, Plan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, KindLoss, LinkFaults, Skew, Step, Submit
from raclette.primitives.randomness import Random
from raclette.protocols.hybrid.parameters import DEFAULT_INNER, STABLE_DEPTH
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.replica import FINAL

# Mean time between two snail blocks.
INTERVAL_S = 1
_BLOCK_MS = 1_000 * INTERVAL_S
# Range of message delays (ms) that slow the committee, but are short compared with that interval.
LONG_HOPS = (20, 200)
# For `_changing_work`. With this half-life the difficulty changes by a third within a few blocks. The appended period
# without faults lasts `CALM_S`, and numbers its payments from `FIRST_CALM_PAYMENT`.
QUICK_HALF_LIFE_S, CALM_S, FIRST_CALM_PAYMENT = 10, 60, 10_000
# Members in `_kept_day`: enough that its one liar seldom wins a third of the next committee.
KEPT_NODES = 7
# For `_late_proof`: its `patience`, and the number of snail intervals before the cut from which proofs are lost.
LATE_PATIENCE, LOSS_LEAD_BLOCKS = 8, 6
# Members in `_lone_block`: so few that each one's signature alone is a proof.
LONE_NODES = 3
# For `_stopped_clocks`: the number of members, how many of them stop, and the hash power of a member that keeps
# running, relative to one that stops.
STOPPED_NODES, STOPPED, STAYING_SHARE = 7, 5, 1_000
# Snail blocks between cut and closing: the fewer there are, the more often none records the last entry.
PATIENCE = 3
# Extra snail blocks, since block times are random.
SPARE_BLOCKS = 20
# Seats in `_overdue_run`: so many that the liar's consecutive blocks, plus its usual share, win less than a third.
RUN_SEATS = 64
_PROOF_KINDS = ("entry", "logged")  # the kinds of messages that carry entries and proofs
# One schedule in `_FIXED_ONE_IN` gets a fixed plan, and one in `_DRAWN_ONE_IN` of the others a randomised one.
_FIXED_ONE_IN, _DRAWN_ONE_IN = 4, 3
_STREAM_DRAWN = 180  # selects a separate sequence of random numbers for the latter


def planned(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Replace the random `schedule` with a planned one in half of the draws. Some others get `_changing_work`."""
    fixed = (_kept_day, _late_proof, _lone_block, _stopped_clocks)
    if random.chance(1, _FIXED_ONE_IN):
        return random.choice(fixed)(schedule)
    plan_random = Random(schedule.seed, _STREAM_DRAWN)
    if plan_random.chance(1, _DRAWN_ONE_IN):
        drawn = (_vanishing_members, _lasting_strategy, _corrected_clocks, _overdue_run, _parted_committee)
        return plan_random.choice(drawn)(schedule, plan_random)
    has_varying_work = schedule.parameters["fruits"] and schedule.parameters["difficulty_rule"] != "fixed"
    is_small = schedule.nodes < KEPT_NODES  # only a size limit here, for the runs that get a minute longer
    return _changing_work(schedule) if has_varying_work and is_small and random.chance(1, 2) else schedule


def _build_schedule(
    schedule: EngineSchedule,
    nodes: int,
    configure: Callable[[dict[str, Any]], tuple[int, list[Step]]],
    *,
    liars: tuple[int, ...] = (),
    every_ms: int = 100,
    paying_from: int = 0,
) -> EngineSchedule:
    """Build a schedule with `nodes` nodes, committees of `nodes` seats, and one payment every `every_ms`.

    The random `schedule` supplies the seed and all parameters that are not set here; its faults are discarded.
    `configure` is called once with the parameters (`values`), which it may change in place. It returns the run's length
    in snail intervals, and its faults. `liars` are places. Payments begin after `paying_from` snail intervals.
    """
    # "complain_ms" applies only without an "election_interval".
    values = {name: value for name, value in schedule.parameters.items() if name != "complain_ms"}
    values |= {"inner": DEFAULT_INNER, "shares": [100] * nodes, "fruits": 0, "difficulty_rule": "fixed"}
    values |= {"idle_interval_ms": 0, "committee_size": nodes, "election_interval": nodes, "patience": PATIENCE}
    blocks, all_steps = configure(values)
    duration = _BLOCK_MS * blocks
    # Pause the payments around the first clock shift, when `_stopped_clocks` kills most members. A block that was final
    # only at those members would be lost. Without a shift, the pause falls on the run's last two intervals.
    first_skew_ms = min((step.at for step in all_steps if isinstance(step, Skew)), default=duration)
    times = [
        at
        for at in range(_BLOCK_MS * paying_from, duration, every_ms)
        if not first_skew_ms - 2 * _BLOCK_MS < at < first_skew_ms + _BLOCK_MS
    ]
    all_steps += [Submit(at, number, tuple(range(nodes))) for number, at in enumerate(times)]
    resized = replace(schedule, nodes=nodes, liars=liars, twins=(), observers=0)  # twins are replicas that share a key
    return replace(resized, parameters=values, duration=duration, steps=tuple(all_steps))


def _blocks_until_closed(values: dict[str, Any]) -> int:
    """Return the snail blocks until the forced closing of the first day is stable."""
    size, stable = values["committee_size"], values["stable_depth"]
    # Day 2 is elected after `size` blocks. Day 1 is closed `stable` + 2 * patience blocks later (HYB-14), and that
    # closing takes another `stable` blocks to become stable.
    return int(size + 2 * stable + 2 * values["patience"])


def _changing_work(schedule: EngineSchedule) -> EngineSchedule:
    """Append a calm minute of fast-changing difficulty, so that an election mixes easy and hard fruits (HYB-44)."""
    values = {**schedule.parameters, "half_life_s": QUICK_HALF_LIFE_S}
    begin, places = schedule.duration, tuple(range(schedule.places))
    numbers = range(CALM_S // 2)  # one payment every two seconds
    steps = [Submit(begin + 2_000 * number, FIRST_CALM_PAYMENT + number, places) for number in numbers]
    return replace(schedule, parameters=values, duration=begin + 1_000 * CALM_S, steps=(*schedule.steps, *steps))


def _kept_day(schedule: EngineSchedule) -> EngineSchedule:
    """Let the first leader keep ordering payments instead of ending its day, on slow links."""

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        values["timeout_ms"] = 1_000
        lie = Lie(at=0, lasting=0, place=0, lie="keeps-its-day", fooled=tuple(range(KEPT_NODES)))
        slow_links = LinkFaults(at=0, lasting=0, loss=0, duplicates=0, low=min(LONG_HOPS), high=max(LONG_HOPS))
        return KEPT_NODES + _blocks_until_closed(values), [slow_links, lie]

    return _build_schedule(schedule, KEPT_NODES, configure, liars=(0,))  # place 0, the first leader, is the liar


def _late_proof(schedule: EngineSchedule) -> EngineSchedule:
    """Plan as `_kept_day`, but around the cut only one member, which barely mines, receives entries and proofs.

    The others learn of the last blocks too late to finalise them, and can only record them (HYB-6).
    """

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        # The leader is replaced, and the day ends, shortly before the cut.
        values["timeout_ms"] = _BLOCK_MS * LOSS_LEAD_BLOCKS // 2
        values["patience"] = LATE_PATIENCE
        values["shares"] = [100, 1, *[100] * (KEPT_NODES - 2)]  # place 1 is the member that receives the proofs
        cut_height = KEPT_NODES + values["stable_depth"] + LATE_PATIENCE
        others = tuple(place for place in range(KEPT_NODES) if place != 1)
        lost_proofs = KindLoss(
            _BLOCK_MS * (cut_height - LOSS_LEAD_BLOCKS), _BLOCK_MS * (LOSS_LEAD_BLOCKS + 2), _PROOF_KINDS, deaf=others
        )
        lie = Lie(at=0, lasting=0, place=0, lie="keeps-its-day", fooled=tuple(range(KEPT_NODES)))
        return KEPT_NODES + _blocks_until_closed(values), [lost_proofs, lie]

    return _build_schedule(schedule, KEPT_NODES, configure, liars=(0,), every_ms=500)


def _lone_block(schedule: EngineSchedule) -> EngineSchedule:
    """Let only one member learn that a block is ordered, and kill it from then until its day is closed."""

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        downtime = _blocks_until_closed(values) + SPARE_BLOCKS
        others = tuple(range(1, LONE_NODES))
        # `deciding` are the kinds of messages by which a member of the BFT protocol learns that a block is ordered.
        lost_decisions = KindLoss(
            _BLOCK_MS, _BLOCK_MS * _blocks_until_closed(values), find_adapter(values["inner"]).deciding, deaf=others
        )
        lost_proofs = KindLoss(_BLOCK_MS, _BLOCK_MS, _PROOF_KINDS, deaf=others)
        # Place 0 crashes just after it next finalises a block, and keeps all its writes.
        return downtime + SPARE_BLOCKS, [
            lost_decisions,
            lost_proofs,
            Crash(at=_BLOCK_MS, lasting=_BLOCK_MS * downtime, place=0, kept=ALL_WRITES, when=FINAL),
        ]

    return _build_schedule(schedule, LONE_NODES, configure)


def _stopped_clocks(schedule: EngineSchedule) -> EngineSchedule:
    """Stop most of the first committee and its clocks until its day is over.

    These members reconnect with each other slightly before they reach the rest, which has most of the hash power.
    """

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        values["shares"] = [1] * STOPPED + [STAYING_SHARE] * (STOPPED_NODES - STOPPED)
        # These three are in snail intervals. The members return with clocks that are `downtime` behind.
        stop_at = 3
        downtime = _blocks_until_closed(values) + SPARE_BLOCKS
        return_at = stop_at + downtime
        groups = tuple(int(place < STOPPED) for place in range(STOPPED_NODES))  # each place's side of the partition
        faults: list[Step] = [Cut(_BLOCK_MS * return_at - 1, 2 * _BLOCK_MS, groups)]
        for place in range(STOPPED):
            faults.append(Skew(stop_at * _BLOCK_MS + 1, lasting=0, place=place, ms=-_BLOCK_MS * downtime))
            faults.append(Crash(stop_at * _BLOCK_MS, _BLOCK_MS * downtime, place, kept=ALL_WRITES))
        return return_at + SPARE_BLOCKS // 2, faults

    return _build_schedule(schedule, STOPPED_NODES, configure)


def _vanishing_members(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Lose the signatures of a few blocks except at a liar, which keeps its proofs back; then stop most members.

    They stay away until their day is closed, and in most runs permanently.
    """
    nodes = random.choice((4, 4, 5, 7))
    liar, *honest = random.sample(range(nodes), nodes)
    # Those that stay have too few seats for a proof.
    staying = random.between(1, (nodes - 1) // 3)
    gone = honest[staying:]
    # Usually all of `gone` stay down to the end; sometimes one returns, or all do.
    returning = random.choice((0, 0, 0, 1, len(gone)))
    absent = tuple(sorted(gone[returning:]))

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        # The liar has a tenth as much hash power as the honest members that stay have together.
        values["shares"] = [1 if place in gone else 100 for place in range(nodes)]
        values["shares"][liar] = 10 * staying
        values |= {"inner": schedule.parameters["inner"], "patience": random.between(6, 10), "committee_size": 10}
        at, lasting = random.between(500, 3_000), random.between(300, 1_500)
        faults: list[Step] = [
            Plan(at, lasting=0, place=liar, plan="late-proofs"),
            KindLoss(at, lasting + 100, _PROOF_KINDS, deaf=tuple(honest)),
        ]
        crashes = [Crash(at + lasting, lasting=0, place=place, kept=ALL_WRITES) for place in gone]
        return _blocks_until_closed(values), [*faults, *crashes]

    plan = _build_schedule(schedule, nodes, configure, liars=(liar,), every_ms=250)
    return replace(plan, absent_end=absent, observers=random.below(2))


def _lasting_strategy(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Let one liar follow a strategy until the end of the run, without any other fault."""
    nodes = random.between(4, 5)
    liar, strategy = random.below(nodes), random.choice(("stockpile", "stockpile", "false-dates", "many-names"))

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        values |= {name: schedule.parameters[name] for name in ("inner", "patience", "fruits", "difficulty_rule")}
        values |= {
            "committee_size": 10,
            "shares": [10 * (nodes - 1) if place == liar else 100 for place in range(nodes)],
        }
        run_blocks = random.between(10, 30)
        return run_blocks, [Plan(random.below(5 * _BLOCK_MS), lasting=0, place=liar, plan=strategy)]

    # Without `silent_end`, the liar keeps running in the final phase, in which progress is judged.
    return replace(_build_schedule(schedule, nodes, configure, liars=(liar,), every_ms=1_000), silent_end=False)


def _corrected_clocks(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Put all clocks ahead for some blocks, then restart all nodes with correct clocks."""
    nodes = random.between(3, 5)

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        values |= {name: schedule.parameters[name] for name in ("inner", "patience", "difficulty_rule")}
        at, lasting = random.between(1_000, 5_000), random.between(3_000, 20_000)
        ahead_ms = 1_000 * random.choice((30, 480, 480, 3_600))
        faults: list[Step] = [Skew(at, lasting, place, ahead_ms) for place in range(nodes)]
        faults += [Crash(at + lasting - 1, random.between(2, 2_000), place, kept=ALL_WRITES) for place in range(nodes)]
        return (at + lasting) // _BLOCK_MS + 5, faults

    return _build_schedule(schedule, nodes, configure, every_ms=500)


def _overdue_run(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Let the first leader refuse to end its day and mine many snail blocks in a row, under the default depths."""
    nodes = random.between(4, 5)

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        # With "new_depths", the adapter fills in both values when the schedule runs. A saved schedule thus tests the
        # defaults of the code that replays it.
        del values["stable_depth"], values["patience"]
        values |= {"new_depths": True, "committee_size": RUN_SEATS, "timeout_ms": 1_000}
        values |= {"election_interval": 8, "shares": [1, *[100] * (nodes - 1)]}
        return RUN_SEATS + 2 * STABLE_DEPTH + SPARE_BLOCKS, [Plan(at=0, lasting=0, place=0, plan="overdue-run")]

    return _build_schedule(schedule, nodes, configure, liars=(0,), every_ms=700, paying_from=RUN_SEATS)


def _parted_committee(schedule: EngineSchedule, random: Random) -> EngineSchedule:
    """Partition a quorum of the first committee from most of the hash power, while its day is due to end.

    The partition lasts fewer intervals than `patience` and `stable_depth`.
    """
    nodes = random.between(4, 5)

    def configure(values: dict[str, Any]) -> tuple[int, list[Step]]:
        patience = random.between(6, 10)
        values |= {"inner": schedule.parameters["inner"], "patience": patience}
        values["stable_depth"] = patience + random.between(0, 2)
        values["shares"] = [*[random.choice((1, 3, 10))] * (nodes - 1), 100]
        # The start is at the earliest just before the next election is stable, and at the latest the day's cut.
        at = _BLOCK_MS * (nodes + values["stable_depth"] + random.between(-4, patience))
        groups = tuple(int(place == nodes - 1) for place in range(nodes))  # the last place, the big miner, is alone
        return _blocks_until_closed(values), [Cut(at, _BLOCK_MS * random.between(patience // 2, patience - 1), groups)]

    return _build_schedule(schedule, nodes, configure, every_ms=500)


__all__ = ["INTERVAL_S", "LONG_HOPS", "planned"]
