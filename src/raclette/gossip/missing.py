"""Bounded tracking of announced items that have not arrived, and of when and from which peer to request them.

An announcement costs its sender nothing, so no bound is filled first come, first served:

- Each open announcement counts against its own peer. A full table takes them from the peers that have most.
- Each item that a peer was asked for and did not send shrinks its share, until deliveries or time restore it.
- Announcers with fewer such failures are asked first, and each round asks as many as all earlier rounds together. So k
  peers that withhold an item delay it by about log2(k) rounds.
"""

from collections import deque
from collections.abc import Container, Sequence

from raclette.gossip.limits import GossipLimits, TopicLimits


class _Missing:
    """An item's `announcers`. The first `asked` have an open request; `requests` counts those of all rounds."""

    __slots__ = ("announcers", "asked", "extensions", "item", "requests")

    def __init__(self, item: bytes) -> None:
        self.item = item
        self.announcers: list[bytes] = []
        self.asked = self.requests = self.extensions = 0


class MissingItems:
    """Announced ids with their announcers, in order of deadline."""

    def __init__(self, topic: TopicLimits, limits: GossipLimits) -> None:
        self._topic = topic
        self._limits = limits
        self._items: dict[bytes, _Missing] = {}
        # Two queues, because each has one constant delay: deadlines in each are in order.
        self._announced: deque[tuple[int, _Missing]] = deque()
        self._asked: deque[tuple[int, _Missing]] = deque()
        # Each peer's open announcements in order of arrival, and the number of all.
        self._open: dict[bytes, dict[bytes, _Missing]] = {}
        self._count = 0
        # Peer -> items that it failed to send, and the time of that count.
        self._failures: dict[bytes, tuple[int, int]] = {}

    def __len__(self) -> int:
        return len(self._items)

    def announced(self, now: int, peer: bytes, items: Sequence[bytes]) -> int:
        """Note that `peer` has the unseen `items`. Return the number of those for which it has no room."""
        own = self._open.setdefault(peer, {})
        news = [item for item in dict.fromkeys(items) if item not in own]
        room = self._make_room(peer, min(len(news), max(0, self._share(now, peer) - len(own))))
        for item in news[:room]:
            known = self._items.get(item)
            if known is None:
                known = self._items[item] = _Missing(item)
                self._announced.append((now + self._topic.missing_delay, known))
            known.announcers.append(peer)
            own[item] = known
        self._count += room
        return len(news) - room

    def _share(self, now: int, peer: bytes) -> int:
        most = self._limits.missing_peer_max
        return max(most - self._failed(now, peer), min(self._limits.missing_peer_min, most))

    def _make_room(self, peer: bytes, wanted: int) -> int:
        """Return how many more announcements the peer may open; if not all fit, cut the largest holders alike."""
        left = self._limits.missing_max
        if self._count + wanted <= left:
            return wanted
        sizes = sorted(len(own) + wanted * (other == peer) for other, own in self._open.items())
        level = 0
        for place, size in enumerate(sizes):
            level = left // (len(sizes) - place)
            if size > level:
                break
            left -= size
        for other, own in self._open.items():
            while len(own) > level:
                self._withdraw(other, own.popitem()[1])
        return min(wanted, level - len(self._open[peer]))

    def _withdraw(self, peer: bytes, known: _Missing) -> None:
        """Remove one announcement, and the item with its last one."""
        self._open[peer].pop(known.item, None)
        self._count -= 1
        place = known.announcers.index(peer)
        del known.announcers[place]
        known.asked -= place < known.asked
        if not known.announcers:
            del self._items[known.item]

    def _failed(self, now: int, peer: bytes) -> int:
        """Return the peer's failures that are not forgiven yet."""
        count, since = self._failures.get(peer, (0, now))
        return max(0, count - (now - since) * self._limits.missing_peer_max // self._limits.missing_recovery)

    def _count_failures(self, now: int, peer: bytes, count: int) -> None:
        self._failures[peer] = min(self._failed(now, peer) + count, 2 * self._limits.missing_peer_max), now

    def delivered(self, now: int, peer: bytes, count: int) -> None:
        """Forgive a peer one failure for each of `count` new items that it has sent."""
        if count and peer in self._failures:
            self._count_failures(now, peer, -count)
            if self._failures[peer][0] <= 0:
                del self._failures[peer]

    def arrived(self, item: bytes) -> None:
        """Stop tracking an item."""
        known = self._items.pop(item, None)
        if known is not None:
            for peer in known.announcers:
                del self._open[peer][item]
            self._count -= len(known.announcers)
            known.announcers.clear()

    def down(self, peer: bytes) -> None:
        """Forget a peer whose link is gone; over a new link it announces its items again."""
        for known in list(self._open.get(peer, {}).values()):
            self._withdraw(peer, known)
        self._open.pop(peer, None)
        self._failures.pop(peer, None)

    def due(self, now: int, moving: Container[bytes] = ()) -> dict[bytes, list[bytes]]:
        """Return the ids to graft now, by peer. An item is dropped when all its announcers have failed to send it."""
        grafts: dict[bytes, list[bytes]] = {}
        silent: dict[bytes, int] = {}
        failed = {peer: self._failed(now, peer) for peer in self._failures}
        for queue in (self._announced, self._asked):
            while queue and queue[0][0] <= now:
                _, known = queue.popleft()
                is_on_its_way = any(peer in moving for peer in known.announcers[: known.asked])
                if is_on_its_way and known.extensions < self._topic.graft_extensions:
                    known.extensions += 1
                    self._asked.append((now + self._topic.graft_delay, known))
                    continue
                for peer in known.announcers[: known.asked]:
                    silent[peer] = silent.get(peer, 0) + 1
                    self._withdraw(peer, known)
                if not known.announcers:
                    continue
                if failed and len(known.announcers) > 1:
                    known.announcers.sort(key=lambda peer: failed.get(peer, 0))
                known.asked = min(max(1, known.requests), len(known.announcers))
                known.requests += known.asked
                for peer in known.announcers[: known.asked]:
                    grafts.setdefault(peer, []).append(known.item)
                self._asked.append((now + self._topic.graft_delay, known))
        for peer, count in silent.items():
            self._count_failures(now, peer, count)
        return grafts

    def next_deadline(self) -> int | None:
        """Return when `due` should be called next, or None."""
        for queue in (self._announced, self._asked):
            while queue and not queue[0][1].announcers:
                queue.popleft()
        deadlines = [queue[0][0] for queue in (self._announced, self._asked) if queue]
        return min(deadlines) if deadlines else None
