"""A timeout for downloads that measures silence, not duration (`primitives.slow_links`)."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from raclette.primitives.slow_links import Progress
from raclette.primitives.units import SECOND


@asynccontextmanager
async def progress_timeout(seconds: float) -> AsyncIterator[Callable[[int], None]]:
    """Yield a function to call with the size of each received chunk. Raise TimeoutError if the download stalls.

    The deadline starts `seconds` from now. Each byte postpones it by the time that the slowest supported link needs for
    a byte, but never to more than `seconds` ahead. So a slow download succeeds, and a mere trickle times out.
    """
    loop = asyncio.get_running_loop()
    progress = Progress(now=int(loop.time() * SECOND), silence=int(seconds * SECOND))  # in nanoseconds

    def on_received(size: int) -> None:
        if not timeout.expired():
            progress.moved(int(loop.time() * SECOND), size)  # postpones `progress.deadline`
            timeout.reschedule(progress.deadline / SECOND)

    async with asyncio.timeout(seconds) as timeout:
        yield on_received
