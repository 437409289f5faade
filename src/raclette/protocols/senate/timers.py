"""Senate timers, adapted to the measured voting latency.

They are the delay before a lottery entry ("entry"), the entry window ("window"), the leader timeout ("round"),
retransmission ("repeat"), empty blocks ("idle") and a stalled node's request for the final block ("doubt").

Stakeholders announce their lottery tickets in *entries*. When the window closes, the winner builds a *candidate* block,
which the round's leader proposes to the voters (*senators*). A *hop* is one message delay, and `core.work` the state of
the current height. SENATE-n are rules of spec/senate.md, and REP-n of spec/repetition.md.
"""

from collections import deque

from raclette.engine.contract import time_of_day
from raclette.engine.effects import CancelTimer, SetTimer
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.parameters import repeat_interval
from raclette.protocols.senate.core import Core
from raclette.protocols.timeouts import LONGEST_MS

ENTRY, WINDOW, ROUND, REPEAT, IDLE, DOUBT = "entry", "window", "round", "repeat", "idle", "doubt"
# Retransmissions per round timeout, so that a lost message is resent well before the round ends.
REPEATS_PER_TIMEOUT = 4
# Bound on the exponent of a doubled timeout. The timeout reaches its cap before this bound.
DOUBLINGS_MAX = 32
# The timeout's cap doubles after so many rounds of one height, since the network may be too slow for the configured
# cap.
ROUNDS_PER_CAP = 32
# The voting latencies of this many heights are kept. Their median ignores one outage, or one leader that delays its
# proposal to some senators.
LATENCY_SAMPLES = 3
# The leader timeout is at least this many voting latencies, of two hops each. That is well above the six hops of a
# round: transaction, entry, candidate, proposal, PREPARE and COMMIT.
LATENCIES_PER_ROUND = 6
# REP-9: the shortest retransmission interval. It is longer than in other protocols, since a senator repeats up to four
# messages at a time.
SHORTEST_REPEAT_NS = 50 * MILLISECOND


class Timers:
    """State of the timers. Late firings of stopped timers are ignored.

    Between heights the engine calls `stop_all` and `record_latency`, which reads the old `core.work`; it then replaces
    `core.work` and calls `begin_height`. `begin_round` follows once a block is needed, and at each later round. Every
    timer fires once; the engine sets REPEAT and DOUBT again itself.
    """

    def __init__(self, core: Core) -> None:
        self.core = core
        # The names of the running timers. A dict, unlike a set, cancels them in a deterministic order.
        self._running: dict[str, None] = {}
        # Nanoseconds from our PREPARE to the decision, at the last heights that we helped to decide.
        self._latencies_ns: deque[int] = deque(maxlen=LATENCY_SAMPLES)
        # Wall-clock time (ns) at which an empty block is due, if a restart has shortened the idle timer to end then. It
        # is 0 if the timer runs for the full interval, and None if the chain has no idle interval.
        self._idle_end: int | None = None

    def record_latency(self) -> None:
        """Measure the voting latency of the finalised height (SENATE-37).

        The sample is capped, so that an outage during one height cannot lengthen later timeouts without bound.
        """
        prepared_at = self.core.work.prepared_at
        # None means that we sent no new PREPARE at this height, so there is nothing to measure.
        if prepared_at is not None:
            timeout_max_ns = max(self.core.parameters.round_timeout_cap_ms * MILLISECOND, self.round_timeout_ns)
            # `round_timeout_ns` multiplies by the same factor, so this sample cannot raise it above `timeout_max_ns`.
            latency_max_ns = timeout_max_ns // LATENCIES_PER_ROUND
            self._latencies_ns.append(min(self.core.now - prepared_at, self.round_timeout_ns, latency_max_ns))

    @property
    def voting_latency_ns(self) -> int:
        """The time in ns from PREPARE to decision: the lower median of the samples, or 0 without any (SENATE-37)."""
        return sorted(self._latencies_ns)[(len(self._latencies_ns) - 1) // 2] if self._latencies_ns else 0

    def set(self, name: str, delay: int) -> None:
        """Start or restart a timer; `delay` is in nanoseconds."""
        self._running[name] = None
        self.core.emit(SetTimer(name, delay))

    def stop_all(self) -> None:
        """Cancel all timers once the height is decided."""
        for name in self._running:
            self.core.emit(CancelTimer(name))
        self._running.clear()

    def note_expiry(self, name: str) -> bool:
        """Note that a timer has run out. False if it was not running."""
        if name not in self._running:
            return False
        del self._running[name]
        return True

    def begin_round(self, entry_delay: int) -> None:
        """Start this round's timers, replacing the last round's. `entry_delay` (ns) ends within the entry window."""
        self.set(ENTRY, entry_delay)
        self.set(WINDOW, self.window)
        self.set(ROUND, self.round_timeout_ns)
        self.set(REPEAT, self.repeat_interval_ns)

    def begin_height(self, *, is_restart: bool = False) -> None:
        """Start the timers that run at every height, whether or not a block is needed."""
        parameters = self.core.parameters
        self.set(DOUBT, parameters.round_timeout_ms * MILLISECOND)
        if interval := parameters.idle_interval_ms * MILLISECOND:
            # SENATE-36: after a restart, count from the last block's timestamp, or each restart would postpone the
            # empty block. Wait at least a second, so that the node can first connect to its peers.
            end = self.core.final.timestamp * SECOND + interval
            remaining_ns = max(SECOND, end - time_of_day(self.core.chain, self.core.now)) if is_restart else interval
            self._idle_end = end if remaining_ns < interval else 0
            # Never wait longer than the interval, even if the last block is dated ahead of our clock.
            self.set(IDLE, min(remaining_ns, interval))

    @property
    def idle_due_since(self) -> int | None:
        """For the health report: None unless an empty block is due; then `_idle_end`, where 0 names no time."""
        return None if IDLE in self._running else self._idle_end

    @property
    def round_timeout_ns(self) -> int:
        """SENATE-35: leader timeout in ns. Doubles per round up to the cap, and covers the measured latency."""
        parameters, round_number = self.core.parameters, self.core.work.round
        cap_ms = parameters.round_timeout_cap_ms
        # `LONGEST_MS` (four minutes) limits the cap's growth, but never lowers a configured cap.
        cap_ms = max(cap_ms, min(cap_ms << min(round_number // ROUNDS_PER_CAP, DOUBLINGS_MAX), LONGEST_MS))
        timeout_ms = min(cap_ms, parameters.round_timeout_ms << min(round_number, DOUBLINGS_MAX))
        # The cap limits only the doubling; the measured latency may take the timeout beyond it.
        return max(timeout_ms * MILLISECOND, LATENCIES_PER_ROUND * self.voting_latency_ns)

    @property
    def window(self) -> int:
        """The entry window in ns, extended if need be to cover the longest entry delay plus two hops (SENATE-37)."""
        return max(self.configured_window_ns, self.configured_window_ns // 2 + self.voting_latency_ns)

    @property
    def configured_window_ns(self) -> int:
        """The configured entry window in ns. Entries are sent during its first half."""
        return self.core.parameters.entry_window_ms * MILLISECOND

    @property
    def repeat_interval_ns(self) -> int:
        """Retransmission interval in nanoseconds."""
        return max(SHORTEST_REPEAT_NS, repeat_interval(self.core.parameters.round_timeout_ms, REPEATS_PER_TIMEOUT))
