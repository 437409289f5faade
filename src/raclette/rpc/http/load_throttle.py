"""Limit on long RPC requests while a node under load has to share its processor.

An idle event loop does not mean an idle machine: a node that waits for votes would give its time to RPC, and take it
from the processes that make those votes. The limit applies only while both hold: transactions pass through the mempool,
and the loop's thread waits for a processor. Short requests are never limited.

Only requests that have taken a turn are charged. Others could add debt faster than it expires, and stop the queue.
"""

import asyncio
from collections.abc import Callable

from raclette.rpc.http.fair_queue import FairQueue

# CPU seconds after which a request is long, and between two of its turns.
LONG_S = 0.002
# Long requests get one part in this many of the elapsed time: a sixth of a node that has half a core.
PARTS = 12
# Seconds of lateness that long requests may make up: a loop under load runs its timers tens of milliseconds late.
CREDIT_S = 0.1
# Seconds that the queue stops at most: a step may include a long garbage collection.
PAUSE_MAX_S = 1.0
# Mempool changes per second that mean load, and the seconds over which they are counted. A transaction makes two.
CHANGES_PER_S = 500
WINDOW_S = 0.5
# The processor is shared if a busy loop takes this many times its CPU time.
SLOWDOWN = 1.25
# Weight that earlier busy periods keep at each new one.
DECAY = 0.95


class LoadThrottle:
    """The queue of long requests. `changes` counts the mempool's changes; `watch` is the wall clock."""

    def __init__(self, changes: Callable[[], int], watch: Callable[[], float]) -> None:
        self._changes, self._watch = changes, watch
        self._line = FairQueue()
        self._is_timed = self._is_loaded = False
        self._since, self._counted = watch(), 0
        self._elapsed = self._computed = 0.0
        # When the next long request may continue.
        self._due = 0.0

    def observe(self, elapsed: float, computed: float) -> None:
        """Record the elapsed and CPU seconds of a period in which the loop did not sleep."""
        self._elapsed = DECAY * self._elapsed + elapsed
        self._computed = DECAY * self._computed + computed

    def charge(self, seconds: float) -> None:
        """Count CPU seconds of a long request, which has taken a turn."""
        now = self._watch()
        if now - self._since >= WINDOW_S:
            count = self._changes()
            self._is_loaded = count - self._counted > CHANGES_PER_S * (now - self._since)
            self._since, self._counted = now, count
        if self._is_loaded and self._elapsed > SLOWDOWN * self._computed:
            self._due = min(max(self._due, now - CREDIT_S) + PARTS * seconds, now + PAUSE_MAX_S)

    async def take_turn(self, caller: str, seconds: float) -> None:
        """Wait until a long request may continue, and charge the CPU `seconds` since its last turn."""
        if not self._is_timed:
            self._release()
        if self._is_timed:
            await self._line.join(caller)
        self.charge(seconds)

    def _release(self) -> None:
        """Let one request continue, and look again once it has had time to run."""
        self._is_timed = self._watch() < self._due or self._line.call()
        if self._is_timed:
            asyncio.get_running_loop().call_later(max(LONG_S, self._due - self._watch()), self._release)
