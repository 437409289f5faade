"""The event loop of every process that listens on a port."""

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

import uvloop

T = TypeVar("T")


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a new event loop."""
    loop: asyncio.AbstractEventLoop = uvloop.new_event_loop()
    return loop


def run_loop(work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a new event loop, as `asyncio.run` does."""
    result: T = uvloop.run(work)
    return result
