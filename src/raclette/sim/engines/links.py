"""The network between simulated consensus engines, which computes a message's arrival or loss when it is sent.

That is possible because all crashes and partitions are known in advance, from the `FaultPlan`, and each random draw is
a hash of values known at sending. A *frame* is one message on a *link*, one direction between two nodes. It passes:

1. The sender's *uplink* (upload bandwidth), which sends the frames of all its links one after another.
2. The link, which delays it. Random faults (*noise*) may lose, reorder or repeat it; otherwise the link keeps order.
3. The receiver's *port* (download bandwidth), if the model has one. The frame books the earliest free time in the
   port's `Calendar`. Bookings never move, so a busy link leaves short pauses for the small frames of other links.

The stages overlap: on an idle path, a frame takes the link's delay plus its transfer time at the slowest stage.

This is the reference implementation. `fast_links` must give the same results, in one compiled loop for each broadcast.
Unlike in the simulation of whole nodes, votes cannot overtake queued blocks, the queue at the uplink is unbounded, and
no connection has to be set up.
"""

from raclette.primitives.randomness import mix64
from raclette.primitives.units import SECOND
from raclette.sim.engines.fault_plan import MILLION, FaultPlan, LinkNoise
from raclette.sim.models import NetworkModel, delay_number, delay_period, port_rates, transfer_times
from raclette.sim.ports import BURST_NS, PAUSE_SHIFT, Calendar

# Why a frame does not arrive. In a `Fate`, these stand in place of the positive arrival time.
LOST = -1  # random loss
SHUT = -2  # a partition blocks the link
DOWN = -3  # the sender or the receiver has crashed
LOSS_REASONS = {LOST: "loss", SHUT: "partition", DOWN: "down"}
_GOLDEN = 0x9E3779B97F4A7C15  # the increment of splitmix64
_MASK = (1 << 64) - 1
BITS_TO_NS = 8 * SECOND  # bytes times this, divided by bits per second, give ns
_NO_NOISE = LinkNoise(begin=0, end=0, loss_ppm=0, duplicate_ppm=0, reorder_ppm=0)
# The purposes of a frame's random draws (see `_draw`). The module `compiled` must use the same numbers.
_DELAY, _LOSS, _REORDER, _REORDER_DELAY, _DUPLICATE, _DUPLICATE_DELAY = range(6)

# What becomes of one frame: (arrival time or reason for the loss, arrival time of a duplicate or 0, the frame's
# sequence number on its link).
type Fate = tuple[int, int, int]


def link_key(seed: int, sender: int, receiver: int) -> int:
    """Return the seed of one link's random draws. Node indices must fit into 24 bits."""
    return mix64(network_key(seed) ^ (sender << 24 | receiver))


def network_key(seed: int) -> int:
    """Return the run's random key, from which the keys of all links derive."""
    return mix64((seed ^ 0x77697265) & _MASK)  # the salt is "wire" in ASCII


class LinkModel:
    """The state of all uplinks, links and ports. `model` gives delays and bandwidths. Times are integer ns."""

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
        self._delay_period = delay_period(model)  # how long a link keeps one drawn delay; 0: each frame draws its own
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
            sending_ns, _, _ = times
            uplink_free_at += sending_ns
        self._uplink_free_at[sender] = uplink_free_at
        return fates

    def clear_uplink(self, node: int) -> None:
        """Free the uplink of a restarting node. The frames that were queued there already count as lost."""
        self._uplink_free_at[node] = 0

    def _decide_fate(self, now: int, sender: int, receiver: int, start: int, times: tuple[int, int, int]) -> Fate:
        """Decide the fate of a frame that is handed over at `now` and begins to leave at `start`.

        `times` are its transfer times, without the link's delay: on the uplink, at the port (0: no port is modelled),
        and at the slowest stage. `arrival` begins as that on an idle path, and each step below can only postpone it.
        """
        sending_ns, port_ns, path_ns = times
        sent_at = start + sending_ns  # when the last bit has left the uplink
        link = sender * self.nodes + receiver
        number = self._next_number[link]
        self._next_number[link] = number + 1
        key = self._keys[link]

        draw_number = delay_number(key, self._delay_period, start, number)  # `number`, or that of the delay period
        draw = _draw(key, draw_number, _DELAY)
        arrival = start + path_ns + max(1, self.model.delay(sender, receiver, draw))

        noise = self._noise_at(sent_at) if self.plan.noise else _NO_NOISE
        if noise.loss_ppm and _draw_below(MILLION, key, number, _LOSS) < noise.loss_ppm:  # parts per million
            return LOST, 0, number
        is_reordered = noise.reorder_ppm and _draw_below(MILLION, key, number, _REORDER) < noise.reorder_ppm
        if is_reordered:  # it comes late, and neither waits for the link's other frames nor holds them up
            arrival += _draw_below(noise.late_ns, key, number, _REORDER_DELAY)

        due = arrival  # if no other frame is in the way
        flight_ns = arrival - start - path_ns  # the delay alone, without the transfer
        if port_ns:
            # A booking cannot be undone, so first drop a frame that is lost even if only its own link holds it up.
            earliest = due if is_reordered else max(due, self._last_arrival[link] + port_ns)
            if reason := self._fault_on_path(now, sender, receiver, sent_at, due):
                return reason, 0, number
            if reason := self._fault_while_queued(now, sender, receiver, flight_ns, due, earliest):
                return reason, 0, number
            begin = due - port_ns  # so that a free port adds no time
            if not is_reordered:
                begin = self._next_port_start(link, begin, port_ns)
            arrival = self._calendars[receiver].book(now, begin, port_ns)  # the end of the booked time
        if not is_reordered:  # it arrives strictly after the link's previous frame
            arrival = self._last_arrival[link] = max(arrival, self._last_arrival[link] + 1)

        # Waiting may have moved the arrival into a fault. A frame that is lost only now keeps its booking.
        if port_ns and (reason := self._fault_while_queued(now, sender, receiver, flight_ns, due, arrival)):
            return reason, 0, number
        if reason := self._fault_on_path(now, sender, receiver, sent_at, arrival):
            return reason, 0, number
        duplicate_at = 0
        if noise.duplicate_ppm and _draw_below(MILLION, key, number, _DUPLICATE) < noise.duplicate_ppm:
            self._next_number[link] = number + 2  # the copy takes a frame number too
            duplicate_at = arrival + 1 + _draw_below(noise.late_ns, key, number, _DUPLICATE_DELAY)
            if port_ns:
                duplicate_at = self._calendars[receiver].book(now, max(arrival, duplicate_at - port_ns), port_ns)
            if self._is_down(receiver, duplicate_at):  # the only fault that is checked for the copy
                duplicate_at = 0
        return arrival, duplicate_at, number

    def _next_port_start(self, link: int, begin: int, port_ns: int) -> int:
        """Return when, from `begin` on, a frame may use the port, and add it to the link's burst.

        A *burst* is a series of one link's frames that occupy the port back to back.
        """
        burst = 0
        if begin <= self._last_arrival[link]:
            begin, burst = self._last_arrival[link], self._burst_ns[link]
            # After `BURST_NS` without a break, the link pauses for a small fraction of the burst's length.
            if burst >= BURST_NS:
                begin += burst >> PAUSE_SHIFT
                burst = 0
        self._burst_ns[link] = burst + port_ns
        return begin

    def _fault_on_path(self, now: int, sender: int, receiver: int, sent_at: int, arrival: int) -> int:
        """Return SHUT if the link is blocked, DOWN if the sender crashes early or the receiver is down, and else 0."""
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
        """Return the rates of random faults at this time."""
        for noise in self.plan.noise:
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

    The link has one splitmix64 sequence, in which each frame owns eight positions, one for each `purpose`. So skipping
    a draw changes no other.
    """
    return mix64((key + _GOLDEN * (8 * number + purpose + 1)) & _MASK)


def _draw_below(limit: int, key: int, number: int, purpose: int) -> int:
    """Return `_draw`, scaled to the range [0, limit)."""
    return (_draw(key, number, purpose) * limit) >> 64
