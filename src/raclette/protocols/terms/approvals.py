"""The approvals that one node holds for the next term (TERM-10 to TERM-14)."""

from collections import deque
from typing import NamedTuple

from raclette.primitives.errors import ConfigError, Refused
from raclette.protocols.terms.history import Term, seats_of
from raclette.protocols.terms.record import MARGIN_S, Approval, Approvals, TermRecord

# Seconds by which an approval may be dated ahead of the node's clock.
DRIFT_S = 60
# Records with unusable parameters that are remembered: any peer can replay them, and the check is expensive.
UNUSABLE_MAX = 128


class Proposal(NamedTuple):
    """A record with its unexpired approvals. `shortfall` says which are missing; it is empty once they suffice."""

    approvals: Approvals
    shortfall: str

    @property
    def record(self) -> TermRecord:
        """The proposed record."""
        return self.approvals.record


def _is_early(approval: Approval, now: int) -> bool:
    return approval.issued > now + DRIFT_S


class ApprovalBook:
    """The approvals for the term after `term`. Times are seconds since 1970.

    `complete` holds, by record hash, approvals that suffice or once did. They stay until the term ends, since a border
    may name the record (TERM-14). `version` rises with each change.
    """

    def __init__(self, term: Term) -> None:
        self.term = term
        self.complete: dict[bytes, Approvals] = {}
        self.version = 0
        # The latest approval of each validator, also if it has expired: an earlier one must not come back.
        self._latest: dict[bytes, tuple[TermRecord, Approval]] = {}
        # Record hash -> approvals of its newcomers, for records that are in `_latest`.
        self._joining: dict[bytes, dict[bytes, Approval]] = {}
        self._unusable: deque[bytes] = deque(maxlen=UNUSABLE_MAX)
        # The last answer of `approved`, after its version and time: an instance asks at every event.
        self._approved: tuple[int, int, list[bytes]] = 0, 0, []

    def check(self, approvals: Approvals, now: int) -> None:
        """Raise Refused, with the reason, unless `add` would keep each of these approvals. Ignores signatures."""
        term, record = self.term, approvals.record
        if not term.precedes(record):
            other = f"term {record.number}" + (" of another chain" if record.number == term.number + 1 else "")
            raise Refused("approval-term", f"the approval is for {other}; the next term here is {term.number + 1}")
        backed = {known.hash for known, _ in self._latest.values()}
        is_backed = record.hash in backed or seats_of(term.committee, approvals.signers) > 0
        for approval in approvals.signed:
            signer = "0x" + approval.signer.hex()
            if approval.signer not in (*term.record.validators, *(record.validators if is_backed else ())):
                raise Refused("approval-signer", f"{signer} is no validator, nor named in a validator's proposal")
            if now >= approval.expires:
                raise Refused("approval-expired", f"the approval of {signer} expired {now - approval.expires} s ago")
            if _is_early(approval, now):
                raise Refused(
                    "approval-early", f"the approval is dated {approval.issued - now} s after this node's clock"
                )
            if not self._replaces(approval, now) and self._latest[approval.signer][0] != record:
                raise Refused("approval-replaced", f"{signer} has approved another record in the same second or since")
        # Last, and once for each record: it takes milliseconds, and any client can submit or replay an approval.
        if record.hash not in backed:
            try:
                term.check_parameters(record)
            except ConfigError as error:
                raise Refused("approval-parameters", str(error)) from None

    def add(self, approvals: Approvals, now: int) -> Approvals | None:
        """Record verified approvals. Return the record's complete approvals if they are new, else None."""
        term, record = self.term, approvals.record
        if not term.precedes(record) or not self._is_usable(approvals):
            return None
        members = {*term.record.validators, *record.validators}
        approvals = Approvals(record, tuple(approval for approval in approvals.signed if approval.signer in members))
        for approval in approvals.signed:
            if approval.signer in term.committee.numbers and self._replaces(approval, now):
                self._latest[approval.signer] = record, approval
                self.version += 1
        self._joining = {known.hash: self._joining.get(known.hash, {}) for known, _ in self._latest.values()}
        joining = self._joining.get(record.hash)
        for approval in approvals.signed:
            if joining is not None and approval.signer not in term.committee.numbers:
                earlier = joining.get(approval.signer)
                if earlier is None or earlier.issued < approval.issued:
                    joining[approval.signer] = approval
                    self.version += 1
        # Approvals that are complete in one message count even if a signer has since approved another record.
        return self._complete(approvals, now) or self._complete(self._held(record).unexpired(now), now)

    def _is_usable(self, approvals: Approvals) -> bool:
        """Return whether a validator backs the record, and the protocol accepts its parameters (TERM-13)."""
        if approvals.record.hash in self._joining:
            return True
        if approvals.record.hash in self._unusable or not seats_of(self.term.committee, approvals.signers):
            return False
        try:
            self.term.check_parameters(approvals.record)
        except ConfigError:
            self._unusable.append(approvals.record.hash)
            return False
        return True

    def _replaces(self, approval: Approval, now: int) -> bool:
        """TERM-12: a timely approval outranks one that is dated ahead, so that a wrong clock binds no validator."""
        known = self._latest.get(approval.signer)
        if known is not None and _is_early(known[1], now) != _is_early(approval, now):
            return _is_early(known[1], now)
        return self._is_newer(approval)

    def _is_newer(self, approval: Approval) -> bool:
        """TERM-12: only a later approval replaces that of a validator."""
        known = self._latest.get(approval.signer)
        return known is None or known[1].issued < approval.issued

    def _complete(self, approvals: Approvals, now: int) -> Approvals | None:
        record = approvals.record
        known = self.complete.get(record.hash)
        if not self._suffice(approvals):
            return None
        if known is not None and self._rank(approvals, now) <= self._rank(known, now):
            return None
        self.complete[record.hash] = approvals
        self.version += 1
        return approvals

    def _rank(self, approvals: Approvals, now: int) -> int:
        """Return 2 if the approvals allow proposing a border, 1 if only voting for it, else 0."""
        return sum(self._suffice(approvals.unexpired(time)) for time in (now, now + MARGIN_S))

    def _suffice(self, approvals: Approvals) -> bool:
        return not self.term.shortfall(approvals.record, approvals.signers)

    def _held(self, record: TermRecord) -> Approvals:
        backing = [approval for known, approval in self._latest.values() if known.hash == record.hash]
        return Approvals(record, tuple(sorted([*backing, *self._joining.get(record.hash, {}).values()])))

    def approved(self, now: int) -> list[bytes]:
        """Return the hashes of the records whose unexpired approvals suffice, ascending (TERM-20)."""
        if self._approved[:2] != (self.version, now):
            found = [key for key, approvals in self.complete.items() if self._suffice(approvals.unexpired(now))]
            self._approved = self.version, now, sorted(found)
        return list(self._approved[2])

    def proposals(self, now: int) -> list[Proposal]:
        """Return the records that have an unexpired approval of a validator, ordered by hash."""
        found = {record.hash: self._held(record) for record, one in self._latest.values() if now < one.expires}
        found.update({key: self.complete[key] for key in self.approved(now)})
        held = (found[key].unexpired(now) for key in sorted(found))
        return [Proposal(approvals, self.term.shortfall(approvals.record, approvals.signers)) for approvals in held]

    def offers(self, now: int) -> list[Approvals]:
        """Return what peers should hold too."""
        proposed = [proposal.approvals for proposal in self.proposals(now) if proposal.shortfall]
        return [*self.complete.values(), *proposed]
