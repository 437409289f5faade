"""QBFT: two votes on each block, and no lock; the reports of a quorum justify each proposal after a timeout.

A replica that sees a quorum of prepares in its round has *prepared* the block, and commits it. A quorum of commits
makes it final. A replica whose timer expires enters the next round, and reports what it has prepared last. The new
leader forwards the reports of a quorum, and must propose the block of the highest one. If a block is final anywhere,
every quorum includes an honest replica that has prepared it.

Unlike in the paper, rounds count on across heights, so a report may be of a finished height. For the same reason, a
round's timer starts only when a quorum has entered it, as in PBFT: a replica that ran ahead would never be reached.

Source: Henrique Moniz, "The Istanbul BFT Consensus Algorithm", arXiv 2002.03613.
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

NO_BLOCK = bytes(32)


class Parameters(kit.Parameters):
    """Protocol parameters, set in the genesis file."""

    patience_ms: int = Field(1_500, ge=20, le=600_000, description="Initial round timeout, in milliseconds.")


@message
class Prepare(Word):
    """First vote: the proposal of this block is justified."""

    block_hash: Hash
    is_deciding_vote = False
    height: int


@message
class Commit(Word):
    """Second vote: the sender has prepared this block."""

    block_hash: Hash
    height: int


@message
class RoundChange(Word):
    """The sender has entered this round. It reports the block that it has prepared last, with the proof."""

    prepared_round: int
    prepared_hash: Hash
    prepares: Quorum[Prepare] | None


@message
class Proposal(BlockWord):
    """The leader's new block. The first round of a height needs no round changes."""

    changes: tuple[RoundChange, ...]


@message
class Reproposal(Word):
    """The leader proposes the block of the highest report again."""

    block_hash: Hash
    changes: tuple[RoundChange, ...]


@message
class Prepared(Note):
    """Record of what this replica has prepared last."""

    prepares: Quorum[Prepare] | None


@message
class Progress(Note):
    """The latest decision that a replica knows, and the round changes of a quorum if they began a later round."""

    decision: Quorum[Commit] | None
    changes: tuple[RoundChange, ...]


def round_in(quorum: Quorum[Word] | None) -> int:
    """Return a quorum's round; 0 without one."""
    return 0 if quorum is None else quorum.word.round


def is_backed(change: RoundChange) -> bool:
    """Return whether a report agrees with its proof."""
    if change.prepares is None:
        return change.prepared_round == 0
    vote = change.prepares.word
    return vote.round == change.prepared_round and vote.block_hash == change.prepared_hash and vote.round < change.round


class Qbft(Replica):
    """State machine of one replica."""

    name = "qbft"
    messages = (Proposal, Prepare, Commit, RoundChange, Reproposal, Prepared, Progress)
    proof = Quorum[Commit]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.patience = self.adapt(self.parameters.patience_ms)
        self.prepares = (self.kept(Prepared) or Prepared(None)).prepares
        self.progress = self.kept(Progress) or Progress(None, ())

    @property
    def height(self) -> int:
        """The height that is being decided."""
        return self.final.number + 1

    @property
    def begun(self) -> int:
        """The latest round that a decision or a quorum of round changes has begun."""
        changes = self.progress.changes
        return max(changes[0].round if changes else round_in(self.progress.decision) + 1, self.round_of(self.final) + 1)

    @property
    def round(self) -> int:
        """The current round. A replica votes in no round before its last round change."""
        change = self.said(RoundChange)
        return max(self.begun, 0 if change is None else change.round)

    # The justification

    def is_first(self, round: int) -> bool:
        """Return whether our height begins in this round."""
        decision = self.progress.decision
        return round == round_in(decision) + 1 and (decision is None or decision.word.height < self.height)

    def begins(self, round: int, changes: tuple[RoundChange, ...]) -> bool:
        """Return whether these are valid round changes of a quorum for the round."""
        are_valid = all(change.round == round and is_backed(change) for change in changes)
        return are_valid and self.seats_of(changes) >= self.committee.quorum

    def required(self, changes: tuple[RoundChange, ...]) -> bytes | None:
        """Return the block to propose after these reports: NO_BLOCK for a new one, None if we are behind."""
        highest = max(changes, key=lambda change: change.prepared_round, default=None)
        if highest is None or highest.prepares is None or highest.prepares.word.height < self.height:
            return NO_BLOCK
        return highest.prepared_hash if highest.prepares.word.height == self.height else None

    def justifies(self, round: int, changes: tuple[RoundChange, ...], block_hash: bytes) -> bool:
        """Return whether the reports allow this block in the round."""
        return self.begins(round, changes) and self.required(changes) == block_hash

    # The steps of a round

    def advance(self) -> None:
        """Propose, vote or change the round, as far as the state allows. Called after every event."""
        round, prepares = self.round, self.prepares
        if self.leads(round) and not self.heard(Proposal, round):
            self.propose(round, self.progress.changes)
        self.prepare(round)
        if prepares is not None and prepares.word.round == round and self.header_of(prepares.word.block_hash, prepares):
            self.say(Commit(prepares.word.round, prepares.word.block_hash, prepares.word.height))
        is_open = self.has_work(self.final) or (prepares is not None and prepares.word.height >= self.height)
        is_late = is_open and self.over("patience", self.begun, self.patience.ms) and round == self.begun
        if is_late or self.committee.weigh(self.heard(RoundChange, round + 1)) > self.committee.faults:
            prepared_hash = NO_BLOCK if prepares is None else prepares.word.block_hash
            self.say(RoundChange(round + 1, round_in(prepares), prepared_hash, prepares))

    def propose(self, round: int, changes: tuple[RoundChange, ...]) -> None:
        """Propose the block of the highest report, or a new one if nothing is prepared."""
        required = self.required(changes)
        if required is None or not (self.is_first(round) or self.begins(round, changes)):
            return
        if required != NO_BLOCK:
            self.say(Reproposal(round, required, changes))
        elif (block := self.draft(self.final, round)) is not None:
            self.say(Proposal(round, block.header, changes, block=block))

    def prepare(self, round: int) -> None:
        """Vote for the leader's block if it is justified."""
        for proposal in self.heard(Proposal, round).values():
            is_justified = self.is_first(round) or self.justifies(round, proposal.changes, NO_BLOCK)
            if is_justified and proposal.header.parent_hash == self.final.hash and self.accepts(proposal):
                self.say(Prepare(round, proposal.header.hash, self.height))
        again = self.heard(Reproposal, round).get(self.leader(round))
        if again and again.block_hash != NO_BLOCK and self.justifies(round, again.changes, again.block_hash):
            self.say(Prepare(round, again.block_hash, self.height))

    # Quorums

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Keep the block that a quorum has prepared in this round, and finalise a committed one."""
        word = quorum.word
        if isinstance(word, Prepare) and word.round == self.round:
            self.prepares = quorum
            self.keep(Prepared(quorum))
        elif isinstance(word, Commit):
            if word.round > round_in(self.progress.decision):
                self.progress = Progress(quorum, self.progress.changes if word.round + 1 < self.begun else ())
                self.keep(self.progress)
            if word.height >= self.height:
                self.finalize(word.block_hash, quorum)

    def on_round_change(self, change: RoundChange) -> None:
        """Process the valid reports of a round, which may now be those of a quorum."""
        self.on_progress(Progress(None, tuple(filter(is_backed, self.heard(RoundChange, change.round).values()))))

    def on_progress(self, progress: Progress) -> None:
        """Process the decision that a peer shows, and enter the round that its reports begin."""
        if progress.decision is not None:
            self.on_quorum(progress.decision)
        changes = progress.changes
        if changes and changes[0].round > self.begun and self.begins(changes[0].round, changes):
            self.lose_turn(changes, changes[0].round - 1)
            self.progress = Progress(self.progress.decision, changes)
            self.keep(self.progress)

    def on_final(self, proof: Quorum[Commit]) -> None:
        """Leave the deciding round, also if a peer has announced the block."""
        self.on_quorum(proof)

    def shows(self) -> list[Progress]:
        """Return what to retransmit on a stall."""
        return [self.progress]

    def proves(self, proof: Quorum[Commit]) -> bytes:
        """Return the hash of the block that a quorum of commits makes final."""
        return proof.word.block_hash


# The steps of the safety proof, which the exam and the hunt check.


def could_be_prepared(block_hash: bytes, round: int, history: History) -> bool:
    """Return whether the block could have a quorum of prepares in the round."""
    return history.could_form_quorum(history.words(Prepare, round=round, block_hash=block_hash))


@lemma(Commit)
def commit_follows_prepares(commit: Commit, history: History) -> bool:
    """A replica commits only a block that could have a quorum of prepares in that round."""
    return could_be_prepared(commit.block_hash, commit.round, history)


@lemma(Commit)
def no_late_commit(commit: Commit, history: History) -> bool:
    """A replica does not commit in a round after its report for a later one."""
    return not history.words(RoundChange, sender=commit.sender, where=lambda change: change.round > commit.round)


@lemma(RoundChange)
def report_covers_commits(change: RoundChange, history: History) -> bool:
    """A report is at least as high as each earlier commit of its sender."""
    return not history.words(Commit, sender=change.sender, where=lambda commit: commit.round > change.prepared_round)


@lemma(Prepare)
def prepare_is_justified(vote: Prepare, history: History) -> bool:
    """After a height's first round, a prepare needs a possible quorum of reports that are not above its block."""
    decision = history.words(Commit, round=vote.round - 1, height=vote.height - 1)
    if vote.round == 1 or history.could_form_quorum(decision):
        return True
    earlier = history.words(Prepare, block_hash=vote.block_hash, where=lambda other: other.round < vote.round)
    rounds = sorted({other.round for other in earlier})
    prepared = max((round for round in rounds if could_be_prepared(vote.block_hash, round, history)), default=0)

    def allows(change: RoundChange) -> bool:
        return change.prepares is None or change.prepares.word.height < vote.height or change.prepared_round <= prepared

    reports = history.words(RoundChange, round=vote.round, where=allows)
    return history.could_form_quorum(reports)


@lemma(FinalBlock)
def final_block_is_committed(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only with a quorum of commits from one round."""
    return final.has_quorum(final.received(Commit, block_hash=final.block_hash))


make_engine = Qbft
