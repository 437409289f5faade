"""Peer penalties: faults lower a peer's score, a low score disconnects it, and evidence is stored.

`scores.py` does the arithmetic; this module adds the node's policy. A *fault* costs *points*, according to its reason.
A peer's *score* is minus its points, and at the limit it is *banned*: disconnected and refused for a while.
An *accusation* is a fault that the consensus engine reports, perhaps with *evidence*. The fault is *proven* only if
that evidence holds two conflicting statements that the peer has signed.

Only a proven fault bans a validator; any other counts towards its ration (`rations`; RELAY-1 in spec/relay.md). The
host bounds the CPU time of a validator that goes on sending faulty frames (`time_shares`).

A fault that an honest peer can cause (SUSPICIONS) does not cost a node its last link. If the chain has moved to rules
that need a later release, the node cannot tell the new messages from faults, so it counts only proven faults.
"""

from collections import Counter
from collections.abc import Callable

from raclette.engine.contract import Engine, VerifiesEvidence
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.peers.rations import Rations
from raclette.node.peers.scores import SUSPICIONS, Scores, points_for
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import sha256
from raclette.primitives.units import SECOND
from raclette.store.contract import Batch, Store, Table

# Largest evidence stored: two signed statements about one block are a few hundred bytes.
EVIDENCE_BYTES_MAX = 64 * 1024
# Most pieces of evidence kept, proven or not. Beyond either limit nothing is stored, but the penalty still applies.
EVIDENCE_COUNT_MAX = 10_000


class PeerPenalties:
    """Scores and evidence of one node.

    `links` has the connected peers. `out` supplies the time (`now`, ns), the log (`note`) and disconnection (`drop`).
    `Scores` only queues its writes, so `_store_scores` must follow a change for it to survive a restart.
    """

    def __init__(
        self,
        store: Store,
        links: Links,
        out: Outbound,
        validators: Callable[[], tuple[bytes, ...]],
        newcomers: Callable[[], tuple[bytes, ...]] = tuple,
        knows_rules: Callable[[], bool] = lambda: True,
    ) -> None:
        """Load scores and evidence. Raises StoreDamaged.

        `validators()` returns the current validators, and `newcomers()` the nodes that are about to become ones.
        `knows_rules()` returns whether this release can follow the chain's current rules.
        """
        self._store = store
        self._links = links
        self._out = out
        self._validators = validators
        self._newcomers = newcomers
        self._knows_rules = knows_rules
        self._scores = Scores(store)
        self.rations = Rations()
        self._evidence = {key for key, _ in store.scan(Table.EVIDENCE)}  # kept equal to the table's keys

    def score(self, peer: bytes) -> int:
        """Return the peer's score, 0 or less; for a validator, that of its suspicions if that is lower.

        A ban resets it to 0, so only `banned_for` tells who is banned.
        """
        return min(self._scores.score(self._out.now, peer), self.rations.score(self._out.now, peer))

    def counts(self) -> dict[str, int]:
        """Return the number of faults by reason since the start."""
        return dict(sorted((Counter(self._scores.counts()) + self.rations.counts).items()))

    def banned_for(self, peer: bytes) -> int:
        """Return the remaining nanoseconds of the peer's ban; 0 if it is not banned."""
        remaining = self._scores.banned_for(self._out.now, peer)
        # Even this query can change a record: if the clock was set back, it corrects times that lie in the future.
        self._store_scores()
        return remaining

    def fault(self, peer: bytes, reason: str, detail: str = "", *, proven: bool = False) -> None:
        """Count a fault; disconnect the peer if its score reaches the limit or the fault is `proven` by evidence."""
        if not proven and not self._knows_rules():
            return
        # Some reasons, such as a timeout, cost no points and are only counted.
        has_cost = proven or points_for(reason) > 0
        if has_cost and not proven and self._is_validator(peer):
            self._suspect(peer, reason, detail)
            return
        needed = reason in SUSPICIONS and self._links.all() == (peer,)
        verdict = self._scores.penalise(self._out.now, peer, reason, needed=needed, proven=proven)
        if has_cost:
            self._out.note("fault", peer=peer.hex(), reason=reason, detail=detail, score=verdict.score)
        self._store_scores()
        # `ban` is the length in ns of a ban that this fault has started, or 0.
        # A peer without a link needs no `drop`: the node asks `banned_for` when it connects.
        if verdict.ban and peer in self._links:
            self._out.drop(peer, reason, verdict.ban)

    def _is_validator(self, peer: bytes) -> bool:
        return peer in self._validators() or peer in self._newcomers()

    def _suspect(self, peer: bytes, reason: str, detail: str) -> None:
        """Count a suspicion against a validator. None is logged during a ration, so a flood fills no log."""
        if length := self.rations.suspect(self._out.now, peer, reason):
            seconds = length // SECOND
            self._out.note("validator-rationed", peer=peer.hex(), reason=reason, detail=detail, seconds=seconds)
        elif peer not in self.rations:
            self._out.note("fault", peer=peer.hex(), reason=reason, detail=detail, score=self.score(peer))

    def take_back(self, peer: bytes, reason: str, count: int) -> None:
        """Refund the points of `count` faults of this reason, for which the peer was wrongly blamed. A ban stays."""
        accounts = self.rations if self._is_validator(peer) else self._scores
        accounts.take_back(peer, count * points_for(reason))
        self._store_scores()

    def pardon(self, peer: bytes) -> None:
        """Clear the peer's score, ban and ration."""
        self.rations.pardon(peer)
        self._scores.pardon(peer)
        self._store_scores()

    def _store_scores(self) -> None:
        """Store the scores that have changed since the last call."""
        batch = self._scores.take_batch()
        if len(batch):
            self._store.write(batch)

    def accused(self, peer: bytes, reason: str, evidence: bytes, *, proven: bool) -> None:
        """Penalise a peer that the engine accuses, and store the evidence once. For `proven` see `convicts`."""
        if evidence and len(evidence) <= EVIDENCE_BYTES_MAX and len(self._evidence) < EVIDENCE_COUNT_MAX:
            key = peer + sha256(evidence)
            if key not in self._evidence:
                self._evidence.add(key)
                batch = Batch()
                batch.put(Table.EVIDENCE, key, reason.encode() + b"\0" + evidence)
                self._store.write(batch)
                self._out.note("evidence", accused=peer.hex(), reason=reason, bytes=len(evidence))
        self.fault(peer, reason, proven=proven)


def convicts(engine: Engine, peer: bytes, evidence: bytes) -> bool:
    """Return whether `evidence` holds two conflicting statements signed by `peer`.

    `check_evidence` checks the conflict, and returns the signatures as claims. They were verified when the messages
    arrived. The accusation's reason plays no part, so this also works for custom protocols.
    """
    if not evidence or not isinstance(engine, VerifiesEvidence):
        return False
    try:
        claims = engine.check_evidence(evidence)
    except DecodeError:
        return False
    return bool(claims) and all(claim.author == peer for claim in claims)
