"""The tactic `rivals`: schedules that produce certificates for two blocks at one height, to test locking rules.

Random faults seldom do that: one replica alone must complete a phase and be isolated while the others continue, and
then a second one with another block. The schedule chains up to three `Isolation` steps, then reconnects the isolated
replicas, some after a crash, before anything is final. The adapter names the phases that can be withheld.

The *adapter* describes the protocol to the hunt. A *phase* is a message kind of a round, such as PREPARE, and a *place*
is a replica's index. Times are virtual milliseconds, drawn in *units* such as the protocol's view timeout.
"""

from raclette.lab.hunt.engines.lies import Lie
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Step, Submit
from raclette.lab.hunt.engines.targeted_isolation import Isolation
from raclette.lab.hunt.sizes import varied_size
from raclette.primitives.randomness import Random
from raclette.sim.harness.adapter import Adapter

_STREAM = 106
# Choices for the numbers of replicas and of isolations; a repeated value is drawn more often.
COMMITTEE_SIZES = (4, 4, 4, 4, 4, 4, 5, 7)
ISOLATION_COUNTS = (1, 2, 2, 2, 3)
# Choices for the number of heights before the first isolation.
FAULT_FREE_HEIGHTS = (0, 0, 0, 1, 2)
SUBMITS_MIN, SUBMITS_MAX = 2, 5
# Different kinds of forged messages in one schedule.
SAYINGS_MAX = 4


class _Builder:
    """Builder of one schedule."""

    def __init__(self, adapter: Adapter, seed: int) -> None:
        self.adapter = adapter
        self.random = random = Random(seed, _STREAM)
        # `varied_size` adapts the drawn size to the protocol, which may need more replicas.
        self.nodes = varied_size(adapter.protocol, seed, random.choice(COMMITTEE_SIZES))
        self.parameters = adapter.draw_parameters(random)
        self.unit_ms = adapter.unit_ms(self.parameters)
        self.fault_free_heights = random.choice(FAULT_FREE_HEIGHTS)
        # Mostly the same phase is withheld each time, since only certificates of one kind conflict.
        self.phase = self._draw_phase()
        # Mostly all isolated replicas return together at the end, before anything is final.
        self.reunites = random.chance(3, 4)
        # These choices hold for all isolations of the schedule: a conflict needs the same situation twice.
        self.suppresses_block = random.chance(3, 4)
        self.who_crashes = random.choice(("", "", "alone", "others", "others", "others", "all"))
        self.steps: list[Step] = []

    def draw(self, seed: int) -> EngineSchedule:
        random = self.random
        victims = [self._add_isolation() for _ in range(random.choice(ISOLATION_COUNTS))]
        duration = self.unit_ms * random.choice((6, 9, 12))
        liars = self._draw_liars(victims)
        if random.chance(1, 3):
            self._add_crashes(duration)
        self._add_lies(liars)
        for number in range(random.between(SUBMITS_MIN, SUBMITS_MAX)):
            self.steps.append(
                Submit(at=random.below(max(1, self.unit_ms // 4)), number=number, to=tuple(range(self.nodes)))
            )
        return EngineSchedule(
            protocol=self.adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=duration,
            parameters=self.parameters,
            liars=liars,
            silent_end=random.chance(7, 8),  # whether the Byzantine replicas stop when the faults end
            steps=tuple(self.steps),
        )

    def _add_isolation(self) -> int:
        """Add an isolation and return the place of its isolated replica."""
        random, adapter = self.random, self.adapter
        past_victims = [step.alone for step in self.steps if isinstance(step, Isolation)]
        victim = random.choice([place for place in range(self.nodes) if place not in past_victims[-1:]])
        # Only the first isolation also cuts off a second replica; later ones find earlier victims still isolated.
        # A `cut_off` that equals `victim` means that no second replica is cut off.
        cut_off = victim if past_victims else random.below(self.nodes)
        phase = self.phase if random.chance(3, 4) else self._draw_phase()
        other_kinds = [kind for kind in adapter.kinds if kind != phase]
        extra_kinds = random.sample(other_kinds, 1) if other_kinds and random.chance(1, 4) else []
        timeout = self.unit_ms * random.choice((2, 4, 6))
        lasting = 0 if self.reunites else timeout  # 0: until all faults end
        # A proposal that only one replica receives yields no certificate, so proposals are delayed instead of lost.
        is_delayed = phase == adapter.phases[0] or random.chance(1, 4)
        delay = self.unit_ms * random.between(1, 8) // 4 if is_delayed else 0
        self.steps.append(
            Isolation(
                kinds=(phase, *extra_kinds),
                alone=victim,
                late=cut_off,
                lasting=lasting,
                patience=timeout,
                above=self.fault_free_heights,
                shun=self.suppresses_block,
                down=self.who_crashes,
                delay=delay,
            )
        )
        return victim

    def _add_crashes(self, duration: int) -> None:
        """Add short crashes, after which replicas must not contradict their earlier votes."""
        random = self.random
        for place in random.sample(range(self.nodes), random.between(1, self.nodes)):
            at, lasting = random.below(duration), 1 + random.below(max(1, self.unit_ms // 4))
            self.steps.append(Crash(at, lasting, place))

    def _draw_phase(self) -> str:
        """Draw a phase, mostly the second (votes on a proposal), which yields the first certificate."""
        phases = self.adapter.phases
        if len(phases) > 1 and self.random.chance(5, 8):
            return phases[1]
        return self.random.choice(phases if self.random.chance(3, 4) else self.adapter.kinds)

    def _draw_liars(self, victims: list[int]) -> tuple[int, ...]:
        """Draw Byzantine replicas among those never isolated; without them a quorum needs the isolated ones."""
        random, liars_max = self.random, self.adapter.liars_max(self.nodes)
        others = [place for place in range(self.nodes) if place not in victims]
        if not liars_max or not others or random.chance(1, 3):
            return ()
        return tuple(sorted(random.sample(others, random.between(1, min(liars_max, len(others))))))

    def _add_lies(self, liars: tuple[int, ...]) -> None:
        """Sometimes let the Byzantine replicas send forged messages to all replicas for the whole run."""
        random, adapter = self.random, self.adapter
        lie_names = [*adapter.lies, *adapter.retorts]  # a lie replaces a sent message; a retort answers a received one
        if liars and lie_names and random.chance(1, 2):
            for name in random.sample(lie_names, random.between(1, SAYINGS_MAX)):
                self.steps.append(
                    Lie(at=0, lasting=0, place=random.choice(liars), lie=name, fooled=tuple(range(self.nodes)))
                )


def draw_rivals(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the schedule of this seed."""
    return _Builder(adapter, seed).draw(seed)
