"""What a node knows of approvals, withdrawals and signs of life, by TERM-12 to TERM-21. Times are seconds."""

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple

from raclette.lab.hunt.term_rules.spec_terms import SpecTerm
from raclette.protocols.terms.record import Approval, Approvals, TermRecord

# From the specification: the tolerated clock error, the voters' margin, the age of a leader's signs of life, the
# lifetime of a newcomer's approval, and the time for which a withdrawal is passed on.
AHEAD_S, MARGIN_S, RECENT_S, NEWCOMER_S, WEEK_S = 60, 20, 5, 300, 7 * 86_400


class Withdrawal(NamedTuple):
    """A validator's withdrawal, when the node got it, and the one that it had before."""

    approval: Approval
    got: int
    earlier: "Withdrawal | None"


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
        self.withdrawals: dict[bytes, Withdrawal] = {}
        self.held: dict[TermRecord, Approvals] = {}
        self.signs: dict[TermRecord, dict[bytes, Approval]] = {}
        self.seen: dict[bytes, int] = {}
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
        if not one.expires and (known is None or rank(one, now) > rank(known.approval, now)):
            self.withdrawals[one.signer] = Withdrawal(one, now, known)
        if is_later := self._is_later(one, now):
            self.latest[one.signer] = record, one
        return is_later

    def _is_later(self, one: Approval, now: int) -> bool:
        return one.signer not in self.latest or rank(one, now) > rank(self.latest[one.signer][1], now)

    def _heeded(self, signer: bytes, now: int, *, is_voter: bool) -> Approval | None:
        known = self.withdrawals.get(signer)
        while known is not None and is_voter and now < known.got + MARGIN_S:
            known = known.earlier
        return None if known is None else known.approval

    def counting(self, signed: Iterable[Approval], now: int, *, is_voter: bool = False) -> set[bytes]:
        """Return the signers whose approvals have neither expired nor been withdrawn."""
        pairs = ((one, self._heeded(one.signer, now, is_voter=is_voter)) for one in signed if now < one.expires)
        return {one.signer for one, heeded in pairs if heeded is None or rank(heeded, now) <= rank(one, now)}

    def kept(self, record: TermRecord) -> list[Approval]:
        """Return the single approvals of the record that the node keeps."""
        of_validators = (one for named, one in self.latest.values() if named == record)
        return [*of_validators, *self._of_newcomers.get(record, {}).values()]

    def allow(self, approvals: Approvals, now: int, *, is_voter: bool = False) -> bool:
        """Return whether those of the approvals that count are complete."""
        return self._term.suffice(approvals.record, self.counting(approvals.signed, now, is_voter=is_voter))

    def worth(self, approvals: Approvals, now: int) -> int:
        """Return for how many of voter and leader the approvals suffice."""
        return self.allow(approvals, now, is_voter=True) + self.allow(approvals, now + MARGIN_S)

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
        is_approved = record in self.held and self.allow(self.held[record], now, is_voter=True)
        return is_approved and self.runs(record, now - RECENT_S - MARGIN_S)

    def may_propose(self, record: TermRecord, now: int) -> bool:
        """TERM-20."""
        is_approved = self.may_vote(record, now) and self.allow(self.held[record], now + MARGIN_S)
        return is_approved and self.runs(record, now - RECENT_S)

    def deadlines(self) -> Iterator[int]:
        """Yield the times at which an answer may change."""
        held = (one for approvals in self.held.values() for one in approvals.signed)
        for one in (*held, *(one for record in self._of_newcomers for one in self.kept(record))):
            yield from (one.expires, one.expires - MARGIN_S, one.issued - AHEAD_S, one.issued - AHEAD_S - MARGIN_S)
        for withdrawal in self.withdrawals.values():
            yield from (withdrawal.got + MARGIN_S, (withdrawal.earlier or withdrawal).got + MARGIN_S)
            yield withdrawal.approval.issued + WEEK_S
        for seen in self.seen.values():
            yield from (seen + RECENT_S + 1, seen + RECENT_S + MARGIN_S + 1)
