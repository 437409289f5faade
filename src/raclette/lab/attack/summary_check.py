"""The test of a claim that races with equal keys have the same future: on short races, then on random longer ones.

A *race* is a fork between a mining attacker and honest miners. The search for the best attack merges races with equal
`Races.key` into one state. That is sound only if they have the same *future*: the same moves and next blocks, with the
same probabilities, rewards and next keys.
"""

from collections.abc import Hashable, Iterator
from typing import NamedTuple, TypeAlias

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.races import Option, Position, Races
from raclette.primitives.randomness import Random

# Races that are taken in order of length, steps of the random walks, and the longest branch in either.
SHORTEST, STEPS, DEPTH = 400, 600, 8
# Steps after which a random walk starts again.
_WALK = 24
# The names of the three results of `Races.outcomes`.
_FINDS = ("attacker mines", "honest mine", "honest mine on the attacker's branch")
# The events that led to a position.
Story: TypeAlias = tuple[str, ...]


class Counterexample(NamedTuple):
    """Two races with one key, and how their futures differ."""

    first: Story
    second: Story
    difference: str

    def __str__(self) -> str:
        return f"(1) {', '.join(self.first)}; (2) {', '.join(self.second)}. {self.difference}"


def counterexample(races: Races) -> Counterexample | None:
    """Return two races that `Races.key` confuses, or None. This is a test, not a proof. Raises Needs."""
    # By key: the story and the future of the first race that had it.
    seen: dict[Hashable, tuple[Story, dict[Story, tuple[Hashable, ...]]]] = {}

    def visit(position: Position, story: Story) -> tuple[Counterexample | None, list[tuple[Position, Story]]]:
        """Compare a race with the first of its key; return any mismatch, and the races that can follow."""
        steps = list(_steps(races, position))
        future = {events: (weight, paid, races.key(after)) for events, weight, paid, after in steps}
        other, known = seen.setdefault(races.key(position), (story, dict(future)))
        mismatch = None if known == future else Counterexample(other, story, _difference(known, dict(future)))
        return mismatch, [(after, (*story, *events)) for events, _, _, after in steps]

    start: tuple[Position, Story] = races.start(), (_FINDS[1],)
    queue, queued = [start], set[Hashable]()
    for done, race in enumerate(queue):
        mismatch, following = visit(*race)
        if mismatch or done == SHORTEST:
            break
        for position, story in following:
            # Use a finer key than the one under test, so that races which that one merges are still visited.
            key = races.key(position, summarise=False), position.base.finder, position.shown
            if key not in queued:
                queued.add(key)
                queue.append((position, story))
    random, race = Random(1), start
    for step in range(STEPS):
        if mismatch:
            break
        mismatch, following = visit(*(race if step % _WALK else start))
        # Moves that continue a race come last; prefer them, or few races grow long.
        race = following[max(random.below(len(following)) for _ in range(3))]
    return mismatch


def _steps(races: Races, position: Position) -> Iterator[tuple[Story, float, tuple[float, float], Position]]:
    """Yield (events, probability, (attacker's rewards, all rewards), next position) for each move and next block."""
    for option in races.options(position, is_cut=max(len(position.ours), len(position.theirs)) >= DEPTH):
        for find, outcome in zip(_FINDS, races.outcomes(option.after), strict=True):
            if outcome is not None:
                yield (*_told(option), find), outcome.weight, _sum(option.paid, outcome.paid), outcome.position


def _sum(first: Paid, second: Paid) -> tuple[float, float]:
    return round(first.attacker + second.attacker, 6), round(first.total + second.total, 6)


def _told(option: Option) -> Story:
    """Describe the attacker's move: publishing, adopting the honest branch, both, or nothing if it waits."""
    return (f"attacker publishes {option.show}",) * bool(option.show) + ("attacker adopts",) * option.adopt


def _difference(first: dict[Story, tuple[Hashable, ...]], second: dict[Story, tuple[Hashable, ...]]) -> str:
    events = next(events for events in (*first, *second) if first.get(events) != second.get(events))
    then = f"Then '{', '.join(events)}'"
    if events not in first or events not in second:
        return f"{then} is a distinct continuation only of ({1 if events in first else 2})"
    names = ("probability", "rewards (attacker's, all)", "next state")
    name, one, two = next(row for row in zip(names, first[events], second[events], strict=True) if row[1] != row[2])
    return f"{then} differs in its {name}: {one} and {two}"
