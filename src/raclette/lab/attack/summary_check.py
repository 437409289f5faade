"""Test that the search for the best mining attack merges only states that are equivalent.

A *race* is a fork between an attacker and honest miners, and a `Position` is its state. In each *step* the attacker
makes a move (`Option`: wait, publish blocks, or adopt the honest branch), and then someone mines a block.

The search merges positions with equal `Races.key`, which includes the mining rule's own *summary* of the blocks. That
is sound only if they have the same *future*: the same next steps, with the same probabilities, rewards and next keys.
For example, a summary that omits who mined an uncle merges positions whose next blocks pay different miners.
`counterexample` looks for such a pair: among the shortest races first, and then on random walks.

In a position, `ours` is the attacker's branch, of which `shown` blocks are published, and `theirs` the honest one.
`base.finder` is the miner of their last common block.
"""

from collections.abc import Hashable, Iterator
from typing import NamedTuple

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.races import Option, Position, Races
from raclette.primitives.randomness import Random

SHORT_RACES = 400  # positions visited breadth first, besides the start
RANDOM_STEPS = 600  # of all random walks together
DEPTH = 8  # the length of a branch at which the attacker must end the race
# Steps after which a random walk starts again.
_STEPS_PER_WALK = 24
# The names of the three results of `Races.outcomes`, in its order. An impossible result is None.
_OUTCOME_NAMES = ("attacker mines", "honest mine", "honest mine on the attacker's branch")
# Moves and mined blocks in words, such as ("attacker publishes 2", "honest mine").
type History = tuple[str, ...]
# The events of each possible next step -> (probability, rewards, key of the next position).
type _Future = dict[History, tuple[Hashable, ...]]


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
    first_by_key: dict[Hashable, tuple[History, _Future]] = {}

    def visit(position: Position, history: History) -> tuple[Counterexample | None, list[tuple[Position, History]]]:
        """Compare a race with the first of its key; return any mismatch, and the races that can follow."""
        steps = list(_transitions(races, position))
        future: _Future = {events: (chance, rewards, races.key(after)) for events, chance, rewards, after in steps}
        first_history, first_future = first_by_key.setdefault(races.key(position), (history, future))
        mismatch = None
        if first_future != future:
            mismatch = Counterexample(first_history, history, _describe_difference(first_future, future))
        return mismatch, [(after, (*history, *events)) for events, _, _, after in steps]

    start: tuple[Position, History] = races.start(), (_OUTCOME_NAMES[1],)  # one honest block
    queue, queued = [start], set[Hashable]()
    for visited, race in enumerate(queue):  # breadth first: the queue grows during the loop
        mismatch, successors = visit(*race)
        if mismatch or visited == SHORT_RACES:
            break
        for position, history in successors:
            # Skip duplicates by a key without the summary; the key under test would hide the very pairs that we seek.
            # Even so, `Races.key` may omit the base's miner and `shown`, so they are added.
            key = races.key(position, summarise=False), position.base.finder, position.shown
            if key not in queued:
                queued.add(key)
                queue.append((position, history))
    random, race = Random(1), start
    for step in range(RANDOM_STEPS):
        if mismatch:
            break
        if step % _STEPS_PER_WALK == 0:
            race = start
        mismatch, successors = visit(*race)
        # Moves that continue a race come last. The largest of three draws favours them, or few races would grow long.
        race = successors[max(random.below(len(successors)) for _ in range(3))]
    return mismatch


def _transitions(races: Races, position: Position) -> Iterator[tuple[History, float, tuple[float, float], Position]]:
    """Yield (events, probability, (attacker's rewards, all rewards), next position) for each possible step.

    The probability assumes that the block's side, attacker or honest miners, is given. So hash power plays no part.
    """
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
    """Return (the attacker's rewards, all rewards), rounded so that floating-point errors make no difference."""
    return round(first.attacker + second.attacker, 6), round(first.total + second.total, 6)


def _describe_move(option: Option) -> History:
    """Describe the attacker's move: publishing, adopting the honest branch, both, or nothing if it waits."""
    publishing = (f"attacker publishes {option.show}",) if option.show else ()
    adopting = ("attacker adopts",) if option.adopt else ()
    return (*publishing, *adopting)


def _describe_difference(first: _Future, second: _Future) -> str:
    """Describe the first step in which two unequal futures differ."""
    events = next(events for events in (*first, *second) if first.get(events) != second.get(events))
    then = f"Then '{', '.join(events)}'"
    if events not in first or events not in second:
        return f"{then} is a distinct next step only in race ({1 if events in first else 2})"
    names = ("probability", "rewards (attacker's, all)", "next state")
    parts = zip(names, first[events], second[events], strict=True)
    name, one, two = next((name, one, two) for name, one, two in parts if one != two)
    return f"{then} differs in its {name}: {one} and {two}"
