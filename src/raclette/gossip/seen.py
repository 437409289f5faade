"""A bounded set of seen ids with their origins, in two generations; the older is dropped as a whole."""

from collections.abc import Iterable

# Stands for the peer that brought an item which was not kept.
LACKING = b"lacking"


class SeenSet:
    """At most `count_max` ids, including the last `count_max // 2` of the last `age_max // 2` ns."""

    __slots__ = ("_age", "_born", "_count", "_new", "_old")

    def __init__(self, count_max: int, age_max: int) -> None:
        self._count = max(1, count_max // 2)
        self._age = age_max // 2
        self._new: dict[bytes, bytes | None] = {}
        self._old: dict[bytes, bytes | None] = {}
        self._born = 0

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

    def lacks(self, items: Iterable[bytes]) -> None:
        """Note that `items` came and were not kept."""
        for generation in (self._new, self._old):
            generation.update((item, LACKING) for item in items if item in generation)

    def forget_lacking(self, items: Iterable[bytes]) -> None:
        """Remove those of `items` that were marked by `lacks`."""
        new, old = self._new, self._old
        for item in [item for item in items if new.get(item) is LACKING or old.get(item) is LACKING]:
            new.pop(item, None)
            old.pop(item, None)

    def origin(self, item: bytes) -> bytes | None:
        """Return the peer that first sent the item; None if it is local or forgotten."""
        return self._new[item] if item in self._new else self._old.get(item)

    def fresh(self, now: int, items: Iterable[bytes], origin: bytes | None) -> list[bytes]:
        """Remember `items`; return those that were not remembered before, once each, in order."""
        if now - self._born >= self._age:
            self._rotate(now)
        out = []
        new, old = self._new, self._old
        for item in items:
            if item in new or item in old:
                continue
            if len(new) >= self._count:
                self._rotate(now)
                new, old = self._new, self._old
            new[item] = origin
            out.append(item)
        return out

    def _rotate(self, now: int) -> None:
        # After a pause of two generations even the newer one is too old.
        self._old = {} if now - self._born >= 2 * self._age else self._new
        self._new = {}
        self._born = now
