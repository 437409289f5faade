"""Forensics of Simplex: finds pairs of statements about one iteration that no honest replica signs.

1. Two VOTEs, or two FINALIZEs, for different blocks.
2. DUMMY and FINALIZE.

If two honest replicas finalise different blocks at one height, these convict the owners of f+1 seats. Let B be
finalised in iteration h and C, which is not above B, in an iteration g >= h. Among C and its ancestors take the lowest
of an iteration p >= h that is not B or above it; its voters held the notarization of its parent and of every dummy
block between. If p = h, two quorums of VOTEs for different blocks share f+1 seats (1). Else the parent is of an
iteration below h, so the dummy block of h was notarized, by a quorum that shares f+1 seats with B's finalisers (2).

DUMMY is the vote of a replica that has timed out, and a *notarization* is a quorum of VOTEs or DUMMYs. The simulator's
checker `accountability` passes a run's messages to `hear` and its finality certificates to `certified`. After a fork it
asks whether the culprits own enough *seats* (units of voting weight).
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.simplex.codec import Codec
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.evidence import check_evidence, contradicts
from raclette.protocols.simplex.messages import Finalized, Notarized, Proposal, Vote
from raclette.protocols.simplex.parameters import Parameters
from raclette.protocols.simplex.statements import Certificate, Committee, Phase
from raclette.sim.checkers.fork import Fork, Reading
from raclette.sim.harness.seats import too_few


class SimplexForensics:
    """Implementation of `Forensics` for a fixed or elected Simplex committee."""

    def __init__(self, committee: Committee) -> None:
        self.committee = committee
        self._codec = Codec(committee)
        # (iteration, replica number) -> ordered set of the (phase, block hash) that it signed.
        self._statements: dict[tuple[int, int], dict[tuple[Phase, bytes], None]] = {}
        self._seen_certificates: set[Certificate] = set()  # certificates whose votes are already recorded

    @classmethod
    def of(cls, genesis: Genesis) -> SimplexForensics:
        """Create the forensics for the committee in genesis. Raises ConfigError."""
        parameters = parse_parameters(Parameters, genesis.protocol_parameters)
        return cls(Committee(parameters.node_ids, genesis.chain_id, parameters.weights))

    def hear(self, content: Any) -> None:
        """Record the votes in a message."""
        if not isinstance(content, ConsensusMessage):
            return
        message = content.message
        if isinstance(message, Proposal):
            for certificate in message.certificates:
                self._record_certificate(certificate)
            message = message.vote
        if isinstance(message, Vote):
            self._record_vote(message.iteration, message.sender, message.phase, message.block_hash)
        elif isinstance(message, Notarized):
            self._record_certificate(message.certificate)
        elif isinstance(message, Finalized):
            self.certified(message.header, message.certificate)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the FINALIZEs in a certificate."""
        if not certificate:
            return
        try:
            self._record_certificate(self._codec.decode_finality(header, certificate).certificate)
        except InvalidCertificate:
            return  # another checker reports invalid certificates

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Return the evidence's one `Reading`: the signatures that convict their author if all are valid."""
        return (check_evidence(self.committee, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return a description of each convicted replica's offence, by node id."""
        guilty: dict[int, str] = {}
        for (iteration, sender), signed in self._statements.items():
            statements = list(signed)
            for index, first in enumerate(statements):
                for second in statements[index + 1 :]:
                    if contradicts(*first, *second):
                        (first_phase, _), (second_phase, _) = first, second
                        offence = f"{first_phase.name} and {second_phase.name} in iteration {iteration}"
                        guilty.setdefault(sender, offence)
        return {self.committee.ids[sender]: guilty[sender] for sender in sorted(guilty)}

    def lacking(self, fork: Fork) -> str:
        """Describe the shortfall if the culprits of all iterations own fewer than f+1 seats."""
        return too_few(self.committee, self.culprits())

    def _record_certificate(self, certificate: Certificate) -> None:
        if certificate not in self._seen_certificates:
            self._seen_certificates.add(certificate)
            for number, _ in certificate.votes:
                self._record_vote(certificate.iteration, number, certificate.phase, certificate.block_hash)

    def _record_vote(self, iteration: int, sender: int, phase: Phase, block_hash: bytes) -> None:
        self._statements.setdefault((iteration, sender), {})[phase, block_hash] = None


# The simulator looks up this name to create the protocol's forensics.
make_judge = SimplexForensics.of


def make_inner_judge(engine: SimplexEngine) -> SimplexForensics:
    """Create the forensics for the committee of an engine that runs inside another."""
    return SimplexForensics(engine.core.committee)
