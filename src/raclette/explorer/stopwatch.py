"""Measurement of transactions' time to finality, active while the live page has viewers."""

import statistics
from collections import deque
from collections.abc import Callable
from time import monotonic

from raclette.node.host import Accepted, Notice
from raclette.node.view import NodeView

# Most transactions tracked at a time: each costs a lookup per block.
WATCHED_MAX = 20
# Seconds after which a transaction may be dropped from tracking, as it may never be included.
PATIENCE_S = 600.0
# Number of recent measurements kept.
KEPT = 50


class Stopwatch:
    """Timer from this node's acceptance of sampled transactions to their finality."""

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._began: dict[bytes, float] = {}
        self._took: deque[float] = deque(maxlen=KEPT)

    @property
    def seconds(self) -> float | None:
        """The median time to finality; None without measurements."""
        return statistics.median(self._took) if self._took else None

    def hear(self, notice: Notice, view: NodeView) -> None:
        """Start timing an accepted transaction; on other notices, record those that are now final."""
        now = self._clock()
        if isinstance(notice, Accepted):
            if len(self._began) >= WATCHED_MAX:
                self._began = {digest: began for digest, began in self._began.items() if now - began < PATIENCE_S}
            if len(self._began) < WATCHED_MAX:
                self._began[notice.transaction.hash] = now
            return
        final = view.finalized.number
        for digest, began in list(self._began.items()):
            found = view.locate(digest)
            if found is not None and found.header.number <= final:
                self._took.append(now - began)
                del self._began[digest]
