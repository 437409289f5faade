"""Requests like the one before on their connection.

A client sends the same head again and again, and only the body's length differs. What the first such request has passed
(its form, who may ask, what the answer's head says) the next need not pass again: they go straight to the dispatcher.
That spares two thirds of the work of a small question. Whatever looks different goes the ordinary way.
"""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, Protocol

from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.table import Context

log = logging.getLogger("raclette.rpc")

_END = b"\r\n\r\n"
_LENGTH = re.compile(rb"\r\ncontent-length: ?([0-9]{1,9})\r\n", re.IGNORECASE)
# Seconds that a head waits for its body, which many clients send by itself, before it goes the ordinary way.
BODY_S = 0.02
# Larger bodies go the ordinary way, where what waits of them is counted.
BODY_BYTES_MAX = 64 * KIBIBYTE


class Caller(NamedTuple):
    """What follows from a head: the client, headers of the answer, and what aborts the connection."""

    context: Context
    headers: list[tuple[bytes, bytes]]
    cut: Callable[[], None]


class Clerk(Protocol):
    """Who answers: `raclette.rpc.app.RpcApp`."""

    def recognise(self, scope: dict[str, Any]) -> Caller | None:
        """The caller, if such a request is one of JSON-RPC and would be answered."""

    async def answer(self, body: bytes, caller: Caller, send: Callable[[Any], Awaitable[None]]) -> None:
        """As ASGI has it."""


class Express:
    """The short way of one connection."""

    def __init__(self, clerk: Clerk, line: HttpToolsProtocol, body_bytes_max: int) -> None:
        self._clerk, self._line, self._body_bytes_max = clerk, line, min(body_bytes_max, BODY_BYTES_MAX)
        # The head of the last request that went the ordinary way, without the body's length.
        self._head = b""
        self._caller: Caller | None = None
        self._held = self._start = b""
        self._patience: asyncio.TimerHandle | None = None
        self.is_busy = self.is_last = False

    def learn(self, data: bytes, scope: dict[str, Any]) -> None:
        """`data` has gone the ordinary way, and began with a request's head."""
        head, size, start = _split(data)
        if len(data) in (start, start + size):
            self._head, self._caller = head, self._clerk.recognise(scope)

    def take(self, data: bytes) -> bytes:
        """What has arrived where a request may begin, or while one is answered here. Returns what has to go the
        ordinary way."""
        data, self._held = self._held + data, b""
        if self.is_busy:
            self._held = data
            self._line.flow.pause_reading()  # until `on_response_complete`
            return b""
        is_second = self._stop_waiting()
        head, size, start = _split(data)
        if self._caller is None or head != self._head or size > self._body_bytes_max:
            return data
        if len(data) == start and size and not is_second:
            self._held = data
            self._patience = self._line.loop.call_later(BODY_S, self._line.data_received, b"")
            return b""
        if len(data) != start + size:
            return data
        self.is_busy = True
        task = self._line.loop.create_task(self._serve(data[start:], self._caller))
        self._line.tasks.add(task)
        task.add_done_callback(self._line.tasks.discard)
        return b""

    def _stop_waiting(self) -> bool:
        """Did a head wait for its body?"""
        if self._patience is None:
            return False
        self._patience.cancel()
        self._patience = None
        return True

    def close(self) -> None:
        """The connection is gone."""
        self._stop_waiting()
        self._held = b""

    async def _serve(self, body: bytes, caller: Caller) -> None:
        line = self._line
        try:
            await self._clerk.answer(body, caller, self._send)
        except Exception:
            log.exception("a request could not be answered")
            line.transport.close()
        finally:
            self.is_busy = False
            line.on_response_complete()
            if self.is_last:
                line.transport.close()
            elif self._held and not line.transport.is_closing():
                line.data_received(b"")

    async def _send(self, message: dict[str, Any]) -> None:
        line = self._line
        if message["type"] == "http.response.start":
            headers = [*line.server_state.default_headers, *message["headers"]]
            lines = [b"%b: %b\r\n" % header for header in headers]
            self._start = b"".join((STATUS_LINE[message["status"]], *lines, b"\r\n"))
            return
        if line.flow.write_paused:
            await line.flow.drain()
        if not line.transport.is_closing():
            line.transport.write(self._start + message["body"])
            self._start = b""


def _split(data: bytes) -> tuple[bytes, int, int]:
    """A request's head without the length of its body, that length, and where the body begins. Nothing of all that
    where it is not said, or the head is not whole."""
    start = data.find(_END) + len(_END)
    length = _LENGTH.search(data, 0, start) if start >= len(_END) else None
    if length is None:
        return b"", 0, 0
    return data[: length.start(1)] + data[length.end(1) : start], int(length[1]), start
