"""A minimal Byzantine fault-tolerant consensus protocol that stays safe under any message delay.

It tolerates f Byzantine replicas out of 3f + 1. In each round the leader proposes a block; replicas send `Vote` for it,
and `GiveUp` if the round times out. A quorum of either ends the round. A replica that sees a quorum of votes and has
not given up sends `Confirm`. A quorum of confirmations makes the block final. The protocol is safe because no honest
replica sends both `GiveUp` and `Confirm` in one round: a final block's round can never be skipped.
Start reading at `advance`. The base class `Replica` handles signing, encoding, storage and retransmission. Its
`draft` builds a block, `accepts` validates and stores a proposed one, and `header_of` fetches a missing one.

Source: Benjamin Chan and Rafael Pass, "Simplex Consensus: A Simple and Fast Consensus Protocol", TCC 2023.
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

# A `Word` is a signed message whose first field is its round; a `BlockWord` also carries a block. A `Note` is unsigned.
# A `Quorum` is one word with the signatures of 2f + 1 replicas. `Replica` collects these and calls `on_quorum`. It has:
# - `say(word)`: sign, persist and send it, unless we have signed one of its kind in this or a later round. So `advance`
#   can repeat itself, and never votes twice. `said` returns our last word of a kind, and `heard` a round's, by sender.
# - `final`: the last final header. `round_of(header)` is the round that proposed a block; 0 for the starting block.
# - `over(name, round, ms)`: whether `ms` have passed since the first such call. The timer stops if the calls stop.
# - `owes(tip)`: whether blocks up to `tip` still need finality. `has_work` also holds if transactions wait.
# - `keep(note, round)`: persist a note until that round is final. `kept_notes` returns them after a restart.
# - `lose_turn`: report a round without a block, which may lengthen the timeout, `patience`.


class Parameters(kit.Parameters):
    """Protocol parameters, set in the genesis file."""

    # `adapt` makes the timeout double while messages are slow, and shrink again as blocks become final.
    patience_ms: int = Field(1_500, ge=20, le=600_000, description="Initial round timeout, in milliseconds.")


@message
class Proposal(BlockWord):
    """The leader's block for a round."""


@message
class Vote(Word):
    """Vote for a valid proposal that extends the outcome of the earlier rounds."""

    block_hash: Hash


@message
class GiveUp(Word):
    """Timeout message: the sender will not confirm a block in this round."""


@message
class Confirm(Word):
    """Second-phase vote: the round ended with this block, and the sender will not give the round up."""

    block_hash: Hash


@message
class Endings(Note):
    """Quorums that ended recent rounds, for replicas that missed them. Each tuple holds at most 128 items."""

    blocks: tuple[Quorum[Vote], ...]
    given_up: tuple[Quorum[GiveUp], ...]


class Example(Replica):
    """State machine of one replica."""

    name = "example"
    messages = (Proposal, Vote, GiveUp, Confirm, Endings)
    proof = Quorum[Confirm]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.patience = self.adapt(self.parameters.patience_ms)
        # Round -> the quorum that ended it, for rounds above the last final block. A round can be in both.
        self.blocks: dict[int, Quorum[Vote]] = {}
        self.given_up: dict[int, Quorum[GiveUp]] = {}
        # All rounds up to this one have ended.
        self.ended = 0
        for endings in self.kept_notes(Endings):
            self.on_endings(endings)

    @property
    def round(self) -> int:
        """The current round: the first that has not ended."""
        self.ended = max(self.ended, self.round_of(self.final))
        while self.ended + 1 in self.blocks or self.ended + 1 in self.given_up:
            self.ended += 1
        return self.ended + 1

    def on_endings(self, endings: Endings) -> None:
        """Process quorums received from a peer or restored from disk."""
        for quorum in (*endings.blocks, *endings.given_up):
            self.on_quorum(quorum)

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Finalise a confirmed block, or record and persist how a round ended."""
        word = quorum.word
        if isinstance(word, Confirm):
            self.finalize(word.block_hash, quorum)
        if word.round <= self.round_of(self.final):
            return
        if isinstance(word, Vote) and word.round not in self.blocks:
            self.blocks[word.round] = quorum
        elif isinstance(word, GiveUp) and word.round not in self.given_up:
            self.given_up[word.round] = quorum
            self.lose_turn(quorum)
        else:
            return
        self.keep(self.ending(word.round), word.round)

    def on_final(self, proof: Quorum[Confirm]) -> None:
        """Drop the state of the rounds up to the last final block."""
        last = self.round_of(self.final)
        self.blocks = {round: quorum for round, quorum in self.blocks.items() if round > last}
        self.given_up = {round: quorum for round, quorum in self.given_up.items() if round > last}

    def shows(self) -> list[Endings]:
        """Return what to retransmit on a stall: how the last round ended, and the last one with a block."""
        return [self.ending(ended) for ended in sorted({self.round - 1, *sorted(self.blocks)[-1:]})]

    def helps(self, round: int) -> list[Endings]:
        """Return what a replica lagging in `round` needs: how that round and the following ones ended."""
        # Rounds count from 1. The 64 only limits the size of one answer.
        return [self.ending(ended) for ended in range(max(round, 1), min(round + 64, self.round))]

    def ending(self, round: int) -> Endings:
        """Return the quorums that ended a round: for a block, for giving up, or both."""
        blocks, given_up = self.blocks.get(round), self.given_up.get(round)
        return Endings(() if blocks is None else (blocks,), () if given_up is None else (given_up,))

    def advance(self) -> None:
        """Confirm, propose, vote or give up, as far as the state allows. Called after every event."""
        round, patience = self.round, self.patience.ms
        gave_up = self.said(GiveUp)
        ended = self.blocks.get(round - 1)
        if ended is not None and (gave_up is None or gave_up.round < round - 1):
            self.say(Confirm(round - 1, ended.word.block_hash))
        parent = self.parent()
        if parent is None:
            return
        if self.leads(round) and not self.heard(Proposal, round):
            # If earlier blocks still need finality (`owes`) after a third of the timeout, even an empty block will do.
            block = self.draft(parent, round, fill=self.owes(parent) and self.over("fill", round, patience // 3))
            if block is not None:
                self.say(Proposal(round, block.header, block=block))
        for proposal in self.heard(Proposal, round).values():
            if proposal.header.parent_hash == parent.hash and self.accepts(proposal):
                self.say(Vote(round, proposal.header.hash))
        # If more than f replicas have timed out, one of them is honest, so our timer runs even without work.
        others = self.committee.weigh(self.heard(GiveUp, round)) > self.committee.faults
        if (self.has_work(parent) or others) and self.over("patience", round, patience):
            self.say(GiveUp(round))

    def contradicts(self, first: Word, second: Word) -> bool:
        """Extend equivocation to giving up and confirming the same round."""
        both = {type(first), type(second)} == {GiveUp, Confirm} and first.round == second.round
        return both or super().contradicts(first, second)

    def parent(self) -> Header | None:
        """Return the block to build on: that of the latest round that ended with one. None while it is missing."""
        for round in range(self.round - 1, self.round_of(self.final), -1):
            if round in self.blocks:
                return self.header_of(self.blocks[round].word.block_hash, self.blocks[round])
            if round not in self.given_up:
                return None
        return self.final

    def proves(self, proof: Quorum[Confirm]) -> bytes:
        """Return the hash of the block that a quorum of confirmations makes final."""
        return proof.word.block_hash


# The steps of the safety proof, checked in simulations. `history` has what honest replicas signed earlier.
# `@lemma(Kind)` must hold whenever an honest replica signs such a word or, for `FinalBlock`, finalises a block.
# `could_form_quorum` adds all Byzantine replicas to the words' senders, since they may have signed unseen.


def parent_of(vote: Vote, history: History) -> Header | None:
    """Return the parent of the vote's block; None if no honest replica has seen one of the two."""
    header = history.header_of(vote.block_hash)
    return None if header is None else history.header_of(header.parent_hash)


@lemma(Confirm, GiveUp)
def confirm_or_give_up(word: Word, history: History) -> bool:
    """A replica does not both confirm and give up a round."""
    return not history.words(Confirm, GiveUp, sender=word.sender, round=word.round)


@lemma(Confirm)
def confirm_follows_quorum(confirm: Confirm, history: History) -> bool:
    """A replica confirms only a block that could have a quorum of votes in that round."""
    return history.could_form_quorum(history.words(Vote, round=confirm.round, block_hash=confirm.block_hash))


@lemma(Vote)
def parent_has_quorum(vote: Vote, history: History) -> bool:
    """A replica votes only for a child of the starting block, or of a block that could have a quorum of votes."""
    parent = parent_of(vote, history)
    if parent is None:
        return False
    round = history.round_of(parent)
    return round == 0 or history.could_form_quorum(history.words(Vote, round=round, block_hash=parent.hash))


@lemma(Vote)
def skipped_rounds_are_given_up(vote: Vote, history: History) -> bool:
    """A quorum could have given up each round between a vote's block and its parent."""
    parent = parent_of(vote, history)
    skipped = () if parent is None else range(history.round_of(parent) + 1, vote.round)
    return all(history.could_form_quorum(history.words(GiveUp, round=round)) for round in skipped)


@lemma(FinalBlock)
def final_block_is_confirmed(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only with a quorum of confirmations from the block's round."""
    return final.has_quorum(final.received(Confirm, round=final.round, block_hash=final.block_hash))


make_engine = Example
