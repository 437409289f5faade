"""The event loop of every process that listens on a port: uvloop, or its port winloop on Windows.

The default loop of asyncio on Windows closes a listening socket for good when a client resets its connection before it
is accepted (CPython issue 93821).
"""

import asyncio
import sys
from collections.abc import Coroutine
from typing import Any

if sys.platform == "win32":
    import winloop as libuv
else:
    import uvloop as libuv


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a new event loop."""
    loop: asyncio.AbstractEventLoop = libuv.new_event_loop()
    return loop


def run_loop[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a new event loop, as `asyncio.run` does."""
    result: T = libuv.run(work)
    return result
