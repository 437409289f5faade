"""A clocked protocol for tests: round-robin leaders, one block in every slot, empty or not.

Replicas vote for a block on their highest certified block. A replica that sees a block certified before it has voted in
a later slot confirms it; a quorum of confirmations makes it final.
"""

from typing import Any

from pydantic import Field

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.protocols import kit
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Replica, Word, message, parse_parameters


class Parameters(kit.Parameters):
    """Parameters of a genesis."""

    slot_ms: int = Field(1_000, ge=20, le=600_000, description="Length of a slot.")


@message
class Proposal(BlockWord):
    """The leader's block of a slot."""


@message
class Vote(Word):
    """A vote for a block on the voter's highest certified block."""

    block_hash: Hash


@message
class Confirm(Word):
    """A promise to vote only for descendants of a certified block."""

    block_hash: Hash


@message
class Lock(Note):
    """The highest certified block."""

    quorum: Quorum[Vote]


class Metronome(Replica):
    """One replica."""

    name = "metronome"
    messages = (Proposal, Vote, Confirm, Lock)
    proof = Quorum[Confirm]
    parameters: Parameters

    def __init__(self, setup: EngineSetup) -> None:
        super().__init__(setup, parse_parameters(Parameters, setup.parameters))

    @property
    def slot_ms(self) -> int:
        return self.parameters.slot_ms

    @property
    def round(self) -> int:
        return self.clock // 1_000_000 // self.slot_ms

    def owes(self, tip: Header) -> bool:
        return True

    def on_lock(self, lock: Lock) -> None:
        self.on_quorum(lock.quorum)

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        word, lock, voted = quorum.word, self.kept(Lock), self.said(Vote)
        if isinstance(word, Confirm):
            self.finalize(word.block_hash, quorum)
        elif lock is None or lock.quorum.word.round < word.round:
            self.keep(Lock(quorum))
            if voted is None or voted.round <= word.round:
                self.say(Confirm(word.round, word.block_hash))

    def shows(self) -> list[Lock]:
        return self.kept_notes(Lock)

    def tip(self) -> Header | None:
        """Return the highest certified block; None while it is fetched."""
        lock = self.kept(Lock)
        if lock is None or lock.quorum.word.round <= self.round_of(self.final):
            return self.final
        return self.header_of(lock.quorum.word.block_hash, lock.quorum)

    def advance(self) -> None:
        slot, tip = self.round, self.tip()
        self.over("slot", slot, self.slot_ms - self.clock // 1_000_000 % self.slot_ms)
        if tip is None or self.round_of(tip) >= slot:
            return
        proposed = self.said(Proposal)
        if self.leads(slot) and (proposed is None or proposed.round < slot) and (block := self.draft(tip, slot)):
            for lock in self.shows():
                self.tell(lock)
            self.say(Proposal(slot, block.header, block=block))
        for proposal in self.heard(Proposal, slot).values():
            if proposal.header.parent_hash == tip.hash and self.accepts(proposal):
                self.say(Vote(slot, proposal.header.hash))

    def proves(self, proof: Quorum[Confirm]) -> bytes:
        return proof.word.block_hash


make_engine = Metronome
