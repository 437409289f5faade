"""Tracking of snail block requests per peer, with adaptive retry timeouts (HYB-7).

Snail blocks form the hybrid protocol's proof-of-work chain (spec/hybrid.md). A node syncs them in pages, and each
request (*question*) admits one answer. Answers carry no request id, so duplicates that retries cause are recognised by
counting and by their blocks. Times are in nanoseconds.
"""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.units import MILLISECOND
from raclette.protocols.hybrid.messages import SnailBlocks

# Least and greatest retry timeout. Each retry doubles it, up to a round trip over the slowest links that we know of.
PATIENCE = 1_000 * MILLISECOND
PATIENCE_MAX = 64_000 * MILLISECOND
# Most peers tracked; the least recently asked one is forgotten first.
ASKED_MAX = 1_024
# Most outstanding answers that are counted for one peer.
OWED_MAX = 64


class Asked(NamedTuple):
    """Request state of one peer."""

    at: int = -PATIENCE_MAX  # when the last request was sent; the default means long ago
    owed: int = 0  # outstanding answers
    upto: int = 0  # the last request was for blocks above this height
    stale: int = 0  # how many of the outstanding answers are to requests for earlier pages
    tries: int = 0  # requests since the last accepted answer
    patience: int = PATIENCE  # the retry timeout


class Questions:
    """Outstanding requests to all peers."""

    def __init__(self) -> None:
        self._asked: dict[bytes, Asked] = {}

    def __len__(self) -> int:
        """Return the number of tracked peers."""
        return len(self._asked)

    def may_ask(self, now: int, peer: bytes) -> bool:
        """Return whether the peer has answered or its retry timeout has passed."""
        state = self._asked.get(peer, Asked())
        return not state.tries or now - state.at >= state.patience

    def ask(self, now: int, peer: bytes, upto: int, *, goes_on: bool) -> None:
        """Record a request for the blocks above `upto`; `goes_on` if it continues the last page."""
        state = self._asked.pop(peer, Asked())
        self._asked[peer] = Asked(
            at=now,
            owed=min(state.owed + 1, OWED_MAX),
            upto=upto,
            stale=state.owed if goes_on else state.stale,
            tries=state.tries + 1,
            patience=min(2 * state.patience, PATIENCE_MAX) if state.tries else state.patience,
        )
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def answered(self, now: int, peer: bytes, answer: SnailBlocks, tip: Header | None) -> Asked | None:
        """Record an answer and return its request's state; None if it is unsolicited or a duplicate page.

        `tip` is the last block of the branch that is being buffered from this peer, if any.
        """
        state = self._asked.get(peer)
        if state is None or not state.owed:
            return None
        state = state._replace(owed=state.owed - 1, stale=max(state.stale - 1, 0))
        blocks, timeout = answer.blocks, state.patience
        follows = not blocks or tip is None or blocks[0].parent_hash == tip.hash
        # While answers for earlier pages are outstanding, this may be one of them. Accept it only if it is empty, or if
        # it continues `tip` and reaches above the height that we asked from.
        if self._asked[peer].stale and not (follows and (not blocks or blocks[-1].number > state.upto)):
            self._asked[peer] = state
            return None
        if state.tries == 1:
            # Only a request without retries gives an unambiguous round-trip time. The timeout becomes twice that time,
            # but falls by at most half.
            timeout = min(max(2 * (now - state.at), timeout // 2, PATIENCE), PATIENCE_MAX)
        self._asked[peer] = state._replace(tries=0, patience=timeout)
        return state
