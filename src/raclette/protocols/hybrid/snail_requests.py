"""Tracking of snail block requests per peer, with adaptive retry timeouts (HYB-7).

Snail blocks form the hybrid protocol's proof-of-work chain (spec/hybrid.md). A node fetches them in *pages*: it asks
a peer for the blocks above a height, and gets a batch, lowest first. The caller sends the messages. It reports each
request to `SyncRequests.ask`, and each answer to `answered`, which says whether to process it.

Answers carry no request id, so duplicates are recognised by counting, and by their blocks. For example:

1. We request page 1, time out and request it again. The peer owes two answers.
2. Page 1 arrives, and we request page 2. Again two answers are owed, of which one is *stale*: it is for page 1.
3. Page 1 arrives again. It is dropped, since a stale answer was expected and its blocks bring no progress.

Times are in nanoseconds.
"""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.units import MILLISECOND
from raclette.protocols.hybrid.messages import SnailBlocks

# Bounds of the retry timeout, `RequestState.patience`. The upper one allows a round trip over the slowest known links.
TIMEOUT_MIN = 1_000 * MILLISECOND
PATIENCE_MAX = 64_000 * MILLISECOND
# Most peers tracked; the least recently asked one is forgotten first.
ASKED_MAX = 1_024
# Most outstanding answers that are counted for one peer.
OWED_MAX = 64


class RequestState(NamedTuple):
    """Request state of one peer."""

    at: int = -PATIENCE_MAX  # when the last request was sent; the default means long ago
    owed: int = 0  # requests sent minus answers received, including dropped duplicates
    upto: int = 0  # the last request was for blocks above this height
    stale: int = 0  # how many of the outstanding answers are to requests for earlier pages
    tries: int = 0  # requests since the last accepted answer; 0 allows a new one at once, even if answers are owed
    patience: int = TIMEOUT_MIN  # the retry timeout; a retry doubles it, and a measured round trip adjusts it


class SyncRequests:
    """Outstanding requests to all peers."""

    def __init__(self) -> None:
        self._by_peer: dict[bytes, RequestState] = {}

    def __len__(self) -> int:
        """Return the number of tracked peers."""
        return len(self._by_peer)

    def may_ask(self, now: int, peer: bytes) -> bool:
        """Return whether the peer has answered or its retry timeout has passed."""
        state = self._by_peer.get(peer, RequestState())
        return not state.tries or now - state.at >= state.patience

    def ask(self, now: int, peer: bytes, upto: int, *, is_next_page: bool) -> None:
        """Record a request for the blocks above `upto`; `is_next_page` if it continues the last page."""
        state = self._by_peer.pop(peer, RequestState())  # reinserted last, as the most recently asked
        is_retry = state.tries > 0
        self._by_peer[peer] = RequestState(
            at=now,
            owed=min(state.owed + 1, OWED_MAX),
            upto=upto,
            # On moving to the next page, all answers that are still outstanding become stale.
            stale=state.owed if is_next_page else state.stale,
            tries=state.tries + 1,
            patience=min(2 * state.patience, PATIENCE_MAX) if is_retry else state.patience,
        )
        if len(self._by_peer) > ASKED_MAX:
            del self._by_peer[next(iter(self._by_peer))]

    def answered(self, now: int, peer: bytes, answer: SnailBlocks, tip: Header | None) -> RequestState | None:
        """Record an answer and return None if the caller must drop it, as unsolicited or a duplicate.

        Otherwise return the peer's state, with `tries` and `patience` as they were at the last request. Its `upto` lets
        the caller tell whether the page made progress.

        `tip` is the last block of this peer's earlier pages while the caller holds them back, until their branch proves
        heavier than its own. Otherwise it is None, and the page may begin anywhere.
        """
        state = self._by_peer.get(peer)
        if state is None or not state.owed:
            return None
        may_be_duplicate = state.stale > 0
        state = state._replace(owed=state.owed - 1, stale=max(state.stale - 1, 0))
        blocks = answer.blocks
        # The stale answer may have been lost, so only the blocks can show a duplicate. An empty page is accepted.
        if may_be_duplicate and blocks:
            continues_tip = tip is None or blocks[0].parent_hash == tip.hash
            makes_progress = continues_tip and blocks[-1].number > state.upto
            if not makes_progress:
                self._by_peer[peer] = state
                return None
        timeout = state.patience
        if state.tries == 1:
            # Only a request without retries gives an unambiguous round-trip time. The timeout becomes twice that time,
            # but falls by at most half.
            timeout = min(max(2 * (now - state.at), timeout // 2, TIMEOUT_MIN), PATIENCE_MAX)
        self._by_peer[peer] = state._replace(tries=0, patience=timeout)
        return state
