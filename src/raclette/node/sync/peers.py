"""Block synchronisation's state for each peer: its claimed head, open requests, batch sizes and back-off.

A *claim* is the head that a peer announces in its status message. The *main download* follows the headers of one peer
that claims a better head than ours. A claim that the peer fails to back with blocks is *doubted*: ignored for a while.
There are two back-offs: `rest_until` applies to all new work, and `follow_from` only to main downloads.
The *engine* is the consensus protocol, which accepts or declines the blocks. Times are in nanoseconds.
"""

from typing import TypeAlias

from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import BODIES_PER_REQUEST_MAX, HEADERS_PER_REQUEST_MAX

# First guess of how many bodies fit into an answer.
BATCH_FIRST = 8
# The initial and the smallest batch of headers. Verifying one header's certificate takes about half a millisecond.
HEADERS_FIRST = 128
HEADERS_MIN = 16
# After more than this many failures in a row, a peer counts as *silent* instead of slow, and loses its longer deadline.
STALLS_PATIENT = 2

# What a status claims: head hash, height, weight, final height.
Claim: TypeAlias = tuple[bytes, int, int, int]


def _back_off(failures: int, limits: SyncLimits) -> int:
    return min(limits.backoff_first << min(failures, 20), limits.backoff_max)


class SyncPeer:
    """A sync peer. `height`, `head_hash`, `weight` and `final` (a height) are unverified claims."""

    __slots__ = (
        "batch",
        "doubted",
        "doubted_until",
        "failures",
        "final",
        "first",
        "follow_from",
        "fruitless",
        "head_hash",
        "headers",
        "height",
        "held_until",
        "is_refuted",
        "owed",
        "patience",
        "paused_until",
        "requests",
        "rest_until",
        "said",
        "shown_for",
        "slow_until",
        "weight",
    )

    def __init__(self, owed: int = 0) -> None:
        self.head_hash = b""
        self.height = 0
        self.weight = 0
        self.final = 0
        # The peer has pruned the blocks below this number.
        self.first = 0
        # The claim of its last status, and the number of main downloads that have not fulfilled it.
        self.said: Claim | None = None
        self.fruitless = 0
        # No main download uses this peer before `follow_from`. A changed claim shortens that wait, but only to
        # `paused_until`, the part that `pause` has imposed.
        self.follow_from = self.paused_until = 0
        # A suspended claim, and when it counts again.
        self.doubted: Claim | None = None
        self.doubted_until = 0
        # Whether the peer has failed to show what it claimed. Only new headers clear this; a changed claim does not.
        self.is_refuted = False
        # The height that it claimed at its last answer, if that had at least HEADERS_MIN new headers; otherwise 0.
        self.shown_for = 0
        self.requests = 0  # open requests
        # Answers that it may still send: one for each request, however late.
        self.owed = owed
        self.failures = 0  # consecutive timeouts and bad answers
        self.rest_until = 0  # end of the general back-off
        # Until then it is asked only if no faster peer can be.
        self.slow_until = 0
        # A useful answer shortens `rest_until`, but not below this time; see `hold`.
        self.held_until = 0
        # Bodies and headers asked for at once: more while answers come whole and in time, fewer when they do not.
        self.batch = BATCH_FIRST
        self.headers = HEADERS_FIRST
        # Multiple of the normal deadline that an answer may take: above 1 for a peer that has answered late.
        self.patience = 1

    @property
    def delivering(self) -> int:
        """The claimed height towards which the peer is showing headers; 0 once it is refuted or silent."""
        return min(self.shown_for, self.height) if self.failures <= STALLS_PATIENT else 0

    def showed(self, count: int) -> None:
        """Note an answer with `count` new headers of a better chain."""
        self.is_refuted = self.is_refuted and not count
        self.shown_for = self.height if count >= HEADERS_MIN else 0

    def refute(self) -> None:
        """Note an answer that lacks what the peer has claimed."""
        self.is_refuted, self.shown_for = True, 0

    def is_busy(self, limits: SyncLimits) -> bool:
        """Return whether the peer has its limit of open requests, which is one for a slow peer."""
        return self.requests >= (limits.requests_per_peer if self.patience == 1 else 1)

    def may_have(self, number: int) -> bool:
        """Return whether the peer claims to have reached this block, and not to have pruned it."""
        return self.first <= number <= self.height

    def answers(self) -> bool:
        """Count an answer; return False if none was requested."""
        if not self.owed:
            return False
        self.owed -= 1
        return True

    def says(self, claim: Claim) -> None:
        """Record the claim of the peer's status. A repeated one ends neither a doubt nor a back-off."""
        if claim != self.said:
            self.said, self.fruitless, self.follow_from = claim, 0, self.paused_until
        elif self.doubted is not None:
            return
        self.claims(*claim)

    def claims(self, head_hash: bytes, height: int, weight: int, final: int) -> None:
        """Make this the peer's effective claim, and discard any suspended one."""
        self.head_hash, self.height, self.weight, self.final = head_hash, height, weight, final
        self.doubted = None

    def forget_claim(self) -> None:
        """Discard the claim until the next status."""
        self.claims(b"", 0, 0, 0)

    def doubt_claim(self, now: int, limits: SyncLimits) -> None:
        """Suspend an unfulfilled claim. It returns after a while, since a stalled chain sends no next status."""
        if self.head_hash:
            claim = self.head_hash, self.height, self.weight, self.final
            self.forget_claim()
            self.doubted, self.doubted_until = claim, now + limits.backoff_max

    def reconsider(self, now: int) -> None:
        """Restore a suspended claim when its time is over."""
        if self.doubted is not None and self.doubted_until <= now:
            self.claims(*self.doubted)

    def failed(self, now: int, limits: SyncLimits) -> None:
        """Back off from the peer, twice as long with each consecutive failure."""
        self.rest_until = now + _back_off(self.failures, limits)
        self.failures += 1

    def pause(self, now: int, answers: int, limits: SyncLimits) -> None:
        """Postpone the next main download by one back-off for each of the `answers` that brought nothing."""
        self.follow_from = self.paused_until = max(self.paused_until, now + answers * limits.backoff_first)

    def fell_short(self, now: int, limits: SyncLimits) -> None:
        """Postpone the next main download, twice as long each time that the same claim is not fulfilled."""
        self.follow_from = max(self.follow_from, now + _back_off(self.fruitless, limits))
        self.fruitless += 1
        self.refute()

    def stalled(self, now: int, limits: SyncLimits) -> None:
        """Back off and halve the batch sizes after a timeout.

        A peer that is already backed off is left alone, so that requests which expire together count as one failure.
        """
        if self.rest_until > now:
            return
        self.failed(now, limits)
        self.batch = max(1, self.batch // 2)
        self.headers = max(HEADERS_MIN, self.headers // 2)
        if self.failures > STALLS_PATIENT:
            self.patience = 1

    def hold(self, now: int, limits: SyncLimits) -> None:
        """Back off briefly after the engine has declined a block of this peer. Useful answers do not shorten this."""
        self.held_until = now + limits.untaken_rest
        self.rest_until = max(self.rest_until, self.held_until)

    def late(self, patience: int, limits: SyncLimits) -> None:
        """Note a late answer to a request that had `patience` times the normal deadline; allow twice that next time."""
        self.patience = max(self.patience, min(2 * patience, limits.patience_max))
        self.delivered()

    def delivered(self) -> None:
        """Reset the back-off after a useful answer."""
        self.failures = 0
        self.rest_until = min(self.rest_until, self.held_until)

    def gave_headers(self, count: int, *, quickly: bool) -> None:
        """Double the header batch after a full, quick answer; cap it after a slow one."""
        if not quickly:
            self.headers = min(self.headers, HEADERS_FIRST)
        elif count >= self.headers:
            self.headers = min(2 * self.headers, HEADERS_PER_REQUEST_MAX)

    def gave_bodies(self, count: int, *, whole: bool) -> None:
        """Double the body batch after a whole answer; else set it to the number that fitted."""
        self.batch = min(2 * self.batch, BODIES_PER_REQUEST_MAX) if whole else max(1, count)
