"""The tracker's policy for choosing a joining peer's neighbours.

The *tracker* is the peer discovery server, and *neighbours* are the peers that it tells a new peer to dial. The setting
`tracker.neighbours` selects the policy. Clients use `count` too, to decide how many connections to keep.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.live.tracker.messages import NEIGHBOURS_MAX
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random

# The minimum under the policy "third": a third of a small network may be too few to receive all gossip if some are
# down.
THIRD_MIN = 3


class NeighbourPolicy(NamedTuple):
    """`kind` is "all", "fanout" (`fanout` at random) or "third" (a random third, at least THIRD_MIN)."""

    kind: str
    fanout: int = 0

    @classmethod
    def parse(cls, text: str) -> NeighbourPolicy:
        """Parse "all", "third" or "fanout:8". Raises ConfigError."""
        kind, _, count = text.partition(":")
        if kind in ("all", "third") and not count:
            return cls(kind)
        if kind == "fanout" and count.isdecimal() and 0 < int(count) <= NEIGHBOURS_MAX:
            return cls(kind, int(count))
        raise ConfigError(
            f'tracker.neighbours: {text!r}; accepted: "all", "third", "fanout:1" to "fanout:{NEIGHBOURS_MAX}"'
        )

    def __str__(self) -> str:
        return f"{self.kind}:{self.fanout}" if self.fanout else self.kind

    def count(self, others: int) -> int:
        """Return how many neighbours a peer should have if there are `others` other peers."""
        wanted = {"all": others, "fanout": self.fanout, "third": max(THIRD_MIN, (others + 2) // 3)}[self.kind]
        return min(wanted, others)

    def choose(self, others: Sequence[bytes], random: Random) -> list[bytes]:
        """Return `count` random node ids of `others`, but at most NEIGHBOURS_MAX, the limit of one answer.

        For a reproducible result from a seeded `random`, the caller must pass `others` in a fixed order.
        """
        pool, count = list(others), min(self.count(len(others)), NEIGHBOURS_MAX)
        for index in range(count):  # a partial Fisher-Yates shuffle, for speed: thousands may join at once
            drawn = index + random.below(len(pool) - index)
            pool[index], pool[drawn] = pool[drawn], pool[index]
        return pool[:count]
