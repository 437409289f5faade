"""Weighted and biased random draws, for the search for protocol bugs in this package."""

from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate

from raclette.lab.hunt.probes.odds import ODDS
from raclette.primitives.randomness import Random


class Sampler(Random):
    """Seeded draws, in integers only."""

    def percent(self, percentage: int) -> bool:
        """Return True with a probability of `percentage` percent."""
        return self.below(100) < percentage

    def weighted[T](self, items: Sequence[T], weights: Iterable[int]) -> T:
        """Return an item, with a probability in proportion to its weight."""
        cumulative_weights = list(accumulate(weights))
        return items[bisect(cumulative_weights, self.below(cumulative_weights[-1]))]

    def pick[T](self, weights: Mapping[T, int]) -> T:
        """Return a key, with a probability in proportion to its value."""
        return self.weighted(list(weights), weights.values())

    def recent[T](self, items: Sequence[T]) -> T:
        """Return an item, mostly one of the last few."""
        window = self.choice(ODDS.recent_windows) or len(items)
        return self.choice(items[-window:])

    def shuffled[T](self, items: Iterable[T]) -> list[T]:
        """Return a new list of the items in random order."""
        order = list(items)
        self.shuffle(order)
        return order
