"""Seeded randomness without state: a number is a function of (seed, stream, counter).

Source: Steele, Lea, Flood, "Fast splittable pseudorandom number generators", OOPSLA 2014 (splitmix64).
A *stream* is an integer that selects one of a seed's independent sequences, and the *counter* is a position in it.
Counter-based, so that two streams never disturb each other and a draw can be repeated without replaying the
ones before it. Integer arithmetic only: the same bits on every processor.
"""

from collections.abc import MutableSequence, Sequence

_MASK = (1 << 64) - 1
# The increment of splitmix64: 2**64 divided by the golden ratio.
_GOLDEN = 0x9E3779B97F4A7C15


def mix64(value: int) -> int:
    """Apply the splitmix64 finaliser, a bijection of 64-bit integers."""
    value = (value ^ (value >> 30)) * 0xBF58476D1CE4E5B9 & _MASK
    value = (value ^ (value >> 27)) * 0x94D049BB133111EB & _MASK
    return value ^ (value >> 31)


def stream_key(seed: int, stream: int) -> int:
    """Return the key from which the numbers of `stream` under `seed` are derived."""
    return mix64((seed + _GOLDEN * (stream + 1)) & _MASK)


def draw64(seed: int, stream: int, counter: int) -> int:
    """Return the `counter`-th 64-bit number of `stream` under `seed`."""
    key = mix64((seed + _GOLDEN * (stream + 1)) & _MASK)
    return mix64((key + _GOLDEN * (counter + 1)) & _MASK)


class Random:
    """One stream, read in order. Small and deterministic; not for keys."""

    __slots__ = ("_counter", "_key")

    def __init__(self, seed: int, stream: int = 0) -> None:
        self._key = stream_key(seed, stream)
        self._counter = 0

    def next64(self) -> int:
        """Return a uniform integer in [0, 2**64)."""
        self._counter += 1
        return mix64((self._key + _GOLDEN * self._counter) & _MASK)

    def below(self, bound: int) -> int:
        """Return a uniform integer in [0, bound), with bias at most bound / 2**64. Raises ValueError if bound < 1."""
        if bound < 1:
            raise ValueError(f"bound must be at least 1, not {bound}")
        return self.next64() * bound >> 64

    def between(self, low: int, high: int) -> int:
        """Return a uniform integer in [low, high]."""
        return low + self.below(high - low + 1)

    def chance(self, numerator: int, denominator: int) -> bool:
        """Return True with probability numerator / denominator."""
        return self.below(denominator) < numerator

    def choice[T](self, items: Sequence[T]) -> T:
        """Return one item, chosen uniformly."""
        return items[self.below(len(items))]

    def shuffle[T](self, items: MutableSequence[T]) -> None:
        """Shuffle in place (Fisher-Yates)."""
        for i in range(len(items) - 1, 0, -1):
            j = self.below(i + 1)
            items[i], items[j] = items[j], items[i]

    def sample[T](self, items: Sequence[T], count: int) -> list[T]:
        """Return `count` distinct items (all, shuffled, if there are fewer)."""
        pool = list(items)
        self.shuffle(pool)
        return pool[:count]

    def bytes(self, count: int) -> bytes:
        """Return `count` pseudorandom bytes."""
        out = b"".join(self.next64().to_bytes(8, "big") for _ in range((count + 7) // 8))
        return out[:count]
