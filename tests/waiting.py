"""Waiting in tests. A test must pass on a busy machine, and after a pause of seconds at any line.

- Wait for a condition that stays true, with `until` or `eventually`.
- Shorten only the timeout under test; give all others `PATIENCE_S`.
- If the result depends on when timers fire, run on a `SteadyLoop`.
"""

import asyncio
import selectors
import time
from collections.abc import Awaitable, Callable, Coroutine
from inspect import isawaitable
from typing import Any

# Time limit (s) of anything that is expected to happen. Only failing tests wait that long.
PATIENCE_S = 30.0
POLL_S = 0.002


async def until(
    condition: Callable[[], object | Awaitable[object]],
    what: str,
    *,
    seconds: float = PATIENCE_S,
    every: float = POLL_S,
) -> None:
    """Poll until `condition()`, awaited if needed, is true. Raises AssertionError after `seconds`."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + seconds
    while not (await found if isawaitable(found := condition()) else found):
        assert loop.time() < deadline, f"timed out waiting for: {what}"
        await asyncio.sleep(every)


def eventually(
    condition: Callable[[], object], what: str, *, seconds: float = PATIENCE_S, every: float = 5 * POLL_S
) -> None:
    """Poll like `until`, blocking the calling thread."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for: {what}"
        time.sleep(every)


class _IdleClock(selectors.DefaultSelector):
    """A selector that adds up the time for which it waits, but never more than was asked for."""

    now = 1_000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        began = time.monotonic()
        ready = super().select(timeout)
        waited = time.monotonic() - began
        self.now += waited if timeout is None else min(waited, timeout)
        return ready


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock a test can advance, with `stand_still` and `elapse`."""

    skipped = 0.0

    def time(self) -> float:
        return super().time() + self.skipped


class SteadyLoop(SkippingLoop):
    """An event loop whose clock advances only while it is idle, so that no timer is ever late.

    Load and pauses then do not change the order of its timers and callbacks. Waiting for other threads counts as idle.
    """

    def __init__(self) -> None:
        self._idle_clock = _IdleClock()
        super().__init__(self._idle_clock)

    def time(self) -> float:
        return self._idle_clock.now + self.skipped


def run_steadily[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` like `asyncio.run`, on a `SteadyLoop`."""
    with asyncio.Runner(loop_factory=SteadyLoop) as runner:
        return runner.run(work)


def stand_still(seconds: float) -> None:
    """Advance the clock of the running `SkippingLoop` at once, as if the process had been suspended."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, SkippingLoop)
    loop.skipped += seconds


async def elapse(seconds: float, *, step: float = 0.01) -> None:
    """Let `seconds` pass on the running `SkippingLoop` without waiting. Timers fire at most `step` late."""
    for _ in range(round(seconds / step)):
        stand_still(step)
        await asyncio.sleep(0)
