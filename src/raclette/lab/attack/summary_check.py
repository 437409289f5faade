"""Test that races with equal keys have the same future: first on the shortest races, then on random longer ones.

A *race* is a fork between a mining attacker and honest miners. The search for the best attack merges races with equal
`Races.key` into one state. That is sound only if they have the same *future*: the same moves and next blocks, with the
same probabilities, rewards and next keys.

A `Position` is the state of a race. `ours` is the attacker's branch, of which `shown` blocks are published, and
`theirs` the honest one. `base` is their last common block, and its `finder` is its miner.
"""

from collections.abc import Hashable, Iterator
from typing import NamedTuple, TypeAlias

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.races import Option, Position, Races
from raclette.primitives.randomness import Random

# The number of races visited breadth first, the total steps of the random walks, and the limit on a branch's length.
SHORT_RACES, RANDOM_STEPS, DEPTH = 400, 600, 8
# Steps after which a random walk starts again.
_STEPS_PER_WALK = 24
# The names of the three results of `Races.outcomes`.
_OUTCOME_NAMES = ("attacker mines", "honest mine", "honest mine on the attacker's branch")
# The events that led to a position.
History: TypeAlias = tuple[str, ...]


class Counterexample(NamedTuple):
    """Two races with one key, and how their futures differ."""

    first: History
    second: History
    difference: str

    def __str__(self) -> str:
        return f"(1) {', '.join(self.first)}; (2) {', '.join(self.second)}. {self.difference}"


def counterexample(races: Races) -> Counterexample | None:
    """Return two races that `Races.key` confuses, or None. This is a test, not a proof.

    Raises NeedsDetail if the chain's rule depends on a property of blocks that the model omits.
    """
    # By key: the history and the future of the first race that had it.
    first_by_key: dict[Hashable, tuple[History, dict[History, tuple[Hashable, ...]]]] = {}

    def visit(position: Position, history: History) -> tuple[Counterexample | None, list[tuple[Position, History]]]:
        """Compare a race with the first of its key; return any mismatch, and the races that can follow."""
        steps = list(_transitions(races, position))
        future = {events: (weight, paid, races.key(after)) for events, weight, paid, after in steps}
        first_history, first_future = first_by_key.setdefault(races.key(position), (history, dict(future)))
        mismatch = (
            None
            if first_future == future
            else Counterexample(first_history, history, _describe_difference(first_future, dict(future)))
        )
        return mismatch, [(after, (*history, *events)) for events, _, _, after in steps]

    start: tuple[Position, History] = races.start(), (_OUTCOME_NAMES[1],)  # one honest block
    queue, queued = [start], set[Hashable]()
    for visited, race in enumerate(queue):  # breadth first: the queue grows during the loop
        mismatch, successors = visit(*race)
        if mismatch or visited == SHORT_RACES:
            break
        for position, history in successors:
            # Use a finer key than the one under test, so that races which that one merges are still visited.
            key = races.key(position, summarise=False), position.base.finder, position.shown
            if key not in queued:
                queued.add(key)
                queue.append((position, history))
    random, race = Random(1), start
    for step in range(RANDOM_STEPS):
        if mismatch:
            break
        mismatch, successors = visit(*(race if step % _STEPS_PER_WALK else start))
        # Moves that continue a race come last; prefer them, or few races grow long.
        race = successors[max(random.below(len(successors)) for _ in range(3))]
    return mismatch


def _transitions(races: Races, position: Position) -> Iterator[tuple[History, float, tuple[float, float], Position]]:
    """Yield (events, probability, (attacker's rewards, all rewards), next position) for each move and next block."""
    # At the depth limit (`is_cut`) the race must end.
    for option in races.options(position, is_cut=max(len(position.ours), len(position.theirs)) >= DEPTH):
        for outcome_name, outcome in zip(_OUTCOME_NAMES, races.outcomes(option.after), strict=True):
            if outcome is not None:
                yield (
                    (*_describe_move(option), outcome_name),
                    outcome.weight,
                    _sum_rewards(option.paid, outcome.paid),
                    outcome.position,
                )


def _sum_rewards(first: Paid, second: Paid) -> tuple[float, float]:
    return round(first.attacker + second.attacker, 6), round(first.total + second.total, 6)


def _describe_move(option: Option) -> History:
    """Describe the attacker's move: publishing, adopting the honest branch, both, or nothing if it waits."""
    return (f"attacker publishes {option.show}",) * bool(option.show) + ("attacker adopts",) * option.adopt


def _describe_difference(
    first: dict[History, tuple[Hashable, ...]], second: dict[History, tuple[Hashable, ...]]
) -> str:
    events = next(events for events in (*first, *second) if first.get(events) != second.get(events))
    then = f"Then '{', '.join(events)}'"
    if events not in first or events not in second:
        return f"{then} is a distinct next step only in race ({1 if events in first else 2})"
    names = ("probability", "rewards (attacker's, all)", "next state")
    name, one, two = next(row for row in zip(names, first[events], second[events], strict=True) if row[1] != row[2])
    return f"{then} differs in its {name}: {one} and {two}"
