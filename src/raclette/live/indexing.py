"""Background task that keeps the explorer's transaction index up to date.

The index (`chain.indexing`) lists transactions by account. Each `index.turn()` does a few milliseconds of work on the
node's event loop, and this task pauses between turns so that the node keeps most of the time.
"""

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from raclette.live.logs import Logger

if TYPE_CHECKING:
    from raclette.live.host import LiveHost

# Seconds of pause when the index has reached the head, or the loop lags.
IDLE_PAUSE_S = 0.5
# The pause after a turn, as a multiple of the turn's duration. Indexing thus takes at most a tenth of a core, and a
# hundredth while the mempool has transactions.
PAUSE_FACTOR = 9
BUSY_PAUSE_FACTOR = 99
# Event loop lag (s) from which indexing yields to the node.
LAG_S_MAX = 0.1

_log = Logger("index")


class Indexing:
    """The indexing task, on the event loop of the `host` that runs the node. It ends at once if there is no index."""

    def __init__(self, host: LiveHost) -> None:
        self._host = host
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start the task."""
        self._task = asyncio.get_running_loop().create_task(self._keep_up())

    async def stop(self) -> None:
        """Stop the task; call before the store is closed. Idempotent."""
        if self._task is not None:
            self._task.cancel()
            with suppress(asyncio.CancelledError):
                await self._task

    async def _keep_up(self) -> None:
        host, index = self._host, self._host.index
        while index is not None and host.failure is None:
            began = time.perf_counter()
            try:
                # `turn` returns False if it had nothing to do. `reached` is the number of the last indexed block.
                has_more = host.loop_lag_seconds < LAG_S_MAX and index.turn() and index.reached < host.view.head.number
            except Exception as error:  # indexing calls the ledger, which may be a user's code
                _log.error("index-stopped", error=str(error) or repr(error), why="the node goes on without it")
                return
            pause_factor = BUSY_PAUSE_FACTOR if len(host.view.pool) else PAUSE_FACTOR  # `pool` is the mempool
            await asyncio.sleep(pause_factor * (time.perf_counter() - began) if has_more else IDLE_PAUSE_S)
