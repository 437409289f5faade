"""The network of a simulated `World`: sending and receiving ports, latency, loss, partitions.

It computes when each *frame* (an encoded message) arrives, if at all. Nodes are numbers, and times are virtual ns.

1. `send`: a node's sending port (*uplink*) carries one frame after another. When more than a millisecond of sending is
   queued, frames wait in their link's three *lanes* (priority classes). `_drain_uplink` serves the link that has sent
   the fewest bytes, as TCP shares a port among connections, and within that link the lowest lane.
2. `_transmit` adds the transfer time and the link's delay, which gives the time at which the frame is *due*. It also
   applies partitions and random faults. As in TCP, a frame never overtakes an earlier one, unless a fault reorders it.
3. `_schedule_arrival`: the frame needs `port_ns` of the receiving port (*downlink*), from that long before it is due.
   Senders share this port fairly (`ports.FairPort`), so `_drain_downlink` may find the frame finished only later.
4. `_arrive` delivers it, unless the connection has broken in the meantime.

Every draw is a function of (seed, link, number of the frame on that link, purpose), so that what happens on one link
never disturbs the draws of another. A delay is drawn once for each period of time (`models.delay_period`).

The *kernel* is the event queue. `schedule(time, where, counter, content, action, argument)` orders events by its first
three arguments, where `place` makes the second. `content` represents the event in the *trace*, a hash of the run.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import blake2b
from heapq import heappop, heappush
from typing import NamedTuple

from raclette.node.host import Lane
from raclette.primitives.randomness import mix64
from raclette.primitives.units import MEBIBYTE, MILLISECOND
from raclette.sim.kernel import NODES_MAX, Kernel, Kind, place
from raclette.sim.models import Lan, NetworkModel, delay_number, delay_period, port_rates, transfer_times
from raclette.sim.ports import FairPort, Transfer

# Bytes that may wait in one lane of one link; beyond this, new frames are dropped, as a node on real sockets does.
# The same bound holds for the frames of one link that the receiving port has not finished.
LANE_BYTES_MAX = 64 * MEBIBYTE
# A node hands frames to the operating system while less than this is queued there; the lanes order the rest.
SOCKET_BUFFER_NS = MILLISECOND
# Bytes each frame costs on the wire besides its own: length, TLS record, TCP/IP headers.
FRAME_OVERHEAD_BYTES = 90
# A link counts as busy while its frames have waited for the uplink for so long, or one takes so long to transfer.
BUSY_NS = 50 * MILLISECOND
# After such a long frame, it also counts as busy while more than this many of its bytes wait for the receiving port.
BUSY_BYTES = 16_384
MILLION = 1_000_000
# The increment of the generator splitmix64.
_GOLDEN = 0x9E3779B97F4A7C15
_MASK = (1 << 64) - 1
# The purposes of a frame's random draws. There can be up to eight (see `Network._draw`).
_DELAY, _LOSS, _REORDER, _REORDER_LAG, _DUPLICATE, _DUPLICATE_LAG = range(6)
# The sender's number in a receiving port's own wake-up events; no node has this number.
_PORT_WAKE_SENDER = NODES_MAX - 1


@dataclass(frozen=True, slots=True)
class LinkFaults:
    """Rates (ppm) of random frame faults; a reordered or duplicated frame is up to `reorder_ns` late."""

    loss_ppm: int = 0
    duplicate_ppm: int = 0
    reorder_ppm: int = 0
    reorder_ns: int = 50_000_000


PERFECT = LinkFaults()


class Impairment(NamedTuple):
    """Faults on some links: those from and to `nodes`, or the one `link` (from, to); on all, if both are empty."""

    faults: LinkFaults
    nodes: frozenset[int] = frozenset()
    link: tuple[int, ...] = ()

    def covers(self, sender: int, receiver: int) -> bool:
        """Return whether the link from `sender` to `receiver` is affected."""
        if self.link:
            return self.link == (sender, receiver)
        return not self.nodes or sender in self.nodes or receiver in self.nodes


def combine_faults(first: LinkFaults, second: LinkFaults) -> LinkFaults:
    """Combine two sets of independent faults."""

    def union(a: int, b: int) -> int:
        return a + b - a * b // MILLION

    return LinkFaults(
        union(first.loss_ppm, second.loss_ppm),
        union(first.duplicate_ppm, second.duplicate_ppm),
        union(first.reorder_ppm, second.reorder_ppm),
        max(first.reorder_ns, second.reorder_ns),
    )


class Frame(NamedTuple):
    """A frame in flight."""

    sender: int
    receiver: int
    payload: bytes
    kind: str  # the message's type, by which `Traffic` counts
    sent: int  # the time of `send`, before any queueing
    session: int  # `Link.session` at that time
    content: int  # `content_of(payload)`
    lane: int = 0


class _Lanes:
    """The frames of one link that wait for the uplink, and their bytes, by lane."""

    __slots__ = ("bytes", "frames")

    def __init__(self) -> None:
        self.frames: tuple[deque[Frame], ...] = tuple(deque() for _ in Lane)
        self.bytes = [0] * len(Lane)

    def take(self) -> Frame:
        """Remove and return the oldest frame of the lowest lane that has one."""
        frame = next(frames for frames in self.frames if frames).popleft()
        self.bytes[frame.lane] -= len(frame.payload)
        return frame


class Link:
    """One direction of a connection."""

    __slots__ = (
        "busy_until",
        "counter",
        "delay",
        "drawn",
        "handicap",
        "key",
        "lanes",
        "last_arrival",
        "last_begin",
        "queued",
        "queued_at",
        "rates",
        "served",
        "session",
        "unreceived",
        "up",
        "where",
    )

    def __init__(self, key: int, where: int, rates: tuple[int, int, int]) -> None:
        self.key = key  # the seed of its draws
        self.where = where  # the kernel's sort key of its arrivals
        self.handicap = 1  # see `Network.shape`
        self.rates = rates  # bits per second of (link, sender's port, receiver's port); 0 sets no limit
        self.drawn = -1  # the index of the draw that gave `delay`; -1 before the first
        self.delay = 0
        self.up = False
        self.session = 0  # how often the link came up; frames of an earlier session are lost
        self.counter = 0  # the next frame's `number`, which selects its draws and orders simultaneous arrivals
        # When its latest in-order frame is due, and when that frame reaches the receiving port.
        self.last_arrival = 0
        self.last_begin = 0
        # Bytes that were sent and that the receiving port has not finished.
        self.unreceived = 0
        self.lanes: _Lanes | None = None  # created when its first frame has to wait
        self.served = 0  # where its latest queued frame ended on the uplink's `fair_clock`
        self.queued = 0  # its frames in `lanes`
        self.queued_at = 0  # when `queued` last rose from 0
        self.busy_until = 0  # when the latest frame that takes over BUSY_NS is due; 0 if this session had none

    def is_busy(self, now: int) -> bool:
        """Return whether a long frame is under way, its receiver is still behind, or frames have waited long."""
        is_receiving = self.busy_until > 0 and self.unreceived > BUSY_BYTES
        has_waited_long = self.queued > 0 and self.queued_at + BUSY_NS < now
        return self.up and (self.busy_until > now or is_receiving or has_waited_long)


class Traffic:
    """Messages and bytes per kind, and what was lost and why."""

    __slots__ = ("bytes", "lost", "messages")

    def __init__(self) -> None:
        self.messages: defaultdict[str, int] = defaultdict(int)
        self.bytes: defaultdict[str, int] = defaultdict(int)
        self.lost: Counter[str] = Counter()


def content_of(frame: bytes) -> int:
    """Return the 64 bits that represent a frame in the trace."""
    return int.from_bytes(blake2b(frame, digest_size=8).digest(), "little")


class _Uplink:
    """A sending port, busy until `free_at`, which its links share by start-time fair queueing (Goyal et al., 1996).

    `waiting` is a heap of the links with queued frames, by the bytes that each has sent, and then by `tickets`, which
    counts the entries. `fair_clock` is the count of the link served last. An idle link resumes there, and so saves up
    no share. `turn` numbers the scheduled wake-ups; only the latest one is valid.
    """

    __slots__ = ("fair_clock", "free_at", "tickets", "turn", "waiting")

    def __init__(self) -> None:
        self.free_at = 0
        self.waiting: list[tuple[int, int, Link, _Lanes]] = []
        self.fair_clock = 0
        self.tickets = 0
        self.turn = 0

    def line_up(self, link: Link, lanes: _Lanes) -> None:
        """Let a link wait for the turn of its next frame."""
        self.tickets += 1
        heappush(self.waiting, (max(link.served, self.fair_clock), self.tickets, link, lanes))


class _Downlink:
    """A receiving port, the time of its last scheduled wake-up (-1: none yet), and how many it has scheduled."""

    __slots__ = ("port", "wake_at", "wakes")

    def __init__(self) -> None:
        self.port: FairPort[Frame] = FairPort()
        self.wake_at = -1
        self.wakes = 0


class Network:
    """Transport of frames between numbered nodes; it passes each arrival to `deliver`."""

    def __init__(
        self, kernel: Kernel, model: NetworkModel, nodes: int, seed: int, deliver: Callable[[Frame], None]
    ) -> None:
        self.model = model
        self._impairments: list[Impairment] = []
        self._faults_by_link: dict[tuple[int, int], LinkFaults] = {}  # the cache of `faults_on`
        self.traffic = Traffic()
        # Optional observers: of a lost frame with the reason, and of a frame that leaves its uplink.
        self.on_lost: Callable[[Frame, str], None] | None = None
        self.on_sent: Callable[[Frame], None] | None = None
        self._kernel = kernel
        self._seed = mix64((seed ^ 0x6E6574776F726B) & _MASK)  # the salt is "network" in ASCII
        self._deliver = deliver
        self._links: dict[tuple[int, int], Link] = {}
        self._uplinks = [_Uplink() for _ in range(nodes)]
        self._downlinks = [_Downlink() for _ in range(nodes)]
        self._rates = [port_rates(model, node) for node in range(nodes)]
        self._delay_period_ns = delay_period(model)
        self._has_constant_delay = type(model) is Lan and not model.jitter
        # By (sender, receiver): the number of `block` calls in force, and the extra delay from `slow`.
        self._blocked: Counter[tuple[int, int]] = Counter()
        self._slowness: dict[tuple[int, int], int] = {}
        # Receiver -> the time until which its frames are lost.
        self._deaf_until: dict[int, int] = {}
        # Node -> the peers whose links with it may be busy. `busy_peers` examines only these, and removes idle ones.
        self._maybe_busy_peers: defaultdict[int, set[int]] = defaultdict(set)

    # Links

    def link(self, sender: int, receiver: int) -> Link:
        """Return the link in that direction, created on first use."""
        link = self._links.get((sender, receiver))
        if link is None:
            key = mix64(self._seed ^ (sender << 24 | receiver))  # a node's number has 24 bits
            where = place(Kind.ARRIVAL, receiver, sender)
            (upload, _), (_, download) = self._rates[sender], self._rates[receiver]
            rates = self.model.bandwidth(sender, receiver), upload, download
            link = self._links[sender, receiver] = Link(key, where, rates)
        return link

    def is_up(self, sender: int, receiver: int) -> bool:
        """Return whether the link is connected."""
        link = self._links.get((sender, receiver))
        return link is not None and link.up

    def busy_peers(self, node: int) -> set[int]:
        """Return the peers whose link with `node` is busy with a transfer, in either direction."""
        now, peers = self._kernel.now, set()
        for peer in tuple(self._maybe_busy_peers.get(node, ())):
            out, back = self.link(node, peer), self.link(peer, node)
            if out.is_busy(now) or back.is_busy(now):
                if back.handicap == 1 or not self._is_starved(back, node):
                    peers.add(peer)
            elif not (out.queued or back.queued):
                self._maybe_busy_peers[node].remove(peer)
        return peers

    def unsent(self, node: int) -> dict[int, int]:
        """Return the bytes that wait for the node's uplink, by receiver."""
        heads = ((next(filter(None, lanes.frames))[0], lanes) for _, _, _, lanes in self._uplinks[node].waiting)
        return {frame.receiver: sum(lanes.bytes) for frame, lanes in heads}

    def _is_starved(self, link: Link, receiver: int) -> bool:
        """Return whether other senders leave this link so little of the port that the receiver takes it for silent."""
        others = (self.link(peer, receiver) for peer in self._maybe_busy_peers[receiver])
        rivals = sum(other.handicap < link.handicap and other.unreceived > BUSY_BYTES for other in others)
        _, _, download = link.rates
        return rivals > 0 and download // (1 + rivals * link.handicap) < 8 * BUSY_BYTES

    def shape(self, sender: int, receiver: int, upload: int, download: int, handicap: int = 1) -> None:
        """Set one link's rates (bit/s), and give it 1 / `handicap` of a fair share of the port, as TCP may."""
        link = self.link(sender, receiver)
        link.rates, link.handicap = (min(upload, download), upload, download), handicap

    def keep_busy(self, sender: int, receiver: int, until: int) -> None:
        """Make a link count as busy, as a peer can by sending a frame very slowly."""
        self.link(sender, receiver).busy_until = until
        self._mark_maybe_busy(sender, receiver)

    def _mark_maybe_busy(self, sender: int, receiver: int) -> None:
        self._maybe_busy_peers[sender].add(receiver)
        self._maybe_busy_peers[receiver].add(sender)

    def raise_link(self, a: int, b: int) -> None:
        """Start a new session in both directions; frames of the previous one are lost."""
        for link in (self.link(a, b), self.link(b, a)):
            link.up = True
            link.session += 1
            link.last_arrival = link.last_begin = link.busy_until = 0
        self._drop_unreceived(a, b)
        self._drop_unreceived(b, a)

    def cut_link(self, a: int, b: int) -> None:
        """Disconnect, in both directions; frames under way are lost."""
        self.link(a, b).up = False
        self.link(b, a).up = False
        self._drop_unreceived(a, b)
        self._drop_unreceived(b, a)

    def block(self, sender: int, receiver: int) -> None:
        """Drop all frames in this direction but keep the connection. Each call needs its own `unblock`."""
        self._blocked[sender, receiver] += 1

    def unblock(self, sender: int, receiver: int) -> None:
        """Undo one call of `block`."""
        self._blocked[sender, receiver] -= 1

    def is_blocked(self, sender: int, receiver: int) -> bool:
        """Return whether a partition blocks this direction."""
        return self._blocked[sender, receiver] > 0

    def deafen(self, receiver: int, until: int) -> None:
        """Lose all frames that arrive at `receiver` before the time `until`; its links stay up."""
        self._deaf_until[receiver] = max(until, self._deaf_until.get(receiver, 0))

    def slow(self, sender: int, receiver: int, extra: int) -> None:
        """Delay all frames in this direction by `extra` ns more. A negative value undoes an earlier call."""
        slowness = self._slowness.get((sender, receiver), 0) + extra
        if slowness:
            self._slowness[sender, receiver] = slowness
        else:
            self._slowness.pop((sender, receiver), None)

    def impair(self, impairment: Impairment) -> None:
        """Add an impairment; several combine."""
        self._impairments.append(impairment)
        self._faults_by_link.clear()

    def repair(self, impairment: Impairment) -> None:
        """Remove one impairment that equals this one. Raises ValueError if there is none."""
        self._impairments.remove(impairment)
        self._faults_by_link.clear()

    def faults_on(self, sender: int, receiver: int) -> LinkFaults:
        """Return the combined faults of all impairments that cover the link."""
        faults = self._faults_by_link.get((sender, receiver))
        if faults is None:
            faults = PERFECT
            for impairment in self._impairments:
                if impairment.covers(sender, receiver):
                    faults = impairment.faults if faults is PERFECT else combine_faults(faults, impairment.faults)
            self._faults_by_link[sender, receiver] = faults
        return faults

    def clear_uplink(self, node: int) -> None:
        """Forget what `node` had not sent yet: it crashed."""
        uplink = self._uplinks[node]
        for _, _, link, _ in uplink.waiting:
            link.lanes, link.queued = None, 0
        uplink.waiting.clear()
        uplink.turn += 1  # cancels the scheduled `_drain_uplink`

    # Frames

    def send(self, sender: int, receivers: list[int], lane: int, payload: bytes, kind: str) -> None:
        """Queue `payload` for each receiver that is connected."""
        content = content_of(payload)
        now = self._kernel.now
        uplink = self._uplinks[sender]
        for receiver in receivers:
            link = self._links.get((sender, receiver))
            if link is None or not link.up:
                self.traffic.lost["not-connected"] += 1
                continue
            frame = Frame(sender, receiver, payload, kind, now, link.session, content, lane)
            if not uplink.waiting and uplink.free_at <= now + SOCKET_BUFFER_NS:
                self._transmit(uplink, link, frame)
            else:
                self._queue(uplink, link, frame)

    def _queue(self, uplink: _Uplink, link: Link, frame: Frame) -> None:
        """Let `frame` wait in its link's lane, or lose it if that is full."""
        lanes = link.lanes = link.lanes or _Lanes()
        if lanes.bytes[frame.lane] + len(frame.payload) > LANE_BYTES_MAX:
            self._lose(frame, "lane-full")
            return
        lanes.frames[frame.lane].append(frame)
        lanes.bytes[frame.lane] += len(frame.payload)
        link.queued += 1
        if link.queued == 1:
            link.queued_at = frame.sent
            self._mark_maybe_busy(frame.sender, frame.receiver)
            uplink.line_up(link, lanes)
            if len(uplink.waiting) == 1:  # otherwise a drain is already scheduled
                self._schedule_drain(frame.sender, uplink)

    def _schedule_drain(self, node: int, uplink: _Uplink) -> None:
        """Schedule `_drain_uplink` for when the socket buffer has room again."""
        uplink.turn += 1
        time = uplink.free_at - SOCKET_BUFFER_NS
        self._kernel.schedule(time, place(Kind.UPLINK, node), uplink.turn, 0, self._drain_uplink, (node, uplink.turn))

    def _drain_uplink(self, node_and_turn: tuple[int, int]) -> None:
        """Transmit waiting frames, link by link, until the socket buffer is full again."""
        node, turn = node_and_turn
        uplink = self._uplinks[node]
        if turn != uplink.turn:
            return
        now = self._kernel.now
        while uplink.waiting and uplink.free_at <= now + SOCKET_BUFFER_NS:
            uplink.fair_clock, _, link, lanes = heappop(uplink.waiting)
            frame = lanes.take()
            link.served = uplink.fair_clock + len(frame.payload) + FRAME_OVERHEAD_BYTES
            link.queued -= 1
            if link.queued:
                uplink.line_up(link, lanes)
            if link.up and link.session == frame.session:
                self._transmit(uplink, link, frame)
            else:
                self._lose(frame, "not-connected")
        if uplink.waiting:
            self._schedule_drain(node, uplink)

    def _transmit(self, uplink: _Uplink, link: Link, frame: Frame) -> None:
        """Occupy the uplink with `frame` after its earlier frames, draw the delay, and schedule the arrival."""
        sender, receiver, payload, kind, _, _, _, _ = frame
        now = self._kernel.now
        start = now if now > uplink.free_at else uplink.free_at
        size = len(payload) + FRAME_OVERHEAD_BYTES
        if link.unreceived and link.unreceived + size > LANE_BYTES_MAX:  # a lone frame may have any size
            self._lose(frame, "lane-full")
            return
        # The frame's time at the sender, at the receiving port, and over the whole path if that is idle.
        sending_ns, port_ns, path_ns = transfer_times(size, *link.rates)
        uplink.free_at = start + sending_ns
        self.traffic.messages[kind] += 1
        self.traffic.bytes[kind] += size
        if self.on_sent is not None:
            self.on_sent(frame)
        number = link.counter
        link.counter = number + 1
        if self._blocked and self._blocked.get((sender, receiver), 0) > 0:
            self._lose(frame, "partition")
            return
        # Frames of one period have the same index, and so share a delay.
        draw_index = 0 if self._has_constant_delay else delay_number(link.key, self._delay_period_ns, start, number)
        if draw_index != link.drawn:
            link.delay = self.model.delay(sender, receiver, self._draw(link, draw_index, _DELAY))
            link.drawn = draw_index
        arrival = start + path_ns + link.delay
        if path_ns > BUSY_NS:
            link.busy_until = arrival
            self._mark_maybe_busy(sender, receiver)
        if self._slowness:
            arrival += self._slowness.get((sender, receiver), 0)
        if self._impairments:
            faults = self.faults_on(sender, receiver)
            if faults is not PERFECT:
                self._transmit_impaired(faults, link, frame, number, arrival, port_ns)
                return
        self._schedule_in_order(link, arrival, port_ns, frame, number)

    def _transmit_impaired(
        self, faults: LinkFaults, link: Link, frame: Frame, number: int, arrival: int, port_ns: int
    ) -> None:
        """Finish `_transmit` on a link with random faults. `draw * n >> 64` is a uniform number below n."""
        if self._draw(link, number, _LOSS) * MILLION >> 64 < faults.loss_ppm:
            self._lose(frame, "loss")
            return
        if self._draw(link, number, _REORDER) * MILLION >> 64 < faults.reorder_ppm:
            arrival += self._draw(link, number, _REORDER_LAG) * faults.reorder_ns >> 64
            self._schedule_arrival(link, arrival - port_ns, arrival, port_ns, frame, number)
        else:
            arrival = self._schedule_in_order(link, arrival, port_ns, frame, number)
        if self._draw(link, number, _DUPLICATE) * MILLION >> 64 < faults.duplicate_ppm:
            lag_ns = 1 + (self._draw(link, number, _DUPLICATE_LAG) * faults.reorder_ns >> 64)
            link.counter += 1  # the duplicate takes the next frame number
            self._schedule_arrival(link, arrival + lag_ns - port_ns, arrival + lag_ns, port_ns, frame, number + 1)

    def _schedule_in_order(self, link: Link, arrival: int, port_ns: int, frame: Frame, number: int) -> int:
        """Schedule `frame` behind the earlier frames of its link; return its earliest arrival."""
        if arrival - port_ns > link.last_begin:
            link.last_begin = arrival - port_ns
        if arrival <= link.last_arrival:
            arrival = link.last_arrival + 1
        link.last_arrival = arrival
        self._schedule_arrival(link, link.last_begin, arrival, port_ns, frame, number)
        return arrival

    def _schedule_arrival(self, link: Link, begin: int, due: int, port_ns: int, frame: Frame, number: int) -> None:
        """Queue `frame` for the receiving port from `begin` on. It arrives at `due`, or later if that port is busy."""
        sender, receiver, payload, _, _, _, content, _ = frame
        if not port_ns:  # the download rate is unlimited
            self._kernel.schedule(due, link.where, number, content, self._arrive, frame)
            return
        link.unreceived += len(payload) + FRAME_OVERHEAD_BYTES
        self._downlinks[receiver].port.add(begin, Transfer(sender, port_ns, due, frame, link.handicap))
        self._kernel.schedule(due, link.where, number, content, self._drain_downlink, receiver)

    def _drain_downlink(self, node: int) -> None:
        """Deliver what the node's port has finished. Runs when a frame is due, and when a late frame may finish."""
        downlink = self._downlinks[node]
        finished = downlink.port.advance(self._kernel.now)
        self._plan_wake(node, downlink)
        for transfer in finished:
            frame = transfer.item
            self._links[frame.sender, node].unreceived -= len(frame.payload) + FRAME_OVERHEAD_BYTES
            self._arrive(frame)

    def _plan_wake(self, node: int, downlink: _Downlink) -> None:
        """Schedule a wake-up for an overdue frame that the port is serving, since its own event has passed."""
        time = downlink.port.late_finish(self._kernel.now)
        if time is not None and time != downlink.wake_at:
            downlink.wake_at = time
            downlink.wakes += 1
            self._kernel.schedule(
                time, place(Kind.ARRIVAL, node, _PORT_WAKE_SENDER), downlink.wakes, 0, self._drain_downlink, node
            )

    def _drop_unreceived(self, sender: int, receiver: int) -> None:
        """Lose the frames of a connection that has ended, so that they occupy the receiving port no longer."""
        link, downlink = self._links[sender, receiver], self._downlinks[receiver]
        if not link.unreceived:
            return
        # No frame finishes in this call: earlier events have delivered all that finished before this instant.
        downlink.port.advance(self._kernel.now - 1)
        for transfer in downlink.port.drop(sender):
            link.unreceived -= len(transfer.item.payload) + FRAME_OVERHEAD_BYTES
            self._lose(transfer.item, "not-connected")
        self._plan_wake(receiver, downlink)

    def _arrive(self, frame: Frame) -> None:
        link = self._links[frame.sender, frame.receiver]
        if not link.up or link.session != frame.session:
            self._lose(frame, "not-connected")
        elif self._deaf_until and self._kernel.now < self._deaf_until.get(frame.receiver, 0):
            self._lose(frame, "loss")
        else:
            self._deliver(frame)

    def _lose(self, frame: Frame, why: str) -> None:
        self.traffic.lost[why] += 1
        if self.on_lost is not None:
            self.on_lost(frame, why)

    @staticmethod
    def _draw(link: Link, number: int, purpose: int) -> int:
        """Return a uniform 64-bit number for this purpose, and for the link's frame or delay period `number`."""
        return mix64((link.key + _GOLDEN * (8 * number + purpose + 1)) & _MASK)
