"""Random schedules (test plans) of the hunt's tactic `terms`, which changes the validators of consensus engines.

The *hunt* is randomised testing with faults. The hand-over between two validator sets is brief, so this module aims
faults at it. It only draws the data; `run_schedule` plays it. A change of validators goes as follows (spec/terms.md has
the rules TERM-n):

1. Validators sign *approvals* of the new *seats*: here a tuple of each node's voting weight, 0 for a non-validator.
2. With enough approvals, a leader proposes a block that is marked as the *border*.
3. Once the border is final, it ends the *term*, the period of the old set.

A schedule has one *phase* (span of time) for each term, with a `Change`, general faults, and faults at that border.
Failing proposals may precede a phase. After the last phase the network *heals*: all faults end.

A *liar* is a Byzantine node. A *place* is the index of a running engine: first the nodes, then each *twin*, a second
engine with a liar's key. The `deaf` places of a loss miss its messages. Times are virtual milliseconds.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.draw import ALL_WRITES, SwarmBuilder, with_plans
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.plans import PLANS
from raclette.lab.hunt.engines.schedule import EngineSchedule, Fitter
from raclette.lab.hunt.engines.steps import Crash, Cut, KindLoss, Step, Submit
from raclette.lab.hunt.terms.schedule import (
    APPROVED,
    CRASH,
    ENDS,
    FIRST,
    ISOLATE,
    KINDS,
    BorderFault,
    BorderLoss,
    Change,
    Forgery,
    Marking,
    TermSchedule,
    TermStep,
)
from raclette.primitives.randomness import Random
from raclette.protocols.terms.lab.adversary import ABOVE_BORDER, FORGERIES, MARKINGS
from raclette.protocols.terms.record import LIFETIME_S
from raclette.sim.harness.adapter import Adapter, find_adapter

_STREAM, _SEALS_STREAM = 190, 193  # independent random sequences of a seed
# Choices for the numbers of nodes and validators. Here and below, a repeated choice is more likely.
NODES = (2, 3, 4, 4, 4, 5, 5, 5, 5, 6, 8, 9)
VALIDATORS = (1, 2, 3, 4, 4, 4, 4, 5, 7)
CHANGES_MAX = 4
# Each seed enables a random subset of these (swarm testing), beside the base class's, such as "twins" and "hush".
FEATURES = (
    "load",  # transactions
    "weights",  # unequal voting weights
    "parameters",  # changes that also set protocol parameters
    "rivals",  # two competing proposals in a term
    "refused",  # see `add_refused`
    "withdrawals",  # see `add_withdrawn`
    "sleeper",  # see `absent_node`
    "late-border",  # for the last three, see `add_border_faults`
    "border-faults",
    "forgeries",
)
# Shortest phase in ms: enough for a change without faults.
PHASE_MS = 400
# The kinds of message with which the protocol `mysticeti` certifies blocks after they have become final.
SEALS = ("seal", "settled")
# A duration beyond the end of every schedule.
_UNTIL_HEALED_MS = 600_000


class _Builder(SwarmBuilder):
    """Builder of one schedule. Call `draw` once. It inherits:

    - `adapter`, which describes the protocol, the drawn `parameters`, and `unit`, the protocol's unit of time.
    - `now`: the start of the phase being drawn. `draw`, `add_refused` and `add_withdrawn` advance it.
    - `steps`: the general faults (`add_faults`) and transactions (`add_load`). `submitted` counts the latter.
    - `places`, their number. `draw_subset` draws any of them, and `draw_all_but_few` all but at most two.

    The constructor replaces the base class's random stream and participants, and adjusts its enabled `features`.
    """

    def __init__(self, adapter: Adapter, seed: int) -> None:
        super().__init__(adapter, seed)
        self.random = random = Random(seed, _STREAM)
        self._seals_random = Random(seed, _SEALS_STREAM)
        self.nodes, self.observers = random.choice(NODES), 0
        liar_count = random.between(0, min(2, adapter.liars_max(self.nodes)))
        self.liars = sorted(random.sample(range(self.nodes), liar_count))
        self.twins = [liar for liar in self.liars if "twins" in self.features and random.chance(1, 2)]
        # Drop about half of the base class's faults; with all of them, few changes would complete before the healing.
        self.features = [name for name in self.features if name == "lies" or random.chance(1, 2)]
        self.features += [name for name in FEATURES if random.chance(2, 3)]
        self.changes: list[TermStep] = []  # the proposals, and the faults that concern their borders
        # A node that is away until the network heals, and so joins no validator set; -1 for none.
        self.absent_node = -1

    def draws_feature(self, feature: str, one_in: int = 1) -> bool:
        """Return True with probability 1 / `one_in` if the seed has enabled the feature."""
        return feature in self.features and self.random.chance(1, one_in)

    def draw_seats(self, before: tuple[int, ...], *, with_liars: bool = True) -> tuple[int, ...]:
        """Draw the seats that follow `before`. Each liar gets one seat, as far as the protocol tolerates that."""
        random = self.random
        shuffled = random.sample(range(self.nodes), self.nodes)
        honest = [node for node in shuffled if node not in (*self.liars, self.absent_node)]
        if direction := random.choice((-1, 0, 1)):  # -1 prefers the current validators, and 1 the other nodes
            honest.sort(key=lambda node: direction if before[node] else 0)
        liar_count = len(self.liars) if with_liars else 0
        members = honest[: max(1, random.choice(VALIDATORS) - liar_count)]
        weights = (1, 1, 2, 3) if self.draws_feature("weights", one_in=2) else (1,)
        seats = [random.choice(weights) if node in members else 0 for node in range(self.nodes)]
        for liar in self.liars if with_liars else ():
            # `liars_max` is the Byzantine weight that a total weight tolerates; the total includes the new seat.
            if sum(seats[other] for other in self.liars) < self.adapter.liars_max(sum(seats) + 1):
                seats[liar] = 1
        return tuple(seats)

    def draw_change(self, before: tuple[int, ...], phase_ms: int) -> Change:
        """Draw a change from the seats `before`, in the first quarter of the phase."""
        random = self.random
        abstainers = random.choice((0, 0, 0, 0, 0, 1))
        approvers = random.sample(range(self.nodes), self.nodes - abstainers)  # only the validators among them act
        parameters = self.adapter.draw_parameters(random) if self.draws_feature("parameters", one_in=2) else {}
        at = self.now + random.below(phase_ms // 4)
        gap = random.choice((0, 0, 3, 20))  # the time between two approvals
        shown = random.choice((tuple(range(self.places)), self.draw_subset()))  # the receivers of the liars' approvals
        return Change(at, self.draw_seats(before), tuple(approvers), parameters, shown, gap)

    def add_refused(self, before: tuple[int, ...]) -> Change | None:
        """Add a proposal with a defect that should usually make it fail, and leave time for it.

        If the defect is early expiry, return the change with the normal lifetime, to be proposed again; otherwise None.
        """
        random, change = self.random, self.draw_change(before, PHASE_MS)
        few_approvers = change.approvers[: random.between(1, self.nodes)]
        unapproved = replace(change, approvers=few_approvers)
        dead_newcomer = replace(change, absent=True)  # adds a validator that never runs; unrelated to `absent_node`
        other_chain = replace(change, foreign=True)
        bad_parameter = replace(change, parameters={"unknown": 1})
        # A leader proposes a border only if its approvals last another 20 s (TERM-20).
        expiring = replace(change, lifetime_s=random.choice((1, 1, 20, 21)), gap=random.choice((0, 150, 500)))
        change = random.choice((unapproved, dead_newcomer, other_chain, unapproved, expiring, expiring, bad_parameter))
        self.changes.append(change)
        self.now += PHASE_MS + change.gap * self.nodes
        return replace(change, lifetime_s=LIFETIME_S, gap=0) if change is expiring else None

    def add_withdrawn(self, before: tuple[int, ...]) -> Change:
        """Add a proposal that some approvers withdraw, before or after it is complete. One of them may restart.

        Return the change without the withdrawals, to be proposed again.
        """
        random, change = self.random, self.draw_change(before, PHASE_MS)
        withdrawers = tuple(random.sample(change.approvers, random.between(1, len(change.approvers))))
        # `gap` is the time between two approvals, and `regret` the time from an approval to its withdrawal.
        gap, regret = random.choice(((0, 5), (0, 50), (50, 10), (50, 100)))
        self.changes.append(replace(change, gap=gap, withdrawers=withdrawers, regret=regret))
        # Leave time for all approvals, the withdrawals, and a replay of the approvals after another `regret`.
        self.now = change.at + gap * self.nodes + 2 * regret + PHASE_MS
        if random.chance(1, 2):
            self.steps.append(Crash(self.now - PHASE_MS // 2, lasting=PHASE_MS // 4, place=withdrawers[0]))
        return change

    def add_border_faults(self, term: int, change: Change, phase_ms: int) -> None:
        """Add message losses, crashes and forgeries around the border that ends `term`."""
        random = self.random
        if self.draws_feature("late-border", one_in=2):
            # Delay the border by losing one kind of its votes: mostly the protocol's last, which usually decides.
            round_kinds = self.adapter.phases  # the kinds of message in a round, not the schedule's phases
            kind = random.choice((round_kinds[-1], random.choice(round_kinds)))
            deaf = random.choice((tuple(range(self.places)), self.draw_all_but_few()))
            self.changes.append(BorderLoss(change.at, lasting=1 + random.below(phase_ms), kinds=(kind,), deaf=deaf))
            # Let liars build false blocks above the border. They seldom get to lead there unless the border is delayed.
            self.changes += [Marking(change.at, phase_ms, place, ABOVE_BORDER) for place in self.lying_places()]
        if self.draws_feature("hush", one_in=2):  # lose approvals, or the announcements of a final border
            lasting = 1 + random.below(phase_ms)
            self.steps.append(KindLoss(change.at, lasting, (random.choice(KINDS),), deaf=self.draw_all_but_few()))
        if self.draws_feature("border-faults"):
            # The fault strikes when a replica sends complete approvals (APPROVED) or adopts the border (ENDS). The
            # place FIRST stands for the first honest replica that does so.
            moment, fault = random.choice((APPROVED, ENDS, ENDS)), random.choice((CRASH, CRASH, ISOLATE))
            everywhere = tuple(range(self.places)) if fault == CRASH else (FIRST,)  # only a crash gets this choice
            for place in random.choice(((FIRST,), self.draw_subset(), everywhere)):
                effects_until_crash = random.between(1, random.choice((4, 40)))
                writes_kept = random.choice((0, 1, 2, 3, ALL_WRITES))  # unsynced writes that survive the crash
                lasting = 1 + random.below(phase_ms)
                self.changes.append(BorderFault(term, moment, fault, place, lasting, effects_until_crash, writes_kept))
        # A `Forgery` is a false message that a non-validator sends `after` the border has become final.
        for name in random.sample(list(FORGERIES), 2) if self.draws_feature("forgeries") else ():
            self.changes.append(Forgery(term, name, after=random.choice((0, 0, 10, 50))))
        # During a `Marking`, a liar falsifies the marks in its headers that say where the term ends.
        for place in self.lying_places():
            if random.chance(1, 2):
                at, lasting = self.draw_window(phase_ms)
                self.changes.append(Marking(at, lasting, place, random.choice(MARKINGS)))

    def add_lost_seals(self, before: tuple[int, ...], change: Change) -> None:
        """Let one validator finalise a block and the border above it without certificates (TERM-28).

        It misses the `SEALS`, while a transaction causes that block. Protocols without such messages are unaffected.
        """
        honest = [node for node, weight in enumerate(before) if weight and node not in self.liars]
        if SEALS[0] in self.adapter.phases and len(honest) > 1 and self._seals_random.chance(3, 4):
            self.steps.append(KindLoss(change.at, PHASE_MS // 2, SEALS, (self._seals_random.choice(honest),)))
            self.steps.append(Submit(change.at, self.submitted, tuple(range(self.places))))
            self.submitted += 1

    def draw(self, seed: int) -> TermSchedule:
        """Draw the seats of genesis, perhaps an absent node, and then each phase with its proposals and faults."""
        random = self.random
        seats = founders = self.draw_seats((0,) * self.nodes)
        if self.nodes > 2 and self.draws_feature("sleeper", one_in=2):
            sleeper = self.absent_node = random.below(self.nodes)
            alone = tuple(int(place == sleeper) for place in range(self.places))  # each place's side of a partition
            absences: tuple[Step, ...] = (
                Crash(at=1, lasting=_UNTIL_HEALED_MS, place=sleeper),
                Cut(at=1, lasting=_UNTIL_HEALED_MS, groups=alone),
            )
            self.steps.append(random.choice(absences))
        for term in range(random.between(1, CHANGES_MAX)):
            expired = self.add_refused(seats) if self.draws_feature("refused", one_in=2) else None
            withdrawn = self.add_withdrawn(seats) if self.draws_feature("withdrawals", one_in=3) else None
            phase_ms = PHASE_MS + self.unit * random.choice((1, 2, 3))
            change = self.draw_change(seats, phase_ms)
            # Often propose again the change that has just expired or been withdrawn.
            if (repeated := expired or withdrawn) is not None and random.chance(2, 3):
                change = replace(repeated, at=change.at)
            self.changes.append(change)
            if self.draws_feature("rivals", one_in=3):  # a competing proposal for the same term
                self.changes.append(replace(self.draw_change(seats, phase_ms), at=change.at + random.below(20)))
            self.add_faults(phase_ms)
            self.add_border_faults(term, change, phase_ms)
            self.add_lost_seals(seats, change)
            if self.draws_feature("load"):
                self.add_load(phase_ms)
                for _ in range(random.below(4)):  # extra transactions that race with the change
                    self.steps.append(Submit(change.at + random.below(100), self.submitted, tuple(range(self.places))))
                    self.submitted += 1
            seats, self.now = change.seats, self.now + phase_ms
        self.absent_node = -1  # the absent node is back, and may join the last set
        return TermSchedule(
            self.adapter.protocol,
            seed,
            self.nodes,
            self.now,  # when the network heals
            self.parameters,
            tuple(self.liars),
            tuple(self.twins),
            silent_end=random.chance(1, 2),  # whether the liars fall silent at the healing
            steps=tuple(self.steps),
            founders=founders,
            last=self.draw_seats(seats, with_liars=False),  # a final change, approved after the healing
            changes=tuple(self.changes),
        )


def draw_terms(protocol: str, seed: int) -> EngineSchedule:
    """Draw the schedule of this seed, and let the protocol's adapter `fit` it to the protocol's guarantees.

    A `Plan` is a liar's strategy of delaying or withholding messages. Only the general `PLANS` are kept: those of an
    adapter expect the protocol's engine without the wrapper that changes validators.
    """
    adapter = find_adapter(protocol)
    schedule = with_plans(adapter, _Builder(adapter, seed).draw(seed))
    steps = tuple(step for step in schedule.steps if not isinstance(step, Plan) or step.plan in PLANS)
    schedule = replace(schedule, steps=steps)
    return adapter.fit(schedule) if isinstance(adapter, Fitter) else schedule
