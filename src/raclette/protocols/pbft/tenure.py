"""The *tenure* of a PBFT primary: the time after which its view ends although blocks become final.

The view timer measures progress, so a faulty primary that orders some transactions could omit others, or hold back the
chain's time, for ever. No measure of a transaction's wait would help, since the primary can evict it from the mempools.
So primaries take turns, as under Aardvark (Clement et al., NSDI 2009). Such a change of view is *routine*: it is not a
failure, and doubles no timeout. Times are in ns. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Mapping
from itertools import count
from typing import Any

from raclette.primitives.units import MILLISECOND
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.timers import Timers

# A tenure lasts at least this many view timeouts. That leaves a slow network time for blocks between view changes, and
# spans the STATUS that even an idle replica sends every two timeouts.
TIMEOUTS_MIN = 4
# The primary sends each replica a NEW-VIEW, whose size grows with the square of their number. Above this many replicas,
# the tenure grows likewise.
REPLICAS_UNSCALED = 16


def declared_tenure_ms(parameters: Mapping[str, Any], replicas: int) -> int | None:
    """Return how long a primary leads on a timely network; None if until it fails (`Declaration.tenure_ms`)."""
    if not parameters["tenure_ms"]:
        return None
    return max(_scaled_ms(parameters["tenure_ms"], replicas), TIMEOUTS_MIN * int(parameters["view_timeout_ms"]))


def _scaled_ms(tenure_ms: int, replicas: int) -> int:
    """Return the tenure that the parameter `tenure_ms` gives among so many replicas."""
    return tenure_ms * max(replicas, REPLICAS_UNSCALED) ** 2 // REPLICAS_UNSCALED**2


class Tenure:
    """Clock of the current view's tenure, and chooser of the view that follows it."""

    def __init__(self, core: Core, timers: Timers) -> None:
        self.core = core
        self._timers = timers
        self._configured_ms = _scaled_ms(core.parameters.tenure_ms, len(core.committee.ids))
        # A committee that tolerates no fault has no faulty primary to replace.
        self.is_limited = bool(self._configured_ms and core.committee.faults and core.me is not None)
        # When this replica entered its view, or started in it; None during a view change.
        self._began_at: int | None = None
        self._last_final_at: int | None = None
        self._has_final_block = False  # whether a block became final in this view
        # Replica number -> when it last showed that it keeps up with the chain.
        self._kept_up_at: dict[int, int] = {}

    @property
    def _timeout(self) -> int:
        return self._timers.view_timeout_ms * MILLISECOND

    @property
    def _length(self) -> int:
        return max(self._configured_ms, TIMEOUTS_MIN * self._timers.confirmed_timeout_ms) * MILLISECOND

    def update(self) -> None:
        """Note whether the current event has begun or ended a view, or finalised a block. Call at its end."""
        core = self.core
        if not self.is_limited:
            return
        if not core.active:
            self._began_at = None
        elif core.entered_view or self._began_at is None:
            self._began_at, self._has_final_block = core.now, False
        if core.progressed:
            self._last_final_at, self._has_final_block = core.now, True

    def note_height(self, replica: int, height: int) -> None:
        """Record the height of a replica's vote, or the final height in its STATUS (PBFT-82)."""
        core = self.core
        if self.is_limited and height >= core.final.number - core.parameters.pipeline:
            self._kept_up_at[replica] = core.now

    def is_over(self) -> bool:
        """Return whether the view has lasted for its tenure (PBFT-80)."""
        return self._has_lasted(self._length)

    def is_nearly_over(self) -> bool:
        """Return whether the view has a final block, and at most one view timeout of the tenure is left (PBFT-81).

        Only a final block undoes a doubling, so a liar must not be able to end a view that has had none.
        """
        has_final_block = self._has_final_block or self.core.progressed
        return has_final_block and self._has_lasted(self._length - self._timeout)

    def _has_lasted(self, duration: int) -> bool:
        core = self.core
        # If this event has entered or left a view, `_began_at` still belongs to the previous one.
        if self._began_at is None or core.entered_view or not core.active:
            return False
        return core.now - self._began_at >= duration

    def has_recent_final(self) -> bool:
        """Return whether a block became final so recently that other replicas can hardly have timed out (PBFT-83)."""
        return self._last_final_at is not None and self.core.now - self._last_final_at < self._timeout // 2

    def next_view(self) -> int:
        """Return the first later view whose primary has kept up within the last tenure (PBFT-82)."""
        core, committee = self.core, self.core.committee
        since = core.now - max(self._length, TIMEOUTS_MIN * self._timeout)
        kept_up = {replica for replica, at in self._kept_up_at.items() if at >= since}
        kept_up |= set() if core.me is None else {core.me}
        if committee.weigh(kept_up) < committee.quorum:  # this replica has heard too little to judge the others
            return core.view + 1
        return next(view for view in count(core.view + 1) if committee.primary(view) in kept_up)
