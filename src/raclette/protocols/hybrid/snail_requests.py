"""Tracking of snail block requests per peer, with adaptive retry timeouts (HYB-7)."""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.units import MILLISECOND
from raclette.protocols.hybrid.messages import SnailBlocks

# A question to one peer is not repeated before this, for the answer is on its way. Each repetition doubles the time, up
# to the second figure: a round trip over the slowest links that we know of.
PATIENCE = 1_000 * MILLISECOND
PATIENCE_MAX = 64_000 * MILLISECOND
# Peers remembered as asked.
ASKED_MAX = 1_024
# Most outstanding answers of one peer, one per question: a minute's worth on a stalled link.
OWED_MAX = 64


class Asked(NamedTuple):
    """Request state of one peer. Its branch is known up to block `upto`; `stale` pending answers are duplicates."""

    at: int = -PATIENCE_MAX
    owed: int = 0
    upto: int = 0
    stale: int = 0
    # Questions since the last answer, and for how long (ns) the next one waits.
    tries: int = 0
    patience: int = PATIENCE


class Questions:
    """Outstanding requests to all peers."""

    def __init__(self) -> None:
        self._asked: dict[bytes, Asked] = {}

    def __len__(self) -> int:
        """Return the number of tracked peers."""
        return len(self._asked)

    def may_ask(self, now: int, peer: bytes) -> bool:
        """Return whether the peer has answered or its retry timeout has passed."""
        asked = self._asked.get(peer, Asked())
        return not asked.tries or now - asked.at >= asked.patience

    def ask(self, now: int, peer: bytes, upto: int, *, goes_on: bool) -> None:
        """Record a request for the blocks above `upto`; `goes_on` if it continues the last page."""
        asked = self._asked.pop(peer, Asked())
        self._asked[peer] = Asked(
            now,
            min(asked.owed + 1, OWED_MAX),
            upto,
            asked.owed if goes_on else asked.stale,
            asked.tries + 1,
            min(2 * asked.patience, PATIENCE_MAX) if asked.tries else asked.patience,
        )
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def answered(self, now: int, peer: bytes, answer: SnailBlocks, tip: Header | None) -> Asked | None:
        """Record an answer and return its request's state; None if it is unsolicited or a duplicate page."""
        asked = self._asked.get(peer)
        if asked is None or not asked.owed:
            return None
        asked = asked._replace(owed=asked.owed - 1, stale=max(asked.stale - 1, 0))
        blocks, patience = answer.blocks, asked.patience
        follows = not blocks or tip is None or blocks[0].parent_hash == tip.hash
        if self._asked[peer].stale and not (follows and (not blocks or blocks[-1].number > asked.upto)):
            self._asked[peer] = asked
            return None
        if asked.tries == 1:
            patience = min(max(2 * (now - asked.at), patience // 2, PATIENCE), PATIENCE_MAX)
        self._asked[peer] = asked._replace(tries=0, patience=patience)
        return asked
