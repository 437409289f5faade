"""Timeouts that exclude the time in which this process was starved of CPU."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

# A timeout counts down in steps of this many seconds. If a step's timer fires late, the step counts that much less.
STEP_SECONDS = 0.25
# The least fraction of a step that counts, so that a timeout also expires under constant lag.
MIN_STEP_FRACTION = 1 / 12
# The timeout to give to libraries whose own timers count lag, such as asyncio's TLS handshake. It is so long that an
# enclosing `patient_timeout` expires first.
LIBRARY_SECONDS = 3600.0


@asynccontextmanager
async def patient_timeout(seconds: float) -> AsyncIterator[None]:
    """Raise TimeoutError if the block takes longer than `seconds`, not counting event loop lag.

    Otherwise every deadline on an overloaded machine would pass before a peer could answer.
    """
    loop = asyncio.get_running_loop()
    remaining = seconds
    timer: asyncio.TimerHandle | None = None

    def schedule_step() -> None:
        nonlocal timer
        step = min(remaining, STEP_SECONDS)
        timer = loop.call_later(step, count_step, step, loop.time() + step)

    def count_step(step: float, due: float) -> None:
        nonlocal remaining
        remaining -= max(step * MIN_STEP_FRACTION, step - (loop.time() - due))
        if remaining <= 0.001:
            timeout.reschedule(loop.time())  # expire now
        else:
            schedule_step()

    async with asyncio.timeout(None) as timeout:
        schedule_step()
        try:
            yield
        finally:
            if timer is not None:
                timer.cancel()
