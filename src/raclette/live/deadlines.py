"""Timeouts that exclude the time in which this process was starved of CPU."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

# Interval between checks (s). A check's delay is not counted, but each counts at least SLOWEST of its interval.
LOOK_SECONDS = 0.25
SLOWEST = 1 / 12
# Deadline for libraries that count every second (s): long, so that `patient_timeout` decides.
LIBRARY_SECONDS = 3600.0


@asynccontextmanager
async def patient_timeout(seconds: float) -> AsyncIterator[None]:
    """Raise TimeoutError if the block takes longer than `seconds`, not counting event loop lag.

    Otherwise every deadline on an overloaded machine would pass before a peer could answer.
    """
    loop = asyncio.get_running_loop()
    left = seconds
    timer: asyncio.TimerHandle | None = None

    def wait() -> None:
        nonlocal timer
        step = min(left, LOOK_SECONDS)
        timer = loop.call_later(step, look, step, loop.time() + step)

    def look(step: float, due: float) -> None:
        nonlocal left
        left -= max(step * SLOWEST, step - (loop.time() - due))
        if left <= 0.001:
            limit.reschedule(loop.time())
        else:
            wait()

    async with asyncio.timeout(None) as limit:
        wait()
        try:
            yield
        finally:
            if timer is not None:
                timer.cancel()
