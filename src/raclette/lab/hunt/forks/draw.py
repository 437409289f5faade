"""Drawing of fork schedules: quiet rounds, rounds with delays, the decision, and time for a second one."""

from collections.abc import Iterator, Sequence

from raclette.lab.hunt.forks.schedule import (
    DECISION,
    FOREVER,
    NO_LIAR,
    NODES,
    Delay,
    ForkSchedule,
    Propose,
    Restart,
    Step,
)
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.sim.harness.adapter import find_adapter

_STREAM = 141
# Enough for a decision, and for two turns of each leader after it.
_LATER_ROUNDS = 3 * NODES
# A message that arrives this late in a round comes after its votes.
_LATE_MS = 60


def has_forks(protocol: str) -> bool:
    """Return whether this is a custom protocol on the kit; built-in ones have invariants that fire before a fork."""
    entry = find_protocol(protocol)
    return entry.own is not None and entry.is_of_kit


def draw_forks(protocol: str, seed: int) -> ForkSchedule:
    """Draw the schedule of this seed."""
    random, adapter = Random(seed, _STREAM), find_adapter(protocol)
    liar = random.below(NODES) if adapter.liars_max(NODES) and random.chance(4, 5) else NO_LIAR
    honest = tuple(place for place in range(NODES) if place != liar)
    first = random.choice((1, 1, 2, 3, 4))
    troubled = range(first, first + random.choice((0, 1, 1, 2, 2, 2, 3, 4, 5)))
    # A run that heals before the decision tests whether conflicting locks are released.
    heals_early = len(troubled) > 1 and random.chance(1, 4)
    rounds = troubled[-1] if heals_early else troubled.stop + _LATER_ROUNDS
    hearers = (1,) if heals_early else (0, 0, 0, 1, 1, 2)
    steps: list[Step] = [*_delays(random, troubled, adapter.phases, honest, hearers)]
    if random.chance(1, 3):
        steps.append(Restart(DECISION, "", honest))
    if random.chance(1, 6):
        steps.append(
            Restart(random.between(first, troubled.stop), random.choice(adapter.phases), _some(random, honest))
        )
    for round in range(1, rounds + 1) if liar != NO_LIAR else ():
        some = _some(random, honest) if round in troubled and random.chance(1, 4) else honest
        groups = some, tuple(place for place in honest if place not in some)
        steps += [Propose(round, random.below(1 << 16), group) for group in groups if group]
    decides = random.choice((first, troubled.stop))
    return ForkSchedule(protocol, seed, rounds, decides, liar, random.chance(1, 2), tuple(steps))


def _delays(
    random: Random, rounds: range, phases: Sequence[str], honest: tuple[int, ...], hearers: Sequence[int]
) -> Iterator[Delay]:
    """Yield delays, most of them alike, since a conflict needs the same situation on two branches."""

    def draw() -> tuple[str, int, int, int]:
        # The second phase, the votes on a proposal, yields the first quorum.
        phase = phases[:2][-1] if random.chance(2, 3) else random.choice(phases)
        deaf = len(honest) - random.choice(hearers)
        return phase, deaf, random.choice((FOREVER, FOREVER, DECISION, 1, 1, 2, 3)), random.choice((0, _LATE_MS))

    usual = draw()
    for round in rounds:
        for _ in range(random.choice((0, 1, 1, 1, 1, 1, 1, 2))):
            phase, deaf, lasting, ms = usual if random.chance(2, 3) else draw()
            places = tuple(sorted(random.sample(honest, deaf)))
            yield Delay(round, phase, places, round + lasting if lasting > 0 else lasting, ms)


def _some(random: Random, places: tuple[int, ...]) -> tuple[int, ...]:
    return tuple(sorted(random.sample(places, random.between(1, len(places)))))
