"""Ballot consensus engine: miners propose candidates, stakeholders vote, and the heaviest certified branch wins.

An event causes at most one `Adopt`. Votes are counted on arrival, so a block may be elected before this node votes, and
late votes may move the head while it is not final.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, HealthReport, Lookup, SealCheck
from raclette.engine.effects import Adopt, Broadcast, Certify, Effect, Fetch, Finalize, Publish, Send
from raclette.engine.events import BlockReceived, Event, Gathered, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.ballot import records
from raclette.protocols.ballot.certificate import (
    Certificate,
    claims_of,
    encode_certificate,
)
from raclette.protocols.ballot.core import Core
from raclette.protocols.ballot.election import makes_final, tally
from raclette.protocols.ballot.evidence import check_evidence
from raclette.protocols.ballot.messages import Ballots, Candidate, Elected, Question, Vote
from raclette.protocols.ballot.mining import MINE, Mining
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.phases import is_confirmation
from raclette.protocols.ballot.polls import Polls
from raclette.protocols.ballot.promise_reader import READER
from raclette.protocols.ballot.rules import TAG_BYTES, CandidateRules, HashSeal
from raclette.protocols.ballot.tree import BallotTree
from raclette.protocols.ballot.voter import ROUND, WINDOW, Voter
from raclette.protocols.mining_patience import mining_report
from raclette.protocols.parameters import parse_parameters

# Answers for each peer in one period: as many blocks as honest branches are apart after a short division.
ANSWERS_MAX = 8


class Answers:
    """BAL-43: rate limit per peer for certificate requests, since 50 bytes can ask for 300 kB."""

    def __init__(self, period: int) -> None:
        """Set the `period` in nanoseconds."""
        self._period = period
        self._since = 0
        self._given: dict[bytes, dict[bytes, None]] = {}

    def admit(self, now: int, peer: bytes, block_hash: bytes) -> bool:
        """Return whether `peer` may get an answer about this block, and record it if so."""
        if now - self._since >= self._period:
            self._given.clear()
            self._since = now
        given = self._given.setdefault(peer, {})
        if block_hash in given or len(given) >= ANSWERS_MAX:
            return False
        given[block_hash] = None
        return True


class Ballot:
    """Ballot engine of one node; spec/ballot.md numbers the rules."""

    name = "ballot"
    promise_reader = READER
    # Blocks carry proof of work, and candidates must spread before any is elected.
    needs_certificate = False

    def __init__(self, setup: EngineSetup, parameters: Parameters, seal_check: SealCheck) -> None:
        self.core = core = Core(setup, parameters)
        self.finalises = makes_final(core.needed)
        self._rules = CandidateRules(parameters, seal_check)
        self.tree = BallotTree(setup.chain.head, self._kept_weight, setup.chain.header, self._final)
        # Certificates of the last heights, the heaviest known for each block; and those not on disk as they are.
        self._certificates: dict[bytes, tuple[int, Certificate]] = {}
        self._improved: dict[bytes, None] = {}
        self.polls = Polls(core, self._rules, self.tree, self._on_elected)
        self._restored = records.restore(setup.records)
        self.voter = Voter(core, self.polls, self._restored)
        self._mining = Mining(setup, parameters) if setup.active else None
        self._answers = Answers(parameters.round_ms * MILLISECOND // 2)
        self._reorganisations = 0
        # Peer that delivered the current event.
        self._peer: bytes | None = None

    def _final(self) -> int:
        return self.core.final

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        core = self.core
        core.now = event.now
        self._peer = event.peer if isinstance(event, Received | BlockReceived) else None
        before = self.tree.head
        match event:
            case Received(_, peer, message):
                self._hear(peer, message)
            case BlockReceived(_, peer, block, certificate):
                self._receive(peer, block, certificate)
            case TimerFired(_, name):
                self._on_timer(name)
            case Sealed(_, header):
                self._sealed(header)
            case Pending():
                if self._mining is not None:
                    core.emit(*self._mining.on_pending(core.now, self._head()))
            case Gathered(_, votes):
                for vote in votes:
                    self._hear(core.node_id, vote)
            case Started():
                self._on_head()
                for block in self._restored.blocks:  # BAL-38
                    self._take(None, block, kept=True)
                self._restored.blocks.clear()
                self.voter.on_start()
        if self.tree.head != before:
            self._adopt(before)
        return core.take_effects()

    def _head(self) -> Header:
        return self.core.chain.header(self.tree.head) or self.core.chain.head

    def _on_timer(self, name: str) -> None:
        core = self.core
        if name == MINE and self._mining is not None:
            core.emit(*self._mining.start(core.now, self._head()))
        elif name == WINDOW:
            self._write_improved()
            self.polls.prune(self._head())
            self.voter.on_window()
            if self._mining is not None and self.core.by_stake and self.voter.has_voted:  # BAL-10
                core.emit(*self._mining.rest())
        elif name == ROUND:
            self.polls.prune_convictions()
            self.voter.on_round()
            core.emit(*(Broadcast(Question(*gap)) for gap in self.tree.gaps()))  # BAL-41

    # --- messages -------------------------------------------------------------------------------------------------

    def _hear(self, peer: bytes, message: Message) -> None:
        match message:
            case Candidate():
                self._on_candidate(peer, message)
            case Vote():
                self.polls.hear(peer, message)
            case Ballots(votes):
                self._on_ballots(peer, votes)
            case Elected(number, block_hash, certificate):
                self._on_shown(peer, number, block_hash, certificate)
            case Question(number, block_hash):
                self._answer(peer, number, block_hash)

    def _on_candidate(self, peer: bytes, message: Candidate) -> None:
        """Process the parent's certificate, then the candidate (BAL-12)."""
        header = message.header
        done = self.core.chain.canonical(header.number)
        if done is not None:  # BAL-37
            self._answer(peer, done.number, done.hash)
        parent = self.core.chain.header(header.parent_hash)
        if message.certificate and parent is not None and self._may_outweigh(parent.hash, len(message.proof)):
            self._on_shown(peer, parent.number, parent.hash, message.certificate)
        if message.block is None:
            if self.core.chain.header(header.hash) is None:
                self.core.emit(Fetch(peer, header.hash))
        else:
            self._take(peer, message.block)

    def _may_outweigh(self, block_hash: bytes, signers: int) -> bool:
        """Return whether a certificate with this many signers could outweigh the known one (BAL-27)."""
        known = self._certificates.get(block_hash)
        return not self.tree.weight(block_hash) or (known is not None and signers > len(known[1].votes))

    def _take(self, peer: bytes | None, block: Block, *, kept: bool = False) -> None:
        if self.polls.take(peer, block, kept=kept):
            self.voter.on_candidate(block.header)
            if self._mining is not None and block.header.parent_hash == self.tree.head and not self.voter.has_voted:
                core = self.core
                core.emit(*self._mining.on_candidate(core.now, self._head(), block.header.difficulty))

    def _on_ballots(self, peer: bytes, votes: tuple[Vote, ...]) -> None:
        """Count retransmitted votes, and send the certificate if their height is decided (BAL-37)."""
        for vote in votes:
            self.polls.hear(peer, vote)
        height = max(vote.height for vote in votes)
        done = self.core.chain.canonical(height)
        if done is not None:
            self._answer(peer, height, done.hash)

    def _answer(self, peer: bytes, number: int, block_hash: bytes) -> None:
        """Send a block's certificate, if known. Rate-limited, since it can be 1,000 times the request (BAL-43)."""
        header = self.core.chain.header(block_hash)
        kept = self.core.chain.certificate(block_hash) if header is not None and header.number == number else b""
        if kept and self._answers.admit(self.core.now, peer, block_hash):
            self.core.emit(Send(peer, self.core.codec.make_elected(number, block_hash, kept)))

    def _on_shown(self, peer: bytes | None, number: int, block_hash: bytes, data: bytes) -> None:
        """Process a certificate that came with a message or a block."""
        header = self.core.chain.header(block_hash)
        if number <= self.core.final or (header is not None and header.number != number):
            return
        try:
            certificate = self.core.codec.read_certificate(number, data)
        except InvalidCertificate as fault:
            self.core.refuse(peer, fault.reason)
            return
        if header is not None:
            self.polls.show(peer, header, certificate)
        elif peer is not None:
            self.polls.place_later(peer, block_hash, certificate)

    def _receive(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """Process a block from sync or from the local store."""
        if certificate and self.core.chain.header(block.hash) is None:
            with suppress(InvalidCertificate):  # refused below, once we know the block
                self.polls.expect(block.hash, self.core.codec.read_certificate(block.number, certificate))
        self._take(peer, block, kept=peer is None)
        if self.core.chain.header(block.hash) is not None:
            shown = certificate or self.core.chain.certificate(block.hash)
            if shown:
                self._on_shown(peer, block.number, block.hash, shown)

    def _sealed(self, header: Header) -> None:
        """Process an own sealed candidate like any other, and publish it."""
        block = self._mining.found(header) if self._mining is not None else None
        if block is None:
            return
        self._take(None, block)
        if self.core.chain.header(block.hash) is not None:
            self.core.emit(Publish(self.core.announcement(block, self._kept(header.parent_hash))))

    # --- the head -------------------------------------------------------------------------------------------------

    def _on_elected(self, header: Header, certificate: Certificate) -> None:
        """Record a valid certificate if it is heavier than the known one (BAL-27)."""
        if not self.tree.is_heavier(header, certificate.weight):
            return
        core = self.core
        is_first = header.hash not in self._certificates
        self._certificates[header.hash] = (header.number, certificate)
        self.tree.certify(header, certificate.weight)
        if not is_first:
            self._improved[header.hash] = None
            return
        data = encode_certificate(certificate)
        core.emit(Certify(header.hash, data))
        gap = self.tree.gap(header.hash)
        if gap is not None:  # BAL-41
            question = Question(*gap)
            core.emit(Send(self._peer, question) if self._peer is not None else Broadcast(question))
        if header.extra_data[:TAG_BYTES] == core.node_id[:TAG_BYTES]:  # BAL-36: its miner publishes the result
            core.emit(Publish(core.codec.make_elected(header.number, header.hash, data)))

    def _write_improved(self) -> None:
        """Persist the certificates that became heavier since they were stored."""
        for block_hash in self._improved:
            kept = self._certificates.get(block_hash)
            if kept is not None and self.core.chain.header(block_hash) is not None:
                self.core.emit(Certify(block_hash, encode_certificate(kept[1])))
        self._improved.clear()

    def _adopt(self, before: bytes) -> None:
        """Adopt the new head (BAL-29), and finalise it if the quorum allows."""
        core, head = self.core, self._head()
        core.emit(Adopt(head.hash))
        if not self._extends(head, before):
            self._reorganisations += 1
        if makes_final(core.needed):  # BAL-30
            core.emit(Finalize(head.hash, self._kept(head.hash)))
            core.final = head.number
        self._on_head()

    def _extends(self, head: Header, before: bytes) -> bool:
        """Return whether `head` descends from the block `before`. Reads no header below that block."""
        chain = self.core.chain
        old = chain.header(before)
        step: Header | None = head
        while step is not None and old is not None and step.number > old.number:
            step = chain.header(step.parent_hash)
        return step is not None and step.hash == before

    def _on_head(self) -> None:
        head = self._head()
        if self._mining is not None:
            self.core.emit(*self._mining.on_head())
        self.voter.on_head(head)
        below = head.number - records.RING
        for block_hash in [known for known, kept in self._certificates.items() if kept[0] < below]:
            del self._certificates[block_hash]

    def _kept(self, block_hash: bytes) -> bytes:
        """Return a block's heaviest known certificate; empty if there is none."""
        known = self._certificates.get(block_hash)
        return encode_certificate(known[1]) if known is not None else self.core.chain.certificate(block_hash)

    def _kept_weight(self, header: Header) -> int:
        """Return the weight of a stored certificate, which was verified before it was stored."""
        data = self.core.chain.certificate(header.hash) if header.number else b""
        return self.core.codec.read_certificate(header.number, data).weight if data else 0

    # --- queries --------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body."""
        return self.core.codec.encode(message)

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        return self.core.codec.decode(payload)

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check BAL-4 to BAL-8. Raises InvalidHeader or NotYet."""
        self._rules.check(header, parent, now)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the votes' signatures (BAL-26); `handle` checks the quorum. Raises InvalidCertificate."""
        return claims_of(self.core.codec.read_certificate(header.number, certificate))

    def weight(self, header: Header) -> int:
        """Return 1: sync compares lengths, while certificates decide the fork choice (BAL-39)."""
        return 1

    def reward(self, number: int) -> int:
        """Return the reward of an elected block; 0 for genesis."""
        return self.core.parameters.reward if number else 0

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the two signatures that prove an equivocation if they verify. Raises DecodeError."""
        return check_evidence(self.core.chain.chain_id, evidence)

    def certifies_rival(self, header: Header, certificate: bytes, own: Header) -> bool:
        """Return whether the voters on `own` elect the block; the current ones, if that state is no longer kept."""
        core = self.core
        parent, read = core.chain.header(own.parent_hash), core.codec.read_certificate(header.number, certificate)
        register = (None if parent is None else core.register(parent)) or core.register(self._head())
        if register is None or (core.confirms and not is_confirmation(read.round)):
            return False
        votes = {vote.voter: vote for vote in read.votes if vote.voter in register.weights}
        outcome = tally(votes, register, core.needed)
        return outcome is not None and outcome.block_hash == header.hash

    def voting_power(self) -> Mapping[bytes, int]:
        """Return the voters' weights."""
        register = self.core.register(self._head())
        return {} if register is None else register.weights

    def validators(self) -> tuple[bytes, ...]:
        """Return the registered voters, sorted by node id."""
        register = self.core.register(self._head())
        return tuple(sorted(register.weights)) if register is not None else ()

    def health_report(self) -> HealthReport:
        """Return whether a block is always due, and how long it may take. Once a candidate exists, votes are due."""
        chain, parameters = self.core.chain, self.core.parameters
        return mining_report(
            chain,
            max(parameters.block_interval_s * SECOND, parameters.window_ms * MILLISECOND),
            mines_empty=parameters.mine_empty,
            is_searching=self._mining is not None and not self.polls.candidates(chain.head.hash),
        )

    def status(self) -> dict[str, Any]:
        """Return head, round, votes and refusals for status output."""
        core, head = self.core, self._head()
        register = core.register(head)
        votes = self.polls.book.votes(head.number + 1, self.voter.round)
        return {
            "head": {"number": head.number, "hash": "0x" + head.hash.hex(), "weight": self.tree.weight(head.hash)},
            "quorum": core.parameters.quorum,
            "block_interval_s": core.parameters.block_interval_s,
            "final": core.final,
            "round": self.voter.round,
            "voters": register.size if register is not None else 0,
            "total_weight": register.total if register is not None else 0,
            "by_stake": core.by_stake,
            "votes": len(votes),
            "candidates": len(self.polls.candidates(head.hash)),
            "mining": self._mining is not None,
            "reorganisations": self._reorganisations,
            "refused": dict(sorted(core.refused.items())),
            "held": self.polls.sizes(),
        }


def make_engine(setup: EngineSetup, *, seal_check: SealCheck | None = None) -> Ballot:
    """Create the engine. `seal_check` defaults to real hashing. Raises ConfigError, StoreDamaged."""
    return Ballot(setup, parse_parameters(Parameters, setup.parameters), seal_check or HashSeal())
