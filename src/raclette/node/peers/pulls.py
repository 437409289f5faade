"""Requests for transactions that peers offer instead of pushing them: large ones, and all while a link is busy.

An item is requested from one announcer, and each peer has at most a window of bytes open. So the receiver bounds what
is queued for it, and what it has got from elsewhere is never sent. Items that a peer withholds go to Plumtree's repair.
"""

from collections.abc import Callable, Collection, Container, Iterable, Mapping
from typing import NamedTuple

from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.primitives.slow_links import time_to_carry
from raclette.primitives.units import KIBIBYTE, MILLISECOND

# A transaction above this size is never pushed. Its id and the request then cost under a tenth of it.
LARGE_BYTES = 1 * KIBIBYTE
# No further item is requested from a peer that owes so many bytes: 20 Mbit/s with a round trip of 100 ms.
WINDOW_BYTES = 256 * KIBIBYTE
# Announcements kept for one peer. It repeats further ones later.
OFFERS_MAX = 4_096
# A request is given up after so many ticks of silence without a delivery, or when the slowest link has had its time.
TICK, SILENT_TICKS = 500 * MILLISECOND, 4


class _Asked(NamedTuple):
    """An item's size, and the tick by which the slowest link has brought it."""

    size: int
    due: int


class _Source:
    """A peer's `offers` with their sizes, what it is `asked` for, and its `silent` ticks since the last delivery."""

    __slots__ = ("asked", "offers", "silent")

    def __init__(self) -> None:
        self.offers: dict[bytes, int] = {}
        self.asked: dict[bytes, _Asked] = {}
        self.silent = 0


class Pulls:
    """The items that peers have offered and this node lacks."""

    def __init__(self, request: Callable[[bytes, tuple[bytes, ...]], None]) -> None:
        """`request(peer, ids)` sends a request."""
        self._request = request
        self._sources: dict[bytes, _Source] = {}
        self._asked: set[bytes] = set()
        self._ticks = 0

    def __bool__(self) -> bool:
        return bool(self._sources)

    def announced(self, peer: bytes, sizes: Mapping[bytes, int]) -> None:
        """Note that a peer has these items, and request those that its window admits."""
        source = self._sources.setdefault(peer, _Source())
        for item, size in sizes.items():
            if len(source.offers) < OFFERS_MAX and item not in source.asked:
                source.offers[item] = min(size, WINDOW_BYTES)
        self._fill(peer)

    def arrived(self, items: Collection[bytes], sender: bytes | None = None) -> None:
        """Forget items that a peer or a block has brought, and request the next ones."""
        self._asked.difference_update(items)
        for peer, source in list(self._sources.items()):
            for item in source.offers.keys() & items:
                del source.offers[item]
            answered = source.asked.keys() & items
            for item in answered:
                del source.asked[item]
            if answered and peer == sender:
                source.silent = 0
            if answered or not source.offers:
                self._fill(peer)

    def hurry(self, short_ids: Container[bytes]) -> bool:
        """Request these transactions of a block before others; return whether any of them is announced."""
        is_awaited = any(item[:SHORT_ID_BYTES] in short_ids for item in self._asked)
        for source in self._sources.values():
            if first := {item: size for item, size in source.offers.items() if item[:SHORT_ID_BYTES] in short_ids}:
                source.offers, is_awaited = first | source.offers, True
        return is_awaited

    def down(self, peer: bytes) -> None:
        """Forget a peer, and request from others what it owed."""
        if (source := self._sources.pop(peer, None)) is not None:
            self._asked.difference_update(source.asked)
            for other in list(self._sources):
                self._fill(other)

    def tick(self, moving: Container[bytes]) -> list[tuple[bytes, tuple[bytes, ...]]]:
        """Give up what late peers owe; return the other announcers of those items, each with its ids."""
        withheld: list[bytes] = []
        self._ticks += 1
        for peer, source in self._sources.items():
            source.silent += peer not in moving
            is_silent = source.silent > SILENT_TICKS
            withheld += [item for item, asked in source.asked.items() if is_silent or asked.due < self._ticks]
        others = [(peer, _among(withheld, source.offers)) for peer, source in self._sources.items()]
        self.arrived(withheld)
        return [(peer, ids) for peer, ids in others if ids]

    def _fill(self, peer: bytes) -> None:
        source, wanted = self._sources[peer], {}
        owed = sum(asked.size for asked in source.asked.values())
        if 2 * owed > WINDOW_BYTES:  # requests of many items cost less
            return
        if not owed:
            source.silent = 0
        for item, size in source.offers.items():
            if owed >= WINDOW_BYTES:
                break
            if item not in self._asked:
                owed += size
                wanted[item] = _Asked(size, self._ticks + SILENT_TICKS + time_to_carry(owed) // TICK)
        for item in wanted:
            del source.offers[item]
        source.asked |= wanted
        self._asked.update(wanted)
        if wanted:
            self._request(peer, tuple(wanted))
        elif not source.asked and not source.offers:
            del self._sources[peer]


def _among(items: Iterable[bytes], offers: Container[bytes]) -> tuple[bytes, ...]:
    return tuple(item for item in items if item in offers)
