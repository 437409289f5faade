"""Tendermint: two votes on each block, and a lock that carries a possible decision into later rounds.

Replicas prevote the leader's block. A quorum of prevotes is a *polka*. A replica that sees the polka of its current
round locks on the block and precommits it, and a quorum of precommits makes it final. Even if only one replica learns
of that quorum, f + 1 honest replicas are locked, so no other block gets a polka at this height.

Unlike in the paper, rounds count on across heights, and a quorum of `GiveUp` replaces the votes for nil.

Source: Ethan Buchman, Jae Kwon and Zarko Milosevic, "The latest gossip on BFT consensus", 2018.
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
class Proposal(BlockWord):
    """The leader's new block."""


@message
class Prevote(Word):
    """First vote: the sender's lock allows this block."""

    block_hash: Hash
    height: int


@message
class Precommit(Word):
    """Second vote: the sender has seen this round's polka, and is locked on its block."""

    block_hash: Hash
    height: int


@message
class Reproposal(Word):
    """The leader proposes the block of an earlier polka again."""

    polka: Quorum[Prevote]


@message
class GiveUp(Word):
    """The round has timed out at the sender."""


@message
class Lock(Note):
    """Record of the block that this replica has precommitted last."""

    block_hash: Hash
    height: int
    round: int


@message
class Latest(Note):
    """The latest quorum of each kind that a replica knows."""

    polka: Quorum[Prevote] | None
    decision: Quorum[Precommit] | None
    timeout: Quorum[GiveUp] | None


def round_in(quorum: Quorum[Word] | None) -> int:
    """Return a quorum's round; 0 without one."""
    return 0 if quorum is None else quorum.word.round


class Tendermint(Replica):
    """State machine of one replica."""

    name = "tendermint"
    messages = (Proposal, Reproposal, Prevote, Precommit, GiveUp, Lock, Latest)
    proof = Quorum[Precommit]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        self.patience = self.adapt(self.parameters.patience_ms)
        self.latest = self.kept(Latest) or Latest(None, None, None)

    # The lock

    def lock(self, polka: Prevote) -> None:
        """Lock on the polka's block. Called just before this replica precommits it."""
        self.keep(Lock(polka.block_hash, polka.height, polka.round))

    def may_prevote(self, block_hash: bytes, polka_round: int) -> bool:
        """Return whether the lock allows a block of `self.height` that had a polka in `polka_round` (0: never)."""
        lock = self.kept(Lock)
        if lock is None or lock.height < self.height:
            return True
        return lock.block_hash == block_hash or lock.round < polka_round

    # The steps of a round

    @property
    def height(self) -> int:
        """The height that is being decided."""
        return self.final.number + 1

    @property
    def round(self) -> int:
        """The current round. A polka shows that its round has begun; the other quorums end theirs."""
        ended = max(round_in(self.latest.decision), round_in(self.latest.timeout), self.round_of(self.final))
        return max(ended + 1, round_in(self.latest.polka))

    def advance(self) -> None:
        """Propose, vote or give up, as far as the state allows. Called after every event."""
        round, polka = self.round, self.latest.polka
        if polka is not None and polka.word.height != self.height:
            polka = None
        if self.leads(round) and not self.heard(Proposal, round) and self.me not in self.heard(Reproposal, round):
            self.propose(round, polka)
        self.prevote(round)
        if polka is not None and polka.word.round == round:
            self.precommit(polka)
        # If more than f replicas have timed out, one of them is honest, so our timer runs even without work.
        others = self.committee.weigh(self.heard(GiveUp, round)) > self.committee.faults
        if (self.has_work(self.final) or polka or others) and self.over("patience", round, self.patience.ms):
            self.say(GiveUp(round))

    def propose(self, round: int, polka: Quorum[Prevote] | None) -> None:
        """Propose the block of the latest polka, since others may be locked on it, or else a new one."""
        if polka is not None:
            self.say(Reproposal(round, polka))
        elif (block := self.draft(self.final, round)) is not None:
            self.say(Proposal(round, block.header, block=block))

    def prevote(self, round: int) -> None:
        """Prevote the leader's block if the lock allows it."""
        for proposal in self.heard(Proposal, round).values():
            block_hash, is_next = proposal.header.hash, proposal.header.parent_hash == self.final.hash
            if is_next and self.may_prevote(block_hash, 0) and self.accepts(proposal):
                self.say(Prevote(round, block_hash, self.height))
        again = self.heard(Reproposal, round).get(self.leader(round))
        if again is not None:
            polka = again.polka.word
            if polka.height == self.height and polka.round < round and self.may_prevote(polka.block_hash, polka.round):
                self.say(Prevote(round, polka.block_hash, self.height))

    def precommit(self, polka: Quorum[Prevote]) -> None:
        """Lock on the polka's block and precommit it, once this replica has the block."""
        vote = polka.word
        if self.header_of(vote.block_hash, polka) is not None:
            self.lock(vote)
            self.say(Precommit(vote.round, vote.block_hash, vote.height))

    # Quorums

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """Keep the latest quorum of each kind, and finalise a precommitted block."""
        word, latest = quorum.word, self.latest
        if isinstance(word, Prevote) and word.round > round_in(latest.polka):
            self.latest = Latest(quorum, latest.decision, latest.timeout)
        elif isinstance(word, Precommit) and word.round > round_in(latest.decision):
            self.latest = Latest(latest.polka, quorum, latest.timeout)
        elif isinstance(word, GiveUp) and word.round >= self.round:
            self.lose_turn(quorum)
            self.latest = Latest(latest.polka, latest.decision, quorum)
        self.keep(self.latest)
        if isinstance(word, Precommit) and word.height >= self.height:
            self.finalize(word.block_hash, quorum)

    def on_latest(self, latest: Latest) -> None:
        """Process the quorums that a peer shows."""
        for quorum in (latest.polka, latest.decision, latest.timeout):
            if quorum is not None:
                self.on_quorum(quorum)

    def on_final(self, proof: Quorum[Precommit]) -> None:
        """Leave the deciding round, also if a peer has announced the block."""
        self.on_quorum(proof)

    def shows(self) -> list[Latest]:
        """Return what to retransmit on a stall."""
        return [self.latest]

    def proves(self, proof: Quorum[Precommit]) -> bytes:
        """Return the hash of the block that a quorum of precommits makes final."""
        return proof.word.block_hash


# The steps of the safety proof, which the exam and the hunt check.


def could_have_polka(vote: Prevote | Precommit, history: History) -> bool:
    """Return whether the vote's block could have a polka in the vote's round."""
    return history.could_form_quorum(history.words(Prevote, round=vote.round, block_hash=vote.block_hash))


def is_later_rival(vote: Prevote, precommit: Precommit) -> bool:
    """Return whether the prevote is for another block of the precommit's height, in a later round."""
    return vote.height == precommit.height and vote.round > precommit.round and vote.block_hash != precommit.block_hash


@lemma(Precommit)
def precommit_follows_polka(precommit: Precommit, history: History) -> bool:
    """A replica precommits only a block that could have a polka in that round."""
    return could_have_polka(precommit, history)


@lemma(Precommit)
def no_late_precommit(precommit: Precommit, history: History) -> bool:
    """A replica does not precommit a block after it has prevoted a rival in a later round."""
    return not history.words(Prevote, sender=precommit.sender, where=lambda vote: is_later_rival(vote, precommit))


@lemma(Prevote)
def lock_holds(prevote: Prevote, history: History) -> bool:
    """A replica prevotes against its last precommit only if a rival block could have had a polka since."""
    precommits = history.words(Precommit, sender=prevote.sender, height=prevote.height)
    if not precommits or not is_later_rival(prevote, precommits[-1]):
        return True
    rivals = history.words(Prevote, where=lambda vote: is_later_rival(vote, precommits[-1]))
    return any(could_have_polka(vote, history) for vote in rivals)


@lemma(FinalBlock)
def final_block_is_precommitted(final: FinalBlock, history: History) -> bool:
    """A replica finalises a block only with a quorum of precommits from one round."""
    return final.has_quorum(final.received(Precommit, block_hash=final.block_hash))


make_engine = Tendermint
