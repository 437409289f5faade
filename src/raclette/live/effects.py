"""Queue that executes a node's effects strictly in order, with group commit.

The node is a state machine that returns *effects*, such as "send this frame", for its host to execute. The effect
`Flush` is a durability barrier: nothing behind it happens before `sync` (the database's fsync) has returned. The event
loop keeps handling events meanwhile. One sync covers every `Flush` that is queued when it begins, so the busier a node
is, the more votes share one fsync.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread

from raclette.node.host import Flush

# An entry of the queue: an effect, a barrier, or a future from `drained`.
type _Entry[E] = E | Flush | asyncio.Future[None]


class EffectQueue[E]:
    """Ordered queue of effects. Used from the event loop; `sync` runs in another thread."""

    def __init__(
        self,
        execute: Callable[[E], None],
        sync: Callable[[], None],
        on_failure: Callable[[BaseException], None],
    ) -> None:
        """Pass each effect to `execute`, which may queue more. An error goes to `on_failure` and stops the queue."""
        self._execute = execute
        self._sync = sync
        self._on_failure = on_failure
        self._waiting: deque[_Entry[E]] = deque()
        self._flushes_waiting = 0
        # How many of the waiting flushes the latest sync covers. They pass without another sync.
        self._flushes_covered = 0
        self._syncing = False
        self._draining = False  # keeps `add` from re-entering `_drain` when an effect queues more
        self._stopped = False
        self._sync_began = time.perf_counter()
        self.syncs = 0  # completed so far
        self.flushes = 0  # queued so far
        # Called with the number of each sync, from 1, before it begins.
        self.before_sync: Callable[[int], None] = lambda number: None
        # Called with the duration of each successful sync.
        self.observe_sync_seconds: Callable[[float], None] = lambda seconds: None
        # Requests to the sync thread: the time of each request, or None to end the thread. A dedicated thread has less
        # overhead than an executor.
        self._sync_requests: SimpleQueue[float | None] = SimpleQueue()
        self._thread: Thread | None = None

    def __len__(self) -> int:
        return len(self._waiting)

    @property
    def sync_age(self) -> float:
        """Seconds for which the running sync has not returned; 0 if none runs."""
        return time.perf_counter() - self._sync_began if self._syncing else 0.0

    def probe(self, interval: float) -> None:
        """Begin a sync if none has begun for `interval` seconds, so that an idle node notices a disk that hangs."""
        if not self._syncing and not self._stopped and time.perf_counter() - self._sync_began >= interval:
            self.add((Flush(),))

    def add(self, effects: Iterable[E | Flush]) -> None:
        """Queue the effects, and execute at once those that need not wait for a sync."""
        for effect in effects:
            if type(effect) is Flush:
                self._flushes_waiting += 1
                self.flushes += 1
            self._waiting.append(effect)
        if not self._draining and not self._syncing:
            self._drain()

    def drained(self) -> asyncio.Future[None]:
        """Return a future that completes when all queued effects are done; it is cancelled if the queue fails."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if self._stopped:
            future.cancel()
        elif self._waiting or self._syncing:
            self._waiting.append(future)
        else:
            future.set_result(None)
        return future

    def _drain(self) -> None:
        """Execute entries until the queue is empty, or a `Flush` needs a new sync; `_on_synced` then continues."""
        self._draining = True
        waiting = self._waiting
        try:
            while waiting and not self._stopped:
                entry = waiting.popleft()
                if isinstance(entry, Flush):
                    if not self._flushes_covered:
                        waiting.appendleft(entry)
                        self._begin_sync()
                        return
                    self._flushes_covered -= 1
                    self._flushes_waiting -= 1
                elif isinstance(entry, asyncio.Future):
                    if not entry.done():  # its waiter may have cancelled it
                        entry.set_result(None)
                else:
                    self._execute(entry)
        except Exception as error:
            self._fail(error)
        finally:
            self._draining = False

    def _begin_sync(self) -> None:
        self.before_sync(self.syncs + 1)
        self._syncing = True
        self._flushes_covered = self._flushes_waiting
        if self._thread is None:
            self._thread = Thread(target=self._sync_loop, args=(asyncio.get_running_loop(),), name="disk", daemon=True)
            self._thread.start()
        self._sync_began = time.perf_counter()
        self._sync_requests.put(self._sync_began)

    def _sync_loop(self, loop: asyncio.AbstractEventLoop) -> None:
        """Run the requested syncs in the sync thread, and report each result to the event loop."""
        while (started := self._sync_requests.get()) is not None:
            error: BaseException | None = None
            try:
                self._sync()
            except BaseException as raised:
                error = raised
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self._on_synced, error, started)

    def close(self) -> None:
        """Stop the queue and wait for a running sync. Idempotent."""
        self._stop()
        if self._thread is not None:
            self._sync_requests.put(None)
            self._thread.join()
            self._thread = None

    def _on_synced(self, error: BaseException | None, started: float) -> None:
        self._syncing = False
        if error is not None:
            self._fail(error)
            return
        self.syncs += 1
        self.observe_sync_seconds(time.perf_counter() - started)
        self._drain()

    def _fail(self, error: BaseException) -> None:
        self._stop()
        self._on_failure(error)

    def _stop(self) -> None:
        self._stopped = True
        for entry in self._waiting:
            if isinstance(entry, asyncio.Future):
                entry.cancel()
        self._waiting.clear()
