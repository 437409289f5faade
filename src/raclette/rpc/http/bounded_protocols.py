"""uvicorn's HTTP and WebSocket protocols with added limits on headers, frames and slow clients.

uvicorn limits neither the size nor the duration of headers, and buffers a response indefinitely if the client stops
reading. A few clients could thus exhaust memory or connections, so these subclasses abort them. A large transfer has no
fixed deadline: it must keep up with the *slowest link*, the lowest supported rate (`primitives.slow_links`).

Input flows from the socket through a `Connection`, which throttles it and serves as uvicorn's transport, to the
protocols here, and on to the ASGI application. Two timeouts come from `RpcLimits`: `delivery_s` bounds a wait for the
client, and `request_s` the work on a request.
"""

import asyncio
import logging
from asyncio.transports import BaseTransport
from collections.abc import Callable
from functools import cache
from typing import Any, cast

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.protocols.utils import ClientDisconnected

from raclette.primitives.slow_links import Progress, time_to_carry
from raclette.primitives.units import SECOND
from raclette.rpc.config import RpcLimits
from raclette.rpc.http.connection import Connection

# Keys in the ASGI scope's `state`, through which the application reaches its connection.
WIRE = "raclette.wire"  # the `BoundedWebSocket`
CUT = "raclette.cut"  # a function that aborts the HTTP connection
# Most frames in a WebSocket message. Empty frames use memory, but do not count towards the limit on message size.
FRAGMENTS_MAX = 1_024
# Headers and trailers of a request: browsers send some 25, and each costs some microseconds.
HEADERS_MAX = 100
# After a WebSocket is closed, its client may read the remaining data until it stalls for this many seconds.
LINGER_S = 5.0
# Seconds between a WebSocket's pings, and of silence after one.
PING_S = 20.0
# Bounds on the seconds between two polls of a running `_StallTimer`.
LOOK_S_MIN, LOOK_S_MAX = 0.01, 1.0
# A timer that is this many seconds late means that the process or machine was suspended.
PAUSE_S = 1.0


def was_paused(loop: asyncio.AbstractEventLoop, deadline: float) -> bool:
    """Return whether this process was suspended at the deadline, so that the client's data may still be unread."""
    return loop.time() - deadline > PAUSE_S


def _is_our_fault(record: logging.LogRecord) -> bool:
    """Return False for records about invalid UTF-8, which is a client's error."""
    return not record.exc_info or not isinstance(record.exc_info[1], UnicodeDecodeError)


# uvicorn logs malformed requests, with which clients could fill the disk. Log only this server's own errors.
_LOG = logging.getLogger("raclette.rpc.protocols")
_LOG.setLevel(logging.ERROR)
_LOG.addFilter(_is_our_fault)


class _StallTimer:
    """A timeout for a slow client. Its time runs only between `start` and `stop`, while the server waits for it.

    `count` returns the total bytes transferred. New bytes postpone the deadline, and `expire` is called once the
    transfer is `seconds` behind the slowest link. Without `count`, this is a plain timeout.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        seconds: float,
        expire: Callable[[], None],
        count: Callable[[], int] = lambda: 0,
    ) -> None:
        self._loop, self._timeout_ns, self._expire, self._count = loop, int(seconds * SECOND), expire, count
        self._handle: asyncio.TimerHandle | None = None  # the next poll; None while the timer is not running
        # Nanoseconds for which the clock had run at the loop's time `_since`.
        self._waited_ns, self._since = 0, 0.0
        # `_progress.deadline` is the value of `_waited_ns` at which the timer expires.
        self._progress = Progress(now=0, silence=self._timeout_ns)
        self._counted_bytes = 0  # the highest result of `count` so far

    def start(self) -> None:
        """Start or resume the timer with the time that is left."""
        if self._handle is None:
            self._since = self._loop.time()
            self._count_bytes()
            self._schedule_poll()

    def stop(self) -> None:
        """Pause the timer without refilling it, so that a client gains nothing by reading in bursts."""
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None
            self._count_time()

    def reset(self) -> None:
        """Pause the timer and restore its full time."""
        self.stop()
        self._progress = Progress(self._waited_ns, self._timeout_ns)

    def _schedule_poll(self) -> None:
        seconds = min(max((self._progress.deadline - self._waited_ns) / SECOND, LOOK_S_MIN), LOOK_S_MAX)
        self._handle = self._loop.call_later(seconds, self._poll, self._since + seconds)

    def _poll(self, due: float) -> None:
        """Expire if the deadline has passed, or else poll again. `due` is the loop time for which this call was set."""
        self._count_time()
        self._count_bytes()
        if self._waited_ns < self._progress.deadline:
            self._schedule_poll()
        elif was_paused(self._loop, due):  # the delay is not the client's fault
            self.reset()
            self.start()
        else:
            self._handle = None
            self._expire()

    def _count_time(self) -> None:
        now = self._loop.time()
        self._waited_ns += int((now - self._since) * SECOND)
        self._since = now

    def _count_bytes(self) -> None:
        size = max(0, self._count() - self._counted_bytes)
        self._counted_bytes += size
        # The new bytes may have moved before the deadline, so they can extend one that has just passed. They must make
        # up the whole delay, though, or a client could stay forever by trickling a few bytes for each poll.
        if self._progress.deadline + time_to_carry(size) > self._waited_ns:
            self._progress.moved(self._waited_ns, size)


class _CoalescingTransport:
    """A transport that sends headers with the start of the body: cheaper, and some clients read only one packet."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        # None before the headers are written; then the held headers; empty once they have been sent.
        self._head: bytes | None = None
        self.is_closing, self.get_extra_info = transport.is_closing, transport.get_extra_info

    @classmethod
    def take_over(cls, cycle: RequestResponseCycle) -> None:
        """Wrap the transport of a new request."""
        wrapper = cls(cycle.transport)
        on_response = cycle.on_response  # uvicorn calls this when the response is complete

        def finish() -> None:
            wrapper.flush()
            on_response()

        cycle.transport = cast(asyncio.Transport, wrapper)
        cycle.on_response = finish

    def write(self, data: bytes) -> None:
        """Write data; uvicorn passes the headers in one piece."""
        # "100 Continue" is not held back, since the client waits for it before it sends its body.
        if self._head is None and not data.startswith(b"HTTP/1.1 100"):
            self._head = data
        elif self._head:
            self._transport.writelines((self._head, data))
            self._head = b""
        else:
            self._transport.write(data)

    def flush(self) -> None:
        """Send held headers of a response without body."""
        if self._head:
            self._transport.write(self._head)
            self._head = b""

    def close(self) -> None:
        self.flush()
        self._transport.close()


def _response_timer(loop: asyncio.AbstractEventLoop, seconds: float, connection: Connection) -> _StallTimer:
    """Return the timer for reading a response. Bytes count 1.5 times, so 2/3 of the slowest link's rate suffice."""
    return _StallTimer(loop, seconds, connection.abort, lambda: connection.bytes_delivered() * 3 // 2)


def _awaits_answer(cycle: RequestResponseCycle) -> bool:
    """Return whether a client that has stopped sending may still want the response.

    A POST is answered to its end. Any other response counts only until it starts, since it may be an endless stream.
    """
    return not (cycle.response_complete if cycle.scope["method"] == "POST" else cycle.response_started)


def bounded_http(limits: RpcLimits) -> type[asyncio.Protocol]:
    """Return an HTTP protocol class (uvicorn instantiates it) with these limits."""

    class BoundedHttp(HttpToolsProtocol):
        """One HTTP connection. All public methods override callbacks of asyncio, uvicorn or its parser (`on_…`).

        The base class provides `loop` and `transport`, and for the latest request its `url`, `headers`, `scope` and
        `cycle` (the state of request and response; None before the first).
        """

        # Bytes read since a request began, or since some of its body came: headers, or trailers after the body.
        _header_bytes = 0
        # True once the last request has arrived completely.
        _is_between_requests = True

        def connection_made(self, transport: BaseTransport) -> None:
            self.logger = _LOG
            super().connection_made(cast(asyncio.Transport, transport))
            self._connection = cast(Connection, transport)
            self._header_timer = _StallTimer(self.loop, limits.delivery_s, self._connection.abort)
            self._write_timer = _response_timer(self.loop, limits.delivery_s, self._connection)
            # Started when the client closes its sending half while a response is outstanding.
            self._half_close_timer: _StallTimer | None = None
            self._header_timer.start()

        def connection_lost(self, exc: Exception | None) -> None:
            self._header_timer.stop()
            self._write_timer.stop()
            if self._half_close_timer is not None:
                self._half_close_timer.stop()
            super().connection_lost(exc)

        def eof_received(self) -> bool:  # type: ignore[override]
            """Return True to keep the connection open for an outstanding response: the client may still be reading."""
            cycle = self.cycle
            if self._is_between_requests and cycle is not None and _awaits_answer(cycle):
                cycle.keep_alive = False
            else:
                # Close, unless an earlier call has chosen to wait: EOF is reported again whenever reading resumes.
                return self._half_close_timer is not None
            if self._half_close_timer is None:  # bound the wait, since the client may have left altogether
                seconds = limits.request_s + limits.delivery_s
                self._half_close_timer = _StallTimer(
                    self.loop, seconds, self._connection.abort, self._connection.bytes_delivered
                )
                self._half_close_timer.start()
            return True

        def data_received(self, data: bytes | memoryview) -> None:
            if self._header_bytes > limits.header_bytes_max:
                self.transport.abort()
                return
            # `data` may include body bytes, which reset this count during parsing. So only the next read checks it.
            self._header_bytes += len(data)
            super().data_received(data)

        def on_response_complete(self) -> None:
            super().on_response_complete()
            # uvicorn sets its keep-alive timer only if no further request is queued.
            if self.timeout_keep_alive_task is not None and not self.transport.is_closing():
                self._connection.idle_since = self.loop.time()  # `clients` may evict idle connections

        def on_message_begin(self) -> None:
            self._connection.idle_since = 0.0  # not idle
            super().on_message_begin()
            self.scope["state"][CUT] = self.transport.abort
            self._header_bytes = 0
            self._is_between_requests = False
            self._header_timer.start()

        def on_header(self, name: bytes, value: bytes) -> None:
            if len(self.headers) >= HEADERS_MAX:
                raise ValueError("too many headers")  # uvicorn answers with status 400
            super().on_header(name, value)

        def on_headers_complete(self) -> None:
            size = len(self.url) + sum(len(name) + len(value) for name, value in self.headers)
            if size > limits.header_bytes_max:  # they may have come in one piece
                raise ValueError("too many bytes of headers")
            self._header_bytes = 0
            self._header_timer.reset()
            before = self.cycle
            super().on_headers_complete()
            if self.cycle is not before:  # else it became a WebSocket
                _CoalescingTransport.take_over(self.cycle)

        def on_body(self, body: bytes) -> None:
            self._header_bytes = 0
            super().on_body(body)

        def on_message_complete(self) -> None:
            self._is_between_requests = True
            super().on_message_complete()

        def pause_writing(self) -> None:
            super().pause_writing()
            self._write_timer.start()

        def resume_writing(self) -> None:
            super().resume_writing()
            self._write_timer.stop()

    return BoundedHttp


def bounded_websocket(limits: RpcLimits) -> type[asyncio.Protocol]:
    """Return a factory of WebSocket protocols with these limits. Its first call imports the library, in 15 ms."""
    load = cache(lambda: _websocket_class(limits))
    return cast(type[asyncio.Protocol], lambda **arguments: load()(**arguments))


def _websocket_class(limits: RpcLimits) -> type[asyncio.Protocol]:
    from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol
    from websockets.frames import Frame

    class BoundedWebSocket(WebSocketsSansIOProtocol):
        """One WebSocket. The application calls `count_for` and `write`; the other public methods are overrides.

        The base class provides `frames` (the fragments of the incoming message), `close_sent` and `disconnected`.
        """

        def connection_made(self, transport: BaseTransport) -> None:
            self.logger = _LOG
            super().connection_made(transport)
            connection = self._connection = cast(Connection, transport)
            self._write_timer = _response_timer(self.loop, limits.delivery_s, connection)
            self._linger_timer = _StallTimer(self.loop, LINGER_S, connection.abort, connection.bytes_delivered)
            # Traffic in either direction extends this timer: a ping can queue behind a long response, and its pong
            # behind a long request.
            self._pong_timer = _StallTimer(self.loop, PING_S, self._on_pong_timeout, connection.bytes_moved)

        def connection_lost(self, exc: Exception | None) -> None:
            for clock in (self._write_timer, self._linger_timer, self._pong_timer):
                clock.stop()
            super().connection_lost(exc)

        def pause_writing(self) -> None:
            super().pause_writing()
            self._write_timer.start()

        def resume_writing(self) -> None:
            super().resume_writing()
            self._write_timer.stop()

        def send_keepalive_ping(self) -> None:
            self._pong_timer.start()
            super().send_keepalive_ping()

        def handle_pong(self, event: Frame) -> None:
            self._pong_timer.reset()
            super().handle_pong(event)

        def _on_pong_timeout(self) -> None:
            """Close with code 1011 for a missing pong, unless the pong may be in input that is still unread."""
            self._pong_timer.reset()
            if not self._connection.may_have_unread_input:
                self.keepalive_timeout()
                self._linger_timer.start()

        def handle_cont(self, event: Frame) -> None:
            """Accept a continuation frame, or abort if its message has too many."""
            if len(self.frames) >= FRAGMENTS_MAX:
                self.transport.abort()
                return
            super().handle_cont(event)

        def count_for(self, client: str) -> None:
            """Charge this connection's time and bytes to `client`, whom a trusted proxy has named."""
            self._connection.count_for(client)

        async def run_asgi(self) -> None:
            self.scope["state"][WIRE] = self
            await super().run_asgi()

        async def send(self, message: Any) -> None:
            if self.close_sent:  # after a ping timeout or a protocol violation
                raise ClientDisconnected
            await super().send(message)
            if self.close_sent:  # uvicorn forgets this where a handshake is refused, and logs an error
                self.handshake_complete = True

        def write(self, frames: bytes) -> None:
            """Send frames that are already encoded. This implements `session.Wire.write`."""
            if self.close_sent or self.disconnected:
                raise ClientDisconnected
            self.transport.write(frames)

        def on_task_complete(self, task: asyncio.Task[None]) -> None:
            super().on_task_complete(task)
            if not self.disconnected:
                self._linger_timer.start()

    return BoundedWebSocket
