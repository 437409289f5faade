"""Shutdown triggers of a node or tracker: signals, or the exit of the parent process."""

import asyncio
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from types import FrameType

_CHUNK_BYTES = 4_096


def end_when_told(end: Callable[[], None], *, with_input: bool = False) -> None:
    """Call `end` on SIGINT and SIGTERM, and with `with_input` at the end of standard input.

    A pipe closes even if the parent is killed. The handlers outlive the event loop, unlike its own, so that a second
    signal cannot kill a process that is shutting down.
    """
    loop = asyncio.get_running_loop()

    def handle(number: int, frame: FrameType | None) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(end)

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, handle)
    if not with_input:
        return
    source = sys.stdin.fileno()

    def look() -> None:
        if not os.read(source, _CHUNK_BYTES):
            loop.remove_reader(source)
            end()

    loop.add_reader(source, look)
