"""Forensics of PBFT: finds equivocations, and VIEW-CHANGEs that hide a commit.

1. Two PREPAREs or COMMITs of one replica for one (view, height) and different blocks, or two CHECKPOINTs for one
   height: no honest replica signs both.
2. A COMMIT for (view v, height h), and a VIEW-CHANGE for a view above v whose prepared certificate ranks below (v, h)
   or is missing: a replica that commits has a certificate of that rank on disk, and always shows its highest one.

If two honest replicas finalise different blocks at one height, these convict the owners of f+1 seats (by default a
replica has one). In one view the two quorums of COMMITs share f+1 seats (1). Across views v < w, the first view above v
whose base conflicts with the committed block was entered by a quorum of VIEW-CHANGEs; f+1 seats of them are of replicas
that had committed in v, and each either showed less (2), or a certificate of v for another block, whose quorum of
PREPAREs meets that behind the COMMITs in f+1 (1).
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


class PbftForensics:
    """Implementation of `Forensics` for a fixed or elected PBFT committee."""

    def __init__(self, committee: Committee, window: int) -> None:
        self.committee = committee
        self._codec = Codec(committee, window)
        # (kind, view, height, replica) -> the blocks it voted for there.
        self._votes: dict[tuple[str, int, int, int], set[bytes]] = {}
        # replica -> (new view, rank of the certificate shown); (-1, -1) for none.
        self._changes: dict[int, set[tuple[int, tuple[int, int]]]] = {}
        self._read: set[Certificate | tuple[bytes, bytes]] = set()

    @classmethod
    def of(cls, genesis: Genesis) -> "PbftForensics":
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
            self._vote(PREPARE, message.view, message.height, message.sender, message.block_hash)
        elif isinstance(message, Commit):
            self._vote(COMMIT, message.view, message.height, message.sender, message.block_hash)
        elif isinstance(message, CheckpointVote):
            self._vote(CHECKPOINT, 0, message.height, message.sender, message.block_hash)
        elif isinstance(message, ViewChange):
            self._change(message)
        elif isinstance(message, NewView):
            for change in message.view_changes:
                self._change(change)
        elif isinstance(message, Committed):
            self.certified(message.header, message.certificate)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the COMMITs in a certificate."""
        place = (header.hash, certificate)
        if not certificate or place in self._read:
            return
        self._read.add(place)
        try:
            proof = self._codec.decode_finality(header, certificate)
        except InvalidCertificate:
            return  # another checker reports invalid certificates
        for number, _ in proof.votes:
            self._vote(COMMIT, proof.view, proof.top.number, number, proof.top.hash)

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Verify evidence by the protocol's rules."""
        return (check_evidence(self.committee, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return the replicas convicted by the module's two rules."""
        guilty: dict[int, str] = {}
        commits: dict[int, list[tuple[int, int]]] = {}
        for (kind, view, height, sender), hashes in self._votes.items():
            if len(hashes) > 1:
                guilty.setdefault(sender, f"two {kind}s for view {view}, height {height}")
            if kind == COMMIT:
                commits.setdefault(sender, []).append((view, height))
        for sender, changes in self._changes.items():
            for view, shown in changes:
                held = max((rank for rank in commits.get(sender, ()) if rank[0] < view), default=(-1, -1))
                if shown < held:
                    guilty.setdefault(
                        sender, f"committed in view {held[0]}, height {held[1]}, and hid it in view {view}"
                    )
        return {self.committee.ids[sender]: guilty[sender] for sender in sorted(guilty)}

    def lacking(self, fork: Fork) -> str:
        """Describe the shortfall if the culprits of all views and heights own fewer than f+1 seats."""
        return too_few(self.committee, self.culprits())

    def _vote(self, kind: str, view: int, height: int, sender: int, block_hash: bytes) -> None:
        place = (kind, view, height, sender)
        known = self._votes.get(place)
        if known is None:
            self._votes[place] = {block_hash}
        else:
            known.add(block_hash)

    def _change(self, change: ViewChange) -> None:
        prepared = change.prepared
        rank = prepared.rank if prepared is not None else (-1, -1)
        self._changes.setdefault(change.sender, set()).add((change.view, rank))
        for kind, certificate in ((PREPARE, prepared), (CHECKPOINT, change.checkpoint)):
            if certificate is not None and certificate not in self._read:
                self._read.add(certificate)
                for number, _ in certificate.votes:
                    self._vote(kind, certificate.view, certificate.height, number, certificate.block_hash)


make_judge = PbftForensics.of


def make_inner_judge(engine: PbftEngine) -> PbftForensics:
    """Create the forensics for the committee of an engine that runs inside another."""
    return PbftForensics(engine.core.committee, engine.core.parameters.window)
