"""Simplex timers: iteration timeout ("iteration"), empty filler block ("fill") and retransmission ("repeat").

They are derived from the state after each event, never set inside a rule, so that no code path can miss one. In an
event the engine calls `fired` or `on_vote` as they apply, then `on_progress` if a block became final, and `update`
last. Only `update` sets and cancels timers, so a new Delta applies to those set from then on.

An *iteration* is one leader's turn; a replica that times out votes for the *dummy* block, which skips it. *Delta* is
the assumed bound on a message's delay, and `Patience` adapts it to the network. If an earlier block awaits finality, a
leader without transactions waits one Delta and then proposes an empty *filler*, whose finalisation covers that block.
SIM-n are rules of spec/simplex.md.
"""

from raclette.engine.effects import CancelTimer, SetTimer
from raclette.primitives.units import MILLISECOND
from raclette.protocols.parameters import repeat_interval
from raclette.protocols.simplex.core import Core
from raclette.protocols.simplex.messages import Vote
from raclette.protocols.simplex.statements import Phase
from raclette.protocols.timeouts import Patience

ITERATION = "iteration"
FILL = "fill"
REPEAT = "repeat"
# Chan & Pass 2023, section 2: the timer of an iteration is three times Delta.
TIMEOUT_DELTAS = 3
# Retransmissions per Delta, so that a lost message is resent before the iteration times out.
REPEATS_PER_DELTA = 2


class Timers:
    """State of the timers, and the adaptive Delta. Iterations start at 1, so 0 can stand for none."""

    def __init__(self, core: Core) -> None:
        self.core = core
        self.patience = Patience(core.committee, core.parameters.delta_ms, core.parameters.delta_cap_ms)
        # The iteration for which the iteration timer runs; 0 if it is stopped.
        self._timed_iteration = 0
        # (Start, duration) of that timer, in ns. It is set with `_timed_iteration`, and read only while that is not 0.
        self._iteration_timing = (0, 1)
        # The iteration for which the fill timer runs; 0 if it is stopped.
        self._fill_iteration = 0
        self._repeat_runs = False
        # The last iteration whose fill timer has expired, so that its leader may propose a filler. It needs no reset:
        # the engine compares it with the current iteration, which only grows.
        self.fill_expired_in = 0

    @property
    def delta_ms(self) -> int:
        """Current Delta; doubles with each timeout up to the cap (SIM-55)."""
        return self.patience.ms

    @property
    def repeat_period(self) -> int:
        """Retransmission interval in ns. It follows the configured Delta, so timeouts do not slow retransmission."""
        return repeat_interval(self.core.parameters.delta_ms, REPEATS_PER_DELTA)

    @property
    def runs(self) -> bool:
        """Whether the iteration timer is running."""
        return self._timed_iteration > 0

    def fired(self, name: str) -> bool:
        """Note that a timer has run out. False if it was not running (a late firing changes nothing)."""
        if name == ITERATION and self._timed_iteration:
            self._timed_iteration = 0
            # Double Delta from the next iteration on.
            self.patience.lengthen(self.core.iteration + 1)
            return True
        if name == FILL and self._fill_iteration:
            self._fill_iteration, self.fill_expired_in = 0, self._fill_iteration
            return True
        if name == REPEAT and self._repeat_runs:
            self._repeat_runs = False
            return True
        return False

    def on_progress(self) -> None:
        """Adapt Delta after blocks became final. A stopped timer, expired or not, counts as fully used (SIM-56)."""
        if self._timed_iteration:
            self._report_time_used()
        else:
            self.patience.on_turn(1, 1)  # time used, time allowed
        # This halves a doubled Delta if the recent leaders used little of their time.
        self.patience.on_final()

    def _report_time_used(self) -> None:
        """Note how much of its time the leader has used, if the timer runs and the iteration was not given up."""
        # `core.dummies` has the iterations that a quorum has voted to skip. Two reports of one iteration do not add
        # up: `Patience` keeps only the highest share used since the last final block.
        if self._timed_iteration and self._timed_iteration not in self.core.dummies:
            started_at, timeout = self._iteration_timing
            self.patience.on_turn(self.core.now - started_at, timeout)

    def on_vote(self, vote: Vote) -> None:
        """Treat a new, late vote of an abandoned iteration as proof of a live leader and a slow network (SIM-55).

        A proposal is its leader's vote. Call before recording the vote, or it would be taken for a retransmission.
        """
        core, iteration = self.core, vote.iteration
        # `promises.dummied` says that we have timed out ourselves. A vote of phase NOTARIZED is one for a block.
        given_up = iteration in core.dummies or (iteration == core.iteration and core.promises.dummied)
        if not given_up or vote.phase is not Phase.NOTARIZED:
            return
        slot = core.slots.get(iteration)  # holds the votes received for that iteration
        if slot is None or vote.sender not in slot.votes[Phase.NOTARIZED]:
            # Such reports about f+1 leaders, while Delta is at its cap, raise the cap.
            self.patience.on_lost(iteration, core.committee.leader(iteration))

    def update(self, *, timeout_needed: bool, fills_first: bool, fill_needed: bool) -> None:
        """Start, restart and stop timers so that exactly the needed ones run.

        `timeout_needed`: there is work, and we have not timed out in this iteration.
        `fill_needed`: we lead, and must wait before proposing a filler.
        `fills_first`: whoever leads is expected to wait so. It adds one Delta to a timeout that starts in this call.

        A timer that runs for this iteration keeps its deadline. One of an earlier iteration needs no cancelling, since
        `SetTimer` replaces it. The repeat timer always runs.
        """
        core = self.core
        if not timeout_needed:
            if self._timed_iteration:
                self._report_time_used()
                core.emit(CancelTimer(ITERATION))
                self._timed_iteration = 0
        elif self._timed_iteration != core.iteration:
            self._report_time_used()
            timeout = (TIMEOUT_DELTAS + fills_first) * self.delta_ms * MILLISECOND
            core.emit(SetTimer(ITERATION, timeout))
            self._timed_iteration, self._iteration_timing = core.iteration, (core.now, timeout)
        if not fill_needed:
            if self._fill_iteration:
                core.emit(CancelTimer(FILL))
                self._fill_iteration = 0
        elif self._fill_iteration != core.iteration:
            core.emit(SetTimer(FILL, self.delta_ms * MILLISECOND))
            self._fill_iteration = core.iteration
        if not self._repeat_runs:
            core.emit(SetTimer(REPEAT, self.repeat_period))
            self._repeat_runs = True
