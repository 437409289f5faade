"""Ballot consensus engine: miners propose candidates, stakeholders vote, and the heaviest certified branch wins.

Proof of work only entitles a block to stand for election, as a *candidate*. One height goes as follows:

1. `Mining` builds this node's candidate on the head. `Polls` validates all candidates and adds them to the chain.
2. `Voter` collects candidates until the timer `WINDOW`, and then votes in *rounds* until one is elected.
3. `Polls` counts votes on arrival, even before this node votes, by the parent's *register* of voters and weights. At
   the *quorum*, a configured fraction of the weight, it calls `_on_elected` with the votes: the block's *certificate*.
4. `BallotTree` chooses the branch whose certificates have the most weight. Late votes make a certificate heavier, so
   they may move a head that is not final.
5. At the end of the event, `handle` emits one `Adopt` if that choice has changed, which sets the chain's head.

The engine does no I/O: the node feeds events to `Ballot.handle` and carries out the returned effects. `Send` goes to
one peer, `Broadcast` to the voters, and `Publish` to all nodes. Times are in nanoseconds. BAL-n are rules of
spec/ballot.md.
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

# Most certificates sent to one peer in one period. Honest branches differ by about this many blocks after a short
# partition.
ANSWERS_MAX = 8


class AnswerLimiter:
    """BAL-43: rate limit per peer for certificate requests, since 50 bytes can ask for 300 kB."""

    def __init__(self, period_ns: int) -> None:
        self._period_ns = period_ns
        self._period_start = 0
        # Peer -> hashes of the blocks whose certificates it got in this period.
        self._answered: dict[bytes, dict[bytes, None]] = {}

    def admit(self, now: int, peer: bytes, block_hash: bytes) -> bool:
        """Return whether `peer` may get this block's certificate, at most once a period, and record it if so."""
        if now - self._period_start >= self._period_ns:
            self._answered.clear()
            self._period_start = now
        answered = self._answered.setdefault(peer, {})
        if block_hash in answered or len(answered) >= ANSWERS_MAX:
            return False
        answered[block_hash] = None
        return True


class Ballot:
    """One node's implementation of `engine.contract.Engine`, which routes events to the parts named above."""

    name = "ballot"
    # Lets the node's self-checks read this engine's votes from its records and messages.
    promise_reader = READER
    # The node accepts blocks without a certificate: they carry proof of work, and must spread before any is elected.
    needs_certificate = False

    def __init__(self, setup: EngineSetup, parameters: Parameters, seal_check: SealCheck) -> None:
        # The state that all parts share. `core.final` is the last final height, and `core.emit` queues effects.
        self.core = core = Core(setup, parameters)
        # Elections are final only if the quorum is at least 2/3.
        self.finalises = makes_final(core.quorum)
        self._rules = CandidateRules(parameters, seal_check)
        self.tree = BallotTree(setup.chain.head, self._stored_weight, setup.chain.header, self._final_height)
        # Block hash -> (height, heaviest known certificate), for recent heights. The chain stores a block's first
        # certificate at once, and a heavier one at the next `WINDOW`. The tree knows only their weights.
        self._certificates: dict[bytes, tuple[int, Certificate]] = {}
        # Ordered set of the blocks whose certificate has become heavier than the one on disk.
        self._unsaved_certificates: dict[bytes, None] = {}
        self.polls = Polls(core, self._rules, self.tree, self._on_elected)
        self._restored = records.restore(setup.records)  # what this node persisted before a restart
        self.voter = Voter(core, self.polls, self._restored)
        self._mining = Mining(setup, parameters) if setup.active else None  # None on a node that only follows
        self._answer_limiter = AnswerLimiter(period_ns=parameters.round_ms * MILLISECOND // 2)
        self._reorganisations = 0  # adopted heads that did not descend from the previous one
        # The peer that delivered the current event, if any. `_on_elected` asks it for a missing certificate.
        self._peer: bytes | None = None

    def _final_height(self) -> int:
        return self.core.final

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        core = self.core
        core.now = event.now
        self._peer = event.peer if isinstance(event, Received | BlockReceived) else None
        old_head = self.tree.head
        match event:
            case Received(_, peer, message):
                self._on_message(peer, message)
            case BlockReceived(_, peer, block, certificate):
                self._on_block(peer, block, certificate)
            case TimerFired(_, name):
                self._on_timer(name)
            case Sealed(_, header):  # This node's miner has found a nonce.
                self._on_sealed(header)
            case Pending():  # The mempool has transactions.
                if self._mining is not None:
                    core.emit(*self._mining.on_pending(core.now, self._head()))
            case Gathered(_, votes):  # Votes that a host has batched. Our own id stands in for the delivering peer.
                for vote in votes:
                    self._on_message(core.node_id, vote)
            case Started():
                self._on_head()
                for block in self._restored.blocks:  # BAL-38: the candidates that we voted for before the restart
                    self._add_candidate(None, block, from_store=True)
                self._restored.blocks.clear()
                self.voter.on_start()
        if self.tree.head != old_head:
            self._adopt(old_head)
        return core.take_effects()

    def _head(self) -> Header:
        """Return the head that the fork choice prefers. The chain's own head follows only after `Adopt`."""
        return self.core.chain.header(self.tree.head) or self.core.chain.head

    def _on_timer(self, name: str) -> None:
        """Renew the mined candidate (`MINE`), end the wait for candidates (`WINDOW`), or retry a vote (`ROUND`)."""
        core = self.core
        if name == MINE and self._mining is not None:
            core.emit(*self._mining.start(core.now, self._head()))
        elif name == WINDOW:
            self._save_heavier_certificates()
            self.polls.prune(self._head())
            self.voter.on_window()
            # In voting version 2 (`by_stake`) miners look for ever harder candidates until the vote. Stop that now.
            if self._mining is not None and self.core.by_stake and self.voter.voting_started:  # BAL-10
                core.emit(*self._mining.pause())
        elif name == ROUND:
            self.polls.prune_equivocations()
            self.voter.on_round()
            # A gap is the (number, hash) of a block whose certificate is missing although a child has one.
            core.emit(*(Broadcast(Question(*gap)) for gap in self.tree.gaps()))  # BAL-41: missing certificates

    # --- messages -------------------------------------------------------------------------------------------------

    def _on_message(self, peer: bytes, message: Message) -> None:
        match message:
            case Candidate():
                self._on_candidate(peer, message)
            case Vote():
                self.polls.add_vote(peer, message)  # records and counts the vote, and may call `_on_elected`
            case Ballots(votes):
                self._on_ballots(peer, votes)
            case Elected(number, block_hash, certificate):  # an election's result, announced or requested
                self._on_certificate(peer, number, block_hash, certificate)
            case Question(number, block_hash):  # a request for this block's certificate
                self._send_certificate(peer, number, block_hash)

    def _on_candidate(self, peer: bytes, message: Candidate) -> None:
        """Process the parent's certificate, then the candidate (BAL-12)."""
        header = message.header
        elected = self.core.chain.canonical(header.number)
        if elected is not None:  # BAL-37: this height is decided, so tell the peer the result.
            self._send_certificate(peer, elected.number, elected.hash)
        parent = self.core.chain.header(header.parent_hash)
        # `message.certificate` is that of the parent, and `message.proof` has one signature for each of its votes.
        if message.certificate and parent is not None and self._may_outweigh(parent.hash, len(message.proof)):
            self._on_certificate(peer, parent.number, parent.hash, message.certificate)
        if message.block is None:  # only the header has arrived
            if self.core.chain.header(header.hash) is None:
                self.core.emit(Fetch(peer, header.hash))
        else:
            self._add_candidate(peer, message.block)

    def _may_outweigh(self, block_hash: bytes, signers: int) -> bool:
        """Return whether a certificate with `signers` votes, attached to a candidate, is worth processing (BAL-27).

        The number of votes serves as an estimate of its weight.
        """
        known = self._certificates.get(block_hash)
        if not self.tree.weight(block_hash):  # the tree knows no certificate of this block
            return True
        if known is None:  # it has one, but not in memory to compare with
            return False
        _, certificate = known
        return signers > len(certificate.votes)

    def _add_candidate(self, peer: bytes | None, block: Block, *, from_store: bool = False) -> None:
        """Validate a block, and notify the voter and the miner if it is accepted.

        `peer` is None for a block that we mined or stored. `from_store` exempts it from the limits on candidates.
        """
        if self.polls.add_block(peer, block, from_store=from_store):
            self.voter.on_candidate(block.header)
            # Until the vote begins, our miner may try to beat this candidate with a harder one.
            if (
                self._mining is not None
                and block.header.parent_hash == self.tree.head
                and not self.voter.voting_started
            ):
                core = self.core
                core.emit(*self._mining.on_candidate(core.now, self._head(), block.header.difficulty))

    def _on_ballots(self, peer: bytes, votes: tuple[Vote, ...]) -> None:
        """Count retransmitted votes, and send the certificate if their height is decided (BAL-37)."""
        for vote in votes:
            self.polls.add_vote(peer, vote)
        height = max(vote.height for vote in votes)
        elected = self.core.chain.canonical(height)
        if elected is not None:
            self._send_certificate(peer, height, elected.hash)

    def _send_certificate(self, peer: bytes, number: int, block_hash: bytes) -> None:
        """Send a block's certificate, if known. Rate-limited, since it can be 1,000 times the request (BAL-43)."""
        header = self.core.chain.header(block_hash)
        certificate = self.core.chain.certificate(block_hash) if header is not None and header.number == number else b""
        if certificate and self._answer_limiter.admit(self.core.now, peer, block_hash):
            self.core.emit(Send(peer, self.core.codec.make_elected(number, block_hash, certificate)))

    def _on_certificate(self, peer: bytes | None, number: int, block_hash: bytes, data: bytes) -> None:
        """Pass an encoded certificate to `Polls`, unless its height is final or is not that of its block."""
        header = self.core.chain.header(block_hash)
        if number <= self.core.final or (header is not None and header.number != number):
            return
        try:
            certificate = self.core.codec.read_certificate(number, data)
        except InvalidCertificate as fault:
            self.core.refuse(peer, fault.reason)  # counts the refusal, and accuses the peer
            return
        if header is not None:
            self.polls.add_certificate(peer, header, certificate)  # calls `_on_elected` if it is valid
        elif peer is not None:
            self.polls.fetch_certified_block(peer, block_hash, certificate)

    def _on_block(self, peer: bytes | None, block: Block, certificate: bytes) -> None:
        """Process a block from sync, or from the local store if `peer` is None. `certificate` may be empty."""
        if certificate and self.core.chain.header(block.hash) is None:
            # Buffer the certificate first: an elected block is exempt from the limits on how many candidates are taken.
            with suppress(InvalidCertificate):  # It is refused below, once the block is known.
                self.polls.buffer_certificate(block.hash, self.core.codec.read_certificate(block.number, certificate))
        self._add_candidate(peer, block, from_store=peer is None)
        if self.core.chain.header(block.hash) is not None:  # the chain has accepted the block, now or earlier
            encoded = certificate or self.core.chain.certificate(block.hash)
            if encoded:
                self._on_certificate(peer, block.number, block.hash, encoded)

    def _on_sealed(self, header: Header) -> None:
        """Process the candidate that our miner has just found like any other, and gossip it to all nodes."""
        block = self._mining.complete_block(header) if self._mining is not None else None
        if block is None:
            return
        self._add_candidate(None, block)
        if self.core.chain.header(block.hash) is not None:  # the block was accepted
            self.core.emit(Publish(self.core.candidate_message(block, self._best_certificate(header.parent_hash))))

    # --- the head -------------------------------------------------------------------------------------------------

    def _on_elected(self, header: Header, certificate: Certificate) -> None:
        """Record a valid certificate if it is heavier than the known one (BAL-27)."""
        if not self.tree.is_heavier(header, certificate.weight):
            return
        core = self.core
        is_first = header.hash not in self._certificates
        self._certificates[header.hash] = (header.number, certificate)
        self.tree.certify(header, certificate.weight)  # may move `tree.head`; `handle` then adopts that head
        if not is_first:
            self._unsaved_certificates[header.hash] = None  # It is saved when the timer `WINDOW` next fires.
            return
        data = encode_certificate(certificate)
        core.emit(Certify(header.hash, data))  # stores the certificate with the block
        gap = self.tree.gap(header.hash)
        if gap is not None:  # BAL-41: an ancestor lacks its certificate, so this branch cannot become the head yet.
            question = Question(*gap)
            core.emit(Send(self._peer, question) if self._peer is not None else Broadcast(question))
        # A block's extra data begins with the first bytes of its miner's node id.
        if header.extra_data[:TAG_BYTES] == core.node_id[:TAG_BYTES]:  # BAL-36: its miner publishes the result
            core.emit(Publish(core.codec.make_elected(header.number, header.hash, data)))

    def _save_heavier_certificates(self) -> None:
        """Persist the certificates that became heavier since they were stored."""
        for block_hash in self._unsaved_certificates:
            entry = self._certificates.get(block_hash)
            if entry is not None and self.core.chain.header(block_hash) is not None:
                _, certificate = entry
                self.core.emit(Certify(block_hash, encode_certificate(certificate)))
        self._unsaved_certificates.clear()

    def _adopt(self, old_head: bytes) -> None:
        """Adopt the new head (BAL-29), and finalise it if the quorum allows."""
        core, head = self.core, self._head()
        core.emit(Adopt(head.hash))
        if not self._extends(head, old_head):
            self._reorganisations += 1
        if makes_final(core.quorum):  # BAL-30
            core.emit(Finalize(head.hash, self._best_certificate(head.hash)))
            core.final = head.number
        self._on_head()

    def _extends(self, head: Header, old_head: bytes) -> bool:
        """Return whether `head` descends from the block `old_head`. Reads no header below that block."""
        chain = self.core.chain
        old = chain.header(old_head)
        ancestor: Header | None = head
        while ancestor is not None and old is not None and ancestor.number > old.number:
            ancestor = chain.header(ancestor.parent_hash)
        return ancestor is not None and ancestor.hash == old_head

    def _on_head(self) -> None:
        """Restart mining and voting on the new head, and drop old certificates from memory."""
        head = self._head()
        if self._mining is not None:
            self.core.emit(*self._mining.on_head())
        self.voter.on_head(head)
        oldest_kept = head.number - records.RING  # `RING` is the number of heights for which own votes are stored
        for block_hash in [key for key, (height, _) in self._certificates.items() if height < oldest_kept]:
            del self._certificates[block_hash]

    def _best_certificate(self, block_hash: bytes) -> bytes:
        """Return a block's heaviest known certificate; empty if there is none."""
        known = self._certificates.get(block_hash)
        if known is None:
            return self.core.chain.certificate(block_hash)
        _, certificate = known
        return encode_certificate(certificate)

    def _stored_weight(self, header: Header) -> int:
        """Return the weight of the block's stored certificate, which was verified before; 0 if it has none."""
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
        """Check the rules for a candidate's header (BAL-4 to BAL-8). Raises InvalidHeader or NotYet."""
        self._rules.check(header, parent, now)

    def check_certificate(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures for the node to verify (BAL-26); no quorum is checked. Raises InvalidCertificate."""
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
        """Return whether `certificate` elects `header`, a block that conflicts with this node's block `own`.

        Votes are weighed by the register at the parent of `own`, or at the head if that state is no longer kept.
        """
        core = self.core
        parent = core.chain.header(own.parent_hash)
        decoded = core.codec.read_certificate(header.number, certificate)
        register_at_fork = None if parent is None else core.register(parent)
        register = register_at_fork or core.register(self._head())
        # In two-phase voting, even rounds choose a candidate and odd ones confirm it. Only a confirmation can elect.
        if register is None or (core.two_phase and not is_confirmation(decoded.round)):
            return False
        votes = {vote.voter: vote for vote in decoded.votes if vote.voter in register.weights}
        outcome = tally(votes, register, core.quorum)
        return outcome is not None and outcome.block_hash == header.hash

    def voting_power(self) -> Mapping[bytes, int]:
        """Return the voters' weights."""
        register = self.core.register(self._head())
        return {} if register is None else register.weights

    def awaited_leaders(self) -> tuple[bytes, ...]:
        """Return nobody, since any miner may propose. Many linked voters thus relay along a ring (REP-11)."""
        return ()

    def validators(self) -> tuple[bytes, ...]:
        """Return the registered voters, sorted by node id."""
        register = self.core.register(self._head())
        return tuple(sorted(register.weights)) if register is not None else ()

    def health_report(self) -> HealthReport:
        """Return the inputs to the health checks: whether a block is due, how long it may take, and the quorum."""
        chain, parameters = self.core.chain, self.core.parameters
        report = mining_report(
            chain,
            max(parameters.block_interval_s * SECOND, parameters.window_ms * MILLISECOND),
            mines_empty=parameters.mine_empty,
            is_searching=self._mining is not None and not self.polls.candidates(chain.head.hash),
        )
        if (register := self.core.register(self._head())) is None:
            return report
        # BAL-22, BAL-46: the turnout counts by stake or by heads, and must exceed the fraction.
        seats, total = (register.weights, register.total) if register.by_stake else (None, register.size)
        return report._replace(seats=seats, quorum=total * self.core.quorum.part // self.core.quorum.whole + 1)

    def status(self) -> dict[str, Any]:
        """Return head, round, votes and refusals for status output."""
        core, head = self.core, self._head()
        register = core.register(head)
        votes = self.polls.vote_store.votes(head.number + 1, self.voter.round)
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
