"""Load shedding: a node refuses clients' transactions while its own uplink cannot carry them (REP-23).

The uplink is the bottleneck only if *every* link has a backlog, so liars and slow peers cause no refusal while one
other validator keeps up. An unknown uplink gets the benefit of the doubt until transactions are *late*. From then on a
*window* limits the backlog, since waiting clients would otherwise refill it for seconds in one burst.
REP-n are rules of spec/repetition.md. Times are in nanoseconds.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable
from itertools import takewhile

from raclette.node.peers.links import Links
from raclette.node.peers.pulls import LARGE_BYTES
from raclette.primitives.units import KIBIBYTE, MILLISECOND, SECOND

# A transaction that is still unsent after this time is *late*. A longer time lets a longer queue grow under overload.
LATE_AFTER = 200 * MILLISECOND
# So many bytes may be late. A few payments that wait behind a large block thus cause no refusal.
LATE_BYTES_MAX = 4 * KIBIBYTE
WINDOW_MIN = 512  # bytes
# An accepted transaction may wait this long for the disk and for its batch, before it reaches the links.
BURST_TIME = 50 * MILLISECOND
# While one link has a backlog of this size, the others may have none, so that it can catch up.
STRAGGLER_BYTES = 8 * KIBIBYTE
# A backlog is not attributed to transactions older than this, and the window ends this long after a saturation.
FORGET_AFTER = 10 * SECOND


class UplinkGuard:
    """The decision whether the uplink has room for more transactions of clients."""

    def __init__(self, links: Links, validators: Callable[[], Collection[bytes]]) -> None:
        self._links, self._validators = links, validators
        # Pairs of (time, bytes accepted), before and after LATE_AFTER has passed, and the sums of their bytes.
        self._newer: deque[tuple[int, int]] = deque()
        self._older: deque[tuple[int, int]] = deque()
        self._newer_bytes = self._older_bytes = 0
        self._window: int | None = None
        self._refused_at = self._resized_at = 0
        self._sent_until = 0  # what was accepted before this time has left
        self._backlog_since: int | None = None  # when the present backlog was first seen

    def accepted(self, now: int, sizes: Iterable[int]) -> None:
        """Note clients' transactions that the node has just accepted. A large one counts little, being late anyway."""
        size = sum([min(one, LARGE_BYTES) for one in sizes])
        self._age(now)
        self._newer.append((now, size))
        self._newer_bytes += size

    def refuses(self, now: int) -> bool:
        """Return whether transactions that arrive now must be refused, and adapt the window."""
        least, typical, most = self._backlogs()
        if self._links.saturated_until <= now:
            self._window = None
        # TCP shares an uplink unequally, so a window that followed the best link would let the others fall behind.
        backlog = least if self._window is None else typical
        if not backlog:
            self._sent_until, self._backlog_since = now - BURST_TIME, None
        elif self._backlog_since is None:
            self._backlog_since = now
        self._age(now)
        # A link sends transactions in order, so the newer ones are at the end of its backlog.
        has_lasted = self._backlog_since is not None and self._backlog_since + LATE_AFTER <= now
        is_late = has_lasted and min(backlog - self._newer_bytes, self._older_bytes) > LATE_BYTES_MAX
        if self._resized_at + LATE_AFTER <= now:
            if is_late:
                self._window, self._resized_at = max(WINDOW_MIN, min(backlog, self._window or backlog) // 2), now
            elif self._window and not typical and self._resized_at < self._refused_at <= now - BURST_TIME:
                self._window, self._resized_at = 2 * self._window, now  # it has left the links idle
        is_full = is_late
        if self._window is not None:
            is_full |= backlog > (0 if most > STRAGGLER_BYTES else self._window)
            is_full |= self._accepted_since(now - BURST_TIME) > max(self._window, STRAGGLER_BYTES)
        if is_full:
            self._refused_at = now
            if least > self._accepted_since(now):  # even a fast link may still hold those
                self._links.saturated_until = now + FORGET_AFTER
        return is_full

    def _accepted_since(self, time: int) -> int:
        return sum(size for _, size in takewhile(lambda entry: entry[0] >= time, reversed(self._newer)))

    def _backlogs(self) -> tuple[int, int, int]:
        """Return the least backlog of a link, the most that more than f have, and the most of all.

        Only validators count, if the chain has any. With so few links that all may be faulty, the result is zeros.
        """
        validators = tuple(self._validators()) if self._links.unsent else ()
        peers = self._links.among(validators) if validators else self._links.all()
        faults = (len(validators) - 1) // 3 if validators else max(1, len(peers) // 2)
        if not self._links.unsent or len(peers) <= faults:
            return 0, 0, 0
        backlogs = sorted((self._links.unsent.get(peer, 0) for peer in peers), reverse=True)
        return backlogs[-1], backlogs[faults], backlogs[0]

    def _age(self, now: int) -> None:
        while self._newer and self._newer[0][0] + LATE_AFTER <= now:
            self._older.append(entry := self._newer.popleft())
            self._newer_bytes -= entry[1]
            self._older_bytes += entry[1]
        while self._older and self._older[0][0] < max(self._sent_until, now - FORGET_AFTER):
            self._older_bytes -= self._older.popleft()[1]
