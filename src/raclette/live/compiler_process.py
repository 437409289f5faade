"""One-time compilation of native code in a subprocess, since LLVM takes seconds and cannot be interrupted."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

_LOOK_INTERVAL_S = 0.2


async def run_in_subprocess(code: str) -> None:
    """Run a line of Python in a low-priority subprocess. Cancellation kills it."""
    lowly = f"import os; os.nice(10); {code}"
    with subprocess.Popen([sys.executable, "-c", lowly], stderr=subprocess.DEVNULL) as process:
        try:
            while process.poll() is None:
                await asyncio.sleep(_LOOK_INTERVAL_S)
        finally:
            process.kill()


@asynccontextmanager
async def foreseeing() -> AsyncIterator[None]:
    """Enable batched recovery of transaction senders as soon as its code is compiled."""
    beginning = asyncio.create_task(_begin_to_foresee())
    try:
        yield
    finally:
        beginning.cancel()
        await asyncio.gather(beginning, return_exceptions=True)


async def _begin_to_foresee() -> None:
    from raclette.chain import senders  # a tracker needs no compiler

    if senders.is_worthwhile() and not senders.is_compiled():
        await run_in_subprocess("from raclette.chain.senders import Recoverer; Recoverer()")
    if senders.is_compiled():
        senders.enable_batch_recovery()
