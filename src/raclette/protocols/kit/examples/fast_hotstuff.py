"""Fast-HotStuff: one vote in each round, and finality after two blocks in consecutive rounds.

A quorum of votes is a block's *certificate*, and ends its round. A block is final when its child from the very next
round has a certificate. After a timeout, the leader must prove that it extends the highest certificate that a quorum
knows. That quorum includes an honest voter of any such child, so the leader cannot abandon a final block.

The proof is the *aggregated certificate*: the timeouts of a quorum, each with its sender's highest certificate. Unlike
in the paper, votes and timeouts go to all replicas, and signatures are listed instead of aggregated.

Source: Mohammad Jalalzai, Jianyu Niu, Chen Feng and Fangyu Gai, "Fast-HotStuff: A Fast and Resilient HotStuff
Protocol", arXiv 2010.11454.
"""

from typing import Any

from pydantic import Field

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

# A `Word` is a signed message of a round, a `Note` is unsigned, and a `Quorum` is one word with a quorum's signatures.
# From `Replica`: `say` signs and sends a word, `said` returns our last one, and `heard` those of all replicas. `keep`
# persists a note. `over` runs a timer and says whether it has expired. `lose_turn` may lengthen the timeout.


class Parameters(kit.Parameters):
    """Protocol parameters, set in the genesis file."""

    patience_ms: int = Field(1_500, ge=20, le=600_000, description="Initial round timeout, in milliseconds.")


@message
class Vote(Word):
    """Vote for a block. It names the parent too, so that one quorum proves finality."""

    block_hash: Hash
    parent_hash: Hash
    parent_round: int


@message
class Timeout(Word):
    """The sender votes no more in this round, and reports its highest certificate."""

    high: Quorum[Vote] | None


@message
class Proposal(BlockWord):
    """The leader's block, its parent's certificate (None for the first block), and the last round's timeouts."""

    parent: Quorum[Vote] | None
    timeouts: tuple[Timeout, ...]


@message
class Highest(Note):
    """The highest certificate that a replica knows, and the timeouts of a quorum if they ended a later round."""

    certificate: Quorum[Vote] | None
    timeouts: tuple[Timeout, ...]


def round_in(quorum: Quorum[Word] | None) -> int:
    """Return a quorum's round; 0 without one."""
    return 0 if quorum is None else quorum.word.round


def is_direct(vote: Vote) -> bool:
    """Return whether the block follows its parent in the very next round."""
    return vote.parent_round + 1 == vote.round


class FastHotstuff(Replica):
    """State machine of one replica."""

    name = "fast_hotstuff"
    messages = (Proposal, Vote, Timeout, Highest)
    proof = Quorum[Vote]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.patience = self.adapt(self.parameters.patience_ms)
        self.highest = self.kept(Highest) or Highest(None, ())

    @property
    def round(self) -> int:
        """The current round: the first that no known quorum has ended."""
        timeouts = self.highest.timeouts
        return (timeouts[0].round if timeouts else round_in(self.highest.certificate)) + 1

    def advance(self) -> None:
        """Propose, vote or time out, as far as the state allows. Called after every event."""
        round, high, timeouts = self.round, self.highest.certificate, self.highest.timeouts
        parent = self.final if high is None else self.header_of(high.word.block_hash, high)
        is_due = self.leads(round) and not self.heard(Proposal, round)
        if is_due and parent is not None and (block := self.draft(parent, round)) is not None:
            self.say(Proposal(round, block.header, high, timeouts, block=block))
        if not self.has_timed_out(round):
            for proposal in self.heard(Proposal, round).values():
                self.vote(proposal)
        # If more than f replicas have timed out, one of them is honest, so our timer runs even without work.
        others = self.committee.weigh(self.heard(Timeout, round)) > self.committee.faults
        if (parent is None or self.has_work(parent) or others) and self.over("patience", round, self.patience.ms):
            self.say(Timeout(round, high))

    def vote(self, proposal: Proposal) -> None:
        """Vote for a block whose parent has a certificate that is high enough."""
        round, header, parent = proposal.round, proposal.header, proposal.parent
        fits = header.number == self.start + 1 if parent is None else header.parent_hash == parent.word.block_hash
        if fits and self.is_justified(round, parent, proposal.timeouts) and self.accepts(proposal):
            self.say(Vote(round, header.hash, header.parent_hash, round_in(parent)))

    def is_justified(self, round: int, parent: Quorum[Vote] | None, timeouts: tuple[Timeout, ...]) -> bool:
        """Return whether `parent` is from the previous round, or as high as any in a quorum of its timeouts."""
        if round_in(parent) + 1 == round:
            return True
        if not self.ends(round - 1, timeouts):
            return False
        return round_in(parent) >= max(round_in(timeout.high) for timeout in timeouts)

    def ends(self, round: int, timeouts: tuple[Timeout, ...]) -> bool:
        """Return whether these are the timeouts of a quorum in the round."""
        return all(timeout.round == round for timeout in timeouts) and self.seats_of(timeouts) >= self.committee.quorum

    def has_timed_out(self, round: int) -> bool:
        """Return whether this replica has promised not to vote in the round."""
        said = self.said(Timeout)
        return said is not None and said.round >= round

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Keep the highest certificate, and finalise the first of two consecutive blocks."""
        vote = quorum.word
        if not isinstance(vote, Vote):
            return
        if vote.round > round_in(self.highest.certificate):
            self.rise(Highest(quorum, self.highest.timeouts if vote.round + 1 < self.round else ()))
        if is_direct(vote) and vote.parent_round > self.round_of(self.final):
            self.finalize(self.proves(quorum), quorum)

    def on_timeout(self, timeout: Timeout) -> None:
        """Process the timeouts of a round, which may now be those of a quorum."""
        self.on_highest(Highest(None, tuple(self.heard(Timeout, timeout.round).values())))

    def on_proposal(self, proposal: Proposal) -> None:
        """Process the certificates that a proposal carries."""
        self.on_highest(Highest(proposal.parent, proposal.timeouts))

    def on_highest(self, highest: Highest) -> None:
        """Process all certificates that a peer shows, and leave the round that its timeouts end."""
        timeouts = highest.timeouts
        for quorum in (highest.certificate, *(timeout.high for timeout in timeouts)):
            if quorum is not None:
                self.on_quorum(quorum)
        if timeouts and timeouts[0].round >= self.round and self.ends(timeouts[0].round, timeouts):
            self.lose_turn(timeouts)
            self.rise(Highest(self.highest.certificate, timeouts))

    def rise(self, highest: Highest) -> None:
        """Adopt a higher certificate or later timeouts, and persist them for a restart."""
        self.highest = highest
        self.keep(self.highest)

    def on_final(self, proof: Quorum[Vote]) -> None:
        """Process the certificate with which a peer has announced a block."""
        self.on_quorum(proof)

    def shows(self) -> list[Highest]:
        """Return what to retransmit on a stall."""
        return [self.highest]

    def proves(self, proof: Quorum[Vote]) -> bytes:
        """Return the hash of the block that a certificate makes final."""
        if not is_direct(proof.word):
            raise kit.InvalidCertificate("certificate-rounds", "the block and its child are not consecutive")
        return proof.word.parent_hash


# The steps of the safety proof, which the exam and the hunt check.


@lemma(Vote)
def no_vote_after_timeout(vote: Vote, history: History) -> bool:
    """A replica does not vote in a round after its timeout of that round or a later one."""
    return not history.words(Timeout, sender=vote.sender, where=lambda timeout: timeout.round >= vote.round)


@lemma(Vote)
def parent_is_certified(vote: Vote, history: History) -> bool:
    """A replica votes only for a child of the starting block, or of a block that could have a certificate."""
    if vote.parent_round == 0:
        parent = history.header_of(vote.parent_hash)
        return parent is not None and history.round_of(parent) == 0
    return history.could_form_quorum(history.words(Vote, round=vote.parent_round, block_hash=vote.parent_hash))


@lemma(Timeout)
def timeout_reports_parents(timeout: Timeout, history: History) -> bool:
    """A timeout reports a certificate at least as high as the parent of each earlier vote of its sender."""
    return not history.words(Vote, sender=timeout.sender, where=lambda vote: vote.parent_round > round_in(timeout.high))


@lemma(Vote)
def skip_is_justified(vote: Vote, history: History) -> bool:
    """A vote skips rounds only if a quorum could have ended the last one without reporting a higher parent."""
    if vote.parent_round == vote.round - 1:
        return True
    timeouts = history.words(Timeout, round=vote.round - 1)
    return history.could_form_quorum(timeout for timeout in timeouts if round_in(timeout.high) <= vote.parent_round)


@lemma(Vote)
def vote_extends_final_block(vote: Vote, history: History) -> bool:
    """A vote extends the latest block that the votes of an earlier round could make final."""
    for round in range(vote.round - 1, 0, -1):
        for child in history.words(Vote, round=round, parent_round=round - 1):
            if history.could_form_quorum(history.words(Vote, round=round, block_hash=child.block_hash)):
                return history.extends(vote.block_hash, child.parent_hash)
    return True


@lemma(FinalBlock)
def final_block_has_direct_child(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only with the certificate of a child from the very next round."""
    return final.has_quorum(final.received(Vote, round=final.round + 1, parent_hash=final.block_hash))


make_engine = FastHotstuff
