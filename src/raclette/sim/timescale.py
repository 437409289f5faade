"""Time axis for diagrams that shortens idle periods.

`diagram.py` passes the times of the events that it draws (the *moments*, in ns). The axis is linear between two
consecutive moments, but a long gap gets only a limited width. Positions are in pixels.
"""

from bisect import bisect_right
from collections.abc import Iterable
from typing import NamedTuple

# A gap between two moments is drawn at most as wide as this many typical message delays.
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
        gap_max = max(1, unit * WAIT_UNITS)
        # For each of `_times`: the ns since the first, with every gap cut to `gap_max`.
        self._offsets = [0]
        for before, after in zip(self._times, self._times[1:], strict=False):
            self._offsets.append(self._offsets[-1] + min(after - before, gap_max))
        self._left, self._width = left, right - left
        self.start, self.end = self._times[0], self._times[-1]
        self.waits = [
            Wait(before, after, self.x(before), self.x(after))
            for before, after in zip(self._times, self._times[1:], strict=False)
            if after - before > gap_max
        ]

    def x(self, time: int) -> float:
        """Return the position of `time`, clamped to the axis."""
        time = min(max(time, self.start), self.end)
        index = min(bisect_right(self._times, time), len(self._times) - 1) - 1
        if index < 0:
            return self._left
        before, after = self._times[index], self._times[index + 1]
        fraction = (time - before) / (after - before)
        offset = self._offsets[index] + fraction * (self._offsets[index + 1] - self._offsets[index])
        return round(self._left + offset * self._width / self._offsets[-1], 1)
