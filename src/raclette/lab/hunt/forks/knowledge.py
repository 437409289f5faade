"""The blocks, quorums and *words* (signed messages) that the *liar*, a simulated Byzantine replica, has heard.

They are kept under the names by which a *schedule*, the script of an attack, refers to them: "genesis", "block 2"
(proposed in round 2), "quorum of prevote 2" and "timeout 2 of r1". A second thing with the same name gets " #2".

A `BlockWord` is a proposal. A word's `claim` is (author, digest, signature); equal words have equal digests.
"""

from collections.abc import Hashable
from dataclasses import replace
from itertools import count
from typing import Any

from raclette.chain.header import Header
from raclette.primitives.signing import Claim
from raclette.protocols.blocks import import_block
from raclette.protocols.kit import BlockWord, Quorum, Word
from raclette.protocols.kit.field_encodings import hash_field_names
from raclette.protocols.kit.words import UNSIGNED, encoded_field_names, quorums_in
from raclette.sim.harness.world import Replica

# In a schedule, NO_BLOCK is the zero hash, and CHILD_OF before a block's name asks for a new block on it.
GENESIS, NO_BLOCK, CHILD_OF = "genesis", "no block", "child of "


def block_hash_of(word: Word) -> bytes:
    """Return the hash of the block that a word proposes, votes for or reports; empty if there is none."""
    if isinstance(word, BlockWord):
        return word.header.hash
    names = hash_field_names(type(word))
    block_hash: bytes = getattr(word, names[0]) if names else b""
    return block_hash if any(block_hash) else b""  # the zero hash means no block


class Knowledge:
    """What `replica` has heard, oldest first."""

    def __init__(self, replica: Replica) -> None:
        self._chain, self._committee = replica.chain, replica.engine.committee
        # Names count rounds from 1. Adding this offset, which the caller sets, gives the protocol's round.
        self.rounds_before = 0
        self.blocks: dict[str, Header] = {GENESIS: replica.chain.genesis}
        self.quorums: dict[str, Quorum[Any]] = {}
        self.words: dict[str, Word] = {}
        # The height that the sender of the latest word is deciding.
        self.height = 1
        # By field name: whether the field has always equalled its sender's height, and so probably means a height.
        self.field_is_height: dict[str, bool] = {}
        # The identities (hash, digest or claim) of all that has a name.
        self._named: set[Hashable] = set()
        # Signatures by the word's digest and the signer's index.
        self._votes: dict[bytes, dict[int, Claim]] = {}

    def learn(self, word: Word, height: int) -> None:
        """Learn the word of an honest replica that works on `height`."""
        self.height = height
        for name in encoded_field_names(type(word)):
            self.field_is_height[name] = self.field_is_height.get(name, True) and getattr(word, name) == height
        for quorum in quorums_in(word):
            self._add_quorum(quorum)
        if isinstance(word, BlockWord):
            self.add_block(word)
        else:
            name = f"{word.kind} {word.round - self.rounds_before} of r{self._committee.numbers[word.sender]}"
            self._add(self.words, name, word.claim, word)
            self.count_signature(word)

    def add_block(self, proposal: BlockWord) -> None:
        """Learn the block of a proposal, and add it to the replica's chain, if it is valid."""
        if proposal.block is not None and import_block(self._chain, proposal.block):
            header = proposal.header
            self._add(self.blocks, f"block {proposal.round - self.rounds_before}", header.hash, header)

    def count_signature(self, word: Word) -> None:
        """Count a signature towards the quorum of equal words."""
        committee, votes = self._committee, self._votes.setdefault(word.claim.digest, {})
        votes[committee.numbers[word.sender]] = word.claim
        if committee.weigh(votes) >= committee.quorum:
            claims = tuple(votes[number] for number in committee.fewest(votes))
            self._add_quorum(Quorum(replace(word, claim=UNSIGNED), claims))

    def quorums_of(self, kind: type) -> dict[str, Quorum[Any]]:
        """Return the quorums of one kind of word, by name."""
        return {name: quorum for name, quorum in self.quorums.items() if type(quorum.word) is kind}

    def words_of(self, kind: type) -> dict[str, Word]:
        """Return the honest words of one kind, by name."""
        return {name: word for name, word in self.words.items() if type(word) is kind}

    def _add_quorum(self, quorum: Quorum[Any]) -> None:
        name = f"quorum of {quorum.word.kind} {quorum.word.round - self.rounds_before}"
        self._add(self.quorums, name, quorum.votes[0].digest, quorum)

    def _add[T](self, things: dict[str, T], name: str, identity: Hashable, thing: T) -> None:
        """Store a thing under the first free form of `name`, unless its `identity` has a name already."""
        if identity in self._named:
            return
        self._named.add(identity)
        names = (name if number == 1 else f"{name} #{number}" for number in count(1))
        things[next(candidate for candidate in names if candidate not in things)] = thing
