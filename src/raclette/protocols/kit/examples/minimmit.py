"""Minimmit: one vote makes a block final, at the price of 5f + 1 replicas for f Byzantine ones.

There are two quorum sizes. The votes of n - f seats make a block final. Those of 2f + 1 already *notarise* it, which
ends the round; so does `Nullify` from 2f + 1. A proposal extends a notarised block, and skips only nullified rounds.
A replica that has voted nullifies only when 2f + 1 seats dissent. A final block leaves room for at most 2f dissenters,
so its round is never nullified, and has no other notarised block.

Unlike in the paper, the leader sends its vote beside its proposal, timeouts adapt, and rounds pass only while there is
work. Fewer than six replicas tolerate no fault, not even a crash.

Source: Brendan Kobayashi Chou, Andrew Lewis-Pye and Patrick O'Grady, "Minimmit: Fast Finality with Even Faster Blocks",
arXiv 2508.10862.
"""

from collections.abc import Iterable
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

# A `Word` is a signed message of a round, a `Note` is unsigned, and a *seat* is a unit of voting weight. From
# `Replica`: `say` signs and sends a word, `said` returns our last one, and `heard` those of all replicas. `keep`
# persists a note, and `tell` sends it. `over` runs a timer and says whether it has expired.

# Rounds whose certificates a lagging replica gets in one answer.
HELP_ROUNDS = 64


class Parameters(kit.Parameters):
    """Protocol parameters, set in the genesis file."""

    patience_ms: int = Field(1_500, ge=20, le=600_000, description="Initial round timeout, in milliseconds.")

    @classmethod
    def faults_and_quorum(cls, seats: int) -> tuple[int, int]:
        """Return the tolerated faults and the size of a `Quorum`."""
        faults = (seats - 1) // 5
        return faults, seats - faults


@message
class Proposal(BlockWord):
    """The leader's block for a round."""


@message
class Vote(Word):
    """The only vote of a round."""

    block_hash: Hash


@message
class Nullify(Word):
    """The sender has timed out without a vote, or knows that its block cannot get a quorum."""


@message
class Notarisation(Note):
    """Votes of 2f + 1 seats for one block: later blocks may extend it."""

    votes: tuple[Vote, ...]


@message
class Nullification(Note):
    """`Nullify` of 2f + 1 seats for one round: later blocks may skip it."""

    votes: tuple[Nullify, ...]


class Minimmit(Replica):
    """State machine of one replica."""

    name = "minimmit"
    messages = (Proposal, Vote, Nullify, Notarisation, Nullification)
    proof = Quorum[Vote]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.patience = self.adapt(self.parameters.patience_ms)
        self.small_quorum = 2 * self.committee.faults + 1
        # By round. A round may have several notarised blocks, and be nullified as well.
        self.notarised = {one.votes[0].round: {one.votes[0].block_hash: one} for one in self.kept_notes(Notarisation)}
        self.nullified = {one.votes[0].round: one for one in self.kept_notes(Nullification)}
        # The last round that this replica has left with a certificate.
        self.left = 0

    @property
    def round(self) -> int:
        """The current round."""
        return max(self.left, self.round_of(self.final)) + 1

    # The steps of a round

    def advance(self) -> None:
        """Leave ended rounds, then propose, vote or nullify, as far as the state allows. Called after every event."""
        while self.endings(self.round):
            # The certificate may overtake the proposal, and the block still needs our vote to become final.
            for block_hash in self.notarised.get(self.round, ()):
                self.vote(self.round, block_hash)
            self.left = self.round
        round, parents = self.round, self.parents()
        latest = next(iter(parents))
        parent = self.header_of(latest, parents[latest])
        if parent is not None and self.leads(round) and not self.heard(Proposal, round):
            self.propose(round, parent)
        for proposal in self.heard(Proposal, round).values():
            if self.is_undecided(round) and proposal.header.parent_hash in parents and self.accepts(proposal):
                self.vote(round, proposal.header.hash)
        active = self.committee.weigh({*self.heard(Vote, round), *self.heard(Nullify, round)})
        # The timer runs while the parent is missing, work waits, or more than f seats have acted in this round.
        is_open = parent is None or self.has_work(parent) or active > self.committee.faults
        is_late = is_open and self.over("patience", round, self.patience.ms)
        if (is_late and self.is_undecided(round)) or self.dissent(round) >= self.small_quorum:
            self.say(Nullify(round))

    def parents(self) -> dict[bytes, Notarisation | None]:
        """Return the blocks that a proposal of this round may extend, the latest first."""
        parents: dict[bytes, Notarisation | None] = {}
        for round in range(self.round - 1, self.round_of(self.final), -1):
            parents.update(self.notarised.get(round, {}))
            if round not in self.nullified:
                return parents
        return {**parents, self.final.hash: None}

    def propose(self, round: int, parent: Header) -> None:
        """Propose a block. An empty one waits, since the parent's remaining votes are usually on their way."""
        block = self.draft(parent, round, fill=self.owes(parent) and self.over("fill", round, self.patience.ms // 3))
        if block is not None:
            self.say(Proposal(round, block.header, block=block))

    def is_undecided(self, round: int) -> bool:
        """Return whether this replica has neither voted nor nullified in this round or a later one."""
        return all(word is None or word.round < round for word in (self.said(Vote), self.said(Nullify)))

    def vote(self, round: int, block_hash: bytes) -> None:
        """Vote, unless this replica has voted or nullified."""
        if self.is_undecided(round):
            self.say(Vote(round, block_hash))

    def dissent(self, round: int) -> int:
        """Return the seats that have nullified the round or voted against our block; 0 before our vote."""
        own = self.said(Vote)
        if own is None or own.round != round:
            return 0
        rivals = [vote for vote in self.heard(Vote, round).values() if vote.block_hash != own.block_hash]
        return self.seats_of([*rivals, *self.heard(Nullify, round).values()])

    # The small quorum

    def certifies(self, votes: tuple[Word, ...]) -> bool:
        """Return whether 2f + 1 seats have signed the same word, for a round after the final block's."""
        are_equal = len({vote.claim.digest for vote in votes}) == 1
        return are_equal and self.seats_of(votes) >= self.small_quorum and votes[0].round > self.round_of(self.final)

    def on_vote(self, vote: Vote) -> None:
        """Notarise the block if it has enough votes now."""
        votes = self.heard(Vote, vote.round).values()
        self.on_notarisation(Notarisation(tuple(one for one in votes if one.block_hash == vote.block_hash)))

    def on_nullify(self, nullify: Nullify) -> None:
        """Nullify the round if enough replicas ask for it now."""
        self.on_nullification(Nullification(tuple(self.heard(Nullify, nullify.round).values())))

    def on_notarisation(self, notarisation: Notarisation) -> None:
        """Keep and forward a new, valid notarisation."""
        votes = notarisation.votes
        if self.certifies(votes) and votes[0].block_hash not in self.notarised.get(votes[0].round, ()):
            self.notarised.setdefault(votes[0].round, {})[votes[0].block_hash] = notarisation
            self.keep(notarisation, votes[0].round)
            self.tell(notarisation)

    def on_nullification(self, nullification: Nullification) -> None:
        """Keep and forward a new, valid nullification."""
        votes = nullification.votes
        if self.certifies(votes) and votes[0].round not in self.nullified:
            self.nullified[votes[0].round] = nullification
            self.lose_turn(votes)
            self.keep(nullification, votes[0].round)
            self.tell(nullification)

    def endings(self, round: int) -> list[Note]:
        """Return the certificates that have ended a round."""
        nullifications = [self.nullified[round]] if round in self.nullified else []
        return [*self.notarised.get(round, {}).values(), *nullifications]

    def shows(self) -> list[Note]:
        """Return what to retransmit on a stall: how the last round ended, and the last one with a block."""
        rounds = sorted({self.round - 1, max(self.notarised, default=0)})
        return [note for round in rounds for note in self.endings(round)]

    def helps(self, round: int) -> list[Note]:
        """Return what a replica lagging in `round` needs: how that round and the following ones ended."""
        return [note for ended in range(round, round + HELP_ROUNDS) for note in self.endings(ended)]

    # The large quorum

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Finalise a block that n - f seats have voted for."""
        if isinstance(quorum.word, Vote):
            self.finalize(quorum.word.block_hash, quorum)

    def on_final(self, proof: Quorum[Vote]) -> None:
        """Drop the certificates of the rounds up to the last final block."""
        last = self.round_of(self.final)
        self.notarised = {round: blocks for round, blocks in self.notarised.items() if round > last}
        self.nullified = {round: note for round, note in self.nullified.items() if round > last}

    def proves(self, proof: Quorum[Vote]) -> bytes:
        """Return the hash of the block that a quorum of votes makes final."""
        return proof.word.block_hash


# The steps of the safety proof, which the exam and the hunt check.


def parent_of(vote: Vote, history: History) -> Header | None:
    """Return the parent of the vote's block; None if no honest replica has seen one of the two."""
    header = history.header_of(vote.block_hash)
    return None if header is None else history.header_of(header.parent_hash)


def could_certify(words: Iterable[Word], history: History) -> bool:
    """Return whether the words' senders and the liars have 2f + 1 seats."""
    return history.could_form_quorum(words, 2 * history.committee.faults + 1)


@lemma(Vote)
def no_vote_after_nullify(vote: Vote, history: History) -> bool:
    """A replica does not vote in a round that it has nullified."""
    return not history.words(Nullify, sender=vote.sender, round=vote.round)


@lemma(Nullify)
def voter_needs_dissent(nullify: Nullify, history: History) -> bool:
    """A replica nullifies after its vote only if 2f + 1 seats could have nullified or voted for other blocks."""
    own = history.words(Vote, sender=nullify.sender, round=nullify.round)
    if not own:
        return True
    rivals = history.words(Vote, round=nullify.round, where=lambda vote: vote.block_hash != own[0].block_hash)
    return could_certify([*rivals, *history.words(Nullify, round=nullify.round)], history)


@lemma(Vote)
def parent_is_notarised(vote: Vote, history: History) -> bool:
    """A replica votes only for a child of the starting block, or of a block that could be notarised."""
    parent = parent_of(vote, history)
    if parent is None:
        return False
    round = history.round_of(parent)
    return round == 0 or could_certify(history.words(Vote, round=round, block_hash=parent.hash), history)


@lemma(Vote)
def skipped_rounds_are_nullified(vote: Vote, history: History) -> bool:
    """Each round between a vote's block and its parent could be nullified."""
    parent = parent_of(vote, history)
    skipped = () if parent is None else range(history.round_of(parent) + 1, vote.round)
    return all(could_certify(history.words(Nullify, round=round), history) for round in skipped)


@lemma(FinalBlock)
def final_block_has_large_quorum(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only with the votes of n - f seats from the block's round."""
    votes = final.received(Vote, round=final.round, block_hash=final.block_hash)
    return final.has_quorum(votes, history.committee.seats - history.committee.faults)


make_engine = Minimmit
