"""Measurement of transactions' time to finality, active while the live page has viewers.

`live` passes the node's notices to the `Stopwatch`: a transaction was `Accepted` into the mempool, or there is a
new head or final block. The front page shows the median.
"""

import statistics
from collections import deque
from collections.abc import Callable
from time import monotonic

from raclette.node.host import Accepted, Notice
from raclette.node.view import NodeView

# Most transactions tracked at a time: each costs a lookup per block.
WATCHED_MAX = 20
# Seconds after which a transaction may be dropped from tracking, as it may never be included.
EXPIRY_S = 600.0
# Number of recent measurements kept.
SAMPLES_KEPT = 50


class Stopwatch:
    """Timer from this node's acceptance of sampled transactions to their finality."""

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._accepted_at: dict[bytes, float] = {}
        self._durations_s: deque[float] = deque(maxlen=SAMPLES_KEPT)

    @property
    def seconds(self) -> float | None:
        """The median time to finality; None without measurements."""
        return statistics.median(self._durations_s) if self._durations_s else None

    def on_notice(self, notice: Notice, view: NodeView) -> None:
        """Start timing an accepted transaction; on other notices, record those that are now final."""
        now = self._clock()
        if isinstance(notice, Accepted):
            if len(self._accepted_at) >= WATCHED_MAX:
                self._accepted_at = {
                    digest: began for digest, began in self._accepted_at.items() if now - began < EXPIRY_S
                }
            if len(self._accepted_at) < WATCHED_MAX:
                self._accepted_at[notice.transaction.hash] = now
            return
        final_height = view.finalized.number
        for digest, began in list(self._accepted_at.items()):
            location = view.locate(digest)
            if location is not None and location.header.number <= final_height:
                self._durations_s.append(now - began)
                del self._accepted_at[digest]
