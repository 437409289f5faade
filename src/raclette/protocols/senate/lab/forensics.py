"""Forensics of `senate`: finds equivocations, and TIMEOUTs that hide a lock.

1. Two PREPAREs, COMMITs or proposals of one author in one round, or two blocks of one director at one height.
2. A COMMIT in round r, and a TIMEOUT of the same senator for round r or later that names no lock of round r for that
   block, and none of a later round (SENATE-26).

If two honest nodes finalise different blocks at a height, these two offences convict the owners of more than f of its
seats (spec/senate.md, "Safety"): if both were decided in one round, their two quorums of COMMITs overlap in that many
seats. Otherwise the earlier COMMITs overlap as much with the TIMEOUTs that justified the first conflicting lock. The
seats are read from the certificates. Offences at other heights do not count.

Limit: a PREPARE against its justification (SENATE-27) is no evidence, since the two are not signed together. Forking
the chain by that alone takes a quorum of seats.

The simulator's checker `accountability` passes a run's messages to `hear` and its finality certificates to `certified`.
After a fork it asks whether the culprits own enough *seats* (units of voting weight). A height's *senate* is the owners
of its seats, and a *director* writes a *candidate* block. A *lock* is a quorum's PREPAREs. A *justification* holds the
TIMEOUTs that began a round, each in a short form called an *excuse*.
"""

from typing import Any

from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.header import Header
from raclette.chain.trie.bulk import root_of_state
from raclette.ledgers import ledger_of
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.senate.codec import Codec
from raclette.protocols.senate.evidence import check_evidence
from raclette.protocols.senate.messages import (
    Candidate,
    Commit,
    Committed,
    Justification,
    Lock,
    Prepare,
    Proposal,
    RoundChange,
    Timeout,
)
from raclette.protocols.senate.parameters import Parameters
from raclette.protocols.senate.statements import Statements
from raclette.sim.checkers.fork import Fork, Reading

PREPARE, COMMIT, PROPOSAL, CANDIDATE = "prepare", "commit", "proposal", "block"


class SenateForensics:
    """Implementation of `Forensics` for `senate`."""

    def __init__(self, genesis: Genesis) -> None:
        """Raise ConfigError for invalid parameters."""
        parameters = parse_parameters(Parameters, genesis.protocol_parameters)
        block, _ = make_genesis_block(genesis, ledger_of(genesis), root_of_state)
        self._statements = Statements(genesis.chain_id, block.hash)
        self._codec = Codec(self._statements, parameters.seats)
        # Computed independently of the engine under test.
        self.faults = (parameters.seats - 1) // 3
        # (height, kind, round, author) -> the block hashes that it signed. Candidates have no round and use 0.
        self._said: dict[tuple[int, str, int, bytes], set[bytes]] = {}
        # (height, author) -> (round, lock's rank, lock's block hash) of each TIMEOUT. The rank is the lock's round plus
        # 1, or 0 without a lock.
        self._timeouts: dict[tuple[int, bytes], set[tuple[int, int, bytes]]] = {}
        # Height -> ordered set of the senates that its certificates name, each as (owner, seats) pairs.
        self._senates: dict[int, dict[tuple[tuple[bytes, int], ...], None]] = {}
        # (block hash, certificate) of those already recorded, since every node shows them to every other.
        self._seen_certificates: set[tuple[bytes, bytes]] = set()

    def hear(self, content: Any) -> None:
        """Record the signed statements in a message."""
        if not isinstance(content, ConsensusMessage):
            return
        message = content.message
        if isinstance(message, Prepare | Commit):
            kind = PREPARE if isinstance(message, Prepare) else COMMIT
            self._record_signature(message.height, kind, message.round, message.sender, message.block_hash)
        elif isinstance(message, Candidate):
            self._record_signature(message.header.number, CANDIDATE, 0, message.sender, message.header.hash)
        elif isinstance(message, Proposal):
            self._record_proposal(message)
        elif isinstance(message, Timeout):
            excuse = message.excuse
            self._record_timeout(message.height, message.sender, message.round, excuse.lock_rank, excuse.lock_hash)
            self._record_lock(message.height, message.lock)
        elif isinstance(message, RoundChange):
            self._record_justification(message.height, message.justification)
        elif isinstance(message, Committed):
            self.certified(message.header, message.certificate)

    def certified(self, header: Header, certificate: bytes) -> None:
        """Record the COMMITs in a certificate."""
        if not certificate or (header.hash, certificate) in self._seen_certificates:
            return
        self._seen_certificates.add((header.hash, certificate))
        try:
            proof = self._codec.decode_finality(header, certificate)
        except InvalidCertificate:
            return  # another checker reports invalid certificates
        self._senates.setdefault(header.number, {})[proof.owners] = None
        for sender, _ in proof.votes:
            self._record_signature(header.number, COMMIT, proof.round, sender, header.hash)

    def convict(self, evidence: bytes) -> tuple[Reading, ...]:
        """Return the evidence's one `Reading`: the signatures that convict their author if all are valid."""
        return (check_evidence(self._statements, evidence),)

    def culprits(self) -> dict[bytes, str]:
        """Return a description of each convicted author's offence, by node id."""
        guilty = {author: offence for (_, author), offence in self._offences().items()}
        return {author: guilty[author] for author in sorted(guilty)}

    def lacking(self, fork: Fork) -> str:
        """Return "" if the culprits own more than f seats at the fork's height; otherwise say what proof is missing."""
        guilty = [author for height, author in self._offences() if height == fork.height]
        senates = self._senates.get(fork.height, {})
        # If certificates name different senates, the culprits must own enough seats in each.
        guilty_seats = min((sum(dict(owners).get(author, 0) for author in guilty) for owners in senates), default=0)
        return "" if guilty_seats > self.faults else f"against the owners of {self.faults + 1} seats"

    def _offences(self) -> dict[tuple[int, bytes], str]:
        """Return the offences by height and author."""
        offences: dict[tuple[int, bytes], str] = {}
        commits: dict[tuple[int, bytes], list[tuple[int, bytes]]] = {}
        for (height, kind, round_number, author), hashes in self._said.items():
            if len(hashes) > 1:
                offences.setdefault((height, author), f"two {kind}s at height {height}, round {round_number}")
            if kind == COMMIT:
                commits.setdefault((height, author), []).extend((round_number, each) for each in sorted(hashes))
        for key, timeouts in self._timeouts.items():
            for commit_round, block_hash in commits.get(key, ()):
                if any(_hides_commit(commit_round, block_hash, *timeout) for timeout in sorted(timeouts)):
                    offences.setdefault(key, f"committed at height {key[0]}, round {commit_round}, and hid it")
        return offences

    def _record_signature(self, height: int, kind: str, round_number: int, author: bytes, block_hash: bytes) -> None:
        self._said.setdefault((height, kind, round_number, author), set()).add(block_hash)

    def _record_timeout(self, height: int, author: bytes, round_number: int, rank: int, block_hash: bytes) -> None:
        self._timeouts.setdefault((height, author), set()).add((round_number, rank, block_hash))

    def _record_proposal(self, message: Proposal) -> None:
        header = message.header
        self._record_signature(header.number, PROPOSAL, message.round, message.sender, header.hash)
        if message.director_signature:
            # The author of the header's first lot, its lottery ticket, is the director.
            self._record_signature(header.number, CANDIDATE, 0, self._statements.lots(header)[0].author, header.hash)
        self._record_justification(header.number, message.justification)

    def _record_justification(self, height: int, justification: Justification | None) -> None:
        if justification is not None:
            for excuse in justification.excuses:  # TIMEOUTs of the round before the justified one
                self._record_timeout(height, excuse.sender, justification.round - 1, excuse.lock_rank, excuse.lock_hash)
            self._record_lock(height, justification.lock)

    def _record_lock(self, height: int, lock: Lock | None) -> None:
        if lock is not None:
            for sender, _ in lock.votes:
                self._record_signature(height, PREPARE, lock.round, sender, lock.block_hash)


def _hides_commit(commit_round: int, block_hash: bytes, round_number: int, lock_rank: int, lock_hash: bytes) -> bool:
    """Return whether a TIMEOUT of `round_number` hides a COMMIT of round `commit_round` (rule 2)."""
    if round_number < commit_round:
        return False
    return lock_rank < commit_round + 1 or (lock_rank == commit_round + 1 and lock_hash != block_hash)


# The simulator looks up this name to create the protocol's forensics.
make_judge = SenateForensics
