"""Scheduler that limits RPC's share of the event loop's CPU time.

Consensus and RPC share one thread, and a small request can cause seconds of work. The server therefore steps request
coroutines itself and measures each step in thread CPU time:

- All requests together run until they have used one *slice*, `SLICE_S` seconds. That may take many loop iterations.
- RPC then *pauses* until the loop is idle or other work has had `OTHERS_SHARE` times RPC's time. A new slice begins.
- Waiting requests are *classed* by CPU time used so far. Each class has a queue, in which clients take turns, and an
  equal share of time, so a small request does not wait behind hundreds of large ones.
- Long requests must also pass the `LoadThrottle`, which delays them while a loaded node shares its processor.

There is no scheduler task: each step ends in `_spend`, which wakes the next request or begins the pause. Nothing is
preempted, so long handlers must `await asyncio.sleep(0)`, which costs a microsecond while the slice lasts.

Handlers enter through `run`. Parsing has a shortcut: if a client `has_time`, its connection parses received bytes
`at_once`, without queueing and even during a pause.
"""

import asyncio
import math
import time
from collections.abc import Callable, Coroutine, Generator
from operator import itemgetter
from types import coroutine
from typing import Any

from raclette.rpc.http.fair_queue import FairQueue
from raclette.rpc.http.load_throttle import LONG_S, LoadThrottle

# CPU seconds for RPC between two pauses: the delay that each consensus step may suffer.
SLICE_S = 0.003
# Seconds that one client may use in each slice without queueing: enough to parse some tens of requests.
AT_ONCE_S = 0.001
# For each class of requests, the CPU seconds after which a request moves on to the next class. Most single calls take a
# fifth of the first limit, and small batches stay below the second.
CLASS_LIMITS_S = (0.001, SLICE_S, math.inf)
# While the rest of the process has work, it gets this many times what RPC got.
OTHERS_SHARE = 3
# A loop iteration is quiet if non-RPC work took less than QUIET_S. The loop counts as idle after QUIET_ROUNDS quiet
# iterations in a row. One is not enough: data that arrives in one iteration is often processed in the next.
QUIET_S = 0.0002
QUIET_ROUNDS = 2


class LoopTimeBudget:
    """The CPU budget of one event loop.

    `cpu_clock` returns CPU seconds; `wall_clock` is cheaper to read. `changes` returns the number of changes to the
    mempool so far, from which the throttle estimates the node's load. In the methods, `caller` identifies a client.
    """

    def __init__(
        self,
        cpu_clock: Callable[[], float] = time.thread_time,
        wall_clock: Callable[[], float] = time.perf_counter,
        changes: Callable[[], int] = lambda: 0,
    ) -> None:
        self._cpu_clock, self._wall_clock = cpu_clock, wall_clock
        self._throttle = LoadThrottle(changes, wall_clock)
        # (wall clock, CPU clock) at the start of the last pause.
        self._pause_began = 0.0, 0.0
        self._queues = tuple(FairQueue() for _ in CLASS_LIMITS_S)  # one per class; false while empty
        # CPU seconds used by each class.
        self._class_used_s = [0.0] * len(CLASS_LIMITS_S)
        self._slice_left_s = SLICE_S  # negative after a step that overran the slice
        self._is_paused = False
        self._rpc_s = 0.0  # CPU seconds of RPC in this slice
        self._others_s = 0.0  # CPU seconds of other work in this pause
        self._last_check = 0.0  # the CPU clock when `_others_s` was last updated
        self._quiet_rounds = 0  # consecutive quiet loop iterations in this pause
        # Seconds spent in `at_once` since the last pause ended, by caller and in total.
        self._at_once: dict[str, float] = {}
        self._at_once_all = 0.0

    def has_time(self, caller: str) -> bool:
        """Return whether `caller` may use `at_once`, which does not check these limits itself."""
        return self._at_once_all < SLICE_S and self._at_once.get(caller, 0.0) < AT_ONCE_S

    def at_once(self, caller: str, work: Callable[[bytes], None], data: bytes) -> None:
        """Call `work(data)` without queueing, and charge its wall time to the caller and to the slice."""
        began = self._wall_clock()  # the cheaper clock stands in for CPU time
        try:
            work(data)
        finally:
            spent = self._wall_clock() - began
            self._at_once[caller] = self._at_once.get(caller, 0.0) + spent
            self._at_once_all += spent
            self._slice_left_s -= spent
            self._rpc_s += spent
            if self._is_paused:
                self._last_check += spent  # do not count it as non-RPC work
            elif self._slice_left_s <= 0:
                self._pause()

    @coroutine
    def run[T](
        self, caller: str, work: Coroutine[Any, Any, T], *, is_large: bool = False, is_throttled: bool = True
    ) -> Generator[Any, Any, T]:
        """Run the coroutine `work` for the client `caller` within the budget. Await the result.

        This generator stands between the asyncio task and `work`. Each pass of its loop:

        1. waits for the future that `work` awaits, for the load throttle, and for a turn in its class's queue;
        2. steps `work`, passing on any exception from those waits;
        3. charges the CPU time used. Waiting costs nothing.

        `is_large` starts the request in the last class. Without `is_throttled`, it bypasses the load throttle.
        """
        used_s = 0.0  # this request's CPU time so far
        class_index = len(CLASS_LIMITS_S) - 1 if is_large else 0
        awaited = None  # the future that `work` waits for, if any
        reported_s = 0.0  # the part of `used_s` that the throttle has been told of
        while True:
            thrown: BaseException | None = None
            try:
                if awaited is not None:
                    yield awaited  # the asyncio task waits for this future
                unreported_s = used_s - reported_s
                if unreported_s >= LONG_S and is_throttled:
                    # `yield from x.__await__()` is a generator's `await x`.
                    yield from self._throttle.take_turn(caller, unreported_s).__await__()
                    reported_s = used_s
                if self._is_paused or any(self._queues):  # do not overtake waiting requests
                    yield from self._queues[class_index].join(caller).__await__()
            except GeneratorExit:
                work.close()
                raise
            except BaseException as error:  # the task was cancelled, or what it waited for has failed
                thrown = error
                if isinstance(error, asyncio.CancelledError):
                    is_throttled = False  # `work` may catch this to report a timeout, which must not be throttled
            began = self._cpu_clock()
            try:
                left_in_class_s = CLASS_LIMITS_S[class_index] - used_s
                awaited = self._step(work, thrown, began, left_in_class_s)
            except StopIteration as done:
                # Report the rest, including this step, which `used_s` still lacks. Requests that never passed the
                # throttle are not reported: they could postpone the long ones forever.
                if reported_s:
                    self._throttle.charge(used_s - reported_s + self._cpu_clock() - began)
                result: T = done.value
                return result
            finally:
                spent = self._cpu_clock() - began
                self._class_used_s[class_index] += spent
                used_s += spent
                while used_s >= CLASS_LIMITS_S[class_index]:
                    class_index += 1
                self._spend(spent)

    def _step[T](self, work: Coroutine[Any, Any, T], thrown: BaseException | None, began: float, limit_s: float) -> Any:
        """Step `work` until it awaits a future, and return that; None after `limit_s` or at the end of the slice.

        `thrown`, if any, is first raised inside `work`. Both limits count from `began`, a reading of the CPU clock.
        `asyncio.sleep(0)` yields None, so `work` continues at once while time is left. Raises StopIteration at its end.
        """
        awaited = work.send(None) if thrown is None else work.throw(thrown)
        limit_s = min(limit_s, self._slice_left_s)
        while awaited is None and self._cpu_clock() - began < limit_s:
            awaited = work.send(None)
        return awaited

    def _spend(self, seconds: float) -> None:
        """Charge CPU time to the slice. Then wake the next request, or pause RPC if the slice is used up."""
        self._slice_left_s -= seconds
        self._rpc_s += seconds
        if self._is_paused:  # a request that was cancelled, or woken before the pause, still takes its step
            return
        if self._slice_left_s > 0:
            self._wake_next()
        else:
            self._pause()

    def _pause(self) -> None:
        """Pause RPC until `_resume_if_due` resumes it."""
        self._is_paused = True
        self._others_s = 0.0
        self._quiet_rounds = 0
        self._last_check = self._cpu_clock()
        self._pause_began = self._wall_clock(), self._last_check
        asyncio.get_running_loop().call_soon(self._resume_if_due)

    def _resume_if_due(self) -> None:
        """Check once per loop iteration whether paused RPC may resume."""
        now = self._cpu_clock()
        iteration_s = now - self._last_check
        self._last_check = now
        self._others_s += iteration_s
        self._quiet_rounds = self._quiet_rounds + 1 if iteration_s < QUIET_S else 0
        is_loop_idle = self._quiet_rounds >= QUIET_ROUNDS
        others_had_share = self._others_s >= OTHERS_SHARE * self._rpc_s
        if not (is_loop_idle or others_had_share):
            asyncio.get_running_loop().call_soon(self._resume_if_due)
            return
        wall_start, cpu_start = self._pause_began
        # This polling keeps the loop awake, so the throttle reads wall time beyond CPU time as waiting for a processor.
        self._throttle.observe(self._wall_clock() - wall_start, now - cpu_start)
        self._is_paused = False
        self._slice_left_s, self._rpc_s = SLICE_S, 0.0
        self._at_once.clear()
        self._at_once_all = 0.0
        self._wake_next()

    def _wake_next(self) -> None:
        """Wake the next request of the class that has used the least time."""
        # No class lags more than one slice behind, so an idle class cannot save up time and then starve the others.
        floor_s = max(self._class_used_s) - SLICE_S
        self._class_used_s = [max(used_s, floor_s) for used_s in self._class_used_s]
        for _, queue in sorted(zip(self._class_used_s, self._queues, strict=True), key=itemgetter(0)):
            if queue.wake_next():  # false if no request waits there
                return
