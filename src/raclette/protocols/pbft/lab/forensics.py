"""Forensics of PBFT: finds equivocations, and VIEW-CHANGEs that hide a commit.

The simulator's checker `accountability` passes a run's messages to `hear` and its finality certificates to `certified`.
After a fork it asks whether the culprits own enough *seats* (units of voting weight). Two offences convict a replica:

Rule 1: two PREPAREs or COMMITs for one (view, height) and different blocks, or two different CHECKPOINTs for one
height.

Rule 2: a COMMIT for (view v, height h), and a VIEW-CHANGE for a view above v whose prepared certificate is missing or
has a *rank*, (view, height), below (v, h). An honest replica stores that certificate before it commits, and always
shows its highest one.

If honest replicas finalise different blocks at one height, these rules convict the owners of f+1 seats. If that happens
in one view, the two quorums of COMMITs share f+1 seats (rule 1). Otherwise let v be the earlier view, and take the
first later view that starts from a conflicting block. Its quorum of VIEW-CHANGEs shares f+1 seats with the COMMITs of
v. Either their owners showed too low a certificate (rule 2), or one showed a certificate of v for another block, and
then two quorums of PREPAREs in v share f+1 seats (rule 1).
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.evidence import check_evidence
from raclette.protocols.pbft.messages import CheckpointVote, Commit, Committed, NewView, Prepare, PrePrepare, ViewChange
from raclette.protocols.pbft.parameters import Parameters
from raclette.protocols.pbft.quorum import Certificate, Committee
from raclette.sim.checkers.fork import Fork, Reading
from raclette.sim.harness.seats import too_few

PREPARE, COMMIT, CHECKPOINT = "prepare", "commit", "checkpoint"
# Lower than every real (view, height).
_NO_RANK = (-1, -1)


class PbftForensics:
    """Implementation of `Forensics` for a fixed or elected PBFT committee."""

    def __init__(self, committee: Committee, window: int) -> None:
        self.committee = committee
        # `window` is the protocol parameter, from which the codec derives size limits.
        self._codec = Codec(committee, window)
        # (kind, view, height, replica) -> the hashes that it voted for. CHECKPOINTs have no view and use 0.
        self._votes: dict[tuple[str, int, int, int], set[bytes]] = {}
        # replica -> (new view, rank of the certificate shown, or `_NO_RANK`).
        self._view_changes: dict[int, set[tuple[int, tuple[int, int]]]] = {}
        # Certificates that are already recorded; commit certificates as (block hash, encoding).
        self._seen_certificates: set[Certificate | tuple[bytes, bytes]] = set()

    @classmethod
    def of(cls, genesis: Genesis) -> PbftForensics:
        """Create the forensics for the committee in genesis. Raises ConfigError."""
        parameters = parse_parameters(Parameters, genesis.protocol_parameters)
        return cls(Committee(parameters.node_ids, genesis.chain_id, parameters.weights), parameters.window)

    def hear(self, content: Any) -> None:
        """Record the votes and view changes in a message."""
        if not isinstance(content, ConsensusMessage):
            return
        message = content.message
        if isinstance(message, PrePrepare):
            message = message.vote
        if isinstance(message, Prepare):
            self._record_vote(PREPARE, message.view, message.height, message.sender, message.block_hash)
        elif isinstance(message, Commit):
            self._record_vote(COMMIT, message.view, message.height, message.sender, message.block_hash)
        elif isinstance(message, CheckpointVote):
            self._record_vote(CHECKPOINT, 0, message.height, message.sender, message.block_hash)
        elif isinstance(message, ViewChange):
            self._record_view_change(message)
        elif isinstance(message, NewView):
            for change in message.view_changes:
                self._record_view_change(change)
        elif isinstance(message, Committed):
            self.certified(message.header, message.certificate)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the COMMITs in a certificate."""
        key = (header.hash, certificate)
        if not certificate or key in self._seen_certificates:
            return
        self._seen_certificates.add(key)
        try:
            proof = self._codec.decode_finality(header, certificate)
        except InvalidCertificate:
            return  # another checker reports invalid certificates
        # The COMMITs are for `proof.top`, which is this block or a descendant.
        for voter, _signature in proof.votes:
            self._record_vote(COMMIT, proof.view, proof.top.number, voter, proof.top.hash)

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Return the evidence's one `Reading`: the signatures that convict their author if all are valid."""
        return (check_evidence(self.committee, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return a description of each convicted replica's offence, by node id."""
        guilty: dict[int, str] = {}
        commits: dict[int, list[tuple[int, int]]] = {}
        for (kind, view, height, sender), hashes in self._votes.items():
            if len(hashes) > 1:
                guilty.setdefault(sender, f"two {kind}s for view {view}, height {height}")
            if kind == COMMIT:
                commits.setdefault(sender, []).append((view, height))
        for sender, changes in self._view_changes.items():
            for view, shown_rank in changes:
                # Rule 2: find the (view, height) of the sender's highest COMMIT in an earlier view.
                committed = max((rank for rank in commits.get(sender, ()) if rank[0] < view), default=_NO_RANK)
                if shown_rank < committed:
                    guilty.setdefault(
                        sender, f"committed in view {committed[0]}, height {committed[1]}, and hid it in view {view}"
                    )
        return {self.committee.ids[sender]: guilty[sender] for sender in sorted(guilty)}

    def lacking(self, fork: Fork) -> str:
        """Return "" if the culprits of all views and heights own f+1 seats, and otherwise describe the shortfall."""
        return too_few(self.committee, self.culprits())

    def _record_vote(self, kind: str, view: int, height: int, sender: int, block_hash: bytes) -> None:
        position = (kind, view, height, sender)
        hashes = self._votes.get(position)
        if hashes is None:
            self._votes[position] = {block_hash}
        else:
            hashes.add(block_hash)

    def _record_view_change(self, change: ViewChange) -> None:
        """Record the rank that a VIEW-CHANGE shows, and the votes inside its certificates."""
        prepared = change.prepared
        rank = prepared.rank if prepared is not None else _NO_RANK
        self._view_changes.setdefault(change.sender, set()).add((change.view, rank))
        for kind, certificate in ((PREPARE, prepared), (CHECKPOINT, change.checkpoint)):
            if certificate is not None and certificate not in self._seen_certificates:
                self._seen_certificates.add(certificate)
                for voter, _signature in certificate.votes:
                    self._record_vote(kind, certificate.view, certificate.height, voter, certificate.block_hash)


# The simulator looks up this name to create the protocol's forensics.
make_judge = PbftForensics.of


def make_inner_judge(engine: PbftEngine) -> PbftForensics:
    """Create the forensics for the committee of an engine that runs inside another."""
    return PbftForensics(engine.core.committee, engine.core.parameters.window)
