"""Input throttling between the event loop and uvicorn's protocols.

uvicorn parses all received data at once: 128 KiB may be 20,000 WebSocket pings or 3,700 requests and stall consensus
for a second. Expensive input is therefore split into small pieces, each scheduled within the client's CPU budget.
Parsing pauses while the client does not read its responses. Connections are counted per client (`clients`).
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.http.clients import Clients
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.system.send_queue import unacknowledged_bytes

log = logging.getLogger("raclette.rpc")

# The smallest request has 18 bytes, the smallest frame 6, so a piece is parsed in about 2 ms at most.
PIECE_BYTES = KIBIBYTE
# The largest ping of a WebSocket (RFC 6455, section 5.5).
CONTROL_FRAME_BYTES = 131
# Line breaks of HTTP up to which a piece is cheap, whatever its size: browsers send some 25 headers. JSON has none.
LINES_MAX = 64

_LINE_END = b"\r\n"


class Connection(asyncio.Protocol):
    """A protocol for the event loop, and the transport of uvicorn's protocol."""

    def __init__(self, make: Callable[[], asyncio.Protocol], clients: Clients, loop_budget: LoopTimeBudget) -> None:
        """Wrap the uvicorn protocol that `make` creates."""
        self._make, self._clients, self._loop_budget = make, clients, loop_budget
        self._inner = asyncio.Protocol()  # until the connection is admitted
        self._is_http = True
        self.client = ""
        # Loop time since which the connection is idle, or 0.
        self.idle_since = 0.0
        self._received = self._written = 0
        # Received data not parsed yet.
        self._held = bytearray()
        self._reading: asyncio.Task[None] | None = None
        # Flags: uvicorn paused reading; the client does not read; the transport is paused.
        self._is_unwanted = self._is_write_blocked = self._is_paused = False

    # For the event loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport = cast(asyncio.Transport, transport)
        self.close, self.abort = transport.close, transport.abort
        self.is_closing, self.get_extra_info = transport.is_closing, transport.get_extra_info
        peer = transport.get_extra_info("peername")
        self._holder = self._clients.proxies.holder_of(str(peer[0])) if isinstance(peer, tuple) and peer else ""
        self.client = self._holder
        self._waiting = self._clients.arriving.hold(self.client, transport.abort)
        if self._clients.connections.admit(self._holder, self):
            self._inner = self._make()
            self._inner.connection_made(cast(asyncio.Transport, self))
        else:
            transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._clients.connections.leave(self._holder, self)
        self._held.clear()
        self._waiting.close()
        if self._reading is not None:
            self._reading.cancel()
        self._inner.connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        self._received += len(data)
        if (
            self._held
            or self._is_unwanted
            or self._is_write_blocked
            or (len(data) > PIECE_BYTES and self._is_dense(data))
            or not self._loop_budget.has_time(self.client)
        ):
            self._held += data
            if self._waiting.count(len(self._held)):
                self._go_on()
            else:
                self._transport.abort()
        else:
            self._loop_budget.at_once(self.client, self._inner.data_received, data)

    def eof_received(self) -> bool | None:
        return self._inner.eof_received()

    def pause_writing(self) -> None:
        self._is_write_blocked = True
        self._inner.pause_writing()

    def resume_writing(self) -> None:
        self._is_write_blocked = False
        self._inner.resume_writing()
        if self._held and not (self._is_http or self._is_unwanted):
            # A long answer blocks writing again before `_take_apart` runs, so a ping would wait for its end.
            self._loop_budget.at_once(self.client, self._inner.data_received, self._take_piece(CONTROL_FRAME_BYTES))
            self._waiting.count(len(self._held))
        self._go_on()

    def count_for(self, client: str) -> None:
        """Count time and bytes for `client` from now on: a trusted proxy has passed on its WebSocket."""
        if client != self.client:
            self._waiting.close()
            self.client = client
            self._waiting = self._clients.arriving.hold(client, self._transport.abort)

    # For uvicorn's protocols, beside what `connection_made` takes from the transport

    def write(self, data: bytes) -> None:
        """Send data."""
        self._written += len(data)
        self._transport.write(data)

    def writelines(self, pieces: Sequence[bytes]) -> None:
        """Send several pieces at once."""
        self._written += sum(map(len, pieces))
        self._transport.writelines(pieces)

    def bytes_taken(self) -> int:
        """Return how many bytes have reached the client's machine."""
        socket = self._transport.get_extra_info("socket")
        in_kernel = 0 if socket is None else unacknowledged_bytes(socket)
        return self._written - self._transport.get_write_buffer_size() - in_kernel

    def bytes_moved(self) -> int:
        """Return how many bytes have crossed the link, in both directions."""
        return self._received + self.bytes_taken()

    @property
    def is_deaf(self) -> bool:
        """Whether something that the client has sent may be unread."""
        return self._is_paused or bool(self._held)

    def pause_reading(self) -> None:
        """Stop parsing."""
        self._is_unwanted = True
        self._pause(is_paused=True)

    def resume_reading(self) -> None:
        """Resume parsing, buffered data first."""
        self._is_unwanted = False
        self._go_on()

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        """Switch to the WebSocket protocol."""
        self._inner, self._is_http = cast(asyncio.Protocol, protocol), False

    # Inside

    def _is_dense(self, data: bytes | bytearray) -> bool:
        """Return whether parsing `data` at once could take long."""
        return len(data) > PIECE_BYTES and not (self._is_http and data.count(_LINE_END) <= LINES_MAX)

    def _go_on(self) -> None:
        """Schedule parsing of buffered data, or else resume reading."""
        if self._reading is not None or self._transport.is_closing():
            return
        may_read = not self._is_unwanted and not self._is_write_blocked
        self._pause(is_paused=bool(self._held) or not may_read)
        if self._held and may_read:
            self._reading = asyncio.get_running_loop().create_task(self._take_apart())

    def _pause(self, *, is_paused: bool) -> None:
        if is_paused != self._is_paused and not self._transport.is_closing():
            self._is_paused = is_paused
            if is_paused:
                self._transport.pause_reading()
            else:
                self._transport.resume_reading()

    async def _take_apart(self) -> None:
        try:
            await self._loop_budget.run(self.client, self._feed(), is_large=len(self._held) > PIECE_BYTES)
        except Exception:
            log.exception("what a client has sent could not be read")
            self._transport.abort()
        finally:
            self._reading = None
            self._waiting.count(len(self._held))
        self._go_on()

    async def _feed(self) -> None:
        """Pass buffered data to uvicorn in pieces, yielding in between."""
        is_dense = self._is_dense(self._held)
        while self._held and not (self._is_unwanted or self._is_write_blocked or self._transport.is_closing()):
            self._inner.data_received(self._take_piece(PIECE_BYTES if is_dense else len(self._held)))
            await asyncio.sleep(0)

    def _take_piece(self, size: int) -> bytes:
        piece = bytes(self._held[:size])
        del self._held[:size]
        return piece


def paced(make: Callable[..., asyncio.Protocol], clients: Clients, loop_budget: LoopTimeBudget) -> Any:
    """Return a uvicorn protocol factory that wraps each protocol in a `Connection`."""

    def begin(**options: Any) -> Connection:
        return Connection(partial(make, **options), clients, loop_budget)

    return begin
