"""Signals that end a process, and alarms that interrupt its main thread."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio

# The requests to end besides Ctrl-C: that of `kill` or a service manager, and that of a closed terminal.
END_SIGNALS = (signal.SIGTERM, signal.SIGHUP)
# What shuts a node or tracker down cleanly. SIGHUP is left alone, for `nohup`.
SHUTDOWN_SIGNALS = (signal.SIGINT, signal.SIGTERM)


def cancel_on_end(task: "asyncio.Task[object] | None") -> None:
    """Cancel a task of the main thread on END_SIGNALS, as Ctrl-C does."""
    if task is not None:
        for number in END_SIGNALS:
            task.get_loop().add_signal_handler(number, task.cancel)


@contextmanager
def ctrl_c_deferred() -> Iterator[None]:
    """Defer Ctrl-C in this thread, and in a process that it starts until that calls `ignore_ctrl_c`."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def ignore_ctrl_c() -> None:
    """Leave Ctrl-C to the parent process, and drop the inherited handlers of END_SIGNALS."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for number in END_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})


@contextmanager
def alarm(seconds: float, error: Callable[[], BaseException], *, counts_cpu: bool) -> Iterator[None]:
    """Raise `error()` inside the block after seconds of CPU or wall time. Has no effect outside the main thread."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def interrupt(*_: object) -> None:
        raise error()

    number, timer = (signal.SIGPROF, signal.ITIMER_PROF) if counts_cpu else (signal.SIGALRM, signal.ITIMER_REAL)
    handler = signal.signal(number, interrupt)
    before = signal.setitimer(timer, seconds)
    try:
        yield
    finally:
        signal.setitimer(timer, *before)
        signal.signal(number, handler)
