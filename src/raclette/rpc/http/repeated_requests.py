"""HTTP fast path for requests whose headers repeat those of the previous request on the connection.

If only the content length differs, parsing and access checks are skipped and the body goes straight to the dispatcher.
That saves about 110 us a request: 40 % of the CPU time of `eth_getBalance`, 23 % of a token's `eth_call`. All other
requests go through uvicorn.

`bounded_protocols` offers the data of each new request to `FastPath.take`, and calls `learn` if uvicorn parsed it.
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

_HEADERS_END = b"\r\n\r\n"
_LENGTH = re.compile(rb"\r\ncontent-length: ?([0-9]{1,9})\r\n", re.IGNORECASE)
# Seconds to wait for a body sent separately from its headers, before falling back to uvicorn.
BODY_S = 0.02
# Larger bodies go through uvicorn, where buffered bytes are counted.
BODY_BYTES_MAX = 64 * KIBIBYTE


class Caller(NamedTuple):
    """A client's context and response headers. `cut` aborts its connection if another client needs the resources."""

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

    def __init__(self, responder: Responder, protocol: HttpToolsProtocol, body_bytes_max: int) -> None:
        self._responder, self._protocol, self._body_bytes_max = responder, protocol, min(body_bytes_max, BODY_BYTES_MAX)
        # Headers of the last request that uvicorn parsed, without the content length.
        self._known_head = b""
        self._caller: Caller | None = None
        # Input that is not processed yet, and the status line and headers that go out with the response's first part.
        self._buffered = self._response_head = b""
        self._body_timer: asyncio.TimerHandle | None = None
        # `is_busy`: a request is being answered. The protocol sets `is_last` to close the connection afterwards.
        self.is_busy = self.is_last = False

    def learn(self, data: bytes, scope: dict[str, Any]) -> None:
        """Remember the headers of the request in `data`, which uvicorn has parsed."""
        head, body_size, body_start = _split(data)
        # Learn only from data that is exactly one request's headers, with its whole body or none of it.
        if len(data) in (body_start, body_start + body_size):
            self._known_head, self._caller = head, self._responder.recognise(scope)

    def take(self, data: bytes) -> bytes:
        """Consume data that arrived at a request boundary; return what uvicorn must parse."""
        data, self._buffered = self._buffered + data, b""
        if self.is_busy:
            self._buffered = data
            self._protocol.flow.pause_reading()  # until `on_response_complete`
            return b""
        has_waited = self._stop_waiting()
        head, body_size, body_start = _split(data)
        if self._caller is None or head != self._known_head or body_size > self._body_bytes_max:
            return data
        if len(data) == body_start and body_size and not has_waited:
            # Only the headers have arrived. Wait once for the body; on timeout, empty data brings us back here.
            self._buffered = data
            self._body_timer = self._protocol.loop.call_later(BODY_S, self._protocol.data_received, b"")
            return b""
        if len(data) != body_start + body_size:
            return data
        self.is_busy = True
        task = self._protocol.loop.create_task(self._serve(data[body_start:], self._caller))
        self._protocol.tasks.add(task)
        task.add_done_callback(self._protocol.tasks.discard)
        return b""

    def _stop_waiting(self) -> bool:
        """Cancel the wait for a body; return whether there was one."""
        if self._body_timer is None:
            return False
        self._body_timer.cancel()
        self._body_timer = None
        return True

    def close(self) -> None:
        """Drop buffered data after a disconnect."""
        self._stop_waiting()
        self._buffered = b""

    async def _serve(self, body: bytes, caller: Caller) -> None:
        protocol = self._protocol
        try:
            await self._responder.answer(body, caller, self._send)
        except Exception:
            log.exception("a request could not be answered")
            protocol.transport.close()
        finally:
            self.is_busy = False
            protocol.on_response_complete()
            if self.is_last:
                protocol.transport.close()
            elif self._buffered and not protocol.transport.is_closing():
                protocol.data_received(b"")  # makes `take` process the buffered data

    async def _send(self, message: dict[str, Any]) -> None:
        """Implement ASGI's `send` by writing directly to the transport."""
        protocol = self._protocol
        if message["type"] == "http.response.start":
            headers = [*protocol.server_state.default_headers, *message["headers"]]
            lines = [b"%b: %b\r\n" % header for header in headers]
            self._response_head = b"".join((STATUS_LINE[message["status"]], *lines, b"\r\n"))
            return
        if protocol.flow.write_paused:
            await protocol.flow.drain()
        if not protocol.transport.is_closing():
            protocol.transport.write(self._response_head + message["body"])
            self._response_head = b""


def _split(data: bytes) -> tuple[bytes, int, int]:
    """Return (headers without the value of Content-Length, that value, offset of the body).

    Return (b"", 0, 0) if the headers are incomplete or have no Content-Length.
    """
    body_start = data.find(_HEADERS_END) + len(_HEADERS_END)
    # If the headers are incomplete, `find` has returned -1, which makes `body_start` too small.
    length = _LENGTH.search(data, 0, body_start) if body_start >= len(_HEADERS_END) else None
    if length is None:
        return b"", 0, 0
    return data[: length.start(1)] + data[length.end(1) : body_start], int(length[1]), body_start
