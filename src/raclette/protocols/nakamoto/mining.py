"""Construction and renewal of the candidate blocks that a miner seals.

To *seal* a block is to find its proof-of-work nonce. The node does the search; this module chooses the *candidate*, the
block to seal. It is replaced at once on a new head, at most every `refresh_ms` for new transactions, and every
`time_refresh_ms` for a new timestamp. Every hash has the same chance, so a replacement loses no work.

The consensus engine calls these methods, and the node carries out the effects that they return. A miner is:

- Stopped: at first and after `stop`, until the engine calls `start`.
- Searching (`active`): `Seal` has started the search, whose result comes to `found`. The timer `REFRESH` renews it.
- Delayed (`waits`): the first candidate on this head waits for the timer `MINE`.
- Idle (`is_idle`): there are no transactions, and the parameter `mine_empty` is off. `on_pending` wakes it.

Both timers make the engine call `start`. In a *tie* between branches of equal work, even an empty block is mined, since
only a further block makes the nodes agree. `now` and durations are in ns, and block timestamps in seconds. NAK-n are
rules of spec/nakamoto.md.
"""

from raclette.chain.block import Block
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.engine.contract import Draft, EngineSetup, time_of_day
from raclette.engine.effects import CancelTimer, Effect, Seal, SetTimer, StopSealing
from raclette.primitives.hashing import sha256
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.nakamoto.difficulty import DifficultyRule
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.seal import target_of

MINE = "nakamoto/mine"
REFRESH = "nakamoto/refresh"
# Candidates that are remembered: the search may report a nonce for one that has just been replaced.
CANDIDATES_MAX = 4
# The longest delay on a new head for the wall clock to catch up with the next timestamp. It covers quick blocks and
# small skew. A chain that wrong clocks have put further ahead is thus slowed, but not halted. Ties use this delay too.
REST_MAX = 2 * SECOND
# The longest delay before breaking a tie is `REST_MAX`, doubled for each empty block at the tip, up to this many times.
DOUBLINGS_MAX = 5
# Effects that stop the search and its renewal; they are immutable, hence shared.
STOP: tuple[Effect, ...] = (StopSealing(), CancelTimer(REFRESH))
# Bytes of the node's id in the extra data: miners that share a beneficiary still search different headers.
TAG_BYTES = 8


class Mining:
    """One node's candidates."""

    def __init__(self, setup: EngineSetup, parameters: Parameters, rule: DifficultyRule) -> None:
        self._chain = setup.chain
        self._beneficiary = setup.beneficiary  # the account that gets the rewards
        self.tag = setup.signer.public_key[:TAG_BYTES]  # the extra data of our headers
        self._parameters = parameters
        self._rule = rule
        self._refresh_ns = parameters.refresh_ms * MILLISECOND
        self._time_refresh_ns = parameters.time_refresh_ms * MILLISECOND
        self._candidates: list[Block] = []  # oldest first, all on `_head`
        self._refresh_timer = SetTimer(REFRESH, self._time_refresh_ns)
        self._head: bytes | None = None  # hash of the head last passed to `start`; None while stopped
        # When the latest candidate was built, and the time for which `REFRESH` was last set (None: cancelled or never).
        self._built_at = 0
        self._refresh_at: int | None = None
        # `waits`: the first candidate on this head is delayed until the timer `MINE`, because its timestamp would be
        # too far ahead (NAK-24) or because of a tie (NAK-53). `_waits_in_tie` marks the second case.
        self.waits = self._waits_in_tie = False

    @property
    def active(self) -> bool:
        """Whether a nonce search is running."""
        return bool(self._candidates)

    @property
    def is_idle(self) -> bool:
        """Whether this miner needs transactions and is neither searching nor delayed (NAK-26); it may be stopped."""
        return not (self._parameters.mine_empty or self.active or self.waits)

    def start(self, now: int, head: Header, rival: bytes | None = None) -> list[Effect]:
        """Build a candidate on `head`, unless it is too early or would be empty without `mine_empty`.

        `rival` is the hash of the tip of another branch with equal work. The effects either stop the miner, delay it
        until the timer `MINE`, or start the search.
        """
        if head.hash != self._head:
            self._candidates.clear()
            self._head = head.hash
            self.waits = False
        # Only a search that has not begun is delayed, and any further call for the same head ends the delay.
        may_delay = not (self.waits or self._candidates)
        self.waits = self._waits_in_tie = False
        if not self._parameters.mine_empty and not self._chain.has_pending(head):  # NAK-26
            if rival is None:
                self._candidates.clear()
                self._refresh_at = None
                return list(STOP)
            # Break the tie with an empty block.
            delay = self._tie_delay(head, rival) if may_delay else 0
            if delay:
                self.waits = self._waits_in_tie = True
                return [StopSealing(), SetTimer(MINE, delay)]
        wall_ns = time_of_day(self._chain, now)
        # A timestamp must exceed the median of the last 11 blocks' timestamps, even if that is ahead of the wall clock.
        timestamp = max(wall_ns // SECOND, median_time_past(head, self._chain.header) + 1)  # NAK-24
        # The time until the timestamp is no more than `future_limit_s` ahead of the wall clock.
        too_early_ns = (timestamp - self._parameters.future_limit_s) * SECOND - wall_ns
        # The wait only slows the timestamps' drift. It may end early: peers always accept the median plus one.
        if too_early_ns > 0 and may_delay:
            self.waits = True
            return [StopSealing(), SetTimer(MINE, min(too_early_ns, REST_MAX))]
        difficulty = self._rule.after(head, self._chain.header)  # `chain.header` looks up ancestors by hash
        header = self._add_candidate(head, Draft(timestamp, self._beneficiary, difficulty, self.tag))
        self._built_at, self._refresh_at = now, now + self._time_refresh_ns
        return [Seal(header, target_of(difficulty)), self._refresh_timer]

    def _add_candidate(self, head: Header, draft: Draft) -> Header:
        """Build and remember a block; return the header to seal."""
        block = self._chain.build(head, draft)  # adds transactions to the header fields in `draft`
        self._candidates.append(block)
        if len(self._candidates) > CANDIDATES_MAX:
            del self._candidates[0]
        return block.header

    def _tie_delay(self, head: Header, rival: bytes) -> int:
        """Return the delay (ns) before mining an empty block to break a tie with `rival` (NAK-53).

        After failed attempts it grows and differs per miner; otherwise many miners could tie indefinitely.
        """
        # Each empty block at the tip counts as a failed attempt to break the tie.
        empty_blocks = 0
        header = head
        while empty_blocks < DOUBLINGS_MAX and header.number and header.transactions_root == EMPTY_ROOT:
            parent = self._chain.header(header.parent_hash)
            if parent is None:
                break
            empty_blocks += 1
            header = parent
        if not empty_blocks:
            # On the first attempt, the miners of the branch with the lower hash go first.
            return REST_MAX if rival < head.hash else 0
        random_u64 = int.from_bytes(sha256(self.tag + head.hash)[:8])
        longest_delay = REST_MAX << empty_blocks
        return longest_delay * random_u64 // 2**64

    def on_pending(self, now: int) -> list[Effect]:
        """Renew the candidate for new transactions once it is `refresh_ms` old (NAK-26)."""
        waits_for_clock = self.waits and not self._waits_in_tie  # transactions end only the delay of a tie
        if self._head is None or waits_for_clock:
            return []
        self.waits = self._waits_in_tie = False
        due = max(self._built_at + self._refresh_ns, now) if self._candidates else now
        if self._refresh_at is not None and self._refresh_at <= due:  # the timer fires soon enough already
            return []
        self._refresh_at = due
        return [SetTimer(REFRESH, due - now)]

    def stop(self) -> tuple[Effect, ...]:
        """Stop mining on the old head (NAK-25)."""
        self._candidates.clear()
        self._head = self._refresh_at = None
        self.waits = self._waits_in_tie = False
        return STOP

    def found(self, sealed: Header) -> Block | None:
        """Return the block that `sealed` completes; None if it matches no current candidate."""
        for candidate in self._candidates:
            # The prehash omits the nonce, so it is the same before and after sealing.
            if candidate.header.prehash == sealed.prehash:
                return Block(sealed, candidate.transactions)
        return None
