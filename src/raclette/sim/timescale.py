"""Time axis for diagrams that shortens idle periods."""

from bisect import bisect_right
from collections.abc import Iterable
from typing import NamedTuple

# An idle period is shortened to this many time units of the activity.
WAIT_UNITS = 3


class Wait(NamedTuple):
    """An idle period from `start` to `end` (ns), drawn from `left` to `right`."""

    start: int
    end: int
    left: float
    right: float


class TimeScale:
    """Mapping of the times spanned by `moments` to positions from `left` to `right`."""

    def __init__(self, moments: Iterable[int], unit: int, left: float, right: float) -> None:
        """Build the scale; `unit` is a typical message delay (ns). `moments` must not be empty."""
        self._times = sorted(set(moments))
        longest = max(1, unit * WAIT_UNITS)
        self._passed = [0]
        for before, after in zip(self._times, self._times[1:], strict=False):
            self._passed.append(self._passed[-1] + min(after - before, longest))
        self._left, self._width = left, right - left
        self.start, self.end = self._times[0], self._times[-1]
        self.waits = [
            Wait(before, after, self.x(before), self.x(after))
            for before, after in zip(self._times, self._times[1:], strict=False)
            if after - before > longest
        ]

    def x(self, time: int) -> float:
        """Return the position of `time`, clamped to the axis."""
        time = min(max(time, self.start), self.end)
        place = min(bisect_right(self._times, time), len(self._times) - 1) - 1
        if place < 0:
            return self._left
        before, after = self._times[place], self._times[place + 1]
        share = (time - before) / (after - before)
        passed = self._passed[place] + share * (self._passed[place + 1] - self._passed[place])
        return round(self._left + passed * self._width / self._passed[-1], 1)
