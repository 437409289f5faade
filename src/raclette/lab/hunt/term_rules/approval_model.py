"""Reference model of what a node knows of a validator change, by TERM-12 to TERM-21 of spec/terms.md.

A *term* is the period of one validator set (its `seats`). To change the set, nodes sign a *record* that describes the
next one, and gossip these *approvals*. They are *complete* with quorums of both sets and all *newcomers* (members of
only the next set). A leader then proposes the *border*, the block that switches sets, provided that a quorum of the
next set is running. Nodes show that by a connection, or by *signs of life*: heartbeats in the format of approvals.

An `Approval` is one signature, with the times `issued` and `expires`. If `expires` is 0 it is a *withdrawal*, which
cancels its signer's lower-ranking approvals of any record. `Approvals` is a message: a `record` and those `signed`.

`approval_checks` gives this model and the real engine the same messages, and compares them. Times are seconds.
"""

from collections.abc import Callable, Collection, Iterable, Iterator

from raclette.lab.hunt.term_rules.spec_terms import SpecTerm
from raclette.protocols.terms.record import Approval, Approvals, TermRecord

# These values come from the specification.
CLOCK_SKEW_S = 60  # the tolerated clock error
MARGIN_S = 20  # how long approvals must still last when a leader proposes their border
RECENT_S = 5  # the greatest age of a sign of life
NEWCOMER_S = 300  # the lifetime of a newcomer's approval
WEEK_S = 7 * 86_400  # how long a withdrawal is passed on
# A leader's first and longest back-off after it has built a border.
RETRY_S, RETRY_MAX_S = 60, 480


def rank(approval: Approval, now: int) -> tuple[bool, int]:
    """Return the sort key of TERM-12: later approvals rank higher, but those dated too far ahead rank lowest.

    Otherwise an approval signed under a wrong clock would outrank its signer's later ones.
    """
    return approval.issued <= now + CLOCK_SKEW_S, approval.issued


class ApprovalModel:
    """The knowledge of a node in `term`; approvals count only for the `usable` records.

    A node keeps approvals in two ways. *Single* ones are collected by signer, and a validator's next one replaces its
    last. A complete set is also `held` as a whole, even after its approvals are replaced or expire (TERM-14).

    The caller sets `held` to the engine's sets, since the specification lets a node choose among complete ones. It also
    fills `built`, and adds connected nodes to `seen`. `is_linked(node_id)` says whether that node is connected now.
    """

    def __init__(self, term: SpecTerm, usable: Collection[TermRecord], is_linked: Callable[[bytes], bool]) -> None:
        self._term, self._usable, self._is_linked = term, usable, is_linked
        # By validator: its highest-ranking approval or withdrawal, with the record that it names.
        self.latest: dict[bytes, tuple[TermRecord, Approval]] = {}
        # By validator: its highest-ranking withdrawal, which still cancels older approvals once `latest` has moved on.
        self.withdrawals: dict[bytes, Approval] = {}
        self.held: dict[TermRecord, Approvals] = {}
        self.signs: dict[TermRecord, dict[bytes, Approval]] = {}  # by record and signer: the latest sign of life
        self.seen: dict[bytes, int] = {}  # by node: when it last showed a sign of life
        # By record hash: the times at which the node has built a border for that record.
        self.built: dict[bytes, list[int]] = {}
        self._newcomer_approvals: dict[TermRecord, dict[bytes, Approval]] = {}  # by record and signer

    def timely(self, approvals: Approvals, now: int) -> Approvals:
        """Return the message without the validators' approvals that are dated too far ahead (TERM-12)."""
        ahead = {approval for approval in approvals.signed if approval.expires and approval.issued > now + CLOCK_SKEW_S}
        kept = (
            approval
            for approval in approvals.signed
            if approval not in ahead or approval.signer not in self._term.seats
        )
        return Approvals(approvals.record, tuple(kept))

    def store(self, approvals: Approvals, now: int) -> bool:
        """Store each approval of a message that supersedes its signer's previous one; return whether any did."""
        record, is_new = approvals.record, False
        if record not in self._usable:
            return False
        for approval in approvals.signed:
            if approval.signer in self._term.seats:
                is_new |= self._store_validator_approval(record, approval, now)
        # Newcomers' approvals are kept only for the records that some validator's latest approval names.
        self._newcomer_approvals = {
            named_record: self._newcomer_approvals.get(named_record, {}) for named_record, _ in self.latest.values()
        }
        if record not in self._newcomer_approvals:
            return is_new
        for approval in approvals.signed:
            known = self._newcomer_approvals[record].get(approval.signer)
            if (
                approval.signer not in self._term.seats
                and approval.expires  # a newcomer's withdrawal is ignored
                and (known is None or known.issued < approval.issued)
            ):
                self._newcomer_approvals[record][approval.signer] = approval
                is_new = True
        return is_new

    def reapply_held(self, now: int) -> None:
        """Apply the `held` approvals again as single ones, since one that was dated ahead may rank highest by now."""
        # Select first and store afterwards: storing for one record can displace the single approvals of another.
        reapplied = []
        for held in sorted(self.held.values(), key=lambda approvals: approvals.record.hash):
            if self.are_still_complete(held, now):
                held_signers = self.valid_signers(held.signed, now)
                lacking = held_signers - self.valid_signers(self.stored_approvals(held.record), now)
                reapplied.append(
                    Approvals(held.record, tuple(approval for approval in held.signed if approval.signer in lacking))
                )
        for approvals in reapplied:
            self.store(approvals, now)

    def _store_validator_approval(self, record: TermRecord, approval: Approval, now: int) -> bool:
        """Store an approval or withdrawal; return whether it has become its signer's `latest`."""
        known = self.withdrawals.get(approval.signer)
        if not approval.expires and (known is None or rank(approval, now) > rank(known, now)):
            self.withdrawals[approval.signer] = approval
        if is_later := self._outranks_latest(approval, now):
            self.latest[approval.signer] = record, approval
        return is_later

    def _outranks_latest(self, approval: Approval, now: int) -> bool:
        if approval.signer not in self.latest:
            return True
        _, latest = self.latest[approval.signer]
        return rank(approval, now) > rank(latest, now)

    def valid_signers(self, signed: Iterable[Approval], now: int) -> set[bytes]:
        """Return the signers whose approvals have neither expired nor been withdrawn."""
        pairs = ((approval, self.withdrawals.get(approval.signer)) for approval in signed if now < approval.expires)
        return {
            approval.signer
            for approval, withdrawal in pairs
            if withdrawal is None or rank(withdrawal, now) <= rank(approval, now)
        }

    def stored_approvals(self, record: TermRecord) -> list[Approval]:
        """Return the single approvals of the record that the node keeps."""
        of_validators = (approval for named_record, approval in self.latest.values() if named_record == record)
        return [*of_validators, *self._newcomer_approvals.get(record, {}).values()]

    def are_still_complete(self, approvals: Approvals, now: int) -> bool:
        """Return whether the approvals are complete without the expired and the withdrawn ones."""
        return self._term.are_complete(approvals.record, self.valid_signers(approvals.signed, now))

    def worth(self, approvals: Approvals, now: int) -> int:
        """Return a score from 0 to 3. A node may replace a `held` set only by one that scores higher."""
        allows_vote = self._allow_vote(approvals, now)
        allows_listing = self.are_still_complete(approvals, now)  # see `listed`
        allows_proposal = self._allow_proposal(approvals, now)
        return [allows_vote, allows_listing, allows_proposal].count(True)

    def _allow_vote(self, approvals: Approvals, now: int) -> bool:
        """Return whether the unexpired approvals are complete. Voters ignore withdrawals (TERM-21)."""
        return self._term.are_complete(
            approvals.record, {approval.signer for approval in approvals.signed if now < approval.expires}
        )

    def _allow_proposal(self, approvals: Approvals, now: int) -> bool:
        """Return whether the approvals let a leader propose: they are valid and timely, and outlast `MARGIN_S`."""
        lasting = (approval for approval in self.timely(approvals, now).signed if now + MARGIN_S < approval.expires)
        return self._term.are_complete(approvals.record, self.valid_signers(lasting, now))

    def listed(self, now: int) -> dict[TermRecord, set[bytes]]:
        """Return the changes that the node reports as open, with their valid signers, of which one is a validator."""
        proposals = {}
        for record in self._usable:
            signers = self.valid_signers(self.stored_approvals(record), now)
            held = self.held.get(record)
            if held is not None and self.are_still_complete(held, now):
                signers |= self.valid_signers(held.signed, now)
            if not signers.isdisjoint(self._term.seats):
                proposals[record] = signers
        return proposals

    def accepts(self, approvals: Approvals, now: int) -> bool:
        """Return whether a client may submit the approvals: each would count, or repeats what is known."""
        record, seats = approvals.record, self._term.seats
        # Whether a validator has named the record, earlier or in this message. `store` keeps a key in
        # `_newcomer_approvals` for each record in `latest`, even if no newcomer has approved it.
        is_named = record in self._newcomer_approvals or not approvals.signers.isdisjoint(seats)

        def is_acceptable(approval: Approval) -> bool:
            # Refuse what is dated too far ahead, or has expired.
            if approval.issued > now + CLOCK_SKEW_S or 0 < approval.expires <= now:
                return False
            if approval.signer not in seats:  # it must be a newcomer, which cannot withdraw
                return is_named and approval.signer in record.validators and bool(approval.expires)
            if self._outranks_latest(approval, now):
                return True
            # Otherwise it must repeat the latest one's record and kind (approval or withdrawal).
            named_record, latest = self.latest[approval.signer]
            return named_record == record and bool(latest.expires) == bool(approval.expires)

        return record in self._usable and all(map(is_acceptable, approvals.signed))

    def store_signs(self, signs: Approvals, now: int) -> None:
        """Store the new signs of life whose dates are within the clock error, if their record is `held` (TERM-18)."""
        if signs.record not in self.held:
            return
        for sign in signs.signed:
            known = self.signs.setdefault(signs.record, {})
            is_new = sign.signer not in known or known[sign.signer].issued < sign.issued
            if is_new and now - CLOCK_SKEW_S <= sign.issued <= now + CLOCK_SKEW_S:
                known[sign.signer] = sign
                self.seen[sign.signer] = now

    def alive(self, nodes: Iterable[bytes], since: int) -> set[bytes]:
        """Return those of the nodes that are connected, or have shown a sign of life since this time (TERM-17)."""
        return {node_id for node_id in nodes if self._is_linked(node_id) or self.seen.get(node_id, -1) >= since}

    def has_live_quorum(self, record: TermRecord, since: int) -> bool:
        """Return whether a quorum of the record's set has shown a sign of life since this time."""
        return self._term.is_quorum(record.seats, self.alive(record.validators, since))

    def may_vote(self, record: TermRecord, now: int) -> bool:
        """Return whether the node may vote for the record's border (TERM-21)."""
        return record in self.held and self._allow_vote(self.held[record], now)

    def may_propose(self, record: TermRecord, now: int) -> bool:
        """Return whether the node may propose the border of a held record, if no transactions wait (TERM-20)."""
        is_due = self._allow_proposal(self.held[record], now) and now >= self._retry_at(record.hash)
        return is_due and self.has_live_quorum(record, now - RECENT_S)

    def _retry_at(self, record_hash: bytes) -> int:
        """Return the end of the leader's back-off, which doubles with each border that it has built for the record."""
        times = self.built.get(record_hash)
        return times[-1] + min(RETRY_S << (len(times) - 1), RETRY_MAX_S) if times else 0

    def deadlines(self) -> Iterator[int]:
        """Yield the times at which a result of this model may change without a new message."""
        held = (approval for approvals in self.held.values() for approval in approvals.signed)
        singles = (approval for record in self._newcomer_approvals for approval in self.stored_approvals(record))
        for approval in (*held, *singles):
            # When it expires, gets too short-lived for a proposal, and stops being dated too far ahead.
            yield from (approval.expires, approval.expires - MARGIN_S, approval.issued - CLOCK_SKEW_S)
        yield from (withdrawal.issued + WEEK_S for withdrawal in self.withdrawals.values())
        yield from (seen + RECENT_S + 1 for seen in self.seen.values())  # the first second in which it is too old
        yield from map(self._retry_at, self.built)
