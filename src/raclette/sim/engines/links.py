"""The links of engine fidelity: what becomes of each frame, decided when it is sent.

A node sends one frame after another: start = max(now, uplink free), finish = start + bits / upload, then the link's
delay. A link keeps order like TCP, except for frames that are repeated or reordered. All that can go wrong is in the
`FaultPlan` or drawn from the frame's number on its link, so nothing that happens later changes a frame's fate. This is
the reference; `fast_links` computes the same for a whole broadcast in one compiled loop.

A frame books the receiver's port when it is sent (`ports.Calendar`), so frames that are sent earlier are served first.
A link with a backlog leaves short pauses in its bookings, in which the small frames of other links arrive.
A crash of either end or a cut loses the frames that wait for the port, and they do not occupy it.

Deviations: one lane (blocks delay votes behind them), an unbounded queue at the uplink, connections that are always up.
"""

from typing import TypeAlias

from raclette.primitives.randomness import mix64
from raclette.primitives.units import SECOND
from raclette.sim.engines.fault_plan import LATE_NS, MILLION, FaultPlan, LinkNoise
from raclette.sim.models import NetworkModel, delay_number, delay_period, port_rates, transfer_times
from raclette.sim.ports import BURST_NS, PAUSE_SHIFT, Calendar

# Reasons for a lost frame; a frame's outcome is its arrival time (positive) or one of these.
LOST, SHUT, DOWN = -1, -2, -3
WHY = {LOST: "loss", SHUT: "partition", DOWN: "down"}
_GOLDEN = 0x9E3779B97F4A7C15
_MASK = (1 << 64) - 1
BITS_TO_NS = 8 * SECOND
_QUIET = LinkNoise(0, 0, 0, 0, 0)

# For each receiver: when the frame arrives (or why it does not), when a second copy does (0: there is none), and the
# frame's number on its link.
Fate: TypeAlias = tuple[int, int, int]


def link_key(seed: int, sender: int, receiver: int) -> int:
    """Return the random key of one direction."""
    return mix64(wires_key(seed) ^ (sender << 24 | receiver))


def wires_key(seed: int) -> int:
    """Return the random key of a run's wires."""
    return mix64((seed ^ 0x77697265) & _MASK)


class LinkModel:
    """Reference computation of each frame's arrival or loss, in integer ns."""

    def __init__(self, model: NetworkModel, nodes: int, seed: int, plan: FaultPlan) -> None:
        self.model = model
        self.nodes = nodes
        self.plan = plan
        self._keys = [link_key(seed, sender, receiver) for sender in range(nodes) for receiver in range(nodes)]
        self._numbers = [0] * (nodes * nodes)
        self._last = [0] * (nodes * nodes)
        self._bursts = [0] * (nodes * nodes)
        self._free = [0] * nodes
        self._rates = [port_rates(model, node) for node in range(nodes)]
        self._calendars = [Calendar() for _ in range(nodes)]
        self._period = delay_period(model)
        self._shut = [(shut.begin, shut.end, frozenset(shut.pairs)) for shut in plan.shut]
        self._down: list[list[tuple[int, int]]] = [[] for _ in range(nodes)]
        for down in plan.down:
            self._down[down.node].append((down.begin, down.end))

    def launch(self, now: int, sender: int, receivers: tuple[int, ...], size: int) -> list[Fate]:
        """Send `size` bytes (overhead included) to each receiver in order; return the outcomes."""
        fates: list[Fate] = []
        free = max(now, self._free[sender])
        upload = self._rates[sender][0]
        for receiver in receivers:
            times = transfer_times(size, self.model.bandwidth(sender, receiver), upload, self._rates[receiver][1])
            fates.append(self._fate(now, sender, receiver, free, times))
            free += times[0]
        self._free[sender] = free
        return fates

    def clear_uplink(self, node: int) -> None:
        """Drop the unsent frames of a restarting node."""
        self._free[node] = 0

    def _fate(self, now: int, sender: int, receiver: int, start: int, times: tuple[int, int, int]) -> Fate:
        """Decide the fate of a frame that is handed over at `now` and begins to leave at `start`."""
        sending, receiving, path = times
        finish = start + sending
        link = sender * self.nodes + receiver
        number = self._numbers[link]
        self._numbers[link] = number + 1
        key = self._keys[link]
        draw = _draw(key, delay_number(key, self._period, start, number), 0)
        arrival = start + path + max(1, self.model.delay(sender, receiver, draw))
        noise = self._noise(finish) if self.plan.noise else _QUIET
        if noise.loss_ppm and _draw(key, number, 1) * MILLION >> 64 < noise.loss_ppm:
            return LOST, 0, number
        is_ordered = not (noise.reorder_ppm and _draw(key, number, 2) * MILLION >> 64 < noise.reorder_ppm)
        if not is_ordered:
            arrival += _draw(key, number, 3) * LATE_NS >> 64
        due, flight = arrival, arrival - start - path
        if receiving:
            # A frame that cannot reach the port, or is lost behind its link's backlog, does not occupy the port.
            earliest = max(due, self._last[link] + receiving) if is_ordered else due
            why = self._obstacle(now, sender, receiver, finish, due)
            if why := why or self._interruption(now, sender, receiver, flight, due, earliest):
                return why, 0, number
            begin = self._in_turn(link, arrival - receiving, receiving) if is_ordered else arrival - receiving
            arrival = self._calendars[receiver].book(now, begin, receiving)
        if is_ordered:
            arrival = self._last[link] = max(arrival, self._last[link] + 1)
        if receiving and (why := self._interruption(now, sender, receiver, flight, due, arrival)):
            return why, 0, number
        if why := self._obstacle(now, sender, receiver, finish, arrival):
            return why, 0, number
        second = 0
        if noise.duplicate_ppm and _draw(key, number, 4) * MILLION >> 64 < noise.duplicate_ppm:
            self._numbers[link] = number + 2
            second = arrival + 1 + (_draw(key, number, 5) * LATE_NS >> 64)
            if receiving:
                second = self._calendars[receiver].book(now, max(arrival, second - receiving), receiving)
            if self._is_down(receiver, second):
                second = 0
        return arrival, second, number

    def _in_turn(self, link: int, begin: int, receiving: int) -> int:
        """Return when a frame may begin at the receiving port: after the link's last frame, and after its pause."""
        burst = 0
        if begin <= self._last[link]:
            begin, burst = self._last[link], self._bursts[link]
            if burst >= BURST_NS:
                begin, burst = begin + (burst >> PAUSE_SHIFT), 0
        self._bursts[link] = burst + receiving
        return begin

    def _obstacle(self, now: int, sender: int, receiver: int, finish: int, arrival: int) -> int:
        """Return SHUT or DOWN if the plan stops the frame, else 0."""
        if self._shut and self._is_shut(sender, receiver, finish, arrival):
            return SHUT
        if self.plan.down and (self._crashes(sender, now, finish) or self._is_down(receiver, arrival)):
            return DOWN
        return 0

    def _interruption(self, now: int, sender: int, receiver: int, flight: int, due: int, arrival: int) -> int:
        """Return SHUT or DOWN if a fault begins while a frame waits for the port from `due` to `arrival`, else 0.

        The receiving port slows the sender down, so the last bit leaves the sender `flight` ns before `arrival`.
        """
        if self._shut and any(due < begin <= arrival and (sender, receiver) in pairs for begin, _, pairs in self._shut):
            return SHUT
        if self.plan.down and (self._crashes(sender, now, arrival - flight) or self._crashes(receiver, due, arrival)):
            return DOWN
        return 0

    def _noise(self, time: int) -> LinkNoise:
        for noise in reversed(self.plan.noise):
            if noise.begin <= time < noise.end:
                return noise
        return _QUIET

    def _is_shut(self, sender: int, receiver: int, finish: int, arrival: int) -> bool:
        return any(
            (begin <= finish < end or begin <= arrival < end) and (sender, receiver) in pairs
            for begin, end, pairs in self._shut
        )

    def _crashes(self, node: int, after: int, until: int) -> bool:
        return any(after < begin <= until for begin, _ in self._down[node])

    def _is_down(self, node: int, time: int) -> bool:
        return any(begin <= time < end for begin, end in self._down[node])


def _draw(key: int, number: int, purpose: int) -> int:
    return mix64((key + _GOLDEN * (8 * number + purpose + 1)) & _MASK)
