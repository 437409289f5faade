"""Detection of runaway timers that stall virtual time, usually from delays given in ms instead of ns."""

from raclette.primitives.errors import InvariantBroken
from raclette.primitives.units import SECOND

# Most firings of one timer at one node in a virtual second: one every 100 us, faster than any round trip.
FIRED_MAX = 10_000


class RunawayTimerCheck:
    """Counts of timer firings in the current virtual second."""

    __slots__ = ("_counts", "_second")

    def __init__(self) -> None:
        self._second = 0
        self._counts: dict[tuple[int, str], int] = {}

    def fired(self, now: int, node: int, name: str) -> None:
        """Count a firing at `now` (ns). Raises InvariantBroken above `FIRED_MAX`."""
        second = now // SECOND
        if second != self._second:
            self._second = second
            self._counts.clear()
        count = self._counts[node, name] = self._counts.get((node, name), 0) + 1
        if count > FIRED_MAX:
            raise InvariantBroken(
                f"node {node} sets its timer {name!r} again and again: {FIRED_MAX:,} times within virtual second "
                f"{second}; delays are in nanoseconds, so write 5 ms as 5 * MILLISECOND (raclette.primitives.units)"
            )
