"""HTTP fast path for requests whose headers repeat those of the previous request on the connection.

If only the content length differs, parsing and access checks are skipped and the body goes straight to the dispatcher.
That saves about 110 us a request: 40 % of the CPU time of `eth_getBalance`, 23 % of a token's `eth_call`. All other
requests go through uvicorn.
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
# Seconds to wait for a body sent separately from its headers, before falling back to uvicorn.
BODY_S = 0.02
# Larger bodies go through uvicorn, where buffered bytes are counted.
BODY_BYTES_MAX = 64 * KIBIBYTE


class Caller(NamedTuple):
    """Data derived from request headers: the client's context, response headers, and the abort callback."""

    context: Context
    headers: list[tuple[bytes, bytes]]
    cut: Callable[[], None]


class Responder(Protocol):
    """The application's side of the fast path, implemented by `raclette.rpc.http.app.RpcApp`."""

    def recognise(self, scope: dict[str, Any]) -> Caller | None:
        """Return the caller if this is an acceptable JSON-RPC request, else None."""

    async def answer(self, body: bytes, caller: Caller, send: Callable[[Any], Awaitable[None]]) -> None:
        """Answer a body through ASGI's `send`."""


class FastPath:
    """The fast path of one connection."""

    def __init__(self, responder: Responder, line: HttpToolsProtocol, body_bytes_max: int) -> None:
        self._responder, self._line, self._body_bytes_max = responder, line, min(body_bytes_max, BODY_BYTES_MAX)
        # Headers of the last request that uvicorn parsed, without the content length.
        self._head = b""
        self._caller: Caller | None = None
        self._held = self._start = b""
        self._patience: asyncio.TimerHandle | None = None
        self.is_busy = self.is_last = False

    def learn(self, data: bytes, scope: dict[str, Any]) -> None:
        """Remember the headers of the request in `data`, which uvicorn has parsed."""
        head, size, start = _split(data)
        if len(data) in (start, start + size):
            self._head, self._caller = head, self._responder.recognise(scope)

    def take(self, data: bytes) -> bytes:
        """Consume data that arrived at a request boundary; return what uvicorn must parse."""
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
        """Cancel the wait for a body; return whether there was one."""
        if self._patience is None:
            return False
        self._patience.cancel()
        self._patience = None
        return True

    def close(self) -> None:
        """Drop buffered data after a disconnect."""
        self._stop_waiting()
        self._held = b""

    async def _serve(self, body: bytes, caller: Caller) -> None:
        line = self._line
        try:
            await self._responder.answer(body, caller, self._send)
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
    """Return the headers without content length, that length and the body's offset; empty and zeros if incomplete."""
    start = data.find(_END) + len(_END)
    length = _LENGTH.search(data, 0, start) if start >= len(_END) else None
    if length is None:
        return b"", 0, 0
    return data[: length.start(1)] + data[length.end(1) : start], int(length[1]), start
