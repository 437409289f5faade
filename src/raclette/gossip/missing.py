"""Bounded tracking of announced items that have not arrived, and of when and from which peer to request them.

This is the repair step of Plumtree gossip (`tree.py`). Peers announce the ids of *items* (transactions or blocks),
which normally arrive soon from another peer. Times are in nanoseconds. The caller reports each step:

1. `announced` records who has an item. Such a (peer, item) pair is an *open announcement* while it is tracked here.
2. After `missing_delay`, `due` names an announcer from which to request the item (Plumtree's GRAFT). That begins a
   *round*. If `graft_delay` passes without the item, the asked peers' announcements are dropped and others are asked.
3. `discard` ends the tracking when the item arrives.

An announcement costs its sender nothing, so the first peer to announce must not be able to crowd out the others:

- At most `missing_max` announcements are open in all. Beyond that, the peers that have the most lose some.
- Each peer also has its own quota, its *share*, of `missing_peer_max`. Each requested item that it does not send is a
  *failure*, which lowers the share by one, down to `missing_peer_min`. Deliveries and time cancel failures.
- Announcers with fewer failures are asked first, and each round asks as many as all earlier rounds together. So k peers
  that withhold an item delay it by about log2(k) rounds.
"""

from collections import deque
from collections.abc import Container, Sequence

from raclette.gossip.limits import GossipLimits, TopicLimits


class _Missing:
    """One missing item, with the peers that have announced it.

    The first `asked_count` of the `announcers` were asked in the current round; the rest have not been asked yet. Over
    all rounds, `requests` counts the peers asked, and `extensions` the deadlines put off because of a busy link.
    """

    __slots__ = ("announcers", "asked_count", "extensions", "item", "requests")

    def __init__(self, item: bytes) -> None:
        self.item = item
        self.announcers: list[bytes] = []
        self.asked_count = self.requests = self.extensions = 0


class MissingItems:
    """The missing items of one gossip topic. Sends nothing and has no timer: call `due` at `next_deadline`."""

    def __init__(self, topic: TopicLimits, limits: GossipLimits) -> None:
        self._topic_limits = topic
        self._limits = limits
        self._items: dict[bytes, _Missing] = {}  # by item id; each has an announcer, and is in one of the two queues
        # (deadline, entry) of the items that wait for their first request, and of those that wait for an answer. Each
        # queue has one constant delay, so it stays sorted. An item that is no longer tracked is not searched for in
        # the queues: its entry stays there without announcers (*obsolete*), and is dropped at the front.
        self._awaiting_request: deque[tuple[int, _Missing]] = deque()
        self._awaiting_answer: deque[tuple[int, _Missing]] = deque()
        # Peer -> item id -> entry: the open announcements in order of arrival. `_count` is their total over all peers.
        self._open_by_peer: dict[bytes, dict[bytes, _Missing]] = {}
        self._count = 0
        # Peer -> (number of failures, time at which that number was computed). `_current_failures` applies the decay.
        self._failures: dict[bytes, tuple[int, int]] = {}

    def __len__(self) -> int:
        return len(self._items)

    def announced(self, now: int, peer: bytes, items: Sequence[bytes]) -> int:
        """Record that `peer` has the unseen `items`. Return how many announcements were refused for lack of room."""
        peer_entries = self._open_by_peer.setdefault(peer, {})
        new_items = [item for item in dict.fromkeys(items) if item not in peer_entries]
        # Two limits apply: the unused part of the peer's share, and then the room in the whole table.
        accepted = self._make_room(peer, min(len(new_items), max(0, self._share(now, peer) - len(peer_entries))))
        for item in new_items[:accepted]:
            entry = self._items.get(item)
            if entry is None:
                entry = self._items[item] = _Missing(item)
                self._awaiting_request.append((now + self._topic_limits.missing_delay, entry))
            entry.announcers.append(peer)
            peer_entries[item] = entry
        self._count += accepted
        return len(new_items) - accepted

    def _share(self, now: int, peer: bytes) -> int:
        """Return how many open announcements the peer may have now."""
        full_share = self._limits.missing_peer_max
        return max(full_share - self._current_failures(now, peer), min(self._limits.missing_peer_min, full_share))

    def _make_room(self, peer: bytes, wanted: int) -> int:
        """Return how many of `wanted` new announcements the peer may open, after evicting others if necessary.

        A full table is divided by max-min fairness: all peers above a common cap lose their newest announcements. With
        room for 10 and demands of 2, 5 and 9, the first peer keeps its 2, and the cap for the others is 4.
        """
        capacity = self._limits.missing_max
        if self._count + wanted <= capacity:
            return wanted
        # A peer's demand is the number of announcements that it would have open if the table had no limit: its
        # current ones, plus `wanted` for the announcing peer.
        demands = sorted(len(ids) + (wanted if other == peer else 0) for other, ids in self._open_by_peer.items())
        # Serve the smallest demands in full. The first one above an equal part of the remaining capacity sets the cap.
        cap = 0
        for index, demand in enumerate(demands):
            cap = capacity // (len(demands) - index)
            if demand > cap:
                break
            capacity -= demand
        for other, entries in self._open_by_peer.items():
            while len(entries) > cap:
                self._withdraw(other, entries.popitem()[1])  # the entry that this peer announced last
        return min(wanted, cap - len(self._open_by_peer[peer]))

    def _withdraw(self, peer: bytes, entry: _Missing) -> None:
        """Remove the peer's announcement of an item, and stop tracking the item if no announcer remains."""
        self._open_by_peer[peer].pop(entry.item, None)  # `_make_room` has popped it already
        self._count -= 1
        index = entry.announcers.index(peer)
        del entry.announcers[index]
        entry.asked_count -= 1 if index < entry.asked_count else 0  # the asked peers are a prefix of the list
        if not entry.announcers:
            del self._items[entry.item]

    def _current_failures(self, now: int, peer: bytes) -> int:
        """Return the peer's failure count, which falls steadily by `missing_peer_max` per `missing_recovery` ns."""
        count, since = self._failures.get(peer, (0, now))
        return max(0, count - (now - since) * self._limits.missing_peer_max // self._limits.missing_recovery)

    def _add_failures(self, now: int, peer: bytes, count: int) -> None:
        """Add `count` to the peer's failures. If it is negative, the caller removes a total of 0 or less."""
        # The upper bound lets even the worst peer recover fully within twice `missing_recovery`.
        self._failures[peer] = min(self._current_failures(now, peer) + count, 2 * self._limits.missing_peer_max), now

    def credit_deliveries(self, now: int, peer: bytes, count: int) -> None:
        """Forgive a peer one failure for each of `count` new items that it has sent."""
        if count and peer in self._failures:
            self._add_failures(now, peer, -count)
            if self._failures[peer][0] <= 0:  # no failure is left
                del self._failures[peer]

    def discard(self, item: bytes) -> None:
        """Stop tracking an item."""
        entry = self._items.pop(item, None)
        if entry is not None:
            for peer in entry.announcers:
                del self._open_by_peer[peer][item]
            self._count -= len(entry.announcers)
            entry.announcers.clear()  # makes its queued entry obsolete

    def remove_peer(self, peer: bytes) -> None:
        """Forget a peer whose link is gone; over a new link it announces its items again."""
        for entry in list(self._open_by_peer.get(peer, {}).values()):
            self._withdraw(peer, entry)
        self._open_by_peer.pop(peer, None)
        self._failures.pop(peer, None)

    def due(self, now: int, busy_peers: Container[bytes] = ()) -> dict[bytes, list[bytes]]:
        """Start the next round for each item whose deadline has passed; return the ids to request now, by peer.

        The links of `busy_peers` are busy with a transfer, so these peers get more time to answer. An item is dropped
        when all its announcers have failed to send it.
        """
        grafts: dict[bytes, list[bytes]] = {}
        new_failures: dict[bytes, int] = {}
        # Announcers are ranked by their failures before this call; `new_failures` are added only at its end.
        past_failures = {peer: self._current_failures(now, peer) for peer in self._failures}
        for queue in (self._awaiting_request, self._awaiting_answer):
            while queue and queue[0][0] <= now:
                _, entry = queue.popleft()
                may_be_in_transit = any(peer in busy_peers for peer in entry.announcers[: entry.asked_count])
                if may_be_in_transit and entry.extensions < self._topic_limits.graft_extensions:
                    entry.extensions += 1
                    self._awaiting_answer.append((now + self._topic_limits.graft_delay, entry))
                    continue
                # The round is over, so the peers that were asked in it have failed. Before the first, there are none.
                for peer in entry.announcers[: entry.asked_count]:
                    new_failures[peer] = new_failures.get(peer, 0) + 1
                    self._withdraw(peer, entry)
                if not entry.announcers:
                    continue
                if past_failures and len(entry.announcers) > 1:
                    entry.announcers.sort(key=lambda peer: past_failures.get(peer, 0))  # ties keep their order
                # Ask as many peers as in all earlier rounds together: 1, 1, 2, 4 and so on.
                entry.asked_count = min(max(1, entry.requests), len(entry.announcers))
                entry.requests += entry.asked_count
                for peer in entry.announcers[: entry.asked_count]:
                    grafts.setdefault(peer, []).append(entry.item)
                self._awaiting_answer.append((now + self._topic_limits.graft_delay, entry))
        for peer, count in new_failures.items():
            self._add_failures(now, peer, count)
        return grafts

    def next_deadline(self) -> int | None:
        """Return when `due` should be called next; None if nothing is missing. Drops leading obsolete entries."""
        for queue in (self._awaiting_request, self._awaiting_answer):
            while queue and not queue[0][1].announcers:  # the first entry is obsolete
                queue.popleft()
        deadlines = [queue[0][0] for queue in (self._awaiting_request, self._awaiting_answer) if queue]
        return min(deadlines) if deadlines else None
