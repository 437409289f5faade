"""Signs of life of a proposed set: a border waits until a quorum of that set is online (TERM-17, TERM-18).

A *term* is the period of one validator set. A *record* describes the proposed next set with its *seats* (voting
weights), and the *border* is the block that switches to it. Switching to a set that is offline would halt the chain. A
*sign of life* is a direct link to a node, or its recent signed heartbeat, which others may relay. A *newcomer* is a
validator only in the proposed set. TERM-n are rules of spec/terms.md.
"""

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
    """TERM-18: heartbeats of nodes that ran at the time `issued`.

    They reuse the encoding of approvals, with `expires` 0, but sign another digest and approve nothing.
    """

    kind: ClassVar[str] = "signs-of-life"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures to verify."""
        return tuple(Claim(beat.signer, _digest(self.record, beat.issued), beat.signature) for beat in self.signed)


class Presence:
    """Tracker of the nodes that are online during `term`. Times are seconds since 1970.

    - *Linked* (`is_linked`): this node itself, or a connected peer known to have reached the term, unless silent.
    - *Online*, or *up*: linked now, or seen within RECENT_S.
    - *Silent* (`is_silent`): known not to sign. Such a node may be online, but its seats do not count (TERM-57).
    """

    def __init__(
        self, term: Term, is_linked: Callable[[bytes], bool], is_silent: Callable[[bytes], bool] = lambda node_id: False
    ) -> None:
        self._term, self._is_linked, self._is_silent = term, is_linked, is_silent
        # By node: when it was last linked or had a new heartbeat, for any record. This is our clock, whereas a
        # heartbeat's `issued` is the signer's, so RECENT_S may be far shorter than DRIFT_S.
        self._last_seen: dict[bytes, int] = {}
        # Record hash -> each node's latest heartbeat, kept for relaying and so that a replay is no new sign of life.
        # Nothing is deleted: the engine adds heartbeats only for approved records, and makes a new tracker each term.
        self._heartbeats: dict[bytes, dict[bytes, Approval]] = {}

    def add(self, signs: SignsOfLife, now: int) -> None:
        """Record verified heartbeats, except those that are not newer than the signer's last or far from `now`.

        A heartbeat's date may differ from `now` by up to `DRIFT_S` seconds, since clocks differ.
        """
        latest = self._heartbeats.setdefault(signs.record.hash, {})
        for heartbeat in signs.signed:
            earlier = latest.get(heartbeat.signer)
            if abs(now - heartbeat.issued) <= DRIFT_S and (earlier is None or earlier.issued < heartbeat.issued):
                latest[heartbeat.signer], self._last_seen[heartbeat.signer] = heartbeat, now

    def note_links(self, record: TermRecord, now: int) -> None:
        """Mark the record's linked validators as seen, so that they stay online for RECENT_S if the link drops."""
        self._last_seen.update(dict.fromkeys(filter(self._is_linked, record.validators), now))

    def sign(self, record: TermRecord, signer: Signer, now: int) -> SignsOfLife:
        """Sign a new heartbeat, and return it with the latest heartbeats of the other nodes that are online."""
        own_id, latest = signer.public_key, self._heartbeats.setdefault(record.hash, {})
        # The fields of an `Approval` are signer, time of issue, expiry (0 in a heartbeat) and signature.
        latest[own_id], self._last_seen[own_id] = Approval(own_id, now, 0, signer.sign(_digest(record, now))), now
        recent = (heartbeat for heartbeat in latest.values() if self._is_up(heartbeat.signer, now))
        return SignsOfLife(record, tuple(sorted(recent)))

    def _is_up(self, node_id: bytes, now: int) -> bool:
        """Return whether the node is linked, or has shown a sign of life within `RECENT_S`."""
        seen = self._last_seen.get(node_id)
        # With `abs`, a clock that is set far back does not keep an old sign of life recent.
        return self._is_linked(node_id) or (seen is not None and abs(now - seen) <= RECENT_S)

    def shortfall(self, record: TermRecord, now: int) -> str:
        """Describe the signs of life that the record's border waits for; empty if a quorum of its seats runs."""
        committee = self._term.committee_of(record)
        # A record *renews* a validator that has lost its stored votes by giving its seats to a new database with the
        # same key. These seats do not count, since their signs of life may come from the machine that is being
        # replaced.
        renewed = self._term.renewed(record)
        silent = [node_id for node_id in record.validators if self._is_silent(node_id) or node_id in renewed]
        # The two lists are disjoint, so each node is reported, and its seats subtracted, once.
        offline = [node_id for node_id in record.validators if node_id not in silent and not self._is_up(node_id, now)]
        seats = committee.seats - seats_of(committee, silent + offline)
        if seats >= committee.quorum:
            return ""
        reasons = [f"{seats} of the {committee.seats} seats of the proposed validators run; {committee.quorum} must"]
        if offline:
            reasons.append(f"there is no sign of life from {_hex_list(offline)}")
        if silent:
            reasons.append(f"these validators do not sign, or await their renewal: {_hex_list(silent)}")
        return ", and ".join(reasons)

    def silent_newcomers(self, record: TermRecord, signers: Collection[bytes]) -> str:
        """Return a status suffix naming the silent newcomers outside `signers`, the approvers; empty for none."""
        silent = _hex_list([one for one in self._term.newcomers(record) if one not in signers and self._is_silent(one)])
        cause = "as after a restore or with active = false (`raclette status` there says what to do)"
        # An empty `silent` is returned as it is.
        return silent and f"; these new validators run but do not sign, {cause}: {silent}"


def _hex_list(node_ids: list[bytes]) -> str:
    return ", ".join("0x" + node_id.hex() for node_id in node_ids)
