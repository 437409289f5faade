"""Adjustable clock of a development chain: the wall clock plus an offset."""

import time
from collections.abc import Callable


class DevClock:
    """The source of block timestamps, in whole seconds since 1970."""

    def __init__(self, wall: Callable[[], float] = time.time) -> None:
        self._wall = wall
        self.offset_s = 0
        # The next block's timestamp, if it was set.
        self.fixed: int | None = None
        # Fixed seconds between block timestamps; None: follow the clock.
        self.step: int | None = None
        # Whether blocks may have equal timestamps. Mining several blocks a second would otherwise outrun the clock.
        self.shares_seconds = False

    def stop(self) -> None:
        """Freeze the wall clock; the offset can still change."""
        moment = self._wall()
        self._wall = lambda: moment

    def now(self) -> int:
        """Return the chain's current time."""
        return int(self._wall()) + self.offset_s

    def set(self, seconds: int) -> None:
        """Set the chain's current time."""
        self.offset_s = seconds - int(self._wall())

    def next_timestamp(self, parent_timestamp: int) -> int:
        """Return the next block's timestamp, later than its parent's unless `shares_seconds` or `step` is 0."""
        if self.fixed is not None:
            return self.fixed
        earliest = parent_timestamp if self.shares_seconds else parent_timestamp + 1
        return max(self.now(), earliest) if self.step is None else parent_timestamp + self.step

    def on_block_mined(self, timestamp: int) -> None:
        """Record a new block. If its timestamp was set, the clock continues from there."""
        if self.fixed is not None:
            self.fixed = None
            self.set(timestamp)
