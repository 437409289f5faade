"""Queue that executes a node's effects strictly in order, with group commit.

Nothing behind a `Flush` happens before `sync` has returned; the loop keeps handling events meanwhile. One sync covers
every `Flush` that is queued when it begins, so the busier a node is, the more votes share one fsync.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import SimpleQueue
from threading import Thread
from typing import Generic, TypeAlias, TypeVar

from raclette.node.host import Flush

E = TypeVar("E")

_Entry: TypeAlias = "E | Flush | asyncio.Future[None]"


class EffectQueue(Generic[E]):
    """Ordered queue of effects. Used from the event loop; `sync` runs in another thread."""

    def __init__(
        self,
        carry: Callable[[E], None],
        sync: Callable[[], None],
        on_failure: Callable[[BaseException], None],
    ) -> None:
        """Execute each effect with `carry`, which may queue more. An error goes to `on_failure` and stops the queue."""
        self._carry = carry
        self._sync = sync
        self._on_failure = on_failure
        self._waiting: deque[_Entry[E]] = deque()
        self._flushes_waiting = 0
        self._covered = 0
        self._syncing = False
        self._draining = False
        self._failed = False
        self._began = time.perf_counter()  # of the last sync
        self.syncs = 0
        self.flushes = 0
        # Called with the number of each sync, from 1, before it begins.
        self.before_sync: Callable[[int], None] = lambda number: None
        self.sync_seconds: Callable[[float], None] = lambda seconds: None
        # A thread of our own, for an executor takes many more steps. It gets the time at which each sync is wanted.
        self._wanted: SimpleQueue[float | None] = SimpleQueue()
        self._thread: Thread | None = None

    def __len__(self) -> int:
        return len(self._waiting)

    @property
    def sync_age(self) -> float:
        """Seconds for which the running sync has not returned; 0 if none runs."""
        return time.perf_counter() - self._began if self._syncing else 0.0

    def probe(self, interval: float) -> None:
        """Begin a sync if none has begun for `interval` seconds, so that an idle node notices a disk that hangs."""
        if not self._syncing and not self._failed and time.perf_counter() - self._began >= interval:
            self.add((Flush(),))

    def add(self, effects: Iterable[E | Flush]) -> None:
        """Queue, and carry out what may be."""
        for effect in effects:
            if type(effect) is Flush:
                self._flushes_waiting += 1
                self.flushes += 1
            self._waiting.append(effect)
        if not self._draining and not self._syncing:
            self._drain()

    def mark(self) -> "asyncio.Future[None]":
        """Return a future that completes when all queued effects are done; it is cancelled if the queue fails."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if self._failed:
            future.cancel()
        elif self._waiting or self._syncing:
            self._waiting.append(future)
        else:
            future.set_result(None)
        return future

    def _drain(self) -> None:
        self._draining = True
        waiting = self._waiting
        try:
            while waiting and not self._failed:
                entry = waiting.popleft()
                if isinstance(entry, Flush):
                    if not self._covered:
                        waiting.appendleft(entry)
                        self._begin_sync()
                        return
                    self._covered -= 1
                    self._flushes_waiting -= 1
                elif isinstance(entry, asyncio.Future):
                    if not entry.done():
                        entry.set_result(None)
                else:
                    self._carry(entry)
        except Exception as error:
            self._fail(error)
        finally:
            self._draining = False

    def _begin_sync(self) -> None:
        self.before_sync(self.syncs + 1)
        self._syncing = True
        self._covered = self._flushes_waiting
        if self._thread is None:
            self._thread = Thread(target=self._work, args=(asyncio.get_running_loop(),), name="disk", daemon=True)
            self._thread.start()
        self._began = time.perf_counter()
        self._wanted.put(self._began)

    def _work(self, loop: asyncio.AbstractEventLoop) -> None:
        while (started := self._wanted.get()) is not None:
            error: BaseException | None = None
            try:
                self._sync()
            except BaseException as raised:
                error = raised
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self._on_synced, error, started)

    def close(self) -> None:
        """Stop the queue and wait for a running sync. Idempotent."""
        self._stand_still()
        if self._thread is not None:
            self._wanted.put(None)
            self._thread.join()
            self._thread = None

    def _on_synced(self, error: BaseException | None, started: float) -> None:
        self._syncing = False
        if error is not None:
            self._fail(error)
            return
        self.syncs += 1
        self.sync_seconds(time.perf_counter() - started)
        self._drain()

    def _fail(self, error: BaseException) -> None:
        self._stand_still()
        self._on_failure(error)

    def _stand_still(self) -> None:
        self._failed = True
        for entry in self._waiting:
            if isinstance(entry, asyncio.Future):
                entry.cancel()
        self._waiting.clear()
