"""Input throttling between the event loop and uvicorn's protocols.

uvicorn parses all received data at once: 128 KiB may be 20,000 WebSocket pings or 3,700 requests and stall consensus
for a second. Expensive input is therefore split into small pieces, each scheduled within the client's CPU budget.
Input flows from the socket to `data_received`. From there it goes straight to uvicorn, or waits in `_unparsed` for a
background task. While anything waits, the socket is not read, so that TCP slows the sender down.

A *client* is a name, derived from the remote address, under which three resources are rationed:

- connections, by `Clients.connections`;
- memory for buffered input, by `Clients.arriving`;
- the event loop's time, by `LoopTimeBudget`: `at_once` calls a function immediately, `run` queues a coroutine, and both
  charge the time to the client.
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
# The largest ping of a WebSocket: 125 bytes of payload and 6 of header and mask (RFC 6455, section 5.5).
CONTROL_FRAME_BYTES = 131
# HTTP data with at most this many line ends is cheap to parse, whatever its size. Browsers send about 25 header lines,
# and a JSON body normally has none.
LINES_MAX = 64

_LINE_END = b"\r\n"


class Connection(asyncio.Protocol):
    """The layer between a socket and uvicorn: asyncio uses it as a protocol, and uvicorn (`_inner`) as a transport."""

    def __init__(
        self, make_protocol: Callable[[], asyncio.Protocol], clients: Clients, loop_budget: LoopTimeBudget
    ) -> None:
        """Wrap the uvicorn protocol that `make_protocol` creates."""
        self._make_protocol, self._clients, self._loop_budget = make_protocol, clients, loop_budget
        self._inner = asyncio.Protocol()  # a placeholder until the connection is admitted
        self._is_http = True  # False after the upgrade to a WebSocket
        self.client = ""  # the name under which the client's use of resources is counted
        # `loop.time()` at which the connection became idle; 0 while it is not idle. Our uvicorn protocols (in the
        # module `bounded_protocols`) set it, and a full server closes idle connections first.
        self.idle_since = 0.0
        self._bytes_received = self._bytes_written = 0
        # Received data not parsed yet.
        self._unparsed = bytearray()
        self._parse_task: asyncio.Task[None] | None = None  # runs `_parse_buffered`; at most one at a time
        # Either of these two stops the parsing.
        self._is_parsing_paused = False  # uvicorn has called `pause_reading`
        self._is_write_blocked = False  # the write buffer is full, since the client does not read its responses
        # Whether we have paused the real transport's reading, for those two reasons or because input waits.
        self._is_socket_paused = False

    # The protocol interface for asyncio, which calls `connection_made` before anything else.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport = cast(asyncio.Transport, transport)
        self.close, self.abort = transport.close, transport.abort
        self.is_closing, self.get_extra_info = transport.is_closing, transport.get_extra_info
        peer = transport.get_extra_info("peername")
        # `_owner` is the client at the socket's other end, which may be a proxy; "" if the address is unknown. It holds
        # the connection's slot for good. Time and memory are charged to `client`, which `count_for` can change.
        self._owner = self._clients.proxies.holder_of(str(peer[0])) if isinstance(peer, tuple) and peer else ""
        self.client = self._owner
        # A reservation of memory for `_unparsed`, empty at first. The budget may reclaim it by calling `abort`.
        # `_reservation.count(size)` resizes the reservation, and returns False if there is no room.
        self._reservation = self._clients.arriving.hold(self.client, transport.abort)
        if self._clients.connections.admit(self._owner, self):  # may close another connection to make room
            self._inner = self._make_protocol()
            self._inner.connection_made(cast(asyncio.Transport, self))
        else:
            transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._clients.connections.leave(self._owner, self)
        self._unparsed.clear()
        self._reservation.close()
        if self._parse_task is not None:
            self._parse_task.cancel()
        self._inner.connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        """Parse cheap data at once if possible. Otherwise buffer it, or abort if the memory budget has no room."""
        self._bytes_received += len(data)
        # Data must wait behind earlier data, during a pause, if it is expensive, or if the client's time is used up.
        if (
            self._unparsed
            or self._is_parsing_paused
            or self._is_write_blocked
            or (len(data) > PIECE_BYTES and self._is_expensive(data))  # the length test only saves a call
            or not self._loop_budget.has_time(self.client)
        ):
            self._unparsed += data
            if self._reservation.count(len(self._unparsed)):
                self._continue_input()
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
        is_websocket = not self._is_http
        if self._unparsed and is_websocket and not self._is_parsing_paused:
            # Parse one control frame's worth of input now. A long response would block writing again before
            # `_parse_buffered` runs, so a client's ping would stay unanswered until the response ends.
            self._loop_budget.at_once(self.client, self._inner.data_received, self._take_piece(CONTROL_FRAME_BYTES))
            self._reservation.count(len(self._unparsed))  # releases the parsed bytes
        self._continue_input()

    def count_for(self, client: str) -> None:
        """Charge time and bytes to `client` from now on: the real client of a WebSocket behind a trusted proxy."""
        if client != self.client:
            self._reservation.close()
            self.client = client
            self._reservation = self._clients.arriving.hold(client, self._transport.abort)

    # The transport interface for uvicorn. `connection_made` adds `close`, `abort`, `is_closing` and `get_extra_info`.

    def write(self, data: bytes) -> None:
        """Send data."""
        self._bytes_written += len(data)
        self._transport.write(data)

    def writelines(self, pieces: Sequence[bytes]) -> None:
        """Send several pieces at once."""
        self._bytes_written += sum(map(len, pieces))
        self._transport.writelines(pieces)

    def bytes_delivered(self) -> int:
        """Return how many bytes the client's TCP has acknowledged; on Windows, how many the kernel has taken."""
        socket = self._transport.get_extra_info("socket")
        in_kernel = 0 if socket is None else unacknowledged_bytes(socket)
        return self._bytes_written - self._transport.get_write_buffer_size() - in_kernel

    def bytes_moved(self) -> int:
        """Return how many bytes have crossed the link, in both directions."""
        return self._bytes_received + self.bytes_delivered()

    @property
    def may_have_unread_input(self) -> bool:
        """Whether input may be waiting, in the kernel or in `_unparsed`, that uvicorn has not seen."""
        return self._is_socket_paused or bool(self._unparsed)

    def pause_reading(self) -> None:
        """Stop parsing."""
        self._is_parsing_paused = True
        self._set_socket_paused(is_paused=True)

    def resume_reading(self) -> None:
        """Resume parsing, buffered data first."""
        self._is_parsing_paused = False
        self._continue_input()

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        """Switch to the WebSocket protocol."""
        self._inner, self._is_http = cast(asyncio.Protocol, protocol), False

    # Parsing of buffered data

    def _is_expensive(self, data: bytes | bytearray) -> bool:
        """Return whether parsing `data` at once could take long."""
        if len(data) <= PIECE_BYTES:
            return False
        # Line ends bound the number of HTTP requests and headers. WebSocket data may always be many tiny frames.
        return not self._is_http or data.count(_LINE_END) > LINES_MAX

    def _continue_input(self) -> None:
        """Pause or resume the socket to suit the current state, and start the parsing task if it has work."""
        if self._parse_task is not None or self._transport.is_closing():  # a task calls this again when it ends
            return
        may_parse = not self._is_parsing_paused and not self._is_write_blocked
        self._set_socket_paused(is_paused=bool(self._unparsed) or not may_parse)
        if self._unparsed and may_parse:
            self._parse_task = asyncio.get_running_loop().create_task(self._parse_buffered())

    def _set_socket_paused(self, *, is_paused: bool) -> None:
        if is_paused != self._is_socket_paused and not self._transport.is_closing():
            self._is_socket_paused = is_paused
            if is_paused:
                self._transport.pause_reading()
            else:
                self._transport.resume_reading()

    async def _parse_buffered(self) -> None:
        """Parse the buffered data within the client's CPU budget."""
        try:
            # The budget has separate queues for short and long work. `is_large` starts in the one for the longest.
            await self._loop_budget.run(self.client, self._feed(), is_large=len(self._unparsed) > PIECE_BYTES)
        except Exception:
            log.exception("what a client has sent could not be read")
            self._transport.abort()
        finally:
            self._parse_task = None
            self._reservation.count(len(self._unparsed))  # releases the parsed bytes
        self._continue_input()

    async def _feed(self) -> None:
        """Pass buffered data to uvicorn until it ends or parsing stops: in pieces if it is expensive, else whole."""
        is_expensive = self._is_expensive(self._unparsed)
        while self._unparsed and not (
            self._is_parsing_paused or self._is_write_blocked or self._transport.is_closing()
        ):
            self._inner.data_received(self._take_piece(PIECE_BYTES if is_expensive else len(self._unparsed)))
            await asyncio.sleep(0)  # lets the budget give the turn to others

    def _take_piece(self, size: int) -> bytes:
        piece = bytes(self._unparsed[:size])
        del self._unparsed[:size]
        return piece


def paced(make_protocol: Callable[..., asyncio.Protocol], clients: Clients, loop_budget: LoopTimeBudget) -> Any:
    """Return a uvicorn protocol factory that wraps each protocol in a `Connection`."""

    def make_connection(**options: Any) -> Connection:
        return Connection(partial(make_protocol, **options), clients, loop_budget)

    return make_connection
