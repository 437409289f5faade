"""The bounded set of item ids that gossip has seen, by which it detects duplicates.

Each id maps to its *origin*, the peer that first sent the item. Ids are added to the newer of two generations. When
that is full or too old, it replaces the older one, whose ids are forgotten. Times are in nanoseconds.
"""

from collections.abc import Iterable

# Sentinel that replaces the origin of an item which the node received and then dropped, as from a full mempool.
DROPPED = b"lacking"


class SeenSet:
    """A set of at most `count_max` ids with their origins.

    An id stays at least until `count_max // 2` newer ones were added or `age_max // 2` has passed.
    """

    __slots__ = ("_generation_ns", "_generation_size", "_new", "_old", "_rotated_at")

    def __init__(self, count_max: int, age_max: int) -> None:
        self._generation_size = max(1, count_max // 2)
        self._generation_ns = age_max // 2
        self._new: dict[bytes, bytes | None] = {}
        self._old: dict[bytes, bytes | None] = {}
        self._rotated_at = 0

    def __contains__(self, item: bytes) -> bool:
        return item in self._new or item in self._old

    def __len__(self) -> int:
        return len(self._new) + len(self._old)

    def known(self, items: Iterable[bytes]) -> list[bytes]:
        """Return those of `items` that are in the set."""
        new, old = self._new, self._old
        return [item for item in items if item in new or item in old]

    def unknown(self, items: Iterable[bytes]) -> list[bytes]:
        """Return those of `items` that are not in the set."""
        new, old = self._new, self._old
        return [item for item in items if item not in new and item not in old]

    def mark_dropped(self, items: Iterable[bytes]) -> None:
        """Mark `items` as dropped by the node. They stay in the set until `forget_dropped` or their expiry."""
        for generation in (self._new, self._old):
            generation.update((item, DROPPED) for item in items if item in generation)

    def forget_dropped(self, items: Iterable[bytes]) -> None:
        """Remove those of `items` that were marked by `mark_dropped`, so that gossip can request them again."""
        new, old = self._new, self._old
        for item in [item for item in items if new.get(item) is DROPPED or old.get(item) is DROPPED]:
            new.pop(item, None)
            old.pop(item, None)

    def origin(self, item: bytes) -> bytes | None:
        """Return the peer that first sent the item; None if it is local or forgotten, DROPPED if it was dropped."""
        return self._new[item] if item in self._new else self._old.get(item)

    def add_new(self, now: int, items: Iterable[bytes], origin: bytes | None) -> list[bytes]:
        """Remember `items`; return those that were not remembered before, once each, in order."""
        if now - self._rotated_at >= self._generation_ns:
            self._rotate(now)
        added = []
        new, old = self._new, self._old
        for item in items:
            if item in new or item in old:
                continue
            if len(new) >= self._generation_size:
                self._rotate(now)
                new, old = self._new, self._old
            new[item] = origin
            added.append(item)
        return added

    def _rotate(self, now: int) -> None:
        # If twice a generation's lifetime has passed since the last rotation, the newer generation is dropped as well.
        self._old = {} if now - self._rotated_at >= 2 * self._generation_ns else self._new
        self._new = {}
        self._rotated_at = now
