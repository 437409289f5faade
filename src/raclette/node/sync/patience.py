"""The clocks that bound how long sync leaves a block to one source (RELAY-19 and RELAY-20 in spec/relay.md).

A request's deadline grows while its peer's link is busy, and each answer starts a new one, so a liar can stretch both.
The clocks here are ones that f faulty validators and any number of other peers cannot stretch alone.
Times are nanoseconds.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from raclette.engine.contract import ChainView
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.peers import SyncPeer
from raclette.primitives.units import MINUTE

# How long the node's status names a validator that has kept it waiting.
DELAY_SHOWN = 1 * MINUTE
# Fetches beside the main download repeat its headers, and may take this fraction of the line for that.
_HEADERS_SHARE_DIVISOR = 16
# A main download fills the line well enough if it takes at most this many times what its headers alone would.
_SLOWDOWN_MAX = 4


class _Goal(NamedTuple):
    """A height that the head is expected to reach. It was at `start_height` at the time `since`."""

    height: int
    start_height: int
    since: int


class _Delay(NamedTuple):
    duration: int
    noted_at: int


class Patience:
    """The time for which a source is trusted, and the pace that the main download must keep.

    `seats()` returns each validator's voting weight, and `votes()` whether this node is a validator.
    """

    def __init__(
        self,
        chain: ChainView,
        limits: SyncLimits,
        peers: Mapping[bytes, SyncPeer],
        seats: Callable[[], Mapping[bytes, int]],
        votes: Callable[[], bool],
    ) -> None:
        self._chain, self._limits, self._peers = chain, limits, peers
        self.seats, self.votes = seats, votes
        self._longest = max(limits.deadline, limits.unheard_ticks * limits.tick)
        self._goal: _Goal | None = None
        self._delays: dict[bytes, _Delay] = {}

    def duration(self) -> int:
        """Return one patience: twice the time in which an honest validator has last sent bodies, within bounds.

        A node without a vote always takes the upper bound, since no quorum waits for it.
        """
        if not self.votes():
            return self._longest
        return max(self._limits.deadline, min(2 * self._honest_time(lambda peer: peer.answer_ns or 0), self._longest))

    def pace(self) -> int:
        """Return the time for which the main download runs alone, and between two fetches beside it.

        That is one patience, or more if the headers of those fetches would take much of this node's line.
        """
        return max(self.duration(), min(_HEADERS_SHARE_DIVISOR * self._headers_time(), self._longest))

    def is_line_slow(self) -> bool:
        """Return whether the headers of one round of a fetch take long, even from an honest validator."""
        return self._headers_time() > self._limits.tick

    def _headers_time(self) -> int:
        """Return the time that this node's line needs for `fetch_gap` headers; 0 if unknown.

        An honest validator may be slow by its own line, so one validator that was faster lowers the estimate.
        """
        gap, seats = self._limits.fetch_gap, self.seats()
        # Whole answers count here, since a full line also lengthens what looks like the round trip.
        timings = (state.headers_timing for peer, state in self._peers.items() if peer in seats)
        fastest = min((elapsed_ns * gap // count for elapsed_ns, count in timings if elapsed_ns), default=0)
        return min(fastest, self._honest_time(lambda peer: peer.transfer_ns_of_headers(gap)))

    def _honest_time(self, time_of: Callable[[SyncPeer], int]) -> int:
        """Return the greatest time that validators with more seats than can be faulty have needed; 0 if there is none.

        One of them is honest, so liars alone cannot raise it.
        """
        seats = self.seats()
        faulty_seats = (sum(seats.values()) - 1) // 3
        times = [(time_of(state), seats[peer]) for peer, state in self._peers.items() if peer in seats]
        for time, weight in sorted(times, reverse=True):
            faulty_seats -= weight
            if faulty_seats < 0:
                return time
        return 0

    def expect(self, now: int, missing: int) -> None:
        """Start the clock for the `missing` blocks, unless earlier ones are still expected.

        The goal stays fixed until it is reached, so a liar gains no time by letting some blocks through.
        """
        head = self._chain.head.number
        if self._goal is None or head >= self._goal.height:
            self._goal = _Goal(head + max(missing, 1), head, now)

    def expect_nothing(self) -> None:
        """Stop the clock, since nothing shows that a block is missing."""
        self._goal = None

    def waited(self, now: int) -> int:
        """Return for how long the expected blocks have been missing; 0 if none is expected."""
        return 0 if self._goal is None else now - self._goal.since

    def is_stalled(self, now: int) -> bool:
        """Return whether the expected blocks have not all come within one `pace`, although the line has room."""
        waited = self.waited(now)
        if self._goal is None or waited < self._limits.deadline or waited < self.pace():
            return False
        imported = self._chain.head.number - self._goal.start_height
        return waited > _SLOWDOWN_MAX * imported * self._headers_time() // self._limits.fetch_gap

    def note_delay(self, now: int, peer: bytes, since: int) -> None:
        """Note that another peer has sent at once what this node has been expecting from `peer` from `since` on."""
        if now - since >= self._limits.deadline and peer in self.seats() and now - since >= self.duration():
            self._delays = {one: delay for one, delay in self._delays.items() if now - delay.noted_at < DELAY_SHOWN}
            self._delays[peer] = _Delay(now - since, now)

    def delays(self, now: int) -> dict[bytes, int]:
        """Return the validators that have recently kept this node waiting for over a patience, each with the time.

        If they have more seats than can be faulty, this node's own line is to blame, and none is returned.
        """
        delays = {peer: delay.duration for peer, delay in self._delays.items() if now - delay.noted_at < DELAY_SHOWN}
        seats = self.seats() if delays else {}
        return delays if 3 * sum(seats.get(peer, 0) for peer in delays) < sum(seats.values()) else {}
