"""Helpers for tests of slow links: a clock that needs no waiting, and a TCP connection with a given rate."""

import asyncio
import selectors
from collections.abc import AsyncIterator, Coroutine
from typing import Any

TICK_S = 0.1


class _Jumping(selectors.DefaultSelector):
    """A selector that advances its clock to the next timer instead of waiting."""

    now = 1_000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(None if timeout is None else 0)
        if not ready and timeout:
            self.now += timeout
        return ready


class _JumpingLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._jumping = _Jumping()
        super().__init__(self._jumping)

    def time(self) -> float:
        return self._jumping.now


def run_without_waiting[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a loop whose clock jumps to the next timer when it is idle. It must not wait for the system."""
    with asyncio.Runner(loop_factory=_JumpingLoop) as runner:
        return runner.run(work)


def now() -> float:
    """Return the running loop's time."""
    return asyncio.get_running_loop().time()


async def at_rate(data: bytes, rate: int) -> AsyncIterator[bytes]:
    """Yield `data` in pieces, at `rate` bytes a second. At the rate 0 nothing ever comes."""
    if not rate:
        await asyncio.Event().wait()
    size = round(rate * TICK_S)
    for start in range(0, len(data), size):
        await asyncio.sleep(TICK_S)
        yield data[start : start + size]


class SlowTransport(asyncio.Transport):
    """A server's transport whose client takes `rate` bytes a second, into `taken`."""

    HIGH, LOW = 64 * 1024, 16 * 1024

    def __init__(self, protocol: asyncio.Protocol, rate: int) -> None:
        super().__init__({"peername": ("127.0.0.1", 50_000), "sockname": ("127.0.0.1", 8545)})
        self.rate, self.taken, self.ended = rate, bytearray(), asyncio.Event()
        self._protocol, self._buffer, self._unread = protocol, bytearray(), bytearray()
        self._is_blocked = self._is_paused = self._is_closing = False
        protocol.connection_made(self)
        self._tick()

    def send(self, data: bytes) -> None:
        """Send as the client."""
        self._unread += data

    def _tick(self) -> None:
        if self.ended.is_set():
            return
        asyncio.get_running_loop().call_later(TICK_S, self._tick)
        if self._unread and not (self._is_paused or self._is_closing):
            data, self._unread = bytes(self._unread), bytearray()
            self._protocol.data_received(data)
        size = round(self.rate * TICK_S)
        self.taken += self._buffer[:size]
        del self._buffer[:size]
        if self._is_blocked and len(self._buffer) <= self.LOW:
            self._is_blocked = False
            self._protocol.resume_writing()
        if self._is_closing and not self._buffer:
            self.abort()

    def write(self, data: Any) -> None:
        self._buffer += data
        if not self._is_blocked and len(self._buffer) > self.HIGH:
            self._is_blocked = True
            self._protocol.pause_writing()

    def get_write_buffer_size(self) -> int:
        return len(self._buffer)

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        self._is_paused = False

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        self._is_closing = True

    def abort(self) -> None:
        if not self.ended.is_set():
            self._is_closing = True
            self.ended.set()
            asyncio.get_running_loop().call_soon(self._protocol.connection_lost, None)
