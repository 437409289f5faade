"""Sample custom protocol written with the kit, which finalises after certificates in two consecutive rounds.

Each block carries the votes for its parent. Rotating leaders propose on the highest certified block they know; a
replica votes unless it knows a higher one. If a block and its child are certified in consecutive rounds, the block is
final: all voters for the child know its certificate and vote for nothing that extends a lower one.
"""

from pydantic import Field

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols import kit
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Replica, Word, message, parse_parameters


class Parameters(kit.Parameters):
    patience_ms: int = Field(1_000, ge=20, le=600_000, description="How long a leader may take.")


@message
class Vote(Word):
    block_hash: Hash
    parent: Hash
    parent_round: int


@message
class Proposal(BlockWord):
    high: Quorum[Vote] | None


@message
class GiveUp(Word):
    """This leader takes too long."""


@message
class Seen(Note):
    high: Quorum[Vote] | None
    lost: Quorum[GiveUp] | None


class Tomme(Replica):
    name = "tomme"
    messages = (Proposal, Vote, GiveUp, Seen)
    proof = Quorum[Vote]

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))
        seen = self.kept(Seen) or Seen(None, None)
        self.high, self.lost = seen.high, seen.lost

    @property
    def round(self) -> int:
        return 1 + max(self.round_of(self.final), *(seen.word.round for seen in (self.high, self.lost) if seen), 0)

    def on_seen(self, seen: Seen) -> None:
        for quorum in (seen.high, seen.lost):
            if quorum is not None:
                self.on_quorum(quorum)

    def on_proposal(self, proposal: Proposal) -> None:
        if proposal.high is not None:
            self.on_quorum(proposal.high)

    def on_quorum(self, quorum) -> None:
        word = quorum.word
        if isinstance(word, GiveUp):
            if self.lost is None or word.round > self.lost.word.round:
                self.lost = quorum
            return
        if self.high is None or word.round > self.high.word.round:
            self.high = quorum
        if word.parent_round == word.round - 1 and word.parent_round > 0:
            self.finalize(word.parent, quorum)

    def on_final(self, proof: Quorum[Vote]) -> None:
        self.on_quorum(proof)

    def shows(self) -> list[Seen]:
        return [Seen(self.high, self.lost)]

    def tip(self) -> Header | None:
        return self.final if self.high is None else self.header_of(self.high.word.block_hash, self.high)

    def advance(self) -> None:
        self.keep(Seen(self.high, self.lost))
        round, tip = self.round, self.tip()
        if tip is None:
            return
        if self.leads(round) and not self.heard(Proposal, round):
            block = self.draft(tip, round)
            if block is not None:
                self.say(Proposal(round, block.header, self.high, block=block))
        for proposal in self.heard(Proposal, round).values():
            if proposal.header.parent_hash == tip.hash and self.accepts(proposal):
                self.say(Vote(round, proposal.header.hash, tip.hash, self.round_of(tip)))
        if self.has_work(tip) and self.over("patience", round, self.parameters.patience_ms):
            self.say(GiveUp(round))

    def proves(self, proof: Quorum[Vote]) -> bytes:
        if proof.word.parent_round != proof.word.round - 1:
            raise InvalidCertificate("not two in a row")
        return proof.word.parent


make_engine = Tomme
