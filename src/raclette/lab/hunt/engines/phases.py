"""The tactic `phases`: schedules that drop single phases of single rounds.

These are the network faults of ByzzFuzz (Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms",
OOPSLA 2023). Typical bugs lie between two rounds: one replica alone holds a certificate, misses the next round, and
returns. Timed faults seldom hit that, so for each of the first rounds the schedule draws the absent replica, the
withheld phase, its receivers and a minimum height. As in the paper, scopes are small: few rounds, mostly four replicas,
and one small set of victims, so that the replica that was ahead often misses the next round.

A Byzantine replica either follows the protocol and stops when the network heals, or leads one of the following rounds
and repeats a few lies.

A *phase* is a message kind of a round, such as PREPARE, and a *place* is a replica's index. A *lie* replaces a message
of a Byzantine replica (*liar*), and a *retort* answers one. The network *heals* when the schedule's duration is over.
The *adapter* describes the protocol; its *unit* is a time such as the view timeout. Times are virtual milliseconds.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.lies import Lie
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, PhaseCut, RoundCut, Step, Submit
from raclette.lab.hunt.sizes import varied_size
from raclette.primitives.randomness import Random
from raclette.sim.harness.adapter import Adapter

_STREAM, _STREAM_LIES = 104, 105
COMMITTEE_SIZES = (4, 4, 4, 4, 4, 5, 7)
FAULTY_ROUND_COUNTS = (2, 2, 3, 4)
# The most fault-free heights before the faulty rounds.
UNTROUBLED_MAX = 2
# Rounds for which the last fault may continue.
EXTRA_FAULTY_ROUNDS = 4
VICTIM_COUNT = 2
# Different lies of one Byzantine replica.
SAYINGS_MAX = 3
SUBMITS_MIN, SUBMITS_MAX = 3, 8


class _Builder:
    """Builder of one schedule."""

    def __init__(self, adapter: Adapter, seed: int) -> None:
        self.adapter = adapter
        self.random = random = Random(seed, _STREAM)
        # Some protocols need more replicas than were drawn, to tolerate a fault.
        self.nodes = varied_size(adapter.protocol, seed, random.choice(COMMITTEE_SIZES))
        self.parameters = adapter.draw_parameters(random)
        self.unit_ms = adapter.unit_ms(self.parameters)
        self.rounds = random.choice(FAULTY_ROUND_COUNTS)
        # With doubling timeouts, n failed rounds take 2^n - 1 units. The network heals before or after their end.
        self.duration = self.unit_ms * ((1 << self.rounds) - 1) * random.choice((50, 75, 100, 150)) // 100
        self.victims = random.sample(range(self.nodes), VICTIM_COUNT)
        # The only replica that received the withheld phase of the last round.
        self.ahead: int | None = None
        self.fault_free_heights = random.between(0, UNTROUBLED_MAX)
        liars_max = adapter.liars_max(self.nodes)
        has_liars = liars_max > 0 and random.chance(3, 4)
        # Byzantine replicas are preferably not victims.
        others = [place for place in range(self.nodes) if place not in self.victims or random.chance(1, 2)]
        self.liars = sorted(random.sample(others, random.between(1, liars_max))) if has_liars else []
        self.lie_random = Random(seed, _STREAM_LIES)
        self.forges = has_liars and self.lie_random.chance(1, 2)  # otherwise liars follow the protocol
        if self.forges:
            # Leaders rotate in the order of their numbers; prefer an early one.
            leader = (1 + min(self.lie_random.below(self.rounds), self.lie_random.below(self.rounds))) % self.nodes
            self.liars = sorted({leader, *self.liars[1:]})

    def draw(self, seed: int) -> EngineSchedule:
        random = self.random
        steps: list[Step] = []
        for number in range(self.rounds):
            steps += self._draw_round(number)
        if isinstance(last := steps[-1], PhaseCut) and random.chance(1, 2):
            # Withhold the same phase in the following rounds too, so that the network heals with a block undecided.
            steps += [
                replace(last, round=number) for number in range(last.round + 1, self.rounds + EXTRA_FAULTY_ROUNDS)
            ]
        steps += self._draw_lies()
        steps += self._draw_submits()
        return EngineSchedule(
            protocol=self.adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=self.duration,
            parameters=self.parameters,
            liars=tuple(self.liars),
            silent_end=random.chance(7, 8),  # the liars stop when the network heals
            steps=tuple(steps),
        )

    def _draw_round(self, number: int) -> list[Step]:
        """Draw the absent replica and the withheld phases of a round."""
        random, phases = self.random, self.adapter.phases
        steps: list[Step] = []
        absent = self._draw_absent(number)
        if absent is not None:
            # Partition this round: the absent replica is in group 1, and all others are in group 0.
            steps.append(RoundCut(number, tuple(int(place == absent) for place in range(self.nodes))))
        self.ahead = None
        if not number or random.chance(3, 4):
            kinds = tuple(sorted(random.sample(phases, min(len(phases), random.choice((1, 1, 1, 2))))))
            above = self.fault_free_heights + random.choice((0, 0, 0, 1))  # only greater heights lose messages
            steps.append(PhaseCut(number, kinds, self._draw_receivers(), above))
        return steps

    def _draw_absent(self, number: int) -> int | None:
        """Draw the absent replica, preferably the one that alone completed a phase of the last round.

        If a leader forges messages, that replica mostly stays present, since the leader controls what the others learn.
        """
        random = self.random
        if self.ahead is not None and random.chance(3, 4):
            return None if self.forges and random.chance(3, 4) else self.ahead
        return random.choice(self.victims) if random.chance(2 if number else 1, 4) else None

    def _draw_receivers(self) -> tuple[int, ...]:
        """Draw the receivers that miss a phase or get a lie: all, one victim, or all but one, which is then `ahead`."""
        victim = self.random.choice(self.victims)
        match self.random.below(8):
            case 0 | 1 | 2:
                return tuple(range(self.nodes))
            case 3:
                return (victim,)
            case _:
                self.ahead = victim
                return tuple(place for place in range(self.nodes) if place != victim)

    def _draw_lies(self) -> list[Step]:
        """Draw the lies of Byzantine replicas, and crashes of some before the network heals (`lasting=0`: no end)."""
        random = self.random
        steps: list[Step] = []
        for liar in self.liars:
            if self.forges:
                steps += [
                    Lie(at=0, lasting=0, place=liar, lie=name, fooled=self._draw_receivers())
                    for name in self._draw_lie_names()
                ]
            if random.chance(1, 4):
                steps.append(Crash(at=random.below(self.duration), lasting=0, place=liar))
        return steps

    def _draw_lie_names(self) -> list[str]:
        """Draw a few lies, or one lie and all retorts (which include a leader's own proposals)."""
        random, lies, retorts = self.lie_random, list(self.adapter.lies), list(self.adapter.retorts)
        if retorts and random.chance(1, 2):
            return [*random.sample(lies, 1), *retorts]
        return random.sample([*lies, *retorts], random.between(1, SAYINGS_MAX))

    def _draw_submits(self) -> list[Step]:
        """Draw transactions for all replicas, half of them early so that several blocks are in flight."""
        random = self.random
        times = [
            random.below(max(1, self.unit_ms // 4) if random.chance(1, 2) else self.duration)
            for _ in range(random.between(SUBMITS_MIN, SUBMITS_MAX))
        ]
        return [Submit(at, number, to=tuple(range(self.nodes))) for number, at in enumerate(times)]


def draw_phases(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the schedule of this seed."""
    return _Builder(adapter, seed).draw(seed)
