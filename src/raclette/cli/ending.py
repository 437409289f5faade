"""Handling of SIGTERM and SIGHUP as Ctrl-C."""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def ended_like_ctrl_c() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP as Ctrl-C, so that a command can report results and stop its child processes.

    Signals that are ignored (`nohup`) or already have a handler are left alone.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def end(number: int, frame: FrameType | None) -> None:
        ctrl_c = signal.getsignal(signal.SIGINT)
        if not callable(ctrl_c):  # a shell's background job ignores SIGINT
            raise KeyboardInterrupt
        ctrl_c(signal.SIGINT, frame)

    taken = [number for number in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(number) is signal.SIG_DFL]
    for number in taken:
        signal.signal(number, end)
    try:
        yield
    finally:
        for number in taken:
            if signal.getsignal(number) is end:  # a node's own handler holds until its process is gone
                signal.signal(number, signal.SIG_DFL)
