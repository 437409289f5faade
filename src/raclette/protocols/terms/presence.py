"""Signs of life of a proposed set: a border waits until a quorum of its seats runs (TERM-17, TERM-18)."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import ClassVar

from raclette.primitives.signing import Claim, Signer, digest_of
from raclette.protocols.terms.approvals import DRIFT_S
from raclette.protocols.terms.history import Term, seats_of
from raclette.protocols.terms.record import Approval, Approvals, TermRecord

# Seconds for which a sign of life lets a leader propose the border.
RECENT_S = 5


def _digest(record: TermRecord, issued: int) -> bytes:
    return digest_of("raclette/terms/life", record.hash, issued)


@dataclass(frozen=True, slots=True)
class SignsOfLife(Approvals):
    """TERM-18: signatures of nodes that ran at the time `issued`. They are encoded like approvals, but are none."""

    kind: ClassVar[str] = "signs-of-life"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures to verify."""
        return tuple(Claim(one.signer, _digest(self.record, one.issued), one.signature) for one in self.signed)


class Presence:
    """The nodes that were seen to run during `term`. Times are seconds since 1970.

    `is_linked(node_id)` says whether this node is that one, or has a link to it and knows that it is in the term.
    `is_silent(node_id)` says whether that node is known not to sign, which outweighs its signs of life (TERM-57).
    """

    def __init__(
        self, term: Term, is_linked: Callable[[bytes], bool], is_silent: Callable[[bytes], bool] = lambda node_id: False
    ) -> None:
        self._term, self._is_linked, self._is_silent = term, is_linked, is_silent
        # By node: when it was last linked or had a new signature, by this node's clock.
        self._seen: dict[bytes, int] = {}
        # Record hash -> the latest signature of each node.
        self._signed: dict[bytes, dict[bytes, Approval]] = {}

    def add(self, signs: SignsOfLife, now: int) -> None:
        """Record verified signatures. A repeated one shows nothing, nor does one that is dated far from `now`."""
        known = self._signed.setdefault(signs.record.hash, {})
        for one in signs.signed:
            earlier = known.get(one.signer)
            if abs(now - one.issued) <= DRIFT_S and (earlier is None or earlier.issued < one.issued):
                known[one.signer], self._seen[one.signer] = one, now

    def note_links(self, record: TermRecord, now: int) -> None:
        """Remember the record's validators that are linked now."""
        self._seen.update(dict.fromkeys(filter(self._is_linked, record.validators), now))

    def sign(self, record: TermRecord, signer: Signer, now: int) -> SignsOfLife:
        """Return this node's new signature, with the recent ones of other nodes."""
        own, known = signer.public_key, self._signed.setdefault(record.hash, {})
        known[own], self._seen[own] = Approval(own, now, 0, signer.sign(_digest(record, now))), now
        recent = (one for one in known.values() if self._runs(one.signer, now))
        return SignsOfLife(record, tuple(sorted(recent)))

    def _runs(self, node_id: bytes, now: int) -> bool:
        seen = self._seen.get(node_id)
        return self._is_linked(node_id) or (seen is not None and abs(now - seen) <= RECENT_S)

    def shortfall(self, record: TermRecord, now: int) -> str:
        """Return which signs of life a border to the record lacks; empty if a quorum of its seats has shown one."""
        committee = self._term.committee_of(record)
        # The machine that shows life for a renewed seat may be the one that the record replaces.
        renewed = self._term.renewed(record)
        silent = [one for one in record.validators if self._is_silent(one) or one in renewed]
        absent = [one for one in record.validators if one not in silent and not self._runs(one, now)]
        seats = committee.seats - seats_of(committee, silent + absent)
        if seats >= committee.quorum:
            return ""
        lacks = [f"{seats} of the {committee.seats} seats of the proposed validators run; {committee.quorum} must"]
        if absent:
            lacks.append(f"there is no sign of life from {_listed(absent)}")
        if silent:
            lacks.append(f"these do not sign, or await their renewal: {_listed(silent)}")
        return ", and ".join(lacks)

    def silent_newcomers(self, record: TermRecord, signers: Collection[bytes]) -> str:
        """Return a clause on the newcomers that cannot join `signers` because they do not sign; empty for none."""
        silent = _listed([one for one in self._term.newcomers(record) if one not in signers and self._is_silent(one)])
        cause = "as after a restore or with active = false (`raclette status` there says what to do)"
        return silent and f"; these new validators run but do not sign, {cause}: {silent}"


def _listed(node_ids: list[bytes]) -> str:
    return ", ".join("0x" + node_id.hex() for node_id in node_ids)
