"""Background event loop on which `Peer` and `Tracker` run; other threads submit work and wait for its result."""

import asyncio
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from concurrent.futures import TimeoutError as FutureTimeout
from typing import Any

from raclette.primitives.errors import Misuse, RacletteError
from raclette.system.loop import new_loop

# Calls take milliseconds; after this long the thread is considered stuck.
CALL_SECONDS_MAX = 120.0
# Seconds for cancelled tasks to clean up at shutdown.
CANCEL_SECONDS_MAX = 15.0


class NotRunning(Misuse):
    """The peer was closed, or its node has failed."""


async def _nothing() -> None:
    pass


def _report_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Log an unhandled error, except a lost connection in the future that uvloop abandons when a dial is cancelled."""
    if type(context.get("future")) is not asyncio.Future or not isinstance(context.get("exception"), ConnectionError):
        loop.default_exception_handler(context)


class Background:
    """An event loop on a daemon thread. After `close`, waiting and later calls raise NotRunning."""

    def __init__(self, name: str) -> None:
        self._loop = new_loop()
        self._loop.set_exception_handler(_report_loop_error)
        self._closed = False
        self._owner_pid = os.getpid()
        # Held while work is submitted, so that the loop cannot be closed between the check and the submission. It is
        # reentrant because a signal handler may submit work too.
        self._submit_lock = threading.RLock()
        self._thread = threading.Thread(target=self._run, name=f"raclette-{name}", daemon=True)
        self._thread.start()

    def run[T](self, work: Coroutine[Any, Any, T], timeout: float | None = CALL_SECONDS_MAX) -> T:
        """Run `work` on the loop and return its result, within `timeout` seconds unless that is None.

        Raises NotRunning, TimeoutError, and what `work` raises.
        """
        return self._result_of(self._submit(work), timeout)

    @property
    def is_inherited(self) -> bool:
        """Whether the loop's thread runs in the process from which this one was forked."""
        return not self._closed and os.getpid() != self._owner_pid

    def check_thread(self) -> None:
        """Raise Misuse on the loop's own thread, and in a forked process."""
        if self.is_inherited:
            raise Misuse(
                f"this peer or tracker runs in process {self._owner_pid}, and a forked process cannot use it; "
                "create it after the fork (with gunicorn, omit --preload)"
            )
        if threading.current_thread() is self._thread:
            raise Misuse(
                "a peer cannot be called from the peer's own thread, where it would wait for itself forever; do not "
                "call the peer's methods inside your `valid` function"
            )

    def _submit[T](self, work: Coroutine[Any, Any, T], *, is_last: bool = False) -> Future[T]:
        """Schedule `work` on the loop. With `is_last`, refuse all later work."""
        try:
            self.check_thread()
        except Misuse:
            work.close()  # avoids Python's warning that the coroutine was never awaited
            raise
        with self._submit_lock:
            if self._closed:
                work.close()
                raise NotRunning("this peer is closed")
            self._closed = is_last
            return asyncio.run_coroutine_threadsafe(work, self._loop)

    def _result_of[T](self, future: Future[T], timeout: float | None) -> T:
        try:
            return future.result(timeout)
        except FutureTimeout:
            if timeout is None:
                raise  # an error of the work itself
            future.cancel()
            raise TimeoutError(f"the peer's thread gave no answer in {timeout:.0f} s") from None
        except CancelledError:
            raise NotRunning("this peer was closed meanwhile") from None

    def call[T](self, function: Callable[[], T]) -> T:
        """Run a plain function as `run` does."""

        async def work() -> T:
            return function()

        return self.run(work())

    def close(self, last: Callable[[], Coroutine[Any, Any, None]] = _nothing) -> None:
        """Run the cleanup `last`, stop the loop and join the thread. Does nothing if closed or in a forked process."""
        if self.is_inherited:
            return
        try:
            future = self._submit(last(), is_last=True)
        except NotRunning:
            return
        try:
            self._result_of(future, CALL_SECONDS_MAX)
        finally:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_forever()
        finally:
            if tasks := asyncio.all_tasks(self._loop):
                for task in tasks:
                    task.cancel()
                self._loop.run_until_complete(asyncio.wait(tasks, timeout=CANCEL_SECONDS_MAX))
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())
            self._loop.close()


class NotConnected(RacletteError):
    """No peer of this chain answers at the address. The message gives the reason."""
