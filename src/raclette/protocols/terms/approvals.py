"""Collects the signatures that authorise a change of validators (TERM-10 to TERM-14 and TERM-19 of spec/terms.md).

A *term* is the period of one validator set, and a *record* describes a proposed next set. An `Approval` is one
signature for a record, with times of issue and expiry. They travel in *messages*: an `Approvals` has a record and, in
`signed`, approvals of it. A record is *backed* once a current validator has signed for it.

Approvals are *complete* if their signers include a quorum of the current set, a quorum of the proposed set, and every
*newcomer* (a validator only in the latter). To replace D by E among A, B, C and D, those of A, B, C and E suffice. A
leader may then propose the *border*, the block that ends the term.

Completeness depends only on the signers. But a single approval may not count at present, because it is:

- expired;
- *withdrawn*: its signer has since issued a withdrawal, an `Approval` with expiry 0. That cancels its earlier approvals
  of all records. `unexpired` always drops the withdrawal itself;
- *dated ahead*: issued over `DRIFT_S` in this node's future.

Honest nodes differ on the last two, so these stop a node from proposing a border, but not from voting for one.
"""

from collections import deque
from typing import NamedTuple

from raclette.primitives.errors import ConfigError, Refused
from raclette.protocols.terms.history import Term, seats_of
from raclette.protocols.terms.record import LIFETIME_S, MARGIN_S, Approval, Approvals, TermRecord

# Seconds by which an approval may be dated ahead of the node's clock.
DRIFT_S = 60
# The most records remembered as having unusable parameters. Any peer can replay them, and the check is expensive.
UNUSABLE_MAX = 128
# The *rank* of a complete message says what it is good for now. Each rank implies those before. It stays complete:
# - `_UNEXPIRED`: without its expired approvals. This node may vote for the border.
# - `_STANDING`: also without the withdrawn ones. The change counts as approved.
# - `_DUE`: also without those that `_proposable` drops. This node may propose the border.
_UNEXPIRED, _STANDING, _DUE = 1, 2, 3


class Proposal(NamedTuple):
    """A record with its unexpired, unwithdrawn approvals. `shortfall` describes the missing ones; "" if complete."""

    approvals: Approvals
    shortfall: str

    @property
    def record(self) -> TermRecord:
        """The proposed record."""
        return self.approvals.record


def _is_dated_ahead(approval: Approval, now: int) -> bool:
    return approval.issued > now + DRIFT_S


def _outranks(approval: Approval, stored: Approval, now: int) -> bool:
    """Return whether `approval` supersedes `stored`, of the same signer (TERM-12). Unrelated to the ranks above.

    The later one wins, but one that is dated ahead loses to any that is not, so a wrong clock binds no validator.
    """
    return (not _is_dated_ahead(approval, now), approval.issued) > (not _is_dated_ahead(stored, now), stored.issued)


class ApprovalBook:
    """The approvals for the term after `term`. Times are seconds since 1970.

    Messages enter by `add`, which silently ignores what does not count; `check` tells a client why beforehand. Single
    approvals gather in `_latest` and `_joining`, and are copied to `complete` once they suffice.

    The current validators' ids are `term.record.validators`, and also the keys of `term.committee.numbers`. `seats_of`
    returns the voting weight that some signers have among them.
    """

    def __init__(self, term: Term) -> None:
        self.term = term
        # Record hash -> a complete message. Only one of a higher rank replaces it. It stays even if it expires or is
        # withdrawn, since a border may name the record (TERM-14).
        self.complete: dict[bytes, Approvals] = {}
        # Current validator -> a message whose only entry, `signed[0]`, is its latest withdrawal. Unlike an entry of
        # `_latest`, it outlasts a later approval, since it must go on cancelling older ones in `complete`.
        self.withdrawals: dict[bytes, Approvals] = {}
        self.version = 0  # rises with each change of the stored approvals
        # Current validator -> its latest approval or withdrawal, with the record. An expired entry stays, so that a
        # replay of an earlier approval cannot take its place.
        self._latest: dict[bytes, tuple[TermRecord, Approval]] = {}
        # Record hash -> newcomer -> its latest approval. `keep` maintains a key for exactly the records in `_latest`.
        self._joining: dict[bytes, dict[bytes, Approval]] = {}
        # Hashes of records whose parameters the protocol has rejected.
        self._rejected_records: deque[bytes] = deque(maxlen=UNUSABLE_MAX)
        # Cache of (version, time, rank by record hash) for `complete`, since the protocol asks at every event.
        self._ranks: tuple[int, int, dict[bytes, int]] = 0, 0, {}

    def check(self, approvals: Approvals, now: int) -> None:
        """Raise Refused, with the reason, unless `add` would keep each of these approvals. Ignores signatures."""
        term, record = self.term, approvals.record
        # `precedes` holds if the record has the next term's number and names this term as its predecessor.
        if not term.precedes(record):
            other = f"term {record.number}" + (" of another chain" if record.number == term.number + 1 else "")
            raise Refused(
                "approval-term",
                f"the approval is for {other}, but the next term here is {term.number + 1} (a term is a period with "
                "one set of validators); approve the change again for that term",
            )
        # Newcomers may approve only a record that is backed, by a stored approval or by this message.
        backed_hashes = {latest_record.hash for latest_record, _ in self._latest.values()}
        is_backed = record.hash in backed_hashes or seats_of(term.committee, approvals.signers) > 0
        for approval in approvals.signed:
            signer = "0x" + approval.signer.hex()
            if approval.signer not in (*term.record.validators, *(record.validators if is_backed else ())):
                raise Refused("approval-signer", f"{signer} is not a validator, and no validator proposed adding it")
            if approval.is_withdrawal and approval.signer not in term.committee.numbers:
                raise Refused("approval-signer", f"{signer} is not a validator, so it has no approval to withdraw")
            if now >= approval.expires and not approval.is_withdrawal:
                raise Refused("approval-expired", f"the approval of {signer} expired {now - approval.expires} s ago")
            if _is_dated_ahead(approval, now):
                problem = f"the approval is dated {approval.issued - now} s ahead of this node's clock"
                raise Refused("approval-early", f"{problem}; correct the clocks and approve again")
            if not self._replaces(approval, now):
                latest_record, latest = self._latest[approval.signer]
                # Submitting the same approval or withdrawal again is no error.
                if (latest_record, latest.is_withdrawal) != (record, approval.is_withdrawal):
                    action = "withdrawn its approval" if latest.is_withdrawal else "approved a change"
                    raise Refused(
                        "approval-replaced",
                        f"{signer} has {action} in the same second as it signed this request, or later; only the "
                        "newest one counts, so wait a second and sign again",
                    )
        # Check the parameters last, and only for a new record: that takes milliseconds, and any client can submit or
        # replay an approval.
        if record.hash not in backed_hashes:
            try:
                term.check_parameters(record)
            except ConfigError as error:
                raise Refused("approval-parameters", str(error)) from None

    def add(self, approvals: Approvals, now: int) -> Approvals | None:
        """Store a message with verified signatures. Return the record's entry in `complete` if it changed, else None.

        A validator's approval that is dated ahead is left out, because it would outlast a withdrawal (TERM-12).
        A complete message is kept whatever its dates, since a leader may propose its border (TERM-21).
        """
        return self.keep(approvals if self._is_complete(approvals) else self._timely(approvals, now), now)

    def _timely(self, approvals: Approvals, now: int) -> Approvals:
        """Return the message without current validators' approvals that are dated ahead; withdrawals stay."""
        early = {sig for sig in approvals.signed if _is_dated_ahead(sig, now) and not sig.is_withdrawal}
        timely = (sig for sig in approvals.signed if sig not in early or sig.signer not in self.term.committee.numbers)
        return Approvals(approvals.record, tuple(timely))

    def keep(self, approvals: Approvals, now: int) -> Approvals | None:
        """Do what `add` does, without its filter by date. The engine calls this directly for messages from its disk.

        It stores the current validators' approvals, then the newcomers', and then checks whether they are complete.
        """
        term, record = self.term, approvals.record
        if not term.precedes(record) or not self._is_usable(approvals):
            return None
        members = {*term.record.validators, *record.validators}
        for approval in approvals.signed:
            if approval.signer in term.committee.numbers:
                self._add_from_validator(record, approval, now)
        # Withdrawals and outsiders must not count as signers below.
        valid = (approval for approval in approvals.signed if approval.signer in members and not approval.is_withdrawal)
        approvals = Approvals(record, tuple(valid))
        # Forget the newcomers' approvals of records that no validator's latest approval names any more.
        self._joining = {known.hash: self._joining.get(known.hash, {}) for known, _ in self._latest.values()}
        by_newcomer = self._joining.get(record.hash)  # None if no validator backs the record
        for approval in approvals.signed:
            if by_newcomer is not None and approval.signer not in term.committee.numbers:
                earlier = by_newcomer.get(approval.signer)
                if earlier is None or earlier.issued < approval.issued:
                    by_newcomer[approval.signer] = approval
                    self.version += 1
        # Approvals that are complete in one message count even if a signer has since approved another record.
        # Otherwise, try all approvals that have been collected for the record.
        return self._store_complete(approvals, now) or self._store_complete(self._held(record).unexpired(now), now)

    def _add_from_validator(self, record: TermRecord, approval: Approval, now: int) -> None:
        """Record a current validator's approval or withdrawal, unless a stored one supersedes it."""
        signer, last_withdrawal = approval.signer, self.withdrawals.get(approval.signer)
        if self._replaces(approval, now):
            self._latest[signer] = record, approval
            self.version += 1
        if approval.is_withdrawal and (last_withdrawal is None or _outranks(approval, last_withdrawal.signed[0], now)):
            self.withdrawals[signer] = Approvals(record, (approval,))
            self.version += 1

    def _is_usable(self, approvals: Approvals) -> bool:
        """Return whether a validator backs the record, and the protocol accepts its parameters (TERM-13)."""
        # `_joining` has a key for each record that a validator backs; those have passed this check before.
        if approvals.record.hash in self._joining:
            return True
        if approvals.record.hash in self._rejected_records or not seats_of(self.term.committee, approvals.signers):
            return False
        try:
            self.term.check_parameters(approvals.record)
        except ConfigError:
            self._rejected_records.append(approvals.record.hash)
            return False
        return True

    def _replaces(self, approval: Approval, now: int) -> bool:
        """Return whether the approval would become its signer's entry in `_latest`."""
        stored = self._latest.get(approval.signer)  # (record, approval)
        return stored is None or _outranks(approval, stored[1], now)

    def _is_withdrawn(self, approval: Approval, now: int) -> bool:
        withdrawal = self.withdrawals.get(approval.signer)
        return withdrawal is not None and _outranks(withdrawal.signed[0], approval, now)

    def _standing(self, approvals: Approvals, now: int) -> Approvals:
        """Return the approvals that have neither expired nor been withdrawn."""
        standing = (approval for approval in approvals.unexpired(now).signed if not self._is_withdrawn(approval, now))
        return Approvals(approvals.record, tuple(standing))

    def _store_complete(self, approvals: Approvals, now: int) -> Approvals | None:
        """Store and return the message if it is complete and of a higher rank than any stored for its record."""
        record = approvals.record
        stored = self.complete.get(record.hash)
        if not self._is_complete(approvals):
            return None
        if stored is not None and self._rank(approvals, now) <= self._rank(stored, now):
            return None
        self.complete[record.hash] = approvals
        self.version += 1
        return approvals

    def _rank(self, approvals: Approvals, now: int) -> int:
        """Return the message's rank now: `_DUE`, `_STANDING`, `_UNEXPIRED`, or 0 if too many approvals have expired."""
        standing = self._standing(approvals, now)
        # Each set is a subset of the one before, so the number of sets that are complete is the rank.
        return sum(map(self._is_complete, (approvals.unexpired(now), standing, self._proposable(standing, now))))

    def _proposable(self, approvals: Approvals, now: int) -> Approvals:
        """Return the `_timely` approvals that last over `MARGIN_S` more seconds, as clocks differ (TERM-20)."""
        return self._timely(approvals, now).unexpired(now + MARGIN_S)

    def _is_complete(self, approvals: Approvals) -> bool:
        """Return whether the signers make the approvals complete, regardless of dates and withdrawals."""
        # `shortfall` describes the missing approvals, and is empty if none are missing.
        return not self.term.shortfall(approvals.record, approvals.signers)

    def _held(self, record: TermRecord) -> Approvals:
        """Return all that `_latest` and `_joining` hold for the record, including expired entries and withdrawals."""
        backing = [approval for known, approval in self._latest.values() if known.hash == record.hash]
        return Approvals(record, tuple(sorted([*backing, *self._joining.get(record.hash, {}).values()])))

    def _hashes_with_rank(self, min_rank: int, now: int) -> list[bytes]:
        """Return the hashes of the records in `complete` that have at least this rank, ascending."""
        # The cached ranks hold for one version of the book and one second.
        if self._ranks[:2] != (self.version, now):
            self._ranks = self.version, now, {key: self._rank(self.complete[key], now) for key in sorted(self.complete)}
        return [key for key, rank in self._ranks[2].items() if rank >= min_rank]

    def approved(self, now: int, *, to_vote: bool = False) -> list[bytes]:
        """Return the hashes of the records whose unexpired approvals are complete, in ascending order.

        With `to_vote`, withdrawn approvals count too, since a vote for a border ignores withdrawals (TERM-21).
        """
        return self._hashes_with_rank(_UNEXPIRED if to_vote else _STANDING, now)

    def due(self, now: int) -> list[bytes]:
        """Return the hashes of the records whose approvals let a leader propose the border, ascending (TERM-20)."""
        return self._hashes_with_rank(_DUE, now)

    def date_problem(self, approvals: Approvals, now: int) -> str:
        """Return an error text that names the signers whose approvals are dated ahead; empty if the others suffice."""
        timely = self._timely(approvals, now)
        if self._is_complete(timely):
            return ""
        signers = ", ".join("0x" + signer.hex() for signer in sorted(approvals.signers - timely.signers))
        return f"the approval of {signers} is dated ahead of this node's clock; correct the clocks and approve again"

    def proposals(self, now: int) -> list[Proposal]:
        """Return the changes under way, complete or not, ordered by record hash."""
        # The records for which some validator's latest approval is neither expired nor withdrawn.
        backed = (known for known, one in self._latest.values() if self._standing(Approvals(known, (one,)), now).signed)
        by_hash = {record.hash: self._held(record) for record in backed}
        # Merge in the complete approvals: they count even if a signer has since approved another record.
        for key in self.approved(now):
            record = self.complete[key].record
            both = (*self._standing(self.complete[key], now).signed, *self._standing(self._held(record), now).signed)
            # Keep one approval per signer; the one from `_held` wins.
            by_hash[key] = Approvals(record, tuple(sorted({one.signer: one for one in both}.values())))
        held = (self._standing(by_hash[key], now) for key in sorted(by_hash))
        return [Proposal(approvals, self.term.shortfall(approvals.record, approvals.signers)) for approvals in held]

    def offers(self, now: int) -> list[Approvals]:
        """Return the messages to pass on to peers: withdrawals, complete approvals and incomplete ones."""
        incomplete = [proposal.approvals for proposal in self.proposals(now) if proposal.shortfall]
        # Forward a withdrawal for `LIFETIME_S`, the default lifetime of an approval. While complete approvals are held,
        # forward all withdrawals: a signer chooses its dates, so even an old one may cancel an unexpired approval.
        issued_after = -1 if self.complete else now - LIFETIME_S  # -1 precedes every date
        withdrawals = [message for message in self.withdrawals.values() if message.signed[0].issued > issued_after]
        return [*withdrawals, *self.complete.values(), *incomplete]
