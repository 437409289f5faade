"""One TLS connection to a peer: handshake, hello, framing, send lanes and liveness.

`TlsTransport` (`_owner`, "the transport") owns the links, and the *host* is the program that uses it. The field
`_transport` is something else: asyncio's handle of this one socket. See spec/network.md.

- Sending: `push` queues a *frame* (one message) in a *lane*, one of three queues of different priorities. `_pump`
  writes from the lanes. Socket buffers are kept small, since an urgent frame cannot overtake what is in them.
- Receiving: `data_received` handles control frames and passes the others to the owner. `_charge` limits the rate.

The first frame, the *hello* (decoded as `Greeting`), describes its sender; the last is the *goodbye*. If two processes
have two connections, as after dialling each other at once, the owner keeps one by a *tie-break* and retires the other.

    OPENING --hello accepted--> UP --lost a tie-break--> RETIRED --both said goodbye--> CLOSED
       `---------------------------refused, silent, faulty, dropped------------------------^

The dialler sends its hello first, and the acceptor answers only if it accepts. TLS 1.3 alone would let a refused
dialler believe in the link, since the client finishes before the server has checked its certificate. A retired link
still reads, so that nothing already sent is lost. A dialled link that loses the tie-break at its hello retires at once.

A new machine requests the genesis file or a snapshot instead of a hello. Its connection stays OPENING and ends
at the handshake's time limit.
"""

import asyncio
import time
from enum import Enum, auto
from typing import Protocol, cast

from raclette.live.addresses import network_of, plain_ip
from raclette.live.clock import measure_offset
from raclette.live.transport.contract import ChainIdentity, PeerAddress, PeerHello, Service
from raclette.live.transport.controls import (
    UNKNOWN_KIND,
    Control,
    GetGenesis,
    GetSnapshot,
    Goodbye,
    Greeting,
    Ping,
    Pong,
    check_greeting,
    decode_control,
    encode_goodbye,
    encode_hello,
    encode_ping,
    encode_pong,
)
from raclette.live.transport.frames import CONTROL_TAG, GENESIS_TAG, SNAPSHOT_TAG, TAGS, FrameReader, frame_head
from raclette.live.transport.lanes import Lanes
from raclette.live.transport.limits import (
    BUSY_AFTER,
    BUSY_SILENCE,
    HELLO_BYTES_MAX,
    SOCKET_BYTES_HIGH,
    WRITE_BYTES,
    WRITES_PER_TURN,
    TransportLimits,
)
from raclette.live.transport.refusals import swap_sides
from raclette.live.transport.tls import node_id_of
from raclette.node.host import Lane
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.slow_links import Progress
from raclette.primitives.units import KIBIBYTE, SECOND
from raclette.system.network import limit_unsent, unsent_in_kernel

# The most pongs queued for a peer that pings and does not read. It is high because 20 minutes of honest pings may
# arrive at once after this node was stalled.
PONGS_MAX = 256
# More pings within a second close the link. The limit exceeds the honest backlog just described.
PINGS_PER_SECOND_MAX = 300

# The rate limit charges this many extra frames for one of an unknown kind, which is useless but takes time to read.
UNKNOWN_COST = 19
# Only the node's frames wait for their sender's share of the time. So a byte of any other frame counts 32 times.
UNSCHEDULED_COST = 31
_NODE_TAGS = frozenset(tag for tag, (service, _) in TAGS.items() if service is Service.NODE)

# A link collects this many received bytes before it charges them to the shared rate limit of the peer's IP network.
COUNTED_BYTES = 64 * KIBIBYTE

# At least this many bytes have left the send buffer between `pause_writing` and `resume_writing`.
_BUFFERED_BYTES = 48 * KIBIBYTE

# Bit flags in `Link._paused`: the causes for which reading is paused.
_PAUSED_BY_HOST = 1
_PAUSED_BY_RATE = 2


class State(Enum):
    """Lifecycle state of a link."""

    OPENING = auto()
    UP = auto()
    RETIRED = auto()
    CLOSED = auto()


class LinkOwner(Protocol):
    """What a link needs of its transport."""

    hello: PeerHello
    chain: ChainIdentity
    limits: TransportLimits

    def admit(self, link: Link) -> bool:
        """Admit a link after a valid hello; return whether its peer is newly linked. Raises PeerFault."""

    def network_wait(self, link: Link, size: int) -> float:
        """Charge `size` received bytes to the link's network; return the seconds to pause reading, if positive."""

    def file_part(self, peer: bytes, request: GetGenesis | GetSnapshot) -> tuple[float, bytes]:
        """Return the seconds to wait and an encoded part of the genesis file or a snapshot. Raises PeerFault."""

    def on_link_up(self, link: Link) -> None:
        """Handle a newly linked peer."""

    def on_link_frame(self, link: Link, tag: int, payload: bytes) -> None:
        """Handle a frame that is not the transport's own. Raises PeerFault."""

    def on_link_fault(self, link: Link, fault: PeerFault) -> None:
        """Handle a protocol violation on an established link, which closes afterwards."""

    def on_link_closed(self, link: Link) -> None:
        """Handle a closed link; `link.reason` says why."""


class Link(asyncio.Protocol):
    """A connection to a peer, created by the transport and driven by the event loop.

    `dialled` is the address that this side dialled, or None for an inbound connection. Float times are seconds of the
    event loop's clock; the owner's limits are in nanoseconds.
    """

    def __init__(self, owner: LinkOwner, dialled: PeerAddress | None) -> None:
        self._loop = asyncio.get_running_loop()
        self._owner = owner
        self._transport: asyncio.Transport | None = None
        self._reader = FrameReader(HELLO_BYTES_MAX)  # the size limit is raised after a valid hello
        self._pump_scheduled = False
        self._write_blocked = False
        self._paused = 0
        self._refilled_at = 0.0
        # Bytes that came and are not charged to the peer's network yet.
        self._uncharged_bytes = 0
        self.bytes_received = self.bytes_sent = 0  # the latter without control frames
        # The token buckets of `_charge`, which were last refilled at `_refilled_at`.
        self._byte_tokens = float(owner.limits.inbound_bytes_per_second)
        self._frame_tokens = float(owner.limits.inbound_frames_per_second)
        # The latest unanswered ping: nonce -> `perf_counter_ns` when it was queued.
        self._pings: dict[int, int] = {}
        self._ping_number = 0  # the nonce of our latest ping
        # The start of the current one-second window, and the pings received in it.
        self._pings_since, self._pings_received = 0.0, 0
        self._abort_timer: asyncio.TimerHandle | None = None
        # Whether a requested part of the genesis file or a snapshot waits to be written.
        self._is_part_scheduled = False
        # Whether a request of the peer for a part of the genesis file or a snapshot was accepted.
        self.is_download = False
        self.dialled = dialled
        self.state = State.OPENING
        self.node_id = b""  # the peer's, from its TLS certificate; empty until `connection_made`
        self.hello: PeerHello | None = None  # the peer's; ours is `_owner.hello`
        self.address = ""  # the peer's "ip:port"
        # The peer's IPv4 /24 or IPv6 /64. Peers of one network share limits.
        self.network = ""
        self.lanes = Lanes(owner.limits)
        self.reason = ""  # why the link was retired or closed: "code" or "code: detail"
        # `received_at` is when data last arrived, and `since` when the link was created.
        self.received_at = self._loop.time()
        self.since = self.received_at
        # `blocked_at` is when the send buffer last became full, and `_frame_began` when the arriving frame began.
        self.blocked_at = self._frame_began = self.received_at
        # Bytes taken from the lanes but not yet written. They may begin inside a frame, so they must be written next.
        self._unsent = memoryview(b"")
        # `is_moving` holds until `_progress.deadline` (ns), which the negative `now` starts at 0. Each byte of a slow
        # transfer postpones it, to at most `BUSY_SILENCE` from then.
        self._progress = Progress(now=-BUSY_SILENCE, silence=BUSY_SILENCE)
        self.pinged_at = self.received_at
        self.round_trip_ns = 0  # of the last answered ping; 0 before the first
        # How far (ns) our clock is ahead of the peer's, according to its last pong; None if unknown.
        self.clock_offset: int | None = None
        # `greeted` resolves to whether the peer's hello was accepted, and `closed` to the reason for closing.
        self.greeted: asyncio.Future[bool] = self._loop.create_future()
        self.closed: asyncio.Future[str] = self._loop.create_future()

    # -- asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Identify the peer after the TLS handshake; as the dialler, send the hello."""
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=SOCKET_BYTES_HIGH)
        limit_unsent(transport.get_extra_info("socket"), SOCKET_BYTES_HIGH)  # keeps the kernel's send queue short too
        peername = transport.get_extra_info("peername")
        if peername:
            ip = plain_ip(str(peername[0]))
            self.address, self.network = f"{ip}:{peername[1]}", network_of(ip)
        try:
            self.node_id = node_id_of(transport.get_extra_info("ssl_object").getpeercert(binary_form=True))
            if self.dialled is not None:
                if self.node_id != self.dialled.node_id:
                    raise PeerFault("wrong-peer", f"{self.node_id.hex()[:16]} answered")
                self._write_hello()
        except PeerFault as fault:
            self.close(fault.reason, fault.detail)

    def data_received(self, data: bytes) -> None:
        """Split the data into frames and handle each. A protocol violation closes the link."""
        if self.is_closed:
            return
        self.received_at = self._loop.time()
        self.bytes_received += len(data)
        if self._reader.is_inside_frame:
            self._count_progress(self._frame_began, len(data))
        # `frame_cost` counts the completed frames for the rate limit, with a surcharge for unknown kinds.
        frame_cost, unscheduled_bytes, was_inside_frame = 0, 0, self._reader.is_inside_frame
        try:
            # A frame's tag byte marks it as the transport's own (CONTROL_TAG), or names its receiver and lane (TAGS).
            for tag, payload in self._reader.feed(data):
                frame_cost += 1
                unscheduled_bytes += 0 if tag in _NODE_TAGS else len(payload)
                if tag == CONTROL_TAG:
                    frame_cost += 0 if self._on_control(payload) else UNKNOWN_COST
                elif self.state is State.OPENING:
                    raise PeerFault("no-hello", "a frame before the hello")
                else:
                    frame_cost += 0 if tag in TAGS else UNKNOWN_COST
                    self._owner.on_link_frame(self, tag, payload)
                if self.is_closed:
                    return
        except PeerFault as fault:
            if self.state is not State.OPENING:
                self._owner.on_link_fault(self, fault)
            self.close(fault.reason, fault.detail)
            return
        # Unless the data only continued an earlier frame, any unfinished frame began with it.
        if frame_cost or not was_inside_frame:
            self._frame_began = self.received_at
        self._charge(len(data), frame_cost, surcharge=UNSCHEDULED_COST * unscheduled_bytes)

    def pause_writing(self) -> None:
        """Stop writing while the socket's buffer is full."""
        self._write_blocked, self.blocked_at = True, self._loop.time()

    def resume_writing(self) -> None:
        """Resume writing: the peer has read what was buffered."""
        self._write_blocked = False
        self._count_progress(self.blocked_at, _BUFFERED_BYTES)
        self._schedule_pump()

    def connection_lost(self, exc: Exception | None) -> None:
        """Finish the link after the connection has closed."""
        if self._abort_timer is not None:
            self._abort_timer.cancel()
        self._mark_closed(self.reason or ("lost" if exc is None else f"lost-{type(exc).__name__}"))

    # -- for the transport

    @property
    def is_closed(self) -> bool:
        """Whether the link is closed; buffered data may still be leaving."""
        return self.state is State.CLOSED

    @property
    def local_host(self) -> str:
        """Our own end's IP address; empty if it is gone."""
        name = self._transport.get_extra_info("sockname") if self._transport is not None else None
        return plain_ip(str(name[0])) if name else ""

    @property
    def remote_host(self) -> str:
        """The other end's IP address; empty before the connection."""
        return self.address.rpartition(":")[0]

    @property
    def hello_instance(self) -> bytes:
        """The id of the peer's process; empty before its hello."""
        return self.hello.instance if self.hello is not None else b""

    def push(self, lane: Lane, head: bytes, frame: bytes) -> bool:
        """Queue the payload `frame` behind its `head` (length and tag); return False if the lane is full."""
        if not self.lanes.push(lane, head, frame):
            return False
        if not self._pump_scheduled and not self._write_blocked:
            self._schedule_pump()
        return True

    def take_over(self, older: Link) -> None:
        """Take over the queued frames and the paused state of an `older` link."""
        self.lanes = older.lanes
        if older._paused & _PAUSED_BY_HOST:
            self.pause()
        self._schedule_pump()

    def yield_to(self, older: Link) -> None:
        """Retire right after the hello, because an `older` link has won the tie-break; share its paused state."""
        if older._paused & _PAUSED_BY_HOST:
            self.pause()
        self.retire()

    def retire(self) -> None:
        """Stop sending because another link to the peer has won; read until the peer's goodbye."""
        if self.state in (State.OPENING, State.UP):
            self.state = State.RETIRED
            self.reason = "duplicate"
            self.lanes = Lanes(self._owner.limits)  # the winning link may have taken over the old queues
            self._write_control(encode_goodbye("duplicate"))
            self._abort_later()

    def close(self, reason: str, detail: str = "") -> None:
        """Send a goodbye with the reason, and close once the socket's buffer has drained. Idempotent."""
        if self.state is State.CLOSED:
            return
        if self._transport is not None and not self._transport.is_closing():
            # A detail such as "they are on chain 1, we on 2" is reworded from the peer's point of view.
            self._write_control(encode_goodbye(reason, swap_sides(reason, detail)))
            self._transport.close()
            self._abort_later()
        self._mark_closed(reason, detail)

    def abort(self, reason: str) -> None:
        """Close at once, without a goodbye, and discard unsent data."""
        self._mark_closed(reason)
        if self._transport is not None:
            self._transport.abort()

    def pause(self) -> None:
        """Stop reading at the host's request."""
        self._pause_for(_PAUSED_BY_HOST)

    def resume(self) -> None:
        """Resume reading at the host's request."""
        self._resume_for(_PAUSED_BY_HOST)

    def check_liveness(self, now: float) -> None:
        """Send a due ping, and abort if the peer stopped reading or is silent while we read. Call periodically."""
        limits = self._owner.limits
        if self.state is not State.UP:
            return
        if self._blocked_for(now) * SECOND > limits.silence_timeout:  # a peer that only sends ties up memory
            self.abort("not-reading")
            return
        if self._paused:
            return
        if (now - self.received_at) * SECOND > limits.silence_timeout:
            self.abort("silent")
        elif (now - self.pinged_at) * SECOND > limits.ping_interval:
            self.pinged_at = now
            self._ping_number += 1
            self._pings = {self._ping_number: time.perf_counter_ns()}
            self.lanes.push_control(encode_ping(self._ping_number))
            self._schedule_pump()

    def reset_timeouts(self, now: float) -> None:
        """Reset the liveness times after this process was suspended."""
        self.received_at = self.blocked_at = now

    def _blocked_for(self, now: float) -> float:
        """Return the seconds for which the peer has not made room in a full buffer."""
        return now - self.blocked_at if self._write_blocked else 0.0

    def is_moving(self) -> bool:
        """Return whether a slow transfer is under way in either direction; the node then extends request timeouts."""
        now = self._loop.time()
        return now * SECOND < self._progress.deadline or self._blocked_for(now) * SECOND > BUSY_AFTER

    def unsent_bytes(self) -> int:
        """Return the bytes that wait in the socket's buffers and behind them; 0 if those buffers are empty."""
        if self._transport is None or self._transport.is_closing():
            return 0
        buffered = self._transport.get_write_buffer_size() + unsent_in_kernel(self._transport.get_extra_info("socket"))
        return buffered and buffered + len(self._unsent) + sum(self.lanes.queued_bytes)

    # -- inside

    def _count_progress(self, began: float, size: int) -> None:
        """Extend the busy deadline for `size` bytes, if their transfer has lasted longer than `BUSY_AFTER`."""
        now = self._loop.time()
        if (now - began) * SECOND > BUSY_AFTER:
            self._progress.moved(int(now * SECOND), size)

    def _write_hello(self) -> None:
        self._write_control(encode_hello(self._owner.hello, self._owner.chain))

    def _write_control(self, payload: bytes) -> None:
        """Write a control frame at once, bypassing the lanes, after completing any partly written frame."""
        if self._transport is not None:
            rest, self._unsent = bytes(self._unsent), memoryview(b"")
            self._transport.write(rest + frame_head(CONTROL_TAG, len(payload)) + payload)

    def _on_control(self, payload: bytes) -> bool:
        """Handle a control frame. Return False for an unknown kind, which a linked peer may send."""
        try:
            control = decode_control(payload)
        except DecodeError as error:
            if error.reason != UNKNOWN_KIND or self.state is State.OPENING:
                raise
            return False
        self._dispatch_control(control)
        return True

    def _dispatch_control(self, control: Control) -> None:
        match control:
            case Greeting() as greeting:
                self._on_greeting(greeting)
            case Goodbye(reason, detail):
                self._on_goodbye(reason, detail)
            case GetGenesis() | GetSnapshot():
                self._on_get_part(control)
            case _ if self.state is State.OPENING:
                raise PeerFault("no-hello", "a ping before the hello")
            case Ping(nonce):
                self._answer_ping(nonce)
            case Pong(nonce, peer_time_ns):
                sent_at_ns = self._pings.pop(nonce, None)
                if sent_at_ns is not None:
                    self.round_trip_ns = time.perf_counter_ns() - sent_at_ns
                    if peer_time_ns:  # 0 if the pong carries no time
                        now = time.time_ns()
                        self.clock_offset = measure_offset(now - self.round_trip_ns, now, peer_time_ns)

    def _answer_ping(self, nonce: int) -> None:
        if self.received_at - self._pings_since >= 1:
            self._pings_since, self._pings_received = self.received_at, 0
        self._pings_received += 1
        if self._pings_received > PINGS_PER_SECOND_MAX:
            raise PeerFault("ping-flood", f"more than {PINGS_PER_SECOND_MAX} pings in a second")
        if self.lanes.control_count >= PONGS_MAX:
            raise PeerFault("ping-flood", f"{PONGS_MAX} pongs wait")
        self.lanes.push_control(encode_pong(nonce, time.time_ns()))
        self._schedule_pump()

    def _on_greeting(self, greeting: Greeting) -> None:
        """Accept the peer's hello, and answer it if the peer dialled. Raises PeerFault to refuse the link."""
        if self.state is not State.OPENING:
            raise PeerFault("second-hello")
        check_greeting(greeting, self._owner.chain, self.node_id)
        self.hello = greeting.hello
        self._reader.payload_max = self._owner.limits.frame_bytes_max
        # For a second link to the same process, `admit` runs the tie-break. It calls our `take_over` or `yield_to` and
        # returns False, or refuses the link.
        is_new = self._owner.admit(self)
        if self.dialled is None:
            self._write_hello()
        if self.state is State.OPENING:  # `admit` may have retired this link
            self.state = State.UP
        self._schedule_pump()
        if is_new:
            self._owner.on_link_up(self)
        if not self.greeted.done():
            self.greeted.set_result(True)

    def _on_get_part(self, request: GetGenesis | GetSnapshot) -> None:
        """Schedule a file's part within the rate limit. Raises PeerFault if the previous part has not left yet."""
        if self.state is not State.OPENING or self.dialled is not None:
            raise PeerFault("late-genesis-request", "a file may be requested only instead of a hello")
        if self._is_part_scheduled or self._write_blocked:
            raise PeerFault("genesis-flood", "send only one request at a time")
        wait, part = self._owner.file_part(self.node_id, request)
        self._is_part_scheduled = self.is_download = True
        self._loop.call_later(
            wait, self._write_part, GENESIS_TAG if isinstance(request, GetGenesis) else SNAPSHOT_TAG, part
        )

    def _write_part(self, tag: int, part: bytes) -> None:
        self._is_part_scheduled = False
        if self.state is State.OPENING and self._transport is not None and not self._transport.is_closing():
            self._transport.write(frame_head(tag, len(part)) + part)

    def _on_goodbye(self, reason: str, detail: str) -> None:
        """Close at the peer's wish. A goodbye instead of a hello is recorded as "refused-<reason>"."""
        # The peer has retired this link, and reads on until our goodbye.
        if self.state is State.UP and reason == "duplicate":
            self._write_control(encode_goodbye("duplicate"))
        if self._transport is not None:
            self._transport.close()
            self._abort_later()
        if self.state is State.UP and reason == "restarted":
            # The peer has seen another process with our key (a *twin*) and takes it for our restart, or it lies.
            reason, detail = "twin", "the peer says that another process uses this node's key"
        self._mark_closed(reason if self.state is not State.OPENING else f"refused-{reason}", detail)

    def _mark_closed(self, reason: str, detail: str = "") -> None:
        """Enter CLOSED and notify the owner and waiters, once. The socket is left to the caller."""
        if self.state is State.CLOSED:
            return
        self.reason = f"{reason}: {detail}" if detail else reason
        self.state = State.CLOSED
        if not self.greeted.done():
            self.greeted.set_result(False)
        self._owner.on_link_closed(self)
        if not self.closed.done():
            self.closed.set_result(self.reason)

    def _abort_later(self) -> None:
        """Abort the connection after `farewell_timeout`, in case the orderly close never completes."""
        transport = self._transport
        if self._abort_timer is None and transport is not None:
            self._abort_timer = self._loop.call_later(self._owner.limits.farewell_timeout / SECOND, transport.abort)

    def _schedule_pump(self) -> None:
        if not self._pump_scheduled:
            self._pump_scheduled = True
            self._loop.call_soon(self._pump)

    def _pump(self) -> None:
        """Write in small pieces until the buffer is full, so that a new vote can overtake queued frames."""
        self._pump_scheduled = False
        for _ in range(WRITES_PER_TURN):
            if self.state is not State.UP or self._write_blocked or self._transport is None:
                return
            data = self._unsent or memoryview(self.lanes.take(WRITE_BYTES))
            if not data:
                return
            # An empty slice would keep the whole buffer alive, hence the fresh view.
            self._unsent = data[WRITE_BYTES:] or memoryview(b"")
            self.bytes_sent += min(len(data), WRITE_BYTES)
            self._transport.write(data[:WRITE_BYTES])
        self._schedule_pump()

    def _pause_for(self, cause: int) -> None:
        if not self._paused and self._transport is not None and not self._transport.is_closing():
            self._transport.pause_reading()
        self._paused |= cause

    def _resume_for(self, cause: int) -> None:
        was_paused = self._paused
        self._paused &= ~cause
        if was_paused and not self._paused:
            self.received_at = self._loop.time()  # our own pause must not count as the peer's silence
            if self._transport is not None and not self._transport.is_closing():
                self._transport.resume_reading()

    def _charge(self, size: int, frames: int, surcharge: int) -> None:
        """Charge the token buckets (one second's worth each); pause reading while one is overdrawn."""
        limits = self._owner.limits
        elapsed_s, self._refilled_at = self.received_at - self._refilled_at, self.received_at
        bytes_rate, frames_rate = limits.inbound_bytes_per_second, limits.inbound_frames_per_second
        self._byte_tokens = min(bytes_rate, self._byte_tokens + elapsed_s * bytes_rate) - size - surcharge
        self._frame_tokens = min(frames_rate, self._frame_tokens + elapsed_s * frames_rate) - frames
        # A negative balance takes this many seconds to refill. The peer's network has a further, shared limit.
        peer_wait = max(-self._byte_tokens / bytes_rate, -self._frame_tokens / frames_rate)
        wait = peer_wait
        self._uncharged_bytes += size
        if self._uncharged_bytes >= COUNTED_BYTES:
            wait, self._uncharged_bytes = max(peer_wait, self._owner.network_wait(self, self._uncharged_bytes)), 0
        if wait > 0:
            self._pause_for(_PAUSED_BY_RATE)
            self._loop.call_later(wait, self._resume_for, _PAUSED_BY_RATE)
