"""The questions that a lemma can ask about a run. The kit's `lab/history.py` and `lab/final_blocks.py` answer them.

A *lemma* is a step of a protocol's safety proof, written as a function that simulations check. It gets a `History`, and
either a *word* (a signed message, such as a vote) or a `FinalBlock`. A *liar* is a Byzantine replica of the simulation,
an *observer* a node without a vote, and *seats* are voting weights.

The two classes answer different questions. Take four replicas with a seat each, one liar and a quorum of three:

- `History` sees all honest replicas, and tells what *could* exist. Two honest votes satisfy `could_form_quorum`. It
  does not compare the words, so pass only those that should count together.
- `FinalBlock` sees one replica, and tells what it really *had*. `has_quorum` needs the votes of three senders, honest
  or not, that are *equal*: they sign the same digest.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable

from raclette.chain.header import Header
from raclette.protocols.committee import Committee
from raclette.protocols.kit.words import Word


class History(ABC):
    """All that honest replicas have signed before the word or block under check, delivered or not, and across restarts.

    It has no word of a liar, since a liar may sign anything. `committee` has `seats`, `faults` and `quorum`.
    `start` is the header of the starting block.
    """

    # Its `faults` is the most seats that may lie; the run may have fewer liars.
    committee: Committee
    start: Header  # the protocol builds its first block on this one

    def seats_of(self, words: Iterable[Word]) -> int:
        """Return the seats of the words' senders, without adding the liars'. Each sender counts once."""
        return self.committee.weigh({self.committee.numbers[word.sender] for word in words})

    @abstractmethod
    def words[WordT: Word](
        self, *kinds: type[WordT], where: Callable[[WordT], bool] | None = None, **fields: object
    ) -> list[WordT]:
        """Return the honest words of these kinds that have these values and satisfy `where`, oldest first.

        `Word` stands for all kinds. For example: `words(Timeout, sender=vote.sender, round=vote.round)`.
        """

    @abstractmethod
    def could_form_quorum(self, words: Iterable[Word], seats: int | None = None) -> bool:
        """Return whether the words' senders and all liars together have a quorum, or `seats`. Each counts once.

        The liars are added because they may have signed the same word unseen. `seats` replaces the quorum size.
        """

    @abstractmethod
    def extends(self, block_hash: bytes, ancestor_hash: bytes) -> bool:
        """Return whether the first block is the second or its descendant, by the headers that `header_of` knows."""
        # An unknown header on the way gives False, so False alone does not prove a conflict.

    @abstractmethod
    def header_of(self, block_hash: bytes) -> Header | None:
        """Return a block's header, also of a liar's or abandoned block; None if no honest replica has seen it."""

    @abstractmethod
    def round_of(self, header: Header) -> int:
        """Return the round in which a block was proposed; 0 for the starting block."""


class FinalBlock(ABC):
    """A block that an honest replica finalises by its own proof or a peer's; not an ancestor that is final with it.

    `round` is that of the block's proposal, and `replica` the node id of the replica, which may be an observer.
    """

    header: Header
    block_hash: bytes
    round: int
    replica: bytes

    @abstractmethod
    def received[WordT: Word](
        self, *kinds: type[WordT], where: Callable[[WordT], bool] | None = None, **fields: object
    ) -> list[WordT]:
        """Return the words that the replica has received or signed, by round. Selects them as `History.words` does.

        They include the words of liars, those inside messages and certificates, and those from before a restart.
        """

    @abstractmethod
    def has_quorum(self, words: Iterable[Word], seats: int | None = None) -> bool:
        """Return whether equal words among these have a quorum of seats, or `seats`. No liar's seats are added."""
