"""Peer scores: the penalty for each fault, recovery over time, and bans.

A node must shut out abusive peers without losing honest ones over an occasional error. So each fault adds penalty
*points*, which drain away with time. A peer's *score* is minus its points. With the default limits, two wrong block
bodies within a minute bring it to -100: the peer is banned for five minutes, and its score returns to 0. A second such
ban lasts ten minutes. Scores and bans are stored in the PEERS table and survive a restart.

This module only keeps the accounts; `peer_penalties.py` reports faults and disconnects. A peer is named by its 32-byte
node id, a fault by a string, its *reason*, and all times are in ns.

Latency and reorganisations are not penalised: our own load, suspension or clock can make honest peers look late, and a
slow node would ban them all. The download of blocks only pauses its requests to such a peer.
"""

from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import NamedTuple

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, StoreDamaged
from raclette.primitives.rlp import bytes_to_int, int_to_bytes
from raclette.primitives.units import HOUR, MINUTE
from raclette.store.contract import Batch, Reader, Table

# Points by reason. Provable misbehaviour bans at once; unlisted reasons cost DEFAULT_POINTS; what can happen to an
# honest peer is free.
PENALTIES: Mapping[str, int] = MappingProxyType(
    {
        # Provable: no honest peer does this.
        "bad-signature": 100,
        "wrong-identity": 100,
        "equivocation": 100,
        "frame-size": 100,
        # The data is certainly wrong, but an honest peer with a bug could have sent it.
        "wrong-body": 50,
        "body-root": 50,
        "unasked-body": 50,
        "headers-unlinked": 50,
        "header-number": 50,
        "too-many-headers": 50,
        "known-bad": 50,
        "wrong-transaction": 50,
        "bad-transaction": 25,
        # Suspicious: honest peers rarely do this, but a broken link or our own suspension or restart can look the same.
        "flood": 10,
        "unasked-answer": 10,
        "worthless-transactions": 25,
        # The peer did not deliver. The cause may be a slow link, a busy machine (perhaps ours) or a reorganisation.
        "stalled": 0,
        "claim-unproven": 0,
        "no-bodies": 0,
        "headers-without-bodies": 0,
        # The peer follows another branch, which is not misbehaviour.
        "conflicts-with-final": 0,
        # This node lacks the data, which is not the peer's fault.
        "not-yet": 0,
        "unknown-parent": 0,
        "ancestor-unknown": 0,
        # The message's type is unknown here, and may be of a newer release. For consensus messages see `points_for`.
        "frame-empty": 0,
        "bad-tag": 0,
        "newer-rules": 0,
        # The frame was dropped, because its sender has used up its ration (`rations`).
        "over-ration": 0,
        # A decoder of ours failed.
        "gate-bug": 0,
        # Our consensus engine raised an error on this peer's message. Another peer's earlier message may be the cause,
        # so the node only ignores the author for a while (`engine_blame`).
        "engine-error": 0,
    }
)
DEFAULT_POINTS = 25
# The points of a fault that evidence proves. Keep it at least `-ScoreLimits.ban_at`.
PROOF_POINTS = 100
# The "suspicious" group of PENALTIES; keep the two in step. If such a fault starts a ban, that lasts only `ban_first`
# and does not lengthen later ones.
SUSPICIONS = frozenset({"flood", "unasked-answer", "worthless-transactions"})

KEY_PREFIX = b"conduct/"  # followed by the peer's id; the value is a `_Record`
# The key prefix of older releases, which also banned slow peers. Their rows give no reason, so loading keeps only those
# of peers against which evidence is stored.
FORMER_PREFIX = b"score/"


def points_for(reason: str) -> int:
    """Return the penalty points of a fault.

    The first match in PENALTIES counts: the whole reason, the reason without its first word (for a prefix, as in
    "snail-ancestor-unknown"), or that first word alone (as in "equivocation-commit"). An unknown kind of consensus
    message ("<protocol>-kind") is free, since a newer release may have more kinds.
    """
    if reason.endswith("-kind"):
        return 0
    first, _, rest = reason.partition("-")
    return PENALTIES.get(reason, PENALTIES.get(rest, PENALTIES.get(first, DEFAULT_POINTS)))


@dataclass(frozen=True, slots=True)
class ScoreLimits:
    """Limits of peer scoring. Times in nanoseconds."""

    # The score at which a peer is banned. One bad signature reaches it, or two wrong bodies, or ten unasked answers.
    ban_at: int = -100
    # One point is forgiven after this long, so the 100 points that lead to a ban fade in under two hours.
    recovery: int = 1 * MINUTE
    # The length of the first ban: long enough to stop a peer that keeps reconnecting, and short enough for a repaired
    # node to return soon. It doubles with each further ban up to the maximum, except in bans for `SUSPICIONS`.
    ban_first: int = 5 * MINUTE
    ban_max: int = 24 * HOUR
    # Bans are counted for doubling until a peer has been clean this long.
    memory: int = 7 * 24 * HOUR
    # Peers remembered; the ones longest without a fault are forgotten first.
    peers_max: int = 10_000


class Verdict(NamedTuple):
    """A peer's score after a fault, and the length in ns of the ban that the fault has started, or 0.

    A new ban resets the score, so `score` is 0 whenever `ban` is not.
    """

    score: int
    ban: int


class _Record:
    """One peer's stored penalties.

    `points` is the negated score as of the time `since` (ns), from which recovery counts. `bans` is the number of
    earlier bans that double the next one. `banned_until` is the end of the last ban, or 0 if there was none.
    """

    __slots__ = ("banned_until", "bans", "points", "since")

    def __init__(self, points: int = 0, since: int = 0, banned_until: int = 0, bans: int = 0) -> None:
        self.points = points
        self.since = since
        self.banned_until = banned_until
        self.bans = bans

    def encode(self) -> bytes:
        fields = (self.points, self.since, self.banned_until, self.bans)
        return rlp.encode([int_to_bytes(field) for field in fields])

    @classmethod
    def decode(cls, data: bytes) -> _Record:
        points, since, banned_until, bans = (bytes_to_int(item, size_max=8) for item in rlp.decode_list(data, 4))
        return cls(points, since, banned_until, bans)


class Scores:
    """Scores of all peers, linked or not. The caller must regularly write `take_batch()` to the store."""

    def __init__(self, reader: Reader | None, limits: ScoreLimits | None = None) -> None:
        """Load the stored scores, or start without any. Raises StoreDamaged."""
        self.limits = limits or ScoreLimits()
        self._records: OrderedDict[bytes, _Record] = OrderedDict()  # by peer, the longest without a fault first
        self._counts: dict[str, int] = {}  # reason -> number of faults
        self._batch = Batch()
        if reader is None:
            return
        loaded = self._load(reader, KEY_PREFIX)
        # Migrate the rows of older releases.
        for entry in self._load(reader, FORMER_PREFIX):
            _, peer, record = entry
            self._batch.delete(Table.PEERS, FORMER_PREFIX + peer)
            # A key of evidence is the peer's id and a 32-byte hash, so 33 bytes of 0xff lie above all of this peer's.
            if next(iter(reader.scan(Table.EVIDENCE, peer, peer + b"\xff" * 33)), None) is not None:
                self._batch.put(Table.PEERS, KEY_PREFIX + peer, record.encode())
                loaded.append(entry)
        # The order of eviction is not stored. Sort by `since`, which is close to the time of the peer's last fault.
        for _, peer, record in sorted(loaded, key=lambda entry: entry[:2]):
            self._records[peer] = record

    def _load(self, reader: Reader, prefix: bytes) -> list[tuple[int, bytes, _Record]]:
        """Return (since, peer, record) for each row under the prefix."""
        loaded: list[tuple[int, bytes, _Record]] = []
        for key, value in reader.scan(Table.PEERS, prefix, prefix + b"\xff" * 33):
            try:
                record = _Record.decode(value)
            except (DecodeError, ValueError) as error:
                raise StoreDamaged(f"peers: {key.hex()}: {error}") from None
            loaded.append((record.since, key[len(prefix) :], record))
        return loaded

    def penalise(self, now: int, peer: bytes, reason: str, *, needed: bool = False, proven: bool = False) -> Verdict:
        """Count a fault; one that is `proven` by evidence bans the peer.

        Faults during a ban add points but do not prolong it, even if proven. A `needed` peer, without which the node
        would be isolated, is banned only for a single fault of `PROOF_POINTS`. Lesser faults bring its score no lower
        than one point above `ban_at`.
        """
        self._counts[reason] = self._counts.get(reason, 0) + 1
        cost = max(points_for(reason), PROOF_POINTS if proven else 0)
        if cost == 0:
            return Verdict(self.score(now, peer), 0)
        record = self._record(now, peer)
        if record is None:
            record = self._records[peer] = _Record(since=now)
        self._apply_recovery(now, record)
        record.points += cost
        ban = 0
        if needed and cost < PROOF_POINTS:
            record.points = min(record.points, -self.limits.ban_at - 1)
        if -record.points <= self.limits.ban_at and record.banned_until <= now:
            ban = self.limits.ban_first
            if reason not in SUSPICIONS:
                ban = min(ban << min(record.bans, 20), self.limits.ban_max)  # 20 only bounds the shift
                record.bans += 1
            record.banned_until = now + ban
            record.points = 0
        self._records.move_to_end(peer)
        self._batch.put(Table.PEERS, KEY_PREFIX + peer, record.encode())
        while len(self._records) > self.limits.peers_max:
            forgotten, _ = self._records.popitem(last=False)
            self._batch.delete(Table.PEERS, KEY_PREFIX + forgotten)
        return Verdict(-record.points, ban)

    def score(self, now: int, peer: bytes) -> int:
        """Return the peer's score, 0 or less."""
        record = self._record(now, peer)
        if record is None:
            return 0
        return -max(0, record.points - max(0, now - record.since) // self.limits.recovery)

    def banned_for(self, now: int, peer: bytes) -> int:
        """Return the remaining nanoseconds of the peer's ban, or 0."""
        record = self._record(now, peer)
        return 0 if record is None else max(0, record.banned_until - now)

    def _record(self, now: int, peer: bytes) -> _Record | None:
        """Return the peer's record, or None. This may queue a write, even for a mere query.

        A record dated in the future means that the clock was set back. It is redated to now, and its ban cut to at most
        `ban_first`, so that the clock's error does not prolong the penalty.
        """
        record = self._records.get(peer)
        if record is not None and record.since > now:
            record.banned_until = min(record.banned_until, now + self.limits.ban_first)
            record.since = now
            self._batch.put(Table.PEERS, KEY_PREFIX + peer, record.encode())
        return record

    def take_back(self, peer: bytes, points: int) -> None:
        """Refund the points of faults for which the peer was wrongly blamed. A ban stays."""
        record = self._records.get(peer)
        if record is not None:
            record.points = max(0, record.points - points)
            self._batch.put(Table.PEERS, KEY_PREFIX + peer, record.encode())

    def pardon(self, peer: bytes) -> None:
        """Delete a peer's score and ban, at the operator's request."""
        if self._records.pop(peer, None) is not None:
            self._batch.delete(Table.PEERS, KEY_PREFIX + peer)

    def counts(self) -> dict[str, int]:
        """Return the number of faults by reason since the start."""
        return dict(sorted(self._counts.items()))

    def take_batch(self) -> Batch:
        """Return the changes since the last call, to be written."""
        batch, self._batch = self._batch, Batch()
        return batch

    def _apply_recovery(self, now: int, record: _Record) -> None:
        """Deduct the points recovered since `record.since`, and forget earlier bans after `limits.memory`."""
        elapsed = max(0, now - record.since)
        recovered = elapsed // self.limits.recovery
        if recovered >= record.points:
            if elapsed > self.limits.memory:
                record.bans = 0
            record.points, record.since = 0, now
        else:
            # Keep the progress towards the next point.
            record.points -= recovered
            record.since += recovered * self.limits.recovery
