"""PBFT timers: view change ("view"), batching ("batch") and retransmission ("repeat").

They are derived from the state after each event, never set inside a rule, so that no code path can miss one.

`Patience` computes the view timeout, and calls a view a *turn*. The timeout doubles with each failed view, up to a cap,
and halves when blocks become final quickly. `on_lost` reports a view that failed although its primary was alive; such
reports about f+1 primaries raise the cap. PBFT-n are rules of spec/pbft.md.
"""

from raclette.engine.effects import CancelTimer, SetTimer
from raclette.primitives.units import MILLISECOND
from raclette.protocols.parameters import repeat_interval
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.messages import NewView, Prepare, Vote
from raclette.protocols.timeouts import Patience

VIEW = "view"
BATCH = "batch"
REPEAT = "repeat"
# Retransmissions per view timeout, so that a lost message is resent well before the view ends.
REPEATS_PER_TIMEOUT = 4
# While a block is in flight, the primary looks for new transactions each time the batch timer fires. This minimum
# prevents a busy loop with `batch_delay_ms` 0.
BATCH_DELAY_MIN_MS = 1


class Timers:
    """State of the timers, and the adaptive view timeout.

    After an event the engine calls `on_progress` and `on_view_change`, if they apply, and `update` last: `on_progress`
    measures the old view timer, and `update` starts the new one with the adapted timeout.
    """

    def __init__(self, core: Core) -> None:
        self.core = core
        parameters = core.parameters
        self.patience = Patience(core.committee, parameters.view_timeout_ms, parameters.view_timeout_cap_ms)
        # The timeout without the doublings that faulty primaries alone may have caused (PBFT-85).
        self.confirmed_timeout_ms = self.patience.ms
        # The (view, active) for which the view timer runs, or None if stopped. `active` is False during a view change.
        self._timed_view: tuple[int, bool] | None = None
        # (Start, duration) of the last view timer in ns, kept after it stops. The duration is a divisor, hence the 1.
        self._view_timing = (0, 1)
        # The latest view in which this replica was active since start-up, or 0. A view change's `core.view` is higher.
        self._last_entered_view = 0
        self._batch_runs = False
        self._repeat_runs = False

    @property
    def view_timeout_ms(self) -> int:
        """Current view timeout; doubles with each failed view up to the cap (PBFT-55)."""
        return self.patience.ms

    @property
    def repeat_period(self) -> int:
        """Retransmission interval in ns. It follows the configured view timeout, so it does not back off."""
        return repeat_interval(self.core.parameters.view_timeout_ms, REPEATS_PER_TIMEOUT)

    @property
    def view_runs(self) -> bool:
        """Whether the view timer is running."""
        return self._timed_view is not None

    def fired(self, name: str) -> bool:
        """Note that a timer has run out. False if it was not running (a late firing changes nothing)."""
        if name == VIEW and self._timed_view is not None:
            self._timed_view = None
            return True
        if name == BATCH and self._batch_runs:
            self._batch_runs = False
            return True
        if name == REPEAT and self._repeat_runs:
            self._repeat_runs = False
            return True
        return False

    def on_view_change(self, *, has_tenure: bool) -> None:
        """Double the timeout after leaving a view that failed (PBFT-55); under a tenure, see PBFT-85."""
        patience = self.patience
        is_confirmed = patience.confirms_delay(self.core.committee.primary(self.core.view - 1))
        if is_confirmed or patience.late_leader_count > 1 or not has_tenure:
            patience.lengthen(self.core.view)
        if is_confirmed:
            self.confirmed_timeout_ms = patience.ms

    def on_hand_over(self) -> None:
        """Ignore late votes of a view whose tenure has ended, since that view has not failed (PBFT-83)."""
        self.patience.since = self.core.view

    def on_progress(self) -> None:
        """Adapt the timeout after blocks became final; they count as slow if the timer is not running (PBFT-56)."""
        started_at, timeout = self._view_timing
        # Report the time used and the time allowed; `on_final` then decides whether to halve the timeout.
        self.patience.on_turn(timeout if self._timed_view is None else self.core.now - started_at, timeout)
        self.patience.on_final()
        self.confirmed_timeout_ms = min(self.confirmed_timeout_ms, self.patience.ms)
        # Make `on_lost` ignore earlier views, since their late messages say nothing about the present network.
        self.patience.since = self.core.view

    def on_new_view(self, message: NewView) -> None:
        """Treat a NEW-VIEW that arrives after we gave up waiting for it as proof of a slow network (PBFT-55)."""
        # We have passed the views strictly between these two, and entered none of them since start-up.
        if self._last_entered_view < message.view < self.core.view:
            self.patience.on_lost(message.view, message.sender)

    def on_vote(self, vote: Vote) -> None:
        """Treat a new, late vote of an abandoned view as proof of a live primary and a slow network (PBFT-55).

        A PRE-PREPARE is its primary's vote. Call before recording the vote, or it would look like a retransmission.
        """
        core, view = self.core, vote.view
        if view >= core.view or vote.height <= core.final.number:
            return
        # The slot holds each replica's latest votes at this height. A retransmitted vote is no sign of delay.
        slot = core.slots.get(vote.height)
        earlier_vote = (
            None if slot is None else (slot.prepares if isinstance(vote, Prepare) else slot.commits).get(vote.sender)
        )
        if earlier_vote is None or earlier_vote.view < view:
            self.patience.on_lost(view, core.committee.primary(view))

    def update(self, *, view_needed: bool, batch_needed: bool, restart_view: bool) -> None:
        """Start the needed timers, and stop an unneeded view timer. `restart_view` renews it within the same view."""
        core = self.core
        view_state = (core.view, core.active)
        if core.active:
            self._last_entered_view = core.view
        if not view_needed:
            if self._timed_view is not None:
                core.emit(CancelTimer(VIEW))
                self._timed_view = None
        elif restart_view or self._timed_view != view_state:
            timeout = self.view_timeout_ms * MILLISECOND
            core.emit(SetTimer(VIEW, timeout))
            self._timed_view, self._view_timing = view_state, (core.now, timeout)
        # The batch timer is never restarted, so events cannot postpone it. Nor is it cancelled: its firing only permits
        # a proposal in that one event.
        if batch_needed and not self._batch_runs:
            core.emit(SetTimer(BATCH, max(BATCH_DELAY_MIN_MS, core.parameters.batch_delay_ms) * MILLISECOND))
            self._batch_runs = True
        # Timers fire once. This one is periodic because `fired` clears its flag before the same event's `update`.
        if not self._repeat_runs:
            core.emit(SetTimer(REPEAT, self.repeat_period))
            self._repeat_runs = True
