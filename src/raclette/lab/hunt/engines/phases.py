"""The tactic `phases`: schedules that drop single phases of single rounds.

These are the network faults of ByzzFuzz (Winter et al., "Randomized Testing of Byzantine Fault Tolerant Algorithms",
OOPSLA 2023). Typical bugs lie between two rounds: one replica alone holds a certificate, misses the next round, and
returns. Timed faults seldom hit that, so for each of the first rounds the schedule draws the absent replica, the
withheld phase, its receivers and a minimum height. As in the paper, scopes are small: few rounds, mostly four replicas,
and one small set of victims, so that the replica that was ahead often misses the next round.

A Byzantine replica either follows the protocol and stops when the network heals, or leads one of the following rounds
and repeats a few lies.
"""

from dataclasses import replace

from raclette.lab.hunt.engines.lies import Lie
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, PhaseCut, RoundCut, Step, Submit
from raclette.lab.hunt.sizes import varied_size
from raclette.primitives.randomness import Random
from raclette.sim.harness.adapter import Adapter

_STREAM, _STREAM_LIES = 104, 105
SIZES = (4, 4, 4, 4, 4, 5, 7)
# Rounds with faults, and fault-free heights before them.
ROUNDS = (2, 2, 3, 4)
UNTROUBLED_MAX = 2
# Rounds for which the last fault may continue.
LINGERING = 4
# Number of victims.
CAST = 2
# Different lies of one Byzantine replica.
SAYINGS_MAX = 3
SUBMITS_MIN, SUBMITS_MAX = 3, 8


class _Builder:
    """Builder of one schedule."""

    def __init__(self, adapter: Adapter, seed: int) -> None:
        self.adapter = adapter
        self.random = random = Random(seed, _STREAM)
        self.nodes = varied_size(adapter.protocol, seed, random.choice(SIZES))
        self.parameters = adapter.draw_parameters(random)
        self.unit = adapter.unit_ms(self.parameters)
        self.rounds = random.choice(ROUNDS)
        # Timeouts that double make this many units of so many rounds in a row; the world heals before the end or after.
        self.duration = self.unit * ((1 << self.rounds) - 1) * random.choice((50, 75, 100, 150)) // 100
        self.cast = random.sample(range(self.nodes), CAST)
        # The only replica that received the withheld phase of the last round.
        self.ahead: int | None = None
        self.untroubled = random.between(0, UNTROUBLED_MAX)
        bound = adapter.liars_max(self.nodes)
        lying = bound > 0 and random.chance(3, 4)
        # Byzantine replicas are preferably not victims.
        others = [place for place in range(self.nodes) if place not in self.cast or random.chance(1, 2)]
        self.liars = sorted(random.sample(others, random.between(1, bound))) if lying else []
        self.tongues = Random(seed, _STREAM_LIES)
        self.speaks = lying and self.tongues.chance(1, 2)
        if self.speaks:
            # Leaders rotate in the order of their numbers; prefer an early one.
            leader = (1 + min(self.tongues.below(self.rounds), self.tongues.below(self.rounds))) % self.nodes
            self.liars = sorted({leader, *self.liars[1:]})

    def draw(self, seed: int) -> EngineSchedule:
        random = self.random
        steps: list[Step] = []
        for number in range(self.rounds):
            steps += self._round(number)
        if isinstance(last := steps[-1], PhaseCut) and random.chance(1, 2):
            # What was begun in the last round is not finished by the next one either: the world heals in the middle.
            steps += [replace(last, round=number) for number in range(last.round + 1, self.rounds + LINGERING)]
        steps += self._lies()
        steps += self._submits()
        return EngineSchedule(
            protocol=self.adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=self.duration,
            parameters=self.parameters,
            liars=tuple(self.liars),
            silent_end=random.chance(7, 8),
            steps=tuple(steps),
        )

    def _round(self, number: int) -> list[Step]:
        """Draw the absent replica and the withheld phases of a round."""
        random, phases = self.random, self.adapter.phases
        steps: list[Step] = []
        absent = self._absent(number)
        if absent is not None:
            steps.append(RoundCut(number, tuple(int(place == absent) for place in range(self.nodes))))
        self.ahead = None
        if not number or random.chance(3, 4):
            kinds = tuple(sorted(random.sample(phases, min(len(phases), random.choice((1, 1, 1, 2))))))
            above = self.untroubled + random.choice((0, 0, 0, 1))
            steps.append(PhaseCut(number, kinds, self._deaf(), above))
        return steps

    def _absent(self, number: int) -> int | None:
        """Draw the absent replica, preferably the one that alone completed a phase of the last round.

        With a Byzantine next leader it mostly stays, since that leader controls what the others learn.
        """
        random = self.random
        if self.ahead is not None and random.chance(3, 4):
            return None if self.speaks and random.chance(3, 4) else self.ahead
        return random.choice(self.cast) if random.chance(2 if number else 1, 4) else None

    def _deaf(self) -> tuple[int, ...]:
        """Draw the receivers that miss a phase: all, all but one, or one."""
        one = self.random.choice(self.cast)
        match self.random.below(8):
            case 0 | 1 | 2:
                return tuple(range(self.nodes))
            case 3:
                return (one,)
            case _:
                self.ahead = one
                return tuple(place for place in range(self.nodes) if place != one)

    def _lies(self) -> list[Step]:
        """Draw the lies of Byzantine replicas, and crashes of some before the network heals."""
        random = self.random
        steps: list[Step] = []
        for liar in self.liars:
            if self.speaks:
                steps += [Lie(0, 0, liar, name, self._deaf()) for name in self._sayings()]
            if random.chance(1, 4):
                steps.append(Crash(random.below(self.duration), 0, liar))
        return steps

    def _sayings(self) -> list[str]:
        """Draw a few lies, or one lie and all retorts (which include a leader's own proposals)."""
        random, lies, retorts = self.tongues, list(self.adapter.lies), list(self.adapter.retorts)
        if retorts and random.chance(1, 2):
            return [*random.sample(lies, 1), *retorts]
        return random.sample([*lies, *retorts], random.between(1, SAYINGS_MAX))

    def _submits(self) -> list[Step]:
        """Draw transactions for all replicas, half of them early so that several blocks are in flight."""
        random = self.random
        times = [
            random.below(max(1, self.unit // 4) if random.chance(1, 2) else self.duration)
            for _ in range(random.between(SUBMITS_MIN, SUBMITS_MAX))
        ]
        return [Submit(at, number, tuple(range(self.nodes))) for number, at in enumerate(times)]


def draw_phases(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the schedule of this seed."""
    return _Builder(adapter, seed).draw(seed)
