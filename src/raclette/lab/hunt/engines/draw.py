"""Random fault schedules for consensus engines, in two styles: swarm (`draw_swarm`) and twins (`draw_twins`).

A schedule lists the *steps* (faults and transactions) of one simulated run; times are virtual milliseconds. It follows
from a seed, so adding or reordering a draw changes the schedules of existing seeds. The odds and ranges below are
tuning choices; `chance(a, b)` is true with probability a/b.

*Swarm* (Groce et al., "Swarm Testing", ISSTA 2012) first draws the features that a schedule may use, half on average,
then the schedule. A feature that is always present would hide bugs that show only without it.

*Twins* (Bano et al., OPODIS 2021) runs replicas twice with one key, and partitions the messages of each of the first
rounds separately. Leaders follow the protocol's own rotation.

- A *phase* is one of the consecutive periods of a swarm schedule, each with its own steps; not a phase of the protocol.
- A *place* is the index of a running engine. With four replicas, a twin of replica 1 and an observer (a node without a
  vote), places 0 to 3 are the replicas, 4 is the second instance of replica 1, and 5 is the observer.
- A *liar* is a Byzantine replica. Its *lies* replace outgoing messages, and its *retorts* answer received ones; the
  step `Lie` switches on either by name. A *plan* is a strategy for the whole run, such as withholding messages.
- The `Adapter` lists a protocol's message kinds, lies and retorts, and says how many liars it tolerates.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.lab.hunt.engines.lies import Lie, Plan
from raclette.lab.hunt.engines.plans import plans_of
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, KindLoss, LinkFaults, MessageFault, RoundCut, Skew, Step, Submit
from raclette.lab.hunt.engines.unasked_messages import TRICKS, Unsolicited
from raclette.lab.hunt.sizes import fitted_size, varied_size
from raclette.primitives.randomness import Random
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.replica import FINAL, WORD

# Independent random streams of one seed, so that the draws for one purpose do not shift those for another.
_STREAM_SWARM, _STREAM_TWINS = 101, 102
_STREAM_FEW = 127  # committees of at most `FEW_MAX` replicas
_STREAM_AIM = 108  # `_with_targeted_crashes`
_STREAM_PLANS = 152
_STREAM_SMALL = 7_501  # `_mostly_small`
# One in `PLANS_ONE_IN` schedules with liars has plans. There, a liar without a plan sends `UNSOLICITED_COUNT` messages.
PLANS_ONE_IN, UNSOLICITED_COUNT = 4, 8
# A value of `Crash.kept` with which all unsynced writes survive.
ALL_WRITES = 1_000
COMMITTEE_SIZES = (4, 4, 4, 4, 4, 5, 6, 7, 7, 10)  # here and below, repeating a choice makes it likelier
# One schedule in `FEW_ONE_IN` has a committee too small to tolerate a Byzantine replica.
FEW_ONE_IN, FEW_MAX = 12, 3
PHASES_MAX = 5
# Different lies in one schedule.
LIES_MAX = 7
SUBMITS_MAX = 4  # transactions in one phase
# Rounds for which a twins schedule draws partitions: the papers' bugs need at most five.
ROUNDS_MAX = 6
# Clock errors stay below what protocols allow a block to be ahead (15 s): beyond it a clock is simply broken.
SKEW_MS_MAX = 10_000
# A feature either adds steps through `_DRAW_BY_FEATURE`, or is tested by name where it modifies another draw.
FEATURES = (
    "cut",  # partitions
    "hush",  # loss of all messages of some kinds
    "rough",  # random loss, duplication and delay
    "crash",
    "crash-within",  # crashes between the effects of one event
    "crash-all",
    "skew",  # wrong clocks
    "twins",
    "lies",
    "retorts",
    "amnesia",  # a liar restarts with an empty disk
    "single",  # one message is lost, duplicated or late
    "observers",
    "narrow-clients",  # transactions reach only some places
)


def _mostly_small(adapter: Adapter, seed: int, size: int) -> int:
    """Return `size`, or mostly 4 if such a committee tolerates a liar. Small committees find most bugs sooner."""
    tolerates_liar = adapter.liars_max(fitted_size(adapter.protocol, 4))
    return 4 if tolerates_liar and Random(seed, _STREAM_SMALL).chance(2, 3) else size


class SwarmBuilder:
    """Builder of one swarm schedule: the constructor draws features and participants, and `draw` then the steps."""

    def __init__(self, adapter: Adapter, seed: int) -> None:
        self.adapter = adapter
        self.random = random = Random(seed, _STREAM_SWARM)
        self.features = [name for name in FEATURES if random.chance(3 if name == "lies" else 2, 4)]
        # `fitted_size` adjusts a size for protocols that do not need exactly four replicas to tolerate a fault.
        self.nodes = fitted_size(adapter.protocol, _mostly_small(adapter, seed, random.choice(COMMITTEE_SIZES)))
        size_random = Random(seed, _STREAM_FEW)
        if size_random.chance(1, FEW_ONE_IN):
            self.nodes = size_random.between(1, FEW_MAX)
        self.parameters = adapter.draw_parameters(random)
        # The protocol's natural time (ms), such as its view timeout.
        self.unit = adapter.unit_ms(self.parameters)
        has_liars = random.chance(3, 4) and any(
            name in self.features for name in ("twins", "lies", "retorts", "amnesia")
        )
        liars_max = adapter.liars_max(self.nodes)
        self.liars: list[int] = []  # their places, without the twins' second instances
        if has_liars and liars_max:
            self.liars = sorted(random.sample(range(self.nodes), random.between(1, liars_max)))
        if self.liars and random.chance(1, 2):
            # Swap the first liar for replica 1, which leads the second round where leaders rotate in order.
            self.liars = sorted({1, *self.liars[1:]})
        self.twins = [liar for liar in self.liars if "twins" in self.features and random.chance(3, 4)]
        # A schedule uses only some lies and retorts. Repeating a few finds more bugs than using each once.
        lie_names = [*adapter.lies, *adapter.retorts]
        self.lies = random.sample(lie_names, random.between(1, LIES_MAX)) if lie_names else []
        self.observers = 1 if "observers" in self.features and random.chance(1, 2) else 0
        self.steps: list[Step] = []
        self.submitted = 0  # transactions so far, and thus the number of the next one
        # Start of the phase that is being drawn (ms).
        self.now = 0

    @property
    def places(self) -> int:
        """The number of instances. Replicas come first, then the twins' second instances, then observers."""
        return self.nodes + len(self.twins) + self.observers

    def draw_subset(self) -> tuple[int, ...]:
        """Draw any subset of the places."""
        return tuple(sorted(self.random.sample(range(self.places), self.random.between(0, self.places))))

    def draw_all_but_few(self) -> tuple[int, ...]:
        """Draw the places that miss a message, so that few (at most two) receive it."""
        receivers = self.random.sample(range(self.places), self.random.below(min(3, self.places + 1)))
        return tuple(place for place in range(self.places) if place not in receivers)

    def groups(self) -> tuple[int, ...]:
        """Draw a partition as each place's group number: two groups, sometimes three, or one isolated place."""
        random = self.random
        if random.chance(1, 3):
            alone = random.below(self.places)
            return tuple(int(place == alone) for place in range(self.places))
        count = 2 if random.chance(4, 5) else 3
        return tuple(random.below(count) for _ in range(self.places))

    def lying_places(self) -> list[int]:
        """Return the places of Byzantine instances."""
        return [*self.liars, *range(self.nodes, self.nodes + len(self.twins))]

    def draw(self, seed: int) -> EngineSchedule:
        """Draw all phases. Call it once; `seed` is only stored in the schedule, for the run's own randomness."""
        random = self.random
        for _ in range(random.between(2, PHASES_MAX)):
            length = max(1, self.unit * random.choice((20, 50, 100, 100, 150, 300)) // 100)  # 20 to 300 % of a unit
            self.add_faults(length)
            self.add_load(length)
            self.now += length
        return EngineSchedule(
            protocol=self.adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=self.now,
            parameters=self.parameters,
            liars=tuple(self.liars),
            twins=tuple(self.twins),
            observers=self.observers,
            wire=random.chance(1, 8),  # whether honest messages are encoded and decoded
            silent_end=random.chance(1, 2),  # whether the liars stop when the faults end
            steps=tuple(self.steps),
        )

    def add_faults(self, length: int) -> None:
        """Draw the faults of the phase that begins `now`."""
        for feature in self.features:
            draw_steps = _DRAW_BY_FEATURE.get(feature)
            if draw_steps is not None and self.random.chance(2, 3):
                self.steps += draw_steps(self, length)

    def add_load(self, length: int) -> None:
        """Draw the transactions of the phase that begins `now`."""
        random = self.random
        for _ in range(random.between(1, SUBMITS_MAX)):
            if "narrow-clients" in self.features and random.chance(1, 2):
                receivers = self.draw_subset() or (random.below(self.places),)
            else:
                receivers = tuple(range(self.places))
            self.steps.append(Submit(self.now + random.below(length), self.submitted, receivers))
            self.submitted += 1

    def draw_window(self, length: int) -> tuple[int, int]:
        """Draw a fault's (start, duration): the whole phase, a random span, or the schedule's rest (duration 0)."""
        random = self.random
        match random.below(6):
            case 0:
                return self.now, 0
            case 1 | 2:
                return self.now + random.below(length), 1 + random.below(length)
            case _:
                return self.now, length


def _draw_cut(builder: SwarmBuilder, length: int) -> list[Step]:
    return [Cut(*builder.draw_window(length), builder.groups())]


def _draw_kind_losses(builder: SwarmBuilder, length: int) -> list[Step]:
    random, kinds = builder.random, builder.adapter.kinds
    steps: list[Step] = []
    for _ in range(random.between(1, 2)):
        lost_kinds = tuple(sorted(random.sample(kinds, random.between(1, min(4, len(kinds))))))
        at, lasting = builder.draw_window(length)
        deaf_places = builder.draw_all_but_few() if random.chance(2, 3) else builder.draw_subset()
        steps.append(KindLoss(at, lasting, lost_kinds, deaf_places))
    return steps


def _draw_link_faults(builder: SwarmBuilder, length: int) -> list[Step]:
    random = builder.random
    # The range of delays is in ms; loss and duplication are in percent.
    low, high = random.choice(((1, 10), (1, 80), (50, 300), (0, 1), (builder.unit // 4, builder.unit)))
    loss, duplicates = random.choice((0, 0, 5, 20, 40)), random.choice((0, 0, 10, 50))
    return [LinkFaults(*builder.draw_window(length), loss, duplicates, low, max(low, high))]


def _draw_crashes(builder: SwarmBuilder, length: int) -> list[Step]:
    random = builder.random
    steps: list[Step] = []
    for place in random.sample(range(builder.places), random.between(1, min(2, builder.places))):
        at, lasting = builder.now + random.below(length), 1 + random.below(2 * length)
        # The crash comes after `within` more effects of the engine (0: at once), and `kept` unsynced writes survive.
        within = random.between(1, 12) if "crash-within" in builder.features and random.chance(2, 3) else 0
        steps.append(Crash(at, lasting, place, within, kept=random.below(3)))
    return steps


def _draw_crash_of_all(builder: SwarmBuilder, length: int) -> list[Step]:
    random = builder.random
    if not random.chance(1, 4):
        return []
    at = builder.now + random.below(length)
    return [Crash(at, 1 + random.below(length), place, kept=random.below(3)) for place in range(builder.places)]


def _draw_skew(builder: SwarmBuilder, length: int) -> list[Step]:
    random = builder.random
    ms = random.between(-SKEW_MS_MAX, SKEW_MS_MAX)
    return [Skew(*builder.draw_window(length), random.below(builder.places), ms)]


def _draw_lies(builder: SwarmBuilder, length: int) -> list[Step]:
    if not builder.liars:
        return []
    random = builder.random
    return [
        Lie(*builder.draw_window(length), random.choice(builder.lying_places()), name, _draw_lie_receivers(builder))
        for name in builder.lies
        if random.chance(2, 3)
    ]


def _draw_retort(builder: SwarmBuilder, length: int) -> list[Step]:
    """Switch on any one of the protocol's retorts, even one outside `builder.lies`."""
    if not builder.liars or not builder.adapter.retorts:
        return []
    random = builder.random
    place, name = random.choice(builder.lying_places()), random.choice(builder.adapter.retorts)
    at, lasting = builder.draw_window(length)
    # The message that a retort answers may come late, so half of these steps last until the end (duration 0).
    return [Lie(at, lasting if random.chance(1, 2) else 0, place, name, _draw_lie_receivers(builder))]


def _draw_lie_receivers(builder: SwarmBuilder) -> tuple[int, ...]:
    """Draw the receivers of a lie: all places, or a non-empty subset."""
    if builder.random.chance(1, 2):
        return tuple(range(builder.places))
    return builder.draw_subset() or (0,)


def _draw_disk_wipe(builder: SwarmBuilder, length: int) -> list[Step]:
    if not builder.liars:
        return []
    random = builder.random
    at, lasting = builder.now + random.below(length), 1 + random.below(length)
    return [Crash(at, lasting, random.choice(builder.lying_places()), wipe=True)]


def _draw_message_faults(builder: SwarmBuilder, length: int) -> list[Step]:
    random = builder.random
    steps: list[Step] = []
    for _ in range(random.between(1, 6) if builder.places > 1 else 0):
        sender, receiver = random.sample(range(builder.places), 2)
        kind, nth = random.choice(builder.adapter.kinds), random.below(4)  # the nth of that kind on the link
        fate = random.choice(("lost", "twice", "late"))
        steps.append(MessageFault(sender, receiver, kind, nth, fate, ms=1 + random.below(length)))
    return steps


# By feature, the function that draws its steps for a phase of `length` ms. Other features have no steps of their own.
_DRAW_BY_FEATURE: Mapping[str, Callable[[SwarmBuilder, int], list[Step]]] = {
    "cut": _draw_cut,
    "hush": _draw_kind_losses,
    "rough": _draw_link_faults,
    "crash": _draw_crashes,
    "crash-all": _draw_crash_of_all,
    "skew": _draw_skew,
    "lies": _draw_lies,
    "retorts": _draw_retort,
    "amnesia": _draw_disk_wipe,
    "single": _draw_message_faults,
}


def draw_swarm(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the swarm schedule of this seed."""
    schedule = SwarmBuilder(adapter, seed).draw(seed)
    random = Random(seed, _STREAM_AIM)
    if random.chance(1, 2):
        schedule = replace(schedule, steps=tuple(_with_targeted_crashes(schedule.steps, random)))
    return with_plans(adapter, schedule)


def with_plans(adapter: Adapter, schedule: EngineSchedule) -> EngineSchedule:
    """Add plans and unsolicited messages to one in `PLANS_ONE_IN` Byzantine schedules, from a separate stream."""
    random = Random(schedule.seed, _STREAM_PLANS)
    if not schedule.liars or not random.chance(1, PLANS_ONE_IN):
        return schedule
    places, steps = tuple(range(schedule.places)), list(schedule.steps)
    for liar in schedule.liars:
        if random.chance(2, 3):
            steps.append(Plan(at=0, lasting=0, place=liar, plan=random.choice(list(plans_of(adapter)))))
        else:
            times = [random.below(schedule.duration) for _ in range(UNSOLICITED_COUNT)]
            steps += [Unsolicited(at, liar, random.choice(TRICKS), places) for at in times]
    return replace(schedule, steps=tuple(steps))


def _with_targeted_crashes(steps: Sequence[Step], random: Random) -> Iterator[Step]:
    """Make each crash, except a disk wipe, wait for a moment that tests what the engine stores.

    That is just after a send (`WORD`) or a finalisation (`FINAL`), while writes of the same event are still to come.
    """
    for step in steps:
        if not isinstance(step, Crash) or step.wipe:
            yield step
            continue
        when = random.choice((WORD, WORD, FINAL))
        # `WORD` crashes after a send and loses the unsynced writes. `FINAL` keeps all writes up to the finalisation.
        yield replace(step, within=0, kept=ALL_WRITES if when == FINAL else 0, when=when)
        if random.chance(1, 3):
            # Crash again soon after the earliest possible restart; this has no effect if the replica is still down.
            restart_at = step.at + step.lasting
            yield Crash(at=restart_at + 1, lasting=1 + random.below(step.lasting + 1), place=step.place, when=WORD)


def draw_twins(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the twins scenario of this seed; its only faults are twins and per-round partitions."""
    random = Random(seed, _STREAM_TWINS)
    # `varied_size` is `fitted_size`, except that it sometimes tries another size for a custom protocol.
    nodes = varied_size(adapter.protocol, seed, _mostly_small(adapter, seed, random.choice((4, 4, 4, 5, 7))))
    parameters: dict[str, Any] = adapter.draw_parameters(random)
    unit = adapter.unit_ms(parameters)
    twins = sorted(random.sample(range(nodes), random.between(1, max(1, adapter.liars_max(nodes)))))
    places = nodes + len(twins)
    rounds = random.between(2, ROUNDS_MAX)
    steps: list[Step] = []
    for round_number in range(rounds):
        # Each place's side of the partition; the third side is less likely.
        groups = tuple(random.below(random.choice((2, 2, 3))) for _ in range(places))
        if random.chance(5, 6):
            steps.append(RoundCut(round_number, groups))
    duration = rounds * unit * random.choice((1, 2, 3))
    for number in range(random.between(2, 8)):
        to = range(places) if random.chance(1, 2) else random.sample(range(places), random.between(1, places))
        steps.append(Submit(random.below(duration), number, tuple(sorted(to))))
    return EngineSchedule(
        protocol=adapter.protocol,
        seed=seed,
        nodes=nodes,
        duration=duration,
        parameters=parameters,
        liars=tuple(twins),
        twins=tuple(twins),
        silent_end=random.chance(1, 2),
        steps=tuple(steps),
    )
