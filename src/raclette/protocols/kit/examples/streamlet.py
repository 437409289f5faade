"""Streamlet: one vote in each epoch of the clock, and finality after three blocks in consecutive epochs.

A quorum of votes *notarises* a block. The leader extends a longest notarised chain, and a replica votes for the block
unless it has seen a longer one. When three adjacent blocks of consecutive epochs are notarised, the second is final.

Unlike in the paper, replicas do not echo every message: a proposal carries its parent's notarisation. A vote states how
many consecutive epochs end with its block, so that one quorum proves finality.

Source: Benjamin Chan and Elaine Shi, "Streamlet: Textbook Streamlined Blockchains", AFT 2020.
"""

from typing import Any

from pydantic import Field

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.protocols import kit
from raclette.protocols.kit import (
    BlockWord,
    FinalBlock,
    Hash,
    History,
    Note,
    Quorum,
    Replica,
    Word,
    lemma,
    message,
    parse_parameters,
)

# A `Word` is a signed message of an epoch (`round`), a `Note` is unsigned, and a `Quorum` is one word with a quorum's
# signatures. From `Replica`: `say` signs and sends a word, and `heard` returns those of all replicas. `keep` persists a
# note. `clock` is the time in nanoseconds, and `start` the height of the starting block.

FINAL_STREAK = 3


class Parameters(kit.Parameters):
    """Protocol parameters, set in the genesis file."""

    epoch_ms: int = Field(500, ge=20, le=600_000, description="Length of an epoch, in milliseconds.")
    # A replica that has voted waits for the epoch's end, which a shorter time would take for a stall.
    repeat_ms: int = Field(500, ge=5, le=600_000, description="Time after which a stalled replica retransmits.")


@message
class Vote(Word):
    """Vote for a block, which is the last of `streak` adjacent blocks of consecutive epochs."""

    block_hash: Hash
    parent_hash: Hash
    height: int
    streak: int


@message
class Proposal(BlockWord):
    """The leader's block, and the notarisation of its parent; None for the first block."""

    parent: Quorum[Vote] | None


@message
class Longest(Note):
    """The notarisation at the end of a longest notarised chain."""

    tip: Quorum[Vote] | None


class Streamlet(Replica):
    """State machine of one replica."""

    name = "streamlet"
    messages = (Proposal, Vote, Longest)
    proof = Quorum[Vote]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.tip = (self.kept(Longest) or Longest(None)).tip

    @property
    def round(self) -> int:
        """The current epoch."""
        return self.clock // 1_000_000 // self.parameters.epoch_ms

    @property
    def longest(self) -> int:
        """The height of the longest notarised chain that this replica has seen."""
        return self.start if self.tip is None else self.tip.word.height

    def advance(self) -> None:
        """Propose and vote in the current epoch, and wait for the next one. Called after every event."""
        epoch, epoch_ms = self.round, self.parameters.epoch_ms
        parent = self.final if self.tip is None else self.header_of(self.tip.word.block_hash, self.tip)
        if parent is not None and self.leads(epoch) and not self.heard(Proposal, epoch):
            self.propose(epoch, parent)
        for proposal in self.heard(Proposal, epoch).values():
            self.vote(proposal)
        if parent is None or self.has_work(parent):
            # Start a timer, so that `advance` is called again when the next epoch begins.
            self.over("epoch", epoch, epoch_ms - self.clock // 1_000_000 % epoch_ms)

    def propose(self, epoch: int, parent: Header) -> None:
        """Extend the longest notarised chain, unless our clock is behind its last block."""
        if self.round_of(parent) < epoch and (block := self.draft(parent, epoch)) is not None:
            self.say(Proposal(epoch, block.header, self.tip, block=block))

    def vote(self, proposal: Proposal) -> None:
        """Vote for a block that extends a longest notarised chain."""
        header, parent = proposal.header, proposal.parent
        if self.is_on_notarised(proposal) and header.number > self.longest and self.accepts(proposal):
            streak = 1
            if parent is not None and parent.word.round + 1 == proposal.round:
                streak += parent.word.streak
            self.say(Vote(proposal.round, header.hash, header.parent_hash, header.number, streak))

    def is_on_notarised(self, proposal: Proposal) -> bool:
        """Return whether the proposal shows that its parent is notarised."""
        if proposal.parent is None:
            return proposal.header.number == self.start + 1
        return proposal.parent.word.block_hash == proposal.header.parent_hash

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Keep the longest notarised chain, and finalise the middle of three consecutive blocks."""
        vote = quorum.word
        self.extend(quorum)
        if vote.streak >= FINAL_STREAK and vote.height > self.final.number:
            self.finalize(self.proves(quorum), quorum)

    def extend(self, notarised: Quorum[Vote]) -> None:
        """Persist a notarised chain if it is the longest."""
        if notarised.word.height > self.longest:
            self.tip = notarised
            self.keep(Longest(notarised))

    def on_proposal(self, proposal: Proposal) -> None:
        """Process the notarisation that a proposal carries."""
        self.on_longest(Longest(proposal.parent))

    def on_longest(self, longest: Longest) -> None:
        """Process the notarisation that a peer shows."""
        if longest.tip is not None:
            self.on_quorum(longest.tip)

    def on_final(self, proof: Quorum[Vote]) -> None:
        """Process the notarisation with which a peer has announced a block."""
        self.extend(proof)

    def shows(self) -> list[Longest]:
        """Return what to retransmit on a stall."""
        return [Longest(self.tip)]

    def proves(self, proof: Quorum[Vote]) -> bytes:
        """Return the hash of the block that a notarisation makes final."""
        if proof.word.streak < FINAL_STREAK:
            raise kit.InvalidCertificate("certificate-streak", f"{proof.word.streak} consecutive epochs")
        return proof.word.parent_hash


# The steps of the safety proof, which the exam and the hunt check.


@lemma(Vote)
def parent_is_notarised(vote: Vote, history: History) -> bool:
    """A replica votes only for a child of the starting block, or of a block that could be notarised."""
    parent = history.header_of(vote.parent_hash)
    if parent is None:
        return False
    epoch = history.round_of(parent)
    return epoch == 0 or history.could_form_quorum(history.words(Vote, round=epoch, block_hash=parent.hash))


@lemma(Vote)
def height_never_falls(vote: Vote, history: History) -> bool:
    """A replica does not vote below the height of an earlier vote, whose parent it has seen notarised."""
    return not history.words(Vote, sender=vote.sender, where=lambda earlier: earlier.height > vote.height)


@lemma(Vote)
def streak_is_consecutive(vote: Vote, history: History) -> bool:
    """A streak grows by one, and only from a parent that could be notarised in the epoch just before."""
    votes = history.words(Vote, round=vote.round - 1, block_hash=vote.parent_hash, streak=vote.streak - 1)
    return vote.streak == 1 or history.could_form_quorum(votes)


@lemma(FinalBlock)
def final_block_is_middle_of_three(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only between a parent of the epoch before and a notarised child of the next."""
    parent = history.header_of(final.header.parent_hash)
    if parent is None or history.round_of(parent) != final.round - 1:
        return False
    return final.has_quorum(final.received(Vote, round=final.round + 1, parent_hash=final.block_hash))


make_engine = Streamlet
