"""Scheduler that limits RPC's share of the event loop's CPU time.

Consensus and RPC share one thread, and a small body can request seconds of work. The server therefore steps request
coroutines itself and measures each step in thread CPU time:

- All requests together run for one slice per loop iteration.
- RPC then pauses until the loop is idle or other work has had several times RPC's time.
- Clients take turns. Requests are classed by CPU time used so far, and each class gets an equal share, so a small
  request does not queue behind hundreds of large ones.
- Long requests get less while the node is under load and shares its processor (`load_throttle`).

Parsing uses the same slice (`at_once`, `has_time`). Long handlers must yield with `await asyncio.sleep(0)`, which costs
a microsecond while the slice lasts.
"""

import asyncio
import math
import time
from collections.abc import Callable, Coroutine, Generator
from operator import itemgetter
from types import coroutine
from typing import Any, TypeVar

from raclette.rpc.http.fair_queue import FairQueue
from raclette.rpc.http.load_throttle import LONG_S, LoadThrottle

T = TypeVar("T")

# CPU seconds for RPC per loop iteration: the delay that each consensus step may suffer.
SLICE_S = 0.003
# Seconds that one client may use in each slice without queueing: enough to parse some tens of requests.
AT_ONCE_S = 0.001
# CPU seconds after which a request moves to the next class. Most calls take a fifth of the first, small batches less
# than the second.
KINDS_S = (0.001, SLICE_S, math.inf)
# While the rest of the process has work, it gets this many times what RPC got.
OTHERS_SHARE = 3
# A round in which others took less than this had nothing to do; after so many of them in a row the loop is idle. Two,
# because what arrives from the network in one round is often worked on in the next.
QUIET_S = 0.0002
QUIET_ROUNDS = 2


class LoopTimeBudget:
    """The CPU budget of one event loop.

    `clock` returns CPU seconds; `watch` is a cheaper wall clock; `changes` counts the mempool's changes.
    """

    def __init__(
        self,
        clock: Callable[[], float] = time.thread_time,
        watch: Callable[[], float] = time.perf_counter,
        changes: Callable[[], int] = lambda: 0,
    ) -> None:
        self._clock, self._watch = clock, watch
        self._throttle = LoadThrottle(changes, watch)
        # Both clocks at the start of the last rest.
        self._rest_began = 0.0, 0.0
        self._lines = tuple(FairQueue() for _ in KINDS_S)
        # Seconds used by each class. An idle class accumulates at most one slice of credit.
        self._had = [0.0] * len(KINDS_S)
        self._left = SLICE_S
        self._is_resting = False
        self._taken = self._others = self._seen = 0.0
        self._quiet_rounds = 0
        # Seconds that each caller, and all together, computed without a turn since the last rest.
        self._at_once: dict[str, float] = {}
        self._at_once_all = 0.0

    def has_time(self, caller: str) -> bool:
        """Return whether `caller` may compute briefly without queueing."""
        return self._at_once_all < SLICE_S and self._at_once.get(caller, 0.0) < AT_ONCE_S

    def at_once(self, caller: str, work: Callable[[bytes], None], data: bytes) -> None:
        """Call `work(data)`, and count the time as the caller's."""
        began = self._watch()
        try:
            work(data)
        finally:
            spent = self._watch() - began
            self._at_once[caller] = self._at_once.get(caller, 0.0) + spent
            self._at_once_all += spent
            self._left -= spent
            self._taken += spent
            if self._is_resting:
                self._seen += spent  # do not count it as non-RPC work
            elif self._left <= 0:
                self._rest()

    @coroutine
    def run(
        self, caller: str, work: Coroutine[Any, Any, T], *, is_large: bool = False, is_throttled: bool = True
    ) -> Generator[Any, Any, T]:
        """Run `work` within the budget; waiting costs nothing. `is_large` starts it in the last class."""
        used, kind, awaited = 0.0, len(KINDS_S) - 1 if is_large else 0, None
        charged = 0.0  # `used` at the last turn in the throttle
        while True:
            thrown: BaseException | None = None
            try:
                if awaited is not None:
                    yield awaited
                if used - charged >= LONG_S and is_throttled:
                    yield from self._throttle.take_turn(caller, used - charged).__await__()
                    charged = used
                if self._is_resting or any(self._lines):
                    yield from self._lines[kind].join(caller).__await__()
            except GeneratorExit:
                work.close()
                raise
            except BaseException as error:  # the task was cancelled, or what it waited for has failed
                thrown = error
                if isinstance(error, asyncio.CancelledError):
                    is_throttled = False  # the response to a timeout must not queue again
            began = self._clock()
            try:
                awaited = self._move(work, thrown, began, KINDS_S[kind] - used)
            except StopIteration as done:
                if charged:
                    self._throttle.charge(used - charged + self._clock() - began)
                result: T = done.value
                return result
            finally:
                spent = self._clock() - began
                self._had[kind] += spent
                used += spent
                while used >= KINDS_S[kind]:
                    kind += 1
                self._spend(spent)

    def _move(self, work: Coroutine[Any, Any, T], thrown: BaseException | None, began: float, most: float) -> Any:
        """Step `work` until it blocks and return what it awaits; None after `most` seconds or at the slice's end."""
        awaited = work.send(None) if thrown is None else work.throw(thrown)
        most = min(most, self._left)
        while awaited is None and self._clock() - began < most:
            awaited = work.send(None)
        return awaited

    def _spend(self, seconds: float) -> None:
        self._left -= seconds
        self._taken += seconds
        if self._is_resting:
            return
        if self._left > 0:
            self._call()
        else:
            self._rest()

    def _rest(self) -> None:
        """Pause RPC until `_look_round` resumes it."""
        self._is_resting = True
        self._others, self._quiet_rounds, self._seen = 0.0, 0, self._clock()
        self._rest_began = self._watch(), self._seen
        asyncio.get_running_loop().call_soon(self._look_round)

    def _look_round(self) -> None:
        """Check once per loop iteration whether paused RPC may resume."""
        now = self._clock()
        worked, self._seen = now - self._seen, now
        self._others += worked
        self._quiet_rounds = self._quiet_rounds + 1 if worked < QUIET_S else 0
        if self._quiet_rounds < QUIET_ROUNDS and self._others < OTHERS_SHARE * self._taken:
            asyncio.get_running_loop().call_soon(self._look_round)
            return
        self._throttle.observe(self._watch() - self._rest_began[0], now - self._rest_began[1])
        self._is_resting = False
        self._left, self._taken = SLICE_S, 0.0
        self._at_once.clear()
        self._at_once_all = 0.0
        self._call()

    def _call(self) -> None:
        """Wake the next request of the class that has used the least time."""
        least = max(self._had) - SLICE_S
        self._had = [max(had, least) for had in self._had]
        for _, line in sorted(zip(self._had, self._lines, strict=True), key=itemgetter(0)):
            if line.call():
                return
