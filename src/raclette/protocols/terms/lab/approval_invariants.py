"""Invariants of one replica's approvals (TERM-12 to TERM-20), computed from the messages that it was shown.

A *term* is the period of one validator set. An *approval* is a dated signature of the next set's *record*, and a
*withdrawal* is one with `expires` 0. Approvals are *complete* with quorums of both sets and every *newcomer*. A leader
then proposes the *border*, the term's last block, whose *mark* has the nonce `BORDER` and the record's hash. A replica
*lists* the approvals that its `engine.proposals` returns. The rules are in spec/terms.md.

The simulator calls `before` and `after` around each event, and `said` for each message that an honest replica sends. A
*place* is a replica's index. `now` and dates are in seconds, while `time` and `event.now` are in nanoseconds.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

from raclette.engine.effects import Broadcast, Effect, SetTimer
from raclette.engine.events import Event, Received, Started, TimerFired
from raclette.engine.message import Message
from raclette.primitives.units import SECOND
from raclette.protocols.terms.engine import TICK
from raclette.protocols.terms.lab.invariants import APPROVED, TermScope
from raclette.protocols.terms.record import BORDER, Approval, Approvals, TermRecord
from raclette.sim.harness.world import Checker, Replica, Violation

# How far an approval's date may be ahead of the clock (TERM-12), and how long it must still be valid when its border is
# proposed (TERM-20).
AHEAD_S, OUTLASTS_S = 60, 20


@dataclass
class _Known:
    """What one replica knows in one term."""

    term: bytes  # the term's id, which the next term's record names as `previous`
    shown: dict[TermRecord, set[Approval]] = field(default_factory=dict)  # all approvals that it received
    latest: dict[bytes, int] = field(default_factory=dict)  # validator -> date of its last approval or withdrawal
    withdrawn: dict[bytes, int] = field(default_factory=dict)  # validator -> date of its last withdrawal
    stored: dict[bytes, int] = field(default_factory=dict)  # the part of `withdrawn` that must survive a crash
    repeats: bool = False  # it has sent complete approvals as a validator, and must keep sending them


class ApprovalRules(Checker):
    """Invariant: a replica lists, repeats and acts on the approvals that count, and on no others.

    `suffice(record, signers)` says whether approvals are complete.
    """

    def __init__(self, terms: Sequence[TermScope], suffice: Callable[[TermRecord, Collection[bytes]], bool]) -> None:
        self._terms, self._suffice = terms, suffice
        self._known: dict[tuple[int, bytes], _Known] = {}  # by (place, term id)
        # Records that an honest replica has listed. Others may have invalid parameters and be ignored (TERM-13).
        self._listed: set[TermRecord] = set()
        # The places whose timer `TICK`, which repeats the approvals, is running.
        self._ticking: set[int] = set()

    def _of(self, replica: Replica, term: bytes = b"") -> _Known:
        term = term or replica.engine.terms.current.id
        return self._known.setdefault((replica.place, term), _Known(term))

    def before(self, replica: Replica, event: Event) -> None:
        """Note the approvals that a replica gets, even if it crashes during the event."""
        if isinstance(event, Started):
            self._ticking.discard(replica.place)
            for (place, _), known in self._known.items():
                if place == replica.place:
                    known.latest, known.withdrawn, known.repeats = dict(known.stored), dict(known.stored), False
        # The exact type excludes the subclass `SignsOfLife`.
        elif isinstance(event, Received) and type(event.message) is Approvals:
            record = event.message.record
            self._of(replica, record.previous).shown.setdefault(record, set()).update(event.message.signed)

    def said(self, replica: Replica, message: Message) -> None:
        """Count the withdrawals as durable, since a replica's writes reach the disk before it sends a message."""
        known = self._of(replica)
        known.stored.update(known.withdrawn)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        message = event.message if isinstance(event, Received) else None
        is_tick = isinstance(event, TimerFired) and event.name == TICK
        if not replica.honest or not (is_tick or isinstance(event, Started) or isinstance(message, Approvals)):
            return
        known, now = self._of(replica), event.now // SECOND
        proposals = replica.engine.proposals(event.now)
        self._listed.update(proposal.record for proposal in proposals)
        if isinstance(event, Received) and type(message) is Approvals and message.record.previous == known.term:
            if event.peer != replica.node_id:
                self._check_signers(replica, message)
            self._note(known, message, now)
        # `shortfall` says what a proposal still waits for. Among complete approvals, a replaced one still counts, and
        # only a withdrawal cancels it.
        for approvals, shortfall in proposals:
            self._check_listed(replica, approvals, now, known.latest if shortfall else known.withdrawn)
        self._check_proposed(replica, known, event.now)
        self._check_repeated(replica, known, effects, is_tick=is_tick)
        if is_tick:
            self._check_due(replica, known, [approvals for approvals, _ in proposals], event.now)
            self._check_offered(replica, known, event.now)

    def _check_signers(self, replica: Replica, approvals: Approvals) -> None:
        """Check that the signers are such that the message was not to be dropped unverified (TERM-16)."""
        current = self._terms[approvals.record.number - 1].ids
        is_of_members = approvals.signers <= {*current, *approvals.record.validators}
        if not is_of_members or (len(approvals.signers) > 1 and approvals.signers.isdisjoint(current)):
            raise Violation(APPROVED, f"{replica.name} verifies approvals of unknown keys", replica.number)

    def _note(self, known: _Known, approvals: Approvals, now: int) -> None:
        """Record the dates of current validators' approvals and withdrawals, unless they are too far ahead."""
        current = self._terms[approvals.record.number - 1].ids
        for approval in approvals.signed if approvals.record in self._listed else ():
            if approval.signer in current and approval.issued <= now + AHEAD_S:
                for dates in (known.latest,) if approval.expires else (known.latest, known.withdrawn):
                    dates[approval.signer] = max(approval.issued, dates.get(approval.signer, 0))

    def _check_listed(self, replica: Replica, approvals: Approvals, now: int, dates: dict[bytes, int]) -> None:
        """Check that no listed approval has expired or precedes its signer's date (TERM-12, TERM-19)."""
        if not all(_counts(one, now, now, dates) for one in approvals.signed):
            detail = f"{replica.name} counts an approval that has expired, or was replaced or withdrawn"
            raise Violation(APPROVED, detail, replica.number)

    def _check_proposed(self, replica: Replica, known: _Known, time: int) -> None:
        """Check the border that the replica would propose now (TERM-19, TERM-20)."""
        instance, now = replica.engine.instance, time // SECOND
        if instance is None:
            return  # TERM-40: it has stopped, since it does not know the term's rules
        mark = instance.frame.mark(instance.term.base, time)
        if mark.nonce != BORDER:
            return
        for record, shown in known.shown.items():
            signers = {one.signer for one in shown if _counts(one, now, now + OUTLASTS_S, known.withdrawn)}
            # A newcomer makes its own approval, so that one is not among those it received.
            if record.hash == mark.mix_hash and self._suffice(record, signers | self._newcomer(replica, record)):
                return
        detail = f"{replica.name} would propose a border whose approvals are withdrawn or about to expire"
        raise Violation(APPROVED, detail, replica.number)

    def _check_due(self, replica: Replica, known: _Known, listed: Sequence[Approvals], time: int) -> None:
        """Check that the replica would propose the lowest record hash with complete, lasting approvals (TERM-20)."""
        instance, now = replica.engine.instance, time // SECOND
        if instance is None or replica.engine.attempts.height:
            return  # it has built a border and may be backing off, which the tests `term-rules` check
        if any(one.issued > now + AHEAD_S for shown in known.shown.values() for one in shown):
            return  # whether an approval that is dated ahead counts changes with time
        mark = instance.frame.mark(instance.term.base, time)
        for approvals in listed:
            lasts = all(now + OUTLASTS_S < one.expires for one in approvals.signed)
            is_passed_over = mark.nonce != BORDER or mark.mix_hash > approvals.record.hash
            if lasts and is_passed_over and self._suffice(approvals.record, approvals.signers):
                raise Violation(APPROVED, f"{replica.name} would not propose a border that is due", replica.number)

    def _check_offered(self, replica: Replica, known: _Known, time: int) -> None:
        """Check that the replica passes on the withdrawals that it has got (TERM-19)."""
        offered = {one.signer for offer in replica.engine.offers(time) for one in offer.signed if not one.expires}
        if not offered.issuperset(known.withdrawn):
            raise Violation(APPROVED, f"{replica.name} does not pass a withdrawal on", replica.number)

    def _newcomer(self, replica: Replica, record: TermRecord) -> set[bytes]:
        """Return a set of the replica's own id if it is no validator of the term before the record; else empty."""
        return {replica.node_id}.difference(self._terms[record.number - 1].ids)

    def _check_repeated(self, replica: Replica, known: _Known, effects: tuple[Effect, ...], *, is_tick: bool) -> None:
        """Check that a validator which has sent complete approvals does so every second (TERM-14)."""
        if is_tick:
            self._ticking.discard(replica.place)
        if any(isinstance(one, SetTimer) and one.name == TICK and one.delay <= SECOND for one in effects):
            self._ticking.add(replica.place)
        sent = [one.message for one in effects if isinstance(one, Broadcast) and isinstance(one.message, Approvals)]
        is_sent = any(approvals.record.previous == known.term for approvals in sent)
        known.repeats |= is_sent and replica.node_id in replica.engine.terms.current.record.validators
        if known.repeats and (replica.place not in self._ticking or (is_tick and not is_sent)):
            raise Violation(APPROVED, f"{replica.name} does not repeat its complete approvals", replica.number)


def _counts(approval: Approval, now: int, until: int, dates: dict[bytes, int]) -> bool:
    """Return whether the approval lasts beyond `until` and is not superseded.

    Its signer's entry in `dates` supersedes it if that is later, but at most `AHEAD_S` after `now`.
    """
    return until < approval.expires and not approval.issued < dates.get(approval.signer, 0) <= now + AHEAD_S
