"""The network between simulated consensus engines: each frame's *fate* (arrival or loss) is decided when it is sent.

A *frame* is one message on a *link*, one direction between two nodes. A node's *uplink* and its receiving *port* model
its upload and download bandwidth, which all its links share.

A node sends one frame after another: start = max(now, uplink free), finish = start + bits / upload, then the link's
delay. A link keeps order like TCP, except for frames that are repeated or reordered. All that can go wrong is in the
`FaultPlan` or drawn from the frame's number on its link, so nothing that happens later changes a frame's fate. This is
the reference; `fast_links` computes the same for a whole broadcast in one compiled loop.

A frame books the receiver's port when it is sent (`ports.Calendar`), so frames that are sent earlier are served first.
A link with a backlog leaves short pauses in its bookings, in which the small frames of other links arrive.
A crash of either end or a cut loses the frames that wait for the port, and they do not occupy it.

Unlike between whole nodes, votes cannot overtake queued blocks, the queue at the uplink is unbounded, and connections
are always up.
"""

from typing import TypeAlias

from raclette.primitives.randomness import mix64
from raclette.primitives.units import SECOND
from raclette.sim.engines.fault_plan import LATE_NS, MILLION, FaultPlan, LinkNoise
from raclette.sim.models import NetworkModel, delay_number, delay_period, port_rates, transfer_times
from raclette.sim.ports import BURST_NS, PAUSE_SHIFT, Calendar

# Reasons for a lost frame: random loss, a blocked link, or a crash. They stand in place of the positive arrival time.
LOST, SHUT, DOWN = -1, -2, -3
LOSS_REASONS = {LOST: "loss", SHUT: "partition", DOWN: "down"}
_GOLDEN = 0x9E3779B97F4A7C15  # the increment of splitmix64
_MASK = (1 << 64) - 1
BITS_TO_NS = 8 * SECOND  # bytes times this, divided by bits per second, give ns
_NO_NOISE = LinkNoise(begin=0, end=0, loss_ppm=0, duplicate_ppm=0, reorder_ppm=0)
# The purposes of a frame's random draws. `compiled` uses the same numbers.
_DELAY, _LOSS, _REORDER, _REORDER_DELAY, _DUPLICATE, _DUPLICATE_DELAY = range(6)

# For each receiver: when the frame arrives (or why it does not), when a second copy does (0: there is none), and the
# frame's number on its link.
Fate: TypeAlias = tuple[int, int, int]


def link_key(seed: int, sender: int, receiver: int) -> int:
    """Return the random key of one direction."""
    return mix64(network_key(seed) ^ (sender << 24 | receiver))


def network_key(seed: int) -> int:
    """Return the run's random key, from which the keys of all links derive."""
    return mix64((seed ^ 0x77697265) & _MASK)  # the salt is "wire" in ASCII


class LinkModel:
    """Reference computation of each frame's arrival or loss, in integer ns."""

    def __init__(self, model: NetworkModel, nodes: int, seed: int, plan: FaultPlan) -> None:
        self.model = model
        self.nodes = nodes
        self.plan = plan
        # These four lists are indexed by link: sender * nodes + receiver.
        self._keys = [link_key(seed, sender, receiver) for sender in range(nodes) for receiver in range(nodes)]
        self._next_number = [0] * (nodes * nodes)
        self._last_arrival = [0] * (nodes * nodes)  # of frames that keep their order
        self._burst_ns = [0] * (nodes * nodes)  # how long the link has occupied the port without a pause
        self._uplink_free_at = [0] * nodes
        self._rates = [port_rates(model, node) for node in range(nodes)]  # (upload, download) in bits per second
        self._calendars = [Calendar() for _ in range(nodes)]
        self._delay_period = delay_period(model)
        # The periods in which links are blocked, each with its (sender, receiver) pairs.
        self._blocked = [(shut.begin, shut.end, frozenset(shut.pairs)) for shut in plan.shut]
        self._down: list[list[tuple[int, int]]] = [[] for _ in range(nodes)]  # by node: (crash time, restart time)
        for down in plan.down:
            self._down[down.node].append((down.begin, down.end))

    def launch(self, now: int, sender: int, receivers: tuple[int, ...], size: int) -> list[Fate]:
        """Send `size` bytes (overhead included) to each receiver in order; return the outcomes."""
        fates: list[Fate] = []
        uplink_free_at = max(now, self._uplink_free_at[sender])
        upload, _ = self._rates[sender]
        for receiver in receivers:
            _, download = self._rates[receiver]
            times = transfer_times(size, self.model.bandwidth(sender, receiver), upload, download)
            fates.append(self._decide_fate(now, sender, receiver, uplink_free_at, times))
            uplink_free_at += times[0]  # the frame's time on the uplink
        self._uplink_free_at[sender] = uplink_free_at
        return fates

    def clear_uplink(self, node: int) -> None:
        """Drop the unsent frames of a restarting node."""
        self._uplink_free_at[node] = 0

    def _decide_fate(self, now: int, sender: int, receiver: int, start: int, times: tuple[int, int, int]) -> Fate:
        """Decide the fate of a frame that is handed over at `now` and begins to leave at `start`.

        `times` are its ns on the uplink, at the receiving port (0: no port is modelled), and over an idle path.
        """
        sending_ns, port_ns, path_ns = times
        sent_at = start + sending_ns
        link = sender * self.nodes + receiver
        number = self._next_number[link]
        self._next_number[link] = number + 1
        key = self._keys[link]
        # Draw the delay. If the model has a delay period, the link's frames within one period share a draw.
        draw = _draw(key, delay_number(key, self._delay_period, start, number), _DELAY)
        arrival = start + path_ns + max(1, self.model.delay(sender, receiver, draw))
        # Apply random loss and reordering, whose rates are in parts per million. A reordered frame is up to `LATE_NS`
        # late.
        noise = self._noise_at(sent_at) if self.plan.noise else _NO_NOISE
        if noise.loss_ppm and _draw(key, number, _LOSS) * MILLION >> 64 < noise.loss_ppm:
            return LOST, 0, number
        is_ordered = not (noise.reorder_ppm and _draw(key, number, _REORDER) * MILLION >> 64 < noise.reorder_ppm)
        if not is_ordered:
            arrival += _draw(key, number, _REORDER_DELAY) * LATE_NS >> 64
        # `due` is the arrival if no other frame is in the way, and `flight_ns` the latency without the transfer.
        due, flight_ns = arrival, arrival - start - path_ns
        if port_ns:
            # A frame that cannot reach the port, or is lost behind its link's backlog, does not occupy the port.
            earliest = max(due, self._last_arrival[link] + port_ns) if is_ordered else due
            reason = self._fault_on_path(now, sender, receiver, sent_at, due)
            if reason := reason or self._fault_while_queued(now, sender, receiver, flight_ns, due, earliest):
                return reason, 0, number
            begin = self._next_port_start(link, arrival - port_ns, port_ns) if is_ordered else arrival - port_ns
            arrival = self._calendars[receiver].book(now, begin, port_ns)  # the end of the booked time
        if is_ordered:
            arrival = self._last_arrival[link] = max(arrival, self._last_arrival[link] + 1)
        # The arrival is now fixed, so check for faults up to that time.
        if port_ns and (reason := self._fault_while_queued(now, sender, receiver, flight_ns, due, arrival)):
            return reason, 0, number
        if reason := self._fault_on_path(now, sender, receiver, sent_at, arrival):
            return reason, 0, number
        duplicate_at = 0
        if noise.duplicate_ppm and _draw(key, number, _DUPLICATE) * MILLION >> 64 < noise.duplicate_ppm:
            self._next_number[link] = number + 2  # the copy takes a frame number too
            duplicate_at = arrival + 1 + (_draw(key, number, _DUPLICATE_DELAY) * LATE_NS >> 64)
            if port_ns:
                duplicate_at = self._calendars[receiver].book(now, max(arrival, duplicate_at - port_ns), port_ns)
            if self._is_down(receiver, duplicate_at):
                duplicate_at = 0
        return arrival, duplicate_at, number

    def _next_port_start(self, link: int, begin: int, port_ns: int) -> int:
        """Return when a frame may begin at the receiving port: after the link's last frame, and after its pause."""
        burst = 0
        if begin <= self._last_arrival[link]:
            begin, burst = self._last_arrival[link], self._burst_ns[link]
            # After `BURST_NS` without a break, the link pauses for a small fraction of the burst's length.
            if burst >= BURST_NS:
                begin, burst = begin + (burst >> PAUSE_SHIFT), 0
        self._burst_ns[link] = burst + port_ns
        return begin

    def _fault_on_path(self, now: int, sender: int, receiver: int, sent_at: int, arrival: int) -> int:
        """Return SHUT or DOWN if a blocked link or a crash drops the frame, else 0."""
        if self._blocked and self._is_blocked(sender, receiver, sent_at, arrival):
            return SHUT
        if self.plan.down and (self._crashes_between(sender, now, sent_at) or self._is_down(receiver, arrival)):
            return DOWN
        return 0

    def _fault_while_queued(self, now: int, sender: int, receiver: int, flight_ns: int, due: int, arrival: int) -> int:
        """Return SHUT or DOWN if a fault begins while a frame waits for the port from `due` to `arrival`, else 0.

        The receiving port slows the sender down, so the last bit leaves the sender `flight_ns` before `arrival`.
        """
        if self._blocked and any(
            due < begin <= arrival and (sender, receiver) in pairs for begin, _, pairs in self._blocked
        ):
            return SHUT
        if self.plan.down and (
            self._crashes_between(sender, now, arrival - flight_ns) or self._crashes_between(receiver, due, arrival)
        ):
            return DOWN
        return 0

    def _noise_at(self, time: int) -> LinkNoise:
        """Return the rates of random faults at this time. Where periods overlap, the plan's last one applies."""
        for noise in reversed(self.plan.noise):
            if noise.begin <= time < noise.end:
                return noise
        return _NO_NOISE

    def _is_blocked(self, sender: int, receiver: int, sent_at: int, arrival: int) -> bool:
        """Return whether the link is blocked when the frame leaves or when it arrives."""
        return any(
            (begin <= sent_at < end or begin <= arrival < end) and (sender, receiver) in pairs
            for begin, end, pairs in self._blocked
        )

    def _crashes_between(self, node: int, after: int, until: int) -> bool:
        return any(after < begin <= until for begin, _ in self._down[node])

    def _is_down(self, node: int, time: int) -> bool:
        return any(begin <= time < end for begin, end in self._down[node])


def _draw(key: int, number: int, purpose: int) -> int:
    """Return a uniform 64-bit draw for frame `number` of the link with this `key`.

    Each frame has room for eight purposes. `draw * n >> 64` scales the result to the range [0, n).
    """
    return mix64((key + _GOLDEN * (8 * number + purpose + 1)) & _MASK)
