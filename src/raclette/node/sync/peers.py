"""Block synchronisation's state for each peer: its claimed head, open requests, batch sizes and back-off.

A node that is behind downloads blocks from peers that may be slow, or lie about what they have. Sync reports each
peer's behaviour to its `SyncPeer`, and reads the fields to choose whom to ask, when, and for how much.

A peer's status message *claims* a head. The *main download* follows the headers of one peer whose claim is better than
our head; other requests fetch bodies or single blocks. An answer is *barren* if it brings no header to queue and no
missing certificate. A main download is *unfulfilled* if it ends on a barren answer while the claim is still better than
our head. A peer can lose standing in five ways, several at once:

- Backed off (`backoff_end`): after a timeout or a bad answer, it gets no new work for a while.
- Postponed (`main_download_from`): after barren answers or an unfulfilled download, it gets no main one for a while.
- Slow (`slow_until`): after a request has waited long, other peers are preferred. It still gets requests for
  bodies once it owes no late answer, and a quick answer ends the mark.
- Doubted (`doubted`): one claim is hidden, so that it starts no download. Time or a different claim ends this.
- Refuted (`is_refuted`): its claims still start downloads, but sync's `is_unrefuted` warns the node against them.
  Only new headers end this, since waiting or changing its claim costs a liar nothing.

Times are in nanoseconds on the clock of `now`; a time of 0 means no wait.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX
from raclette.primitives.units import KIBIBYTE, SECOND

# A header does not tell its body's size, so gas stands for it. This much is some tens of kilobytes at most.
GAS_BATCH_MIN = 500_000
# The time that an answer with bodies should take, and the most by which a request exceeds the peer's last answer.
ANSWER_TIME, GROWTH_MAX = 2 * SECOND, 4
# The longest round trip that is allowed for. The rest of an answer's time counts as transfer.
ROUND_TRIP_MAX = 4 * SECOND
# The initial and the smallest batch of headers. Verifying one header's certificate takes about half a millisecond.
HEADERS_FIRST = 128
HEADERS_MIN = 16
# After an incomplete answer, less credit than this counts as none. Otherwise peers that drip small bodies would
# outrank an honest peer that has not been asked yet, for ever.
DRIPPING_CREDIT_MIN = 64 * KIBIBYTE
# After more than this many failures in a row, a peer counts as *silent*, and a timeout resets its `patience`.
FAILURES_BEFORE_SILENT = 2


class Claim(NamedTuple):
    """What a status claims: the head, the chain's weight for fork choice, and the height of the last final block."""

    head_hash: bytes
    height: int
    weight: int
    final: int


def gas_of(header: Header) -> int:
    """Return the gas that stands for the size of a block's body. A block without gas counts as a whole batch."""
    return header.gas_used or GAS_BATCH_MIN


def _backoff_ns(failures: int, limits: SyncLimits) -> int:
    # Double the wait with each failure. The cap of 20 keeps the shifted number small.
    return min(limits.backoff_first << min(failures, 20), limits.backoff_max)


class SyncPeer:
    """One linked peer. Sync itself writes `first`, `requests`, `slow_until`, `last_fetch_at` and `owed`."""

    __slots__ = (
        "answer_gas",
        "answer_ns",
        "backoff_end",
        "body_requests",
        "credit",
        "delivering_towards",
        "doubted",
        "doubted_until",
        "failures",
        "final",
        "first",
        "head_hash",
        "header_batch",
        "headers_timing",
        "height",
        "held_until",
        "is_refuted",
        "last_claim",
        "last_fetch_at",
        "main_download_from",
        "owed",
        "owed_from_before",
        "patience",
        "paused_until",
        "previous_speed",
        "requests",
        "round_trip",
        "slow_until",
        "unfulfilled_downloads",
        "weight",
    )

    def __init__(self, owed: int = 0) -> None:
        # The effective claim, which is unverified. It is empty and zero before a status, and if forgotten or doubted.
        self.head_hash = b""
        self.height = 0
        self.weight = 0
        self.final = 0
        # The peer has pruned the blocks below this number.
        self.first = 0
        # The claim of its last status, kept even while doubted or forgotten, to recognise a repetition; and the number
        # of unfulfilled downloads since that claim last changed.
        self.last_claim: Claim | None = None
        self.unfulfilled_downloads = 0
        # No main download starts with this peer before `main_download_from`, which is never below `paused_until`. A
        # changed claim cancels the part above, but not the pause, or a liar could escape it with a new status.
        self.main_download_from = self.paused_until = 0
        # The doubted claim, and when it counts again. The time has no meaning while `doubted` is None.
        self.doubted: Claim | None = None
        self.doubted_until = 0
        # Set by an unfulfilled download or an invalid answer. While it is set, `delivering_towards` is 0.
        self.is_refuted = False
        # The height that it claimed at its last answer, if that had at least HEADERS_MIN new headers; otherwise 0.
        self.delivering_towards = 0
        self.requests = 0  # requests that sync still waits for; unlike `owed`, without those that timed out
        # Answers that it may still send: one for each request, however late.
        # The count starts with the requests that were unanswered when its previous link ended.
        self.owed = self.owed_from_before = owed
        self.failures = 0  # consecutive timeouts and bad answers
        self.backoff_end = 0
        self.slow_until = 0
        self.last_fetch_at = 0  # when its last fetch began
        # A useful answer shortens `backoff_end`, but not below this time; see `back_off_briefly`.
        self.held_until = 0
        self.body_requests = 0  # those of its open `requests` that ask for bodies
        # The gas of its last answer with bodies, and the time that this took; None if its speed is unknown.
        self.answer_gas = GAS_BATCH_MIN
        self.answer_ns: int | None = None
        self.credit = 0  # for the bodies that it has delivered on this link; see `note_delivery`
        # `answer_gas` and `transfer_ns` of the answer before, since a single late answer says little about the peer.
        self.previous_speed: tuple[int, int] | None = None
        # The time of its quickest useful answer, which no request can undercut however small; 0 before the first.
        self.round_trip = 0
        # Headers asked for at once: more while answers come whole and in time, fewer when they do not.
        self.header_batch = HEADERS_FIRST
        self.headers_timing = (0, 1)  # the time of its last answer with many headers, and their number
        # Multiple of the normal deadline that an answer may take: above 1 for a peer that has answered late.
        self.patience = 1

    @property
    def delivering(self) -> int:
        """The height that the peer's recent headers make credible; 0 if it sent too few, or is refuted or silent.

        Sync takes it as evidence of how far behind we are. The `min` makes a raised claim count only after further
        headers, but a lowered, doubted or forgotten one at once.
        """
        return min(self.delivering_towards, self.height) if self.failures <= FAILURES_BEFORE_SILENT else 0

    def note_new_headers(self, count: int) -> None:
        """Note an answer with `count` new headers of a better chain. Even one ends a refutation."""
        self.is_refuted = self.is_refuted and not count
        self.delivering_towards = self.height if count >= HEADERS_MIN else 0

    def refute(self) -> None:
        """Stop believing the peer's claims until it sends new headers."""
        self.is_refuted, self.delivering_towards = True, 0

    def is_busy(self, limits: SyncLimits) -> bool:
        """Return whether the peer has its limit of open requests: one if it is slow or its deadline is extended."""
        return self.awaits_slow_answer or self.requests >= (limits.requests_per_peer if self.patience == 1 else 1)

    @property
    def awaits_slow_answer(self) -> bool:
        """Whether a request for bodies is open, and no quick answer came before it."""
        if not self.body_requests or self.answer_ns is None:
            return self.body_requests > 0
        return self.answer_ns > ANSWER_TIME and self.transfer_ns >= ANSWER_TIME // 2

    @property
    def transfer_ns(self) -> int:
        """The time of its last answer with bodies, apart from the round trip.

        The quickest answer so far may have been all transfer or none. It counts so that the next request can double.
        """
        answer_ns = self.answer_ns or 0
        return answer_ns - self.round_trip if answer_ns > self.round_trip else min(answer_ns, ANSWER_TIME // 2)

    def is_shunned(self, now: int) -> bool:
        """Return whether the peer is slow and owes a late answer, so that it gets bodies only as the last choice."""
        return self.slow_until > now and self.owed > self.requests

    def note_answer(self, elapsed_ns: int, limits: SyncLimits) -> bool:
        """Time a useful answer; return whether it was *quick* apart from the round trip, which ends a mark as slow."""
        self.round_trip = min(self.round_trip or ROUND_TRIP_MAX, max(elapsed_ns, 1))
        # A peer's first answer counts as quick. A shorter round trip may now show that it was not.
        if self.transfer_ns_of_headers(HEADERS_FIRST) > limits.slow:
            self.header_batch = min(self.header_batch, HEADERS_FIRST)
        is_quick = elapsed_ns - self.round_trip <= limits.slow
        if is_quick and self.owed <= self.requests:
            self.slow_until = 0
        return is_quick

    def may_have(self, number: int) -> bool:
        """Return whether the peer claims to have reached this block, and not to have pruned it."""
        return self.first <= number <= self.height

    def count_answer(self) -> bool:
        """Deduct an answer from `owed`; return False if the peer owed none."""
        if not self.owed:
            return False
        self.owed -= 1
        self.owed_from_before = min(self.owed_from_before, self.owed)
        return True

    def record_status(self, claim: Claim) -> None:
        """Record the claim of the peer's status. A repeated one ends neither a doubt nor a back-off."""
        if claim != self.last_claim:
            # A new claim cancels the wait that the old one's unfulfilled downloads have caused.
            self.last_claim, self.unfulfilled_downloads, self.main_download_from = claim, 0, self.paused_until
        elif self.doubted is not None:
            return
        self.set_claim(*claim)

    def set_claim(self, head_hash: bytes, height: int, weight: int, final: int) -> None:
        """Make this the peer's effective claim, and discard any doubted one."""
        self.head_hash, self.height, self.weight, self.final = head_hash, height, weight, final
        self.doubted = None

    def forget_claim(self) -> None:
        """Discard the claim until the next status."""
        self.set_claim(head_hash=b"", height=0, weight=0, final=0)

    def doubt_claim(self, now: int, limits: SyncLimits) -> None:
        """Hide a claim that led nowhere. It returns by itself, since a stalled chain yields no different claim."""
        if self.head_hash:  # a second call must not replace the doubted claim with the empty one
            claim = Claim(self.head_hash, self.height, self.weight, self.final)
            self.forget_claim()
            self.doubted, self.doubted_until = claim, now + limits.backoff_max

    def restore_doubted_claim(self, now: int) -> None:
        """Restore a doubted claim when its time is over. Sync sets the timer for that."""
        if self.doubted is not None and self.doubted_until <= now:
            self.set_claim(*self.doubted)

    def failed(self, now: int, limits: SyncLimits) -> None:
        """Back off from the peer, twice as long with each consecutive failure."""
        self.backoff_end = now + _backoff_ns(self.failures, limits)
        self.failures += 1

    def pause(self, now: int, answers: int, limits: SyncLimits) -> None:
        """Postpone the next main download by `backoff_first` for each of `answers` barren answers.

        This never shortens an earlier pause, but it does replace a longer wait from `note_unfulfilled_claim`. Where
        both apply, call this first.
        """
        self.main_download_from = self.paused_until = max(self.paused_until, now + answers * limits.backoff_first)

    def note_unfulfilled_claim(self, now: int, limits: SyncLimits) -> None:
        """Refute the peer and postpone its main download, twice as long each time that the same claim falls short."""
        self.main_download_from = max(self.main_download_from, now + _backoff_ns(self.unfulfilled_downloads, limits))
        self.unfulfilled_downloads += 1
        self.refute()

    def stalled(self, now: int, limits: SyncLimits) -> None:
        """Back off and shrink the batches after a timeout.

        A peer that is already backed off is left alone, so that requests which expire together count as one failure.
        """
        if self.backoff_end > now:
            return
        self.failed(now, limits)
        self.answer_ns = None
        self.header_batch = max(HEADERS_MIN, self.header_batch // 2)
        if self.failures > FAILURES_BEFORE_SILENT:
            self.patience = 1

    def back_off_briefly(self, now: int, limits: SyncLimits) -> None:
        """Back off without counting a failure; a useful answer does not end this wait.

        It follows an answer that was not invalid but is of no use yet, such as a block that the consensus protocol has
        declined ("untaken"). `untaken_rest` is the wait, which keeps sync from asking for the same again at once.
        """
        self.held_until = now + limits.untaken_rest
        self.backoff_end = max(self.backoff_end, self.held_until)

    def note_late_answer(self, patience: int, limits: SyncLimits) -> None:
        """Note a late answer to a request that had `patience` times the normal deadline; allow twice that next time."""
        self.patience = max(self.patience, min(2 * patience, limits.patience_max))
        self.delivered()

    def delivered(self) -> None:
        """Reset the back-off after a useful answer."""
        self.failures = 0
        self.backoff_end = min(self.backoff_end, self.held_until)
        # Answers that were lost with an earlier link stay owed, and would keep a slow peer shunned until the mark ends.
        if 0 < self.owed - self.requests <= self.owed_from_before:
            self.slow_until = 0

    def note_headers_time(self, count: int, elapsed_ns: int) -> None:
        """Measure the peer's speed by an answer with `count` headers, unless they are too few to tell."""
        if count >= HEADERS_MIN:
            self.headers_timing = elapsed_ns, count

    def time_for_headers(self, count: int) -> int:
        """Estimate the time of an answer with so many headers, in proportion to the last one; 0 if unknown."""
        elapsed_ns, measured = self.headers_timing
        return elapsed_ns * count // measured

    def transfer_ns_of_headers(self, count: int) -> int:
        """Estimate the time in which the peer sends so many headers, apart from the round trip; 0 if unknown."""
        elapsed_ns, measured = self.headers_timing
        return max(0, elapsed_ns - self.round_trip) * count // measured

    def adapt_header_batch(self, count: int, *, quickly: bool) -> None:
        """Double the header batch if a quick answer's `count` filled it; cap it after a slow answer."""
        if not quickly:
            self.header_batch = min(self.header_batch, HEADERS_FIRST)
        elif count >= self.header_batch:
            self.header_batch = min(2 * self.header_batch, HEADERS_PER_REQUEST_MAX)

    def note_bodies(self, gas: int, elapsed_ns: int) -> None:
        """Measure the peer's speed by an answer with bodies."""
        self.previous_speed = None if self.answer_ns is None else (self.answer_gas, self.transfer_ns)
        self.answer_gas, self.answer_ns = max(gas, GAS_BATCH_MIN), max(elapsed_ns, 1)
        self.delivered()

    def note_delivery(self, checked: Iterable[Sequence[bytes]], count: int, *, is_complete: bool) -> None:
        """Credit the peer for an answer with `count` bodies, of which those in `checked` match their headers.

        The others came by another way first, and may be junk. They count one byte each, so that an honest peer which
        has lost a race still outranks a new link. An incomplete answer first halves the credit. It is no fault, since
        the next body may not have fitted, but a liar can drip bodies that way.
        """
        size = count + sum(len(raw) for body in checked for raw in body)
        self.credit = (self.credit if is_complete else self.credit // 2) + size
        if not is_complete and self.credit < DRIPPING_CREDIT_MIN:
            self.credit = 0

    def time_for(self, gas: int) -> int:
        """Estimate the time in which the peer would send these bodies, by the better of its last two answers."""
        speeds = filter(None, ((self.answer_gas, self.transfer_ns), self.previous_speed))
        return self.round_trip + min(transfer_ns * max(1, gas // sent) for sent, transfer_ns in speeds)

    def has_room(self, limits: SyncLimits) -> bool:
        """Return whether the peer is idle, or busy only with answers that take little of a link, as under load."""
        is_light = self.answer_ns is not None and self.transfer_ns < limits.tick and not self.is_busy(limits)
        return is_light or not self.requests

    @property
    def gas_batch(self) -> int:
        """The gas of the bodies to request at once: what the peer would transfer in `ANSWER_TIME`."""
        if self.answer_ns is None:
            return GAS_BATCH_MIN
        in_time = self.answer_gas * ANSWER_TIME // self.transfer_ns
        return max(GAS_BATCH_MIN, min(GROWTH_MAX * self.answer_gas, in_time))
