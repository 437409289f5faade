"""The node's monotonic wall clock, and the estimate of its offset from peers' clocks.

If the system clock is set back, node time continues at half speed until that has caught up, so timeouts do not stall. A
jump forward is followed at once, since blocks are validated against the time of day.
"""

import time
from collections.abc import Callable, Iterable

# Minimum of clocks, including ours, for an estimate of the offset. Of only two, either could be the wrong one.
CLOCKS_MIN = 3


class NodeClock:
    """A monotonic clock in nanoseconds since 1970."""

    def __init__(self, wall: Callable[[], int] = time.time_ns, steady: Callable[[], int] = time.monotonic_ns) -> None:
        """Combine the adjustable `wall` clock with the monotonic `steady` one; both return nanoseconds."""
        self._wall = wall
        self._steady = steady
        self._now = wall()
        self._last_steady = steady()
        self._ahead = 0

    def __call__(self) -> int:
        steady = self._steady()
        wall = self._wall()
        self._now = max(wall, self._now + (steady - self._last_steady) // 2)
        self._ahead = self._now - wall
        self._last_steady = steady
        return self._now

    @property
    def ahead(self) -> int:
        """Nanoseconds by which the last reading was ahead of the system clock."""
        return self._ahead


def make_steady_clock() -> Callable[[], int]:
    """Return a clock (ns since 1970) that starts at the system time and ignores later adjustments."""
    epoch_offset_ns = time.time_ns() - time.monotonic_ns()
    return lambda: epoch_offset_ns + time.monotonic_ns()


def measure_offset(sent_at: int, now: int, peer_time: int) -> int:
    """Return the smallest lead (ns) of our clock over a peer's that a ping proves; negative if ours is behind.

    We sent the ping at `sent_at` and got the answer at `now`. In between, the peer's clock read `peer_time`.
    """
    return max(0, sent_at - peer_time) or min(0, now - peer_time)


def agree_on_offset(offsets: Iterable[int]) -> int | None:
    """Return the median of the peers' offsets and our own offset of 0; None if there are too few clocks.

    Of two middle values, the one nearer to 0 counts. A single peer therefore never makes our clock look wrong.
    """
    ordered = sorted((0, *offsets))
    if len(ordered) < CLOCKS_MIN:
        return None
    return min(ordered[(len(ordered) - 1) // 2], ordered[len(ordered) // 2], key=abs)
