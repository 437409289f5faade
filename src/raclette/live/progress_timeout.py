"""A timeout for downloads that measures silence, not duration (`primitives.slow_links`)."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from raclette.primitives.slow_links import Progress
from raclette.primitives.units import SECOND


@asynccontextmanager
async def progress_timeout(seconds: float) -> AsyncIterator[Callable[[int], None]]:
    """Yield a function that counts arrived bytes. Raise TimeoutError if they lag `seconds` behind the slowest link."""
    loop = asyncio.get_running_loop()
    progress = Progress(int(loop.time() * SECOND), int(seconds * SECOND))

    def moved(size: int) -> None:
        if not limit.expired():
            progress.moved(int(loop.time() * SECOND), size)
            limit.reschedule(progress.deadline / SECOND)

    async with asyncio.timeout(seconds) as limit:
        yield moved
