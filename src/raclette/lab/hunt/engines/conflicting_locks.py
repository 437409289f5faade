"""Schedules that lead to two certificates for two blocks of one height: the place where rules about locks decide.

Luck seldom brings that about. One replica alone must get past a phase, and be away with what it knows while the others
decide without it; and then another one, with another block. So the network lies in ambush for these moments (`ambush`),
two or three in a row, and lets those whom it took away meet again before anything is settled, some of them back from a
crash. Nothing in this is about one protocol: which phases can be withheld is the adapter's to say.
"""

from raclette.lab.hunt.engines.adapter import Adapter
from raclette.lab.hunt.engines.lies import Lie
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Step, Submit
from raclette.lab.hunt.engines.targeted_isolation import Ambush
from raclette.primitives.randomness import Random

_STREAM = 106
SIZES = (4, 4, 4, 4, 4, 4, 5, 7)
AMBUSHES = (1, 2, 2, 2, 3)
# Heights that pass untroubled before it.
UNTROUBLED = (0, 0, 0, 1, 2)
SUBMITS_MIN, SUBMITS_MAX = 2, 5
SAYINGS_MAX = 4


class _Play:
    """One schedule in the making."""

    def __init__(self, adapter: Adapter, seed: int) -> None:
        self.adapter = adapter
        self.random = random = Random(seed, _STREAM)
        self.nodes = random.choice(SIZES)
        self.parameters = adapter.draw_parameters(random)
        self.unit = adapter.unit_ms(self.parameters)
        self.above = random.choice(UNTROUBLED)
        # Mostly one phase is withheld again and again: certificates of one kind are what rivals.
        self.phase = self._draw_phase()
        # Mostly all who were taken away come back at one time, in the end, before anything is settled.
        self.reunites = random.chance(3, 4)
        # What works once works again: rivals need it twice.
        self.shuns = random.chance(3, 4)
        self.down = random.choice(("", "", "alone", "others", "others", "others", "all"))
        self.steps: list[Step] = []

    def draw(self, seed: int) -> EngineSchedule:
        random = self.random
        alone = [self._ambush() for _ in range(random.choice(AMBUSHES))]
        duration = self.unit * random.choice((6, 9, 12))
        liars = self._deserters(alone)
        if random.chance(1, 3):
            self._crash(duration)
        self._lies(liars)
        for number in range(random.between(SUBMITS_MIN, SUBMITS_MAX)):
            self.steps.append(Submit(random.below(max(1, self.unit // 4)), number, tuple(range(self.nodes))))
        return EngineSchedule(
            protocol=self.adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=duration,
            parameters=self.parameters,
            liars=liars,
            silent_end=random.chance(7, 8),
            steps=tuple(self.steps),
        )

    def _ambush(self) -> int:
        """Adds one, and says for whom."""
        random, adapter = self.random, self.adapter
        before = [step.alone for step in self.steps if isinstance(step, Ambush)]
        alone = random.choice([place for place in range(self.nodes) if place not in before[-1:]])
        # Who was taken away before is away still; the first time somebody else hears of nothing.
        late = alone if before else random.below(self.nodes)
        phase = self.phase if random.chance(3, 4) else self._draw_phase()
        others = [kind for kind in adapter.kinds if kind != phase]
        more = random.sample(others, 1) if others and random.chance(1, 4) else []
        patience = self.unit * random.choice((2, 4, 6))
        lasting = 0 if self.reunites else patience
        # A proposal that one replica alone hears tells it nothing that counts; one that comes too late is a trap.
        is_late = phase == adapter.phases[0] or random.chance(1, 4)
        delay = self.unit * random.between(1, 8) // 4 if is_late else 0
        self.steps.append(
            Ambush((phase, *more), alone, late, lasting, patience, self.above, self.shuns, self.down, delay)
        )
        return alone

    def _crash(self, duration: int) -> None:
        """Some are down for a moment, whatever the others know by then: they must not contradict what they said."""
        random = self.random
        for place in random.sample(range(self.nodes), random.between(1, self.nodes)):
            self.steps.append(Crash(random.below(duration), 1 + random.below(max(1, self.unit // 4)), place))

    def _draw_phase(self) -> str:
        """Mostly the second, the votes on a proposal: who hears them alone holds the first certificate of all."""
        phases = self.adapter.phases
        if len(phases) > 1 and self.random.chance(5, 8):
            return phases[1]
        return self.random.choice(phases if self.random.chance(3, 4) else self.adapter.kinds)

    def _deserters(self, alone: list[int]) -> tuple[int, ...]:
        """Some who never were alone are gone in the end: the others must do with what those know who were."""
        random, bound = self.random, self.adapter.liars_max(self.nodes)
        others = [place for place in range(self.nodes) if place not in alone]
        if not bound or not others or random.chance(1, 3):
            return ()
        return tuple(sorted(random.sample(others, random.between(1, min(bound, len(others))))))

    def _lies(self, liars: tuple[int, ...]) -> None:
        random, adapter = self.random, self.adapter
        sayings = [*adapter.lies, *adapter.retorts]
        if liars and sayings and random.chance(1, 2):
            for name in random.sample(sayings, random.between(1, SAYINGS_MAX)):
                self.steps.append(Lie(0, 0, random.choice(liars), name, tuple(range(self.nodes))))


def draw_rivals(adapter: Adapter, seed: int) -> EngineSchedule:
    """The schedule of this seed."""
    return _Play(adapter, seed).draw(seed)
