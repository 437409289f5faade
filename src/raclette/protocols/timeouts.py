"""Adaptive timeouts for a leader's turn (view, iteration or round).

A turn fails if its timeout is too short or its leader is down. The timeout grows until blocks become final, and
normally shrinks only if they would also have become final within the shorter one. Two rules hold for every protocol
that uses it. The f replicas that may be faulty cannot by themselves make the network look slow. And if turns keep
failing, the timeout eventually grows even without evidence of a slow network.

The *cap* is the configured maximum of the timeout. The *ceiling* is the maximum in force: it starts at the cap and
rises on a slow network. A leader *loses* a turn that fails although the leader is alive, which is evidence of delay.
Leaders are replica numbers, and count towards f+1 with their voting weight.

`Patience` runs no timer. The protocol reads `ms` when it starts one, and reports back:

- A failed turn: `lengthen` doubles the timeout. A protocol may first require `confirms_delay` (the kit does).
- A lost turn: `on_lost` may raise the ceiling. Call it before `lengthen`, which can move `since` past that turn.
- Progress: `on_turn` for each measured turn, then `on_final`, which judges them as *fast* or *slow* (`USED_MAX`).
"""

from raclette.protocols.committee import Committee

# No timeout grows beyond four minutes, unless its cap is higher. That is enough for every protocol if each message
# takes 20 s. The price is that after an outage, replicas may wait this long for a leader that is still down.
LONGEST_MS = 240_000
# Most doublings that are applied. It only bounds the shift: the result is far above any cap.
DOUBLINGS_MAX = 32
# The timeout is halved if turns took at most this percentage of it. Such turns take at most three quarters of the
# halved timeout, which leaves a margin.
USED_MAX = 37
# After this many slow final blocks in a row the timeout is halved anyway. Otherwise, once an outage has lengthened the
# timeout, a Byzantine leader could keep it long by always proposing late.
SLOW_MAX = 16
# After STALLED_MAX * (f+1) turns at the ceiling without a final block, the ceiling doubles without evidence: a slow
# network may prevent the very messages whose lateness would show it.
STALLED_MAX = 16


class Patience:
    """Timeout in milliseconds that doubles when turns fail and halves when blocks become final.

    The ceiling doubles once f+1 leaders have lost a turn at the ceiling. One of them is honest, so f faulty replicas
    alone cannot supply that evidence. Callers must not report an honest leader's turn that a faulty replica can spoil.
    """

    def __init__(self, committee: Committee, base_ms: int, cap_ms: int) -> None:
        self.doublings = 0
        # `on_lost` ignores turns before this one, which had a shorter timeout. PBFT also advances it on progress.
        self.since = 0
        # Neither `ms` nor the cap ever exceeds the ceiling.
        self.ceiling_ms = self._cap_ms = cap_ms
        self._base_ms = base_ms
        self._committee = committee
        # Evidence for a higher ceiling (`on_lost`): leaders that have lost a turn whose timeout was at the ceiling.
        self._lost_at_ceiling: set[int] = set()
        # Evidence for a longer timeout (`confirms_delay`): leaders that have lost any turn since the last fast block.
        self._late_leaders: set[int] = set()
        # Turns that failed at the ceiling since the last final block.
        self._failures_at_ceiling = 0
        # `_used_percent` is the highest percentage of its timeout that a turn took since the last final block.
        # `_slow_blocks` counts the consecutive final blocks for which that was above USED_MAX.
        self._slow_blocks = self._used_percent = 0

    @property
    def ms(self) -> int:
        """The timeout of the next turn in milliseconds."""
        return self.after(0)

    @property
    def late_leader_count(self) -> int:
        """The number of leaders that `confirms_delay` has recorded since the last fast block."""
        return len(self._late_leaders)

    def after(self, more: int) -> int:
        """Return the timeout in milliseconds after `more` further doublings."""
        return min(self.ceiling_ms, self._base_ms << min(self.doublings + more, DOUBLINGS_MAX))

    def lengthen(self, turn: int) -> None:
        """Double the timeout from `turn` on. At the ceiling, count the failed turn towards `STALLED_MAX` instead.

        `doublings` does not grow at the ceiling, so a long outage leaves no surplus doublings to undo afterwards.
        """
        if self.ms == self.ceiling_ms:
            self._failures_at_ceiling += 1
            if self._failures_at_ceiling >= STALLED_MAX * (self._committee.faults + 1):
                self._raise_ceiling()
        if self.ms < self.ceiling_ms:  # also if the ceiling has just risen
            self.doublings += 1
            self.since = turn

    def on_lost(self, turn: int, leader: int) -> None:
        """Record that `turn` failed although its leader is alive. Only turns at the ceiling count."""
        if turn < self.since or self.ms < self.ceiling_ms:
            return
        self._lost_at_ceiling.add(leader)
        # `weigh` sums the leaders' voting weights, and `faults` is f.
        if self._committee.weigh(self._lost_at_ceiling) > self._committee.faults:
            self._raise_ceiling()

    def confirms_delay(self, leader: int) -> bool:
        """Record that `leader` lost a turn; return whether f+1 leaders have lost one since the last fast block."""
        self._late_leaders.add(leader)
        return self._committee.weigh(self._late_leaders) > self._committee.faults

    def _raise_ceiling(self) -> None:
        self._lost_at_ceiling.clear()
        self._failures_at_ceiling = 0
        # The `max` keeps a cap above LONGEST_MS from being lowered.
        self.ceiling_ms = max(self.ceiling_ms, min(2 * self.ceiling_ms, LONGEST_MS))

    def on_turn(self, took: int, allowed: int) -> None:
        """Record that a leader used `took` of the positive `allowed` time (any unit)."""
        self._used_percent = max(self._used_percent, 100 * took // allowed)

    def on_final(self) -> None:
        """Undo one doubling if recent turns were short enough; restore the configured cap once back below it.

        Without an `on_turn` since the last call the block counts as fast, so report an expired timer as fully used.
        """
        self._slow_blocks = self._slow_blocks + 1 if self._used_percent > USED_MAX else 0
        self._used_percent = self._failures_at_ceiling = 0
        if not self._slow_blocks:
            self._late_leaders.clear()
        # This holds after a fast block (`_slow_blocks` is 0), and after every SLOW_MAX slow ones.
        if self._slow_blocks % SLOW_MAX == 0:
            self.doublings = max(0, self.doublings - 1)
            self._lost_at_ceiling.clear()
        if self._base_ms << self.doublings <= self._cap_ms:
            self.ceiling_ms = self._cap_ms


__all__ = ["LONGEST_MS", "SLOW_MAX", "STALLED_MAX", "USED_MAX", "Patience"]
