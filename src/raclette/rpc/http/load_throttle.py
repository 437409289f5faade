"""Limit on long RPC requests while a node under load has to share its processor.

`loop_time_budget` gives RPC all the time in which the event loop is idle. But the loop may be idle because the node
waits for votes from other processes on the same machine, and RPC would then slow those down. So long requests are
throttled while both hold: many transactions pass through the mempool, and the loop's thread has to wait for a
processor. Short requests are never limited.

A long request calls `take_turn` after each `LONG_S` of CPU time. Its time is *charged*: it postpones the next turn of
all long requests. Requests that never wait for a turn are not charged, since they could postpone it forever.
"""

import asyncio
from collections.abc import Callable

from raclette.rpc.http.fair_queue import FairQueue

# CPU seconds after which a request is long, and between two of its turns.
LONG_S = 0.002
# Long requests together get 1/PARTS of the elapsed time. If the node has half a core, that is a sixth of its time.
PARTS = 12
# Seconds of lateness that long requests may make up: a loop under load runs its timers tens of milliseconds late.
CREDIT_S = 0.1
# The longest wait for the next turn, in seconds. Charged time may include a long garbage collection.
PAUSE_MAX_S = 1.0
# The node is under load above this rate of mempool changes, measured over at least WINDOW_S. Each transaction makes two
# changes: it enters and leaves.
CHANGES_PER_S = 500
WINDOW_S = 0.5
# The processor counts as shared if the loop's busy periods last more than this many times their CPU time.
SLOWDOWN = 1.25
# Weight that earlier busy periods keep at each new one.
DECAY = 0.95


class LoadThrottle:
    """The queue of long requests. `changes` counts the mempool's changes; `wall_clock` is the wall clock."""

    def __init__(self, changes: Callable[[], int], wall_clock: Callable[[], float]) -> None:
        self._changes, self._wall_clock = changes, wall_clock
        self._queue = FairQueue()
        self._is_timer_set = self._is_loaded = False
        self._window_start, self._changes_at_start = wall_clock(), 0
        # Decaying sums of the wall-clock and CPU seconds of the loop's busy periods.
        self._elapsed_s = self._cpu_s = 0.0
        # When the next long request may continue.
        self._next_turn_at = 0.0

    def observe(self, elapsed_s: float, cpu_s: float) -> None:
        """Record the elapsed and CPU seconds of a period in which the loop did not sleep."""
        self._elapsed_s = DECAY * self._elapsed_s + elapsed_s
        self._cpu_s = DECAY * self._cpu_s + cpu_s

    def charge(self, seconds: float) -> None:
        """Update the estimate of load. If throttling applies, postpone the next turn for `seconds` of CPU time used."""
        now = self._wall_clock()
        if now - self._window_start >= WINDOW_S:
            count = self._changes()
            self._is_loaded = count - self._changes_at_start > CHANGES_PER_S * (now - self._window_start)
            self._window_start, self._changes_at_start = now, count
        if self._is_loaded and self._elapsed_s > SLOWDOWN * self._cpu_s:
            self._next_turn_at = min(max(self._next_turn_at, now - CREDIT_S) + PARTS * seconds, now + PAUSE_MAX_S)

    async def take_turn(self, caller: str, seconds: float) -> None:
        """Wait until a long request may continue, and charge the CPU `seconds` since its last turn."""
        if not self._is_timer_set:
            self._grant_turn()
        if self._is_timer_set:  # the call above may have set the timer
            await self._queue.join(caller)
        self.charge(seconds)

    def _grant_turn(self) -> None:
        """Wake one queued request if a turn is due. Repeat on a timer, until a due turn finds the queue empty."""
        self._is_timer_set = self._wall_clock() < self._next_turn_at or self._queue.wake_next()
        if self._is_timer_set:
            asyncio.get_running_loop().call_later(
                max(LONG_S, self._next_turn_at - self._wall_clock()), self._grant_turn
            )
