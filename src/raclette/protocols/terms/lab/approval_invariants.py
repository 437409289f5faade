"""Invariants of one replica's approvals (TERM-12 to TERM-20), computed from the messages that it was shown.

A network changes its validators by collecting signatures (spec/terms.md). The checker keeps its own account of the
signatures that each replica has received, and compares the engine's behaviour with it. A change goes as follows:

1. A *term* is the period of one validator set. A *record* describes the next term, whose `number` it bears; the
   outgoing set is that of term `record.number - 1`.
2. Validators sign *approvals* of the record, each with a *date* (`issued`) and an expiry. A *withdrawal* is an approval
   with `expires` 0, and cancels its signer's earlier ones.
3. Approvals are *complete* with quorums of both sets and every *newcomer*, a member of only the new set.
4. A leader then proposes the *border*, the term's last block.

The checker asks the engine two things:

- Which approvals count? It *lists* them in `engine.proposals`, by record. These proposals are not blocks.
- Would it propose a border now? `engine.instance` runs the term's consensus, and its `frame.mark(parent, now_ns)` gives
  two header fields of the block that it would build. A border has the `nonce` `BORDER`, and the record's hash as
  `mix_hash`. The parent passed here is the term's `base`, the block from which the term starts.

The simulator calls `before` and `after` around each event, and `said` for each message that an honest replica sends. A
*place* is a replica's index. `now` and dates are in seconds, while `now_ns` and `event.now` are in nanoseconds.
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

CLOCK_DRIFT_S = 60  # a date further ahead of the clock is *dated ahead*, and ranks below all others (TERM-12)
EXPIRY_MARGIN_S = 20  # how long an approval must still last when its border is proposed (TERM-20)


@dataclass
class _ReplicaState:
    """What one replica knows in one term."""

    term: bytes  # the term's id, which the next term's record names as `previous`
    shown: dict[TermRecord, set[Approval]] = field(default_factory=dict)  # all received, even before a crash
    latest: dict[bytes, int] = field(default_factory=dict)  # validator -> date of its last approval or withdrawal
    withdrawn: dict[bytes, int] = field(default_factory=dict)  # validator -> date of its last withdrawal
    stored: dict[bytes, int] = field(default_factory=dict)  # the part of `withdrawn` that must survive a crash
    repeats: bool = False  # it has sent complete approvals as a validator, and must keep sending them


class ApprovalRules(Checker):
    """Invariant: a replica lists, repeats and acts on the approvals that count, and on no others.

    `terms` is indexed by term number, and a term's `ids` are its validators. `suffice(record, signers)` says whether
    approvals are complete. Violations are reported under the name `APPROVED`.
    """

    def __init__(self, terms: Sequence[TermScope], suffice: Callable[[TermRecord, Collection[bytes]], bool]) -> None:
        self._terms, self._is_complete = terms, suffice
        self._states: dict[tuple[int, bytes], _ReplicaState] = {}  # by (place, term id)
        # Records that an honest replica has listed. Others may have invalid parameters and be ignored (TERM-13).
        self._listed_records: set[TermRecord] = set()
        # The places whose timer `TICK`, which repeats the approvals, is running.
        self._ticking: set[int] = set()

    def _state_of(self, replica: Replica, term: bytes = b"") -> _ReplicaState:
        """Return the replica's state in the term with this id, by default in its current term."""
        term = term or replica.engine.terms.current.id
        return self._states.setdefault((replica.place, term), _ReplicaState(term))

    def before(self, replica: Replica, event: Event) -> None:
        """Note the approvals that a replica gets, even if it crashes during the event."""
        if isinstance(event, Started):
            # After a restart, the replica need only remember the withdrawals that had reached its disk.
            self._ticking.discard(replica.place)
            for (place, _), state in self._states.items():
                if place == replica.place:
                    state.latest = dict(state.stored)
                    state.withdrawn = dict(state.stored)
                    state.repeats = False
        # The exact type excludes the subclass `SignsOfLife`, which holds heartbeats.
        elif isinstance(event, Received) and type(event.message) is Approvals:
            record = event.message.record
            self._state_of(replica, record.previous).shown.setdefault(record, set()).update(event.message.signed)

    def said(self, replica: Replica, message: Message) -> None:
        """Count the withdrawals as durable, since a replica's writes reach the disk before it sends a message."""
        state = self._state_of(replica)
        state.stored.update(state.withdrawn)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check an honest replica after a start, a `TICK`, or a message with approvals or heartbeats."""
        message = event.message if isinstance(event, Received) else None
        is_tick = isinstance(event, TimerFired) and event.name == TICK
        if not replica.honest or not (is_tick or isinstance(event, Started) or isinstance(message, Approvals)):
            return
        state, now = self._state_of(replica), event.now // SECOND
        proposals = replica.engine.proposals(event.now)
        self._listed_records.update(proposal.record for proposal in proposals)
        if isinstance(event, Received) and type(message) is Approvals and message.record.previous == state.term:
            if event.peer != replica.node_id:  # not submitted locally
                self._check_signers(replica, message)
            self._record_dates(state, message, now)
        # `shortfall` says what an incomplete proposal still waits for. There, a signer's newer approval cancels its
        # older one. In a complete proposal, only a withdrawal cancels an approval.
        for approvals, shortfall in proposals:
            cancelling_dates = state.latest if shortfall else state.withdrawn
            self._check_listed(replica, approvals, now, cancelling_dates)
        self._check_proposed(replica, state, event.now)
        self._check_repeated(replica, state, effects, is_tick=is_tick)
        if is_tick:
            self._check_due(replica, state, [approvals for approvals, _ in proposals], event.now)
            self._check_withdrawals_forwarded(replica, state, event.now)

    def _check_signers(self, replica: Replica, approvals: Approvals) -> None:
        """Check that the decoder has not let through a message that it should drop because of its signers (TERM-16).

        Each signer must be in the current or the proposed set, and several signers must include a current validator.
        """
        validators = self._terms[approvals.record.number - 1].ids
        is_of_members = approvals.signers <= {*validators, *approvals.record.validators}
        if not is_of_members or (len(approvals.signers) > 1 and approvals.signers.isdisjoint(validators)):
            raise Violation(APPROVED, f"{replica.name} verifies approvals of unknown keys", replica.number)

    def _record_dates(self, state: _ReplicaState, approvals: Approvals, now: int) -> None:
        """Record the dates of current validators' approvals and withdrawals, unless they are too far ahead."""
        validators = self._terms[approvals.record.number - 1].ids
        if approvals.record not in self._listed_records:
            return  # the replica may rightly have ignored the record
        for approval in approvals.signed:
            signer = approval.signer
            if signer in validators and approval.issued <= now + CLOCK_DRIFT_S:
                state.latest[signer] = max(approval.issued, state.latest.get(signer, 0))
                if not approval.expires:
                    state.withdrawn[signer] = max(approval.issued, state.withdrawn.get(signer, 0))

    def _check_listed(self, replica: Replica, approvals: Approvals, now: int, dates: dict[bytes, int]) -> None:
        """Check that no listed approval has expired or predates its signer's entry in `dates` (TERM-12, TERM-19)."""
        if not all(_is_valid(approval, now, until=now, dates=dates) for approval in approvals.signed):
            detail = f"{replica.name} counts an approval that has expired, or was replaced or withdrawn"
            raise Violation(APPROVED, detail, replica.number)

    def _check_proposed(self, replica: Replica, state: _ReplicaState, now_ns: int) -> None:
        """Check that any border that the replica would propose has complete, lasting approvals (TERM-19, TERM-20)."""
        instance, now = replica.engine.instance, now_ns // SECOND
        if instance is None:
            return  # TERM-40: it has stopped, since it does not know the term's rules
        mark = instance.frame.mark(instance.term.base, now_ns)
        if mark.nonce != BORDER:
            return
        for record, shown in state.shown.items():
            signers = {
                approval.signer
                for approval in shown
                if _is_valid(approval, now, until=now + EXPIRY_MARGIN_S, dates=state.withdrawn)
            }
            # A newcomer signs its own approval, which is therefore missing from `shown`.
            if record.hash == mark.mix_hash and self._is_complete(
                record, signers | self._own_id_if_newcomer(replica, record)
            ):
                return
        detail = f"{replica.name} would propose a border whose approvals are withdrawn or about to expire"
        raise Violation(APPROVED, detail, replica.number)

    def _check_due(self, replica: Replica, state: _ReplicaState, listed: Sequence[Approvals], now_ns: int) -> None:
        """Check that the replica would propose the lowest record hash with complete, lasting approvals (TERM-20)."""
        instance, now = replica.engine.instance, now_ns // SECOND
        if instance is None or replica.engine.attempts.height:  # nonzero once it has built a border
            return  # stopped, or perhaps pausing after a failed border; the tests `term-rules` check that pause
        if any(approval.issued > now + CLOCK_DRIFT_S for shown in state.shown.values() for approval in shown):
            return  # whether an approval that is dated ahead counts changes with time
        mark = instance.frame.mark(instance.term.base, now_ns)
        for approvals in listed:
            outlasts_margin = all(now + EXPIRY_MARGIN_S < approval.expires for approval in approvals.signed)
            # The replica would propose no border, or the border of a record with a higher hash.
            is_passed_over = mark.nonce != BORDER or mark.mix_hash > approvals.record.hash
            if outlasts_margin and is_passed_over and self._is_complete(approvals.record, approvals.signers):
                raise Violation(APPROVED, f"{replica.name} would not propose a border that is due", replica.number)

    def _check_withdrawals_forwarded(self, replica: Replica, state: _ReplicaState, now_ns: int) -> None:
        """Check that the replica passes on the withdrawals that it has got (TERM-19)."""
        # `offers` returns the messages that the engine would pass on to its peers.
        offered = {
            approval.signer
            for offer in replica.engine.offers(now_ns)
            for approval in offer.signed
            if not approval.expires
        }
        if not offered.issuperset(state.withdrawn):
            raise Violation(APPROVED, f"{replica.name} does not pass a withdrawal on", replica.number)

    def _own_id_if_newcomer(self, replica: Replica, record: TermRecord) -> set[bytes]:
        """Return a set of the replica's own id if it is not a validator of the term before the record; else empty."""
        return {replica.node_id}.difference(self._terms[record.number - 1].ids)

    def _check_repeated(
        self, replica: Replica, state: _ReplicaState, effects: tuple[Effect, ...], *, is_tick: bool
    ) -> None:
        """Check that a validator which has sent complete approvals does so every second (TERM-14).

        Its one-shot timer `TICK` must always be set again, and each tick must broadcast. Any `Broadcast` of approvals
        for the next term is taken to be complete.
        """
        if is_tick:
            self._ticking.discard(replica.place)
        if any(isinstance(effect, SetTimer) and effect.name == TICK and effect.delay <= SECOND for effect in effects):
            self._ticking.add(replica.place)
        sent = [
            effect.message
            for effect in effects
            if isinstance(effect, Broadcast) and isinstance(effect.message, Approvals)
        ]
        is_sent = any(approvals.record.previous == state.term for approvals in sent)
        if is_sent and replica.node_id in replica.engine.terms.current.record.validators:
            state.repeats = True
        if state.repeats and (replica.place not in self._ticking or (is_tick and not is_sent)):
            raise Violation(APPROVED, f"{replica.name} does not repeat its complete approvals", replica.number)


def _is_valid(approval: Approval, now: int, until: int, dates: dict[bytes, int]) -> bool:
    """Return whether the approval lasts beyond `until` and is not superseded.

    Its signer's entry in `dates` supersedes it if that is later, but at most `CLOCK_DRIFT_S` after `now`.
    """
    is_superseded = approval.issued < dates.get(approval.signer, 0) <= now + CLOCK_DRIFT_S
    return until < approval.expires and not is_superseded
