"""Forensics of `ballot`: finds voters with two votes for different candidate blocks at one (height, round).

The simulator's checker `accountability` uses this to test that a fork leaves enough evidence. Let W be the total
weight, q the quorum, and f the parameter `faults`: the tolerated Byzantine share, at most 2q - 1. If two honest nodes
finalise different blocks at a height (which takes q >= 2/3), voters of more than f W have voted twice:

- In one round, more than q W voted for each block, so more than (2q - 1) W voted for both.
- Across rounds, let X be elected in round r, and let an honest voter choose another candidate in round r + 1. By BAL-33
  (spec/ballot.md), the votes for X that it held, the votes that it lacked, and f W together did not exceed q W. Yet X
  got more than q W, so X's voters of more than f W must have shown this voter another vote of round r.

Limit: a later vote carries no justification, so a vote for the wrong candidate in round r + 1 (BAL-34) is no evidence.
To deceive an honest voter in the round after that, Byzantine voters need (1 - q + f) W, more than is tolerated. In
two-phase voting, wrong choices (BAL-48 to BAL-50) are no evidence either, and any weight above f W can cause a fork.
"""

from fractions import Fraction
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.evidence import check_evidence
from raclette.protocols.ballot.messages import Ballots, Candidate, Elected, Vote
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.weights import register_of
from raclette.protocols.parameters import parse_parameters
from raclette.sim.checkers.fork import Fork, Reading


class BallotForensics:
    """Collector of a run's votes; implements `Forensics` of `sim.checkers.forensics`."""

    def __init__(self, genesis: Genesis) -> None:
        """Raise ConfigError for invalid parameters."""
        parameters = parse_parameters(Parameters, genesis.protocol_parameters)
        quorum = Fraction(*parameters.quorum_fraction)
        # Computed independently of the engine under test.
        self.faults = Fraction(parameters.faults) if parameters.faults else max(Fraction(0), 2 * quorum - 1) / 3
        self._by_stake = parameters.voting_version == 2  # otherwise a voter's weight follows its rank by stake
        self._chain_id = genesis.chain_id
        # (height, round, voter) -> the candidates it voted for there.
        self._votes: dict[tuple[int, int, bytes], set[bytes]] = {}
        self._seen_certificates: set[tuple[int, bytes]] = set()  # (height, encoded certificate)

    def hear(self, content: Any) -> None:
        """Record the votes in a message."""
        if not isinstance(content, ConsensusMessage):
            return
        message = content.message
        if isinstance(message, Vote):
            self._record_vote(message)
        elif isinstance(message, Ballots):
            for vote in message.votes:
                self._record_vote(vote)
        elif isinstance(message, Candidate):
            # A candidate carries its parent's certificate.
            self._record_certificate(message.header.number - 1, message.certificate)
        elif isinstance(message, Elected):
            self._record_certificate(message.number, message.certificate)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the votes in a certificate."""
        self._record_certificate(header.number, certificate)

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Check the form of `evidence`, and return the one set of signatures that convicts its author if valid."""
        return (check_evidence(self._chain_id, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return the voters that equivocated, each with its first offence."""
        guilty: dict[bytes, str] = {}
        for (height, round_number, voter), hashes in self._votes.items():
            if len(hashes) > 1:
                guilty.setdefault(voter, f"two votes at height {height}, round {round_number}")
        return {voter: guilty[voter] for voter in sorted(guilty)}

    def lacking(self, fork: Fork) -> str:
        """Return "" if equivocators at the fork's height weigh more than `faults`; else the missing evidence."""
        register = register_of(fork.members(), by_stake=self._by_stake)  # the voters and their weights
        equivocators = {
            voter for (height, _, voter), hashes in self._votes.items() if height == fork.height and len(hashes) > 1
        }
        equivocating_weight = sum(register.weights.get(voter, 0) for voter in sorted(equivocators))
        return (
            ""
            if equivocating_weight > self.faults * register.total
            else f"against more than {self.faults} of the weight"
        )

    def _record_certificate(self, height: int, certificate: bytes) -> None:
        key = (height, certificate)
        if not certificate or key in self._seen_certificates:
            return
        self._seen_certificates.add(key)
        try:
            votes = decode_certificate(self._chain_id, height, certificate).votes
        except InvalidCertificate:
            return  # another checker reports invalid certificates
        for vote in votes:
            self._record_vote(vote)

    def _record_vote(self, vote: Vote) -> None:
        self._votes.setdefault((vote.height, vote.round, vote.voter), set()).add(vote.block_hash)


# The simulator looks this name up in each protocol's `lab.forensics`.
make_judge = BallotForensics
