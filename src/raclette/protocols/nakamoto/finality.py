"""Optional finality for proof of work, by confirmation depth, elapsed time and hash rate.

Depth alone is not enough: a syncing node can be shown a long minority branch within a second and would be bound to it.
NAK-6 therefore also requires half the expected time of that many blocks, by the local clock. A node with one honest
peer learns of the better branch long before that.

A partitioned miner meets both conditions once the difficulty has adjusted. NAK-35 therefore compares the work that the
branch gains per second with that of its final part.
"""

from collections import deque
from collections.abc import Iterable

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols.nakamoto.parameters import Parameters

# Marks kept in the time that a block must wait (twice so many): finality is late by at most this part of that time.
MARKS = 16
# Blocks over which a pace is measured: by chance it is wrong by a tenth.
PACE_BLOCKS = 128
# Least part of the usual pace at which blocks become final. By chance a branch with half of the power reaches it in one
# of ten partitions. With a limit of a half, each half would soon make its own blocks final: a split for ever.
PACE_PARTS = 3, 4
# Final blocks before there is a pace to keep: fewer may by chance have come twice as fast as usual.
YOUNG = 64


class Settling:
    """Age of each part of the head's branch. A mark (number, time) means: blocks up to number, since time."""

    __slots__ = ("_marks", "_wait")

    def __init__(self, parameters: Parameters) -> None:
        self._wait = parameters.finality_depth * parameters.block_interval_s * SECOND // 2
        self._marks: deque[tuple[int, int]] = deque()

    def adopted(self, now: int, number: int, kept: int) -> None:
        """Record that block `number` became the head at `now` (ns), keeping the old branch up to `kept`."""
        marks = self._marks
        since = None
        while marks and marks[-1][0] > kept:
            since = marks.pop()[1]
        if since is not None and (not marks or marks[-1][0] < kept):
            marks.append((kept, since))
        if len(marks) > 1 and now - marks[-2][1] < self._wait // MARKS:
            marks.pop()  # three at once: the latest stands for it
        marks.append((number, now))

    def settled(self, now: int) -> int:
        """Return the highest block number that has been on the branch long enough; -1 if none."""
        marks = self._marks
        while len(marks) > 1 and marks[1][1] <= now - self._wait:
            marks.popleft()
        return marks[0][0] if marks and marks[0][1] <= now - self._wait else -1


class Pace:
    """Check that a branch gains work about as fast as its final part did; if not, miners may be on another one."""

    __slots__ = ("_chain", "_past", "_patience", "_upto")

    def __init__(self, parameters: Parameters, chain: ChainView) -> None:
        self._chain = chain
        # Blocks on top of the last final one after which the present pace is the usual one: those of a day.
        self._patience = max(24 * HOUR // (parameters.block_interval_s * SECOND), PACE_BLOCKS)
        # Time and difficulty of the blocks that show the usual pace, up to that number: the latest final ones.
        self._past: deque[tuple[int, int]] = deque(maxlen=PACE_BLOCKS + 1)
        self._upto = -1

    def is_kept(self, final: int, head: Header) -> bool:
        """Return whether the branch of `head` is fast enough to finalise blocks above `final` (NAK-35)."""
        if final < YOUNG:
            return True
        recent = [head]
        while recent[-1].number > max(final, head.number - PACE_BLOCKS):
            parent = self._chain.header(recent[-1].parent_hash)
            if parent is None:
                break
            recent.append(parent)
        if head.number - final >= self._patience:
            self._upto = final
            self._past.clear()
            self._remember(reversed(recent))
        elif final > self._upto:
            numbers = range(max(self._upto + 1, final - PACE_BLOCKS), final + 1)
            self._remember(header for number in numbers if (header := self._chain.canonical(number)) is not None)
        if len(self._past) < YOUNG:
            return True
        (began, before), (ended, _) = self._past[0], self._past[-1]
        usual = sum(difficulty for _, difficulty in self._past) - before
        gained = sum(header.difficulty for header in recent[:-1])
        part, whole = PACE_PARTS
        return whole * gained * (ended - began) >= part * usual * (head.timestamp - recent[-1].timestamp)

    def _remember(self, headers: Iterable[Header]) -> None:
        for header in headers:
            self._past.append((header.timestamp, header.difficulty))
            self._upto = header.number
