"""Optional finality for proof of work, by confirmation depth, elapsed time and hash rate.

Depth alone is not enough: a syncing node can be shown a long minority branch within a second and would be bound to it.
NAK-6 therefore also requires half the expected time of that many blocks, by the local clock. A node with one honest
peer learns of the better branch long before that.

A partitioned miner meets both conditions once the difficulty has adjusted. NAK-35 therefore compares the work that the
branch gains per second with that of its final part. The miners of that branch choose its timestamps and may have mined
it in advance, so NAK-36 measures from a final block to the local clock, and reads no timestamp in between.
"""

from bisect import bisect_right
from collections import deque
from fractions import Fraction

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols.nakamoto.medians import MEDIAN_SPAN, median_time_past
from raclette.protocols.nakamoto.parameters import Parameters

# Marks kept in the time that a block must wait (twice so many): finality is late by at most this part of that time.
MARKS = 16
# Blocks over which a pace is measured: by chance it is wrong by a tenth.
PACE_BLOCKS = 128
# Least part of the usual pace at which blocks become final. By chance a branch with half of the power reaches it in one
# of ten partitions. With a limit of a half, each half would soon make its own blocks final: a split for ever.
RECENT_PART = Fraction(3, 4)
# The same since a block's parent. Unlike the recent pace, this one does not recover by chance after it fell short, so
# the limit must be far below the usual pace. With more than half of the power no other branch is heavier.
TOTAL_PART = Fraction(1, 2)
# A step of the chain's time counts at most so many times the ninth decile of the steps: about nine mean intervals.
PAUSE_DECILES = 4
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

    __slots__ = ("_chain", "_is_steady", "_last", "_patience", "_steps", "_time", "_work")

    def __init__(self, parameters: Parameters, chain: ChainView) -> None:
        self._chain = chain
        # Without empty blocks miners wait for transactions, so pauses are part of the usual pace (NAK-39).
        self._is_steady = parameters.mine_empty
        # Depth at which a block is final at any pace (NAK-37).
        self._patience = max(24 * HOUR // (parameters.block_interval_s * SECOND), PACE_BLOCKS)
        # For each of the latest final blocks: the seconds by which it advanced the median time, and its work.
        self._steps: deque[tuple[int, int]] = deque(maxlen=PACE_BLOCKS)
        # The last block counted as final: its number, its median time, and its branch's work (see `allowed`).
        self._last = max(chain.finalized.number - PACE_BLOCKS - 1, 0)
        self._time = 0
        above = map(chain.canonical, range(self._last + 1, chain.head.number + 1))
        self._work = -sum(header.difficulty for header in above if header is not None)

    def allowed(self, final: int, wanted: int, head: Header, work: int, now: int) -> int:
        """Return the highest block number up to `wanted` that may be final, given that `final` is.

        `wanted` is on the branches of both `head` and the chain's head. `work` is that of the branch of `head`, less
        that of the chain's head at the start. `now` is the wall clock in seconds.
        """
        exempt = min(max(final, YOUNG, head.number - self._patience), wanted)  # NAK-37
        while self._last < exempt:
            if not self._advance():
                return final
        if self._last < wanted and self._keeps_recent_pace(head, now):
            while self._last < wanted and self._keeps_total_pace(work, now) and self._advance():
                pass
        return min(self._last, wanted)

    def _keeps_recent_pace(self, head: Header, now: int) -> bool:
        """Return whether the last blocks above the final ones came fast enough (NAK-35)."""
        oldest, gained, lowest = head, 0, max(self._last, head.number - PACE_BLOCKS)
        while oldest.number > lowest:
            parent = self._chain.header(oldest.parent_hash)
            if parent is None:
                break
            oldest, gained = parent, gained + oldest.difficulty
        return gained >= RECENT_PART * self._usual() * (max(now, head.timestamp) - oldest.timestamp)

    def _keeps_total_pace(self, work: int, now: int) -> bool:
        """Return whether all blocks above the final ones came fast enough (NAK-36)."""
        return not self._is_steady or work - self._work >= TOTAL_PART * self._usual() * (now - self._time)

    def _usual(self) -> Fraction:
        """Return the work per second of the latest final blocks, without their pauses (NAK-38)."""
        steps, works = zip(*self._steps, strict=True)
        seconds = sorted(steps)
        longest = PAUSE_DECILES * seconds[9 * len(seconds) // 10] if self._is_steady else seconds[-1]
        usual = bisect_right(seconds, longest)
        return Fraction(sum(works), max(sum(seconds[:usual]) + longest * (len(seconds) - usual), 1))

    def _advance(self) -> bool:
        """Count the next block as final; return False if the chain lacks it."""
        header = self._chain.canonical(self._last + 1)
        if header is None:
            return False
        time = median_time_past(header, self._chain.header)
        # The first medians are of fewer blocks, and advance more slowly.
        if header.number > MEDIAN_SPAN and self._time:
            self._steps.append((time - self._time, header.difficulty))
        self._last, self._time, self._work = header.number, time, self._work + header.difficulty
        return True
