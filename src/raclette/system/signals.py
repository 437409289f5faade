"""Signals that end a process, and alarms that interrupt its main thread."""

import _thread
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio

if sys.platform == "win32":
    # SIGBREAK is Ctrl-Break, or the closing of the console.
    END_SIGNALS = (signal.SIGTERM, signal.SIGBREAK)
    SHUTDOWN_SIGNALS = (signal.SIGINT, *END_SIGNALS)
else:
    # The requests to end besides Ctrl-C: that of `kill` or a service manager, and that of a closed terminal.
    END_SIGNALS = (signal.SIGTERM, signal.SIGHUP)
    # The signals on which a server shuts down cleanly. SIGHUP gets no handler, so that `nohup` can have it ignored.
    SHUTDOWN_SIGNALS = (signal.SIGINT, signal.SIGTERM)


def cancel_on_end(task: asyncio.Task[object] | None) -> None:
    """Cancel a task of the main thread on END_SIGNALS, as Ctrl-C does."""
    if task is None:
        return
    loop = task.get_loop()
    for number in END_SIGNALS:
        if sys.platform == "win32":
            signal.signal(number, lambda *_: loop.is_closed() or loop.call_soon_threadsafe(task.cancel))
        else:
            loop.add_signal_handler(number, task.cancel)


@contextmanager
def ctrl_c_deferred() -> Iterator[None]:
    """Block SIGINT in this thread for the duration of the block.

    A child process that is started meanwhile inherits the mask, so Ctrl-C cannot interrupt it before it has called
    `ignore_ctrl_c`.
    """
    if sys.platform == "win32":  # `processes.start_with_pipe` starts a process that Ctrl-C does not reach
        yield
        return
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


def ignore_ctrl_c() -> None:
    """Leave Ctrl-C to the parent process, and drop the inherited handlers of END_SIGNALS."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for number in END_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    if sys.platform != "win32":
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})


@contextmanager
def alarm(seconds: float, error: Callable[[], BaseException], *, counts_cpu: bool) -> Iterator[None]:
    """Raise `error()` inside the block after seconds of CPU or wall time. Has no effect outside the main thread."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def interrupt(*_: object) -> None:
        raise error()

    if sys.platform == "win32":
        with _thread_alarm(seconds, time.process_time if counts_cpu else time.monotonic, interrupt):
            yield
        return
    number, timer = (signal.SIGPROF, signal.ITIMER_PROF) if counts_cpu else (signal.SIGALRM, signal.ITIMER_REAL)
    previous_handler = signal.signal(number, interrupt)
    previous_timer = signal.setitimer(timer, seconds)
    try:
        yield
    finally:
        signal.setitimer(timer, *previous_timer)
        signal.signal(number, previous_handler)


@contextmanager
def _thread_alarm(seconds: float, clock: Callable[[], float], interrupt: Callable[[], None]) -> Iterator[None]:
    """Emulate `alarm` with a thread, since Windows has no interval timers. It cannot interrupt a blocking call."""
    deadline, ended = clock() + seconds, threading.Event()

    def watch() -> None:
        while not ended.wait(min(max(0.0, deadline - clock()), threading.TIMEOUT_MAX)):
            if clock() >= deadline:
                # Windows has no spare signal, so SIGABRT is borrowed. This only runs `handle`, and aborts nothing.
                _thread.interrupt_main(signal.SIGABRT)
                return

    def handle(*_: object) -> None:
        if not ended.is_set():
            interrupt()

    previous_handler = signal.signal(signal.SIGABRT, handle)
    watcher = threading.Thread(target=watch, daemon=True)
    try:
        if seconds:  # as for a timer, 0 means never
            watcher.start()
        yield
    finally:
        ended.set()
        if watcher.is_alive():
            watcher.join()
        signal.signal(signal.SIGABRT, previous_handler)
