"""Each peer's recent share of the node's CPU time, for operators.

A busy network's honest leader takes much time too, and an honest validator may carry a liar's load. So the time of a
frame is *explained* if the frame has brought news, has made this node vote, was sent on behalf of another validator, or
is of a kind that rations limit. Only unexplained time shows a flood.
"""

from collections.abc import Mapping
from typing import NamedTuple

# The time constant of the moving averages.
AVERAGE_SECONDS = 10.0


class Load(NamedTuple):
    """A peer's CPU time in all, and the unexplained part: as seconds, or as fractions of one core."""

    total: float = 0.0
    unexplained: float = 0.0


class PeerLoads:
    """Moving averages of the linked peers' loads."""

    def __init__(self) -> None:
        self.shares: dict[bytes, Load] = {}
        self._seconds: Mapping[bytes, Load] = {}

    def sample(self, elapsed_s: float, seconds: Mapping[bytes, Load]) -> None:
        """Update `shares` from each peer's seconds since it has connected, `elapsed_s` after the last sample."""
        span_s, shares = max(elapsed_s, AVERAGE_SECONDS), {}
        for peer, used in seconds.items():
            columns = zip(used, self._seconds.get(peer, Load()), self.shares.get(peer, Load()), strict=True)
            # A reconnection restarts the count, which would make the difference negative.
            averages = (share + (max(0.0, now - before) - share * elapsed_s) / span_s for now, before, share in columns)
            shares[peer] = Load(*averages)
        self.shares, self._seconds = shares, seconds
