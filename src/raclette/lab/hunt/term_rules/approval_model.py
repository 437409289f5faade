"""What a node knows of approvals, withdrawals and signs of life, by TERM-12 to TERM-21. Times are seconds."""

from collections.abc import Callable, Collection, Iterable, Iterator

from raclette.lab.hunt.term_rules.spec_terms import SpecTerm
from raclette.protocols.terms.record import Approval, Approvals, TermRecord

# From the specification: the tolerated clock error, a leader's margin, the age of a leader's signs of life, the
# lifetime of a newcomer's approval, and the time for which a withdrawal is passed on.
AHEAD_S, MARGIN_S, RECENT_S, NEWCOMER_S, WEEK_S = 60, 20, 5, 300, 7 * 86_400
# A leader's first and longest pause after a border.
RETRY_S, RETRY_MAX_S = 60, 480


def rank(approval: Approval, now: int) -> tuple[bool, int]:
    """Return the approval's place in the order of TERM-12."""
    return approval.issued <= now + AHEAD_S, approval.issued


class ApprovalModel:
    """The knowledge of a node in `term`; approvals count only for the `usable` records.

    The specification lets a node choose among complete approvals, so the caller sets `held` to those that it has.
    """

    def __init__(self, term: SpecTerm, usable: Collection[TermRecord], is_linked: Callable[[bytes], bool]) -> None:
        self._term, self._usable, self._is_linked = term, usable, is_linked
        self.latest: dict[bytes, tuple[TermRecord, Approval]] = {}
        self.withdrawals: dict[bytes, Approval] = {}
        self.held: dict[TermRecord, Approvals] = {}
        self.signs: dict[TermRecord, dict[bytes, Approval]] = {}
        self.seen: dict[bytes, int] = {}
        # By record hash: when the node has built its borders.
        self.built: dict[bytes, list[int]] = {}
        self._of_newcomers: dict[TermRecord, dict[bytes, Approval]] = {}

    def timely(self, approvals: Approvals, now: int) -> Approvals:
        """Return a message without the validators' approvals that are dated too far ahead (TERM-12)."""
        ahead = {one for one in approvals.signed if one.expires and one.issued > now + AHEAD_S}
        kept = (one for one in approvals.signed if one not in ahead or one.signer not in self._term.seats)
        return Approvals(approvals.record, tuple(kept))

    def keep(self, approvals: Approvals, now: int) -> bool:
        """Take in a message; return whether one of its approvals is new."""
        record, is_new = approvals.record, False
        if record not in self._usable:
            return False
        for one in approvals.signed:
            if one.signer in self._term.seats:
                is_new |= self._keep_of_validator(record, one, now)
        self._of_newcomers = {named: self._of_newcomers.get(named, {}) for named, _ in self.latest.values()}
        for one in approvals.signed if record in self._of_newcomers else ():
            known = self._of_newcomers[record].get(one.signer)
            if one.signer not in self._term.seats and one.expires and (known is None or known.issued < one.issued):
                self._of_newcomers[record][one.signer], is_new = one, True
        return is_new

    def reconsider(self, now: int) -> None:
        """Take in the complete approvals that count once more: one that was dated ahead may rank highest by now."""
        again = []
        for held in sorted(self.held.values(), key=lambda approvals: approvals.record.hash):
            if self.allow(held, now):
                lacking = self.counting(held.signed, now) - self.counting(self.kept(held.record), now)
                again.append(Approvals(held.record, tuple(one for one in held.signed if one.signer in lacking)))
        for approvals in again:
            self.keep(approvals, now)

    def _keep_of_validator(self, record: TermRecord, one: Approval, now: int) -> bool:
        known = self.withdrawals.get(one.signer)
        if not one.expires and (known is None or rank(one, now) > rank(known, now)):
            self.withdrawals[one.signer] = one
        if is_later := self._is_later(one, now):
            self.latest[one.signer] = record, one
        return is_later

    def _is_later(self, one: Approval, now: int) -> bool:
        return one.signer not in self.latest or rank(one, now) > rank(self.latest[one.signer][1], now)

    def counting(self, signed: Iterable[Approval], now: int) -> set[bytes]:
        """Return the signers whose approvals have neither expired nor been withdrawn."""
        pairs = ((one, self.withdrawals.get(one.signer)) for one in signed if now < one.expires)
        return {one.signer for one, heeded in pairs if heeded is None or rank(heeded, now) <= rank(one, now)}

    def kept(self, record: TermRecord) -> list[Approval]:
        """Return the single approvals of the record that the node keeps."""
        of_validators = (one for named, one in self.latest.values() if named == record)
        return [*of_validators, *self._of_newcomers.get(record, {}).values()]

    def allow(self, approvals: Approvals, now: int) -> bool:
        """Return whether those of the approvals that count are complete."""
        return self._term.suffice(approvals.record, self.counting(approvals.signed, now))

    def worth(self, approvals: Approvals, now: int) -> int:
        """Return for how many of voting, listing and proposing the approvals suffice."""
        return self._last(approvals, now) + self.allow(approvals, now) + self._are_due(approvals, now)

    def _last(self, approvals: Approvals, now: int) -> bool:
        return self._term.suffice(approvals.record, {one.signer for one in approvals.signed if now < one.expires})

    def _are_due(self, approvals: Approvals, now: int) -> bool:
        lasting = (one for one in self.timely(approvals, now).signed if now + MARGIN_S < one.expires)
        return self._term.suffice(approvals.record, self.counting(lasting, now))

    def listed(self, now: int) -> dict[TermRecord, set[bytes]]:
        """Return the open proposals with their signers."""
        found = {}
        for record in self._usable:
            signers, held = self.counting(self.kept(record), now), self.held.get(record)
            if held is not None and self.allow(held, now):
                signers |= self.counting(held.signed, now)
            if not signers.isdisjoint(self._term.seats):
                found[record] = signers
        return found

    def accepts(self, approvals: Approvals, now: int) -> bool:
        """Return whether a client may submit the approvals: each would count, or repeats what is known."""
        record, seats = approvals.record, self._term.seats
        is_named = record in self._of_newcomers or not approvals.signers.isdisjoint(seats)

        def is_acceptable(one: Approval) -> bool:
            if one.issued > now + AHEAD_S or 0 < one.expires <= now:
                return False
            if one.signer not in seats:
                return is_named and one.signer in record.validators and bool(one.expires)
            named, latest = self.latest.get(one.signer, (record, one))
            return self._is_later(one, now) or (named, bool(latest.expires)) == (record, bool(one.expires))

        return record in self._usable and all(map(is_acceptable, approvals.signed))

    def note_signs(self, signs: Approvals, now: int) -> None:
        """Take in signs of life (TERM-18)."""
        for one in signs.signed if signs.record in self.held else ():
            known = self.signs.setdefault(signs.record, {})
            is_new = one.signer not in known or known[one.signer].issued < one.issued
            if is_new and now - AHEAD_S <= one.issued <= now + AHEAD_S:
                known[one.signer], self.seen[one.signer] = one, now

    def alive(self, nodes: Iterable[bytes], since: int) -> set[bytes]:
        """Return those of the nodes that have shown a sign of life since this time (TERM-17)."""
        return {node_id for node_id in nodes if self._is_linked(node_id) or self.seen.get(node_id, -1) >= since}

    def runs(self, record: TermRecord, since: int) -> bool:
        return self._term.is_quorum(record.seats, self.alive(record.validators, since))

    def may_vote(self, record: TermRecord, now: int) -> bool:
        """TERM-21."""
        return record in self.held and self._last(self.held[record], now)

    def may_propose(self, record: TermRecord, now: int) -> bool:
        """TERM-20, on an idle chain."""
        is_due = self._are_due(self.held[record], now) and now >= self._retry_at(record.hash)
        return is_due and self.runs(record, now - RECENT_S)

    def _retry_at(self, record_hash: bytes) -> int:
        times = self.built.get(record_hash)
        return times[-1] + min(RETRY_S << (len(times) - 1), RETRY_MAX_S) if times else 0

    def deadlines(self) -> Iterator[int]:
        """Yield the times at which an answer may change."""
        held = (one for approvals in self.held.values() for one in approvals.signed)
        for one in (*held, *(one for record in self._of_newcomers for one in self.kept(record))):
            yield from (one.expires, one.expires - MARGIN_S, one.issued - AHEAD_S)
        yield from (withdrawal.issued + WEEK_S for withdrawal in self.withdrawals.values())
        yield from (seen + RECENT_S + 1 for seen in self.seen.values())
        yield from map(self._retry_at, self.built)
