"""A run told round by round, with letters for blocks."""

from collections.abc import Sequence
from string import ascii_uppercase
from typing import Any

from raclette.chain.header import Header
from raclette.lab.hunt.forks.knowledge import subject_of
from raclette.lab.hunt.forks.schedule import names
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import hashes_of
from raclette.protocols.kit.words import told

_LINES_MAX = 100


class Story:
    """Who signed and finalised what. The protocol's rounds are `rounds_before` above those of the schedule."""

    def __init__(self, ids: Sequence[bytes]) -> None:
        self._ids, self.rounds_before = ids, 0
        self._blocks: dict[bytes, str] = {}
        # The replicas of each (round, deed), in the order of first occurrence.
        self._deeds: dict[tuple[int, str], set[int]] = {}

    def tell(self, round: int, what: str, *places: int) -> None:
        """Add an event, or more replicas to it."""
        self._deeds.setdefault((round, what), set()).update(places)

    def sign(self, place: int, word: Word) -> None:
        """Add a signed message."""
        what = self._about(word)
        if isinstance(word, BlockWord):
            what += f" ({word.header.hash.hex()[:8]}) on {self._blocks.get(word.header.parent_hash, 'genesis')}"
        self.tell(word.round - self.rounds_before, what + self._details(word), place)

    def keep(self, round: int, place: int, note: Note) -> None:
        """Add a stored note that names a block, such as a lock. The others hold quorums that the story has told."""
        for name in hashes_of(type(note))[:1]:
            self.tell(round, f"store {note.kind} {self._letter(getattr(note, name))}{self._details(note)}", place)

    def send(self, round: int, place: int, note: Note) -> None:
        """Add a liar's note."""
        self.tell(round, note.kind + self._details(note), place)

    def lose(self, place: int, word: Word) -> None:
        """Add a message that is kept from a replica."""
        self.tell(word.round - self.rounds_before, f"miss {self._about(word)}", place)

    def finalise(self, round: int, place: int, header: Header) -> None:
        """Add a final block."""
        self.tell(round, f"{self._letter(header.hash)} is FINAL at height {header.number}", place)

    def lines(self) -> tuple[str, ...]:
        """Return the story's beginning."""
        deeds = list(self._deeds.items())[:_LINES_MAX]
        return tuple(f"round {round:<3} {names(tuple(sorted(who))):<15} {what}" for (round, what), who in deeds)

    def _about(self, word: Word) -> str:
        subject = subject_of(word)
        return f"{word.kind} {self._letter(subject)}" if subject else word.kind

    def _details(self, message: Word | Note) -> str:
        """Describe a message's numbers and proofs."""
        fields = (name for name in told(type(message)) if name != "round" or isinstance(message, Note))
        return "".join(f", {text}" for name in fields if (text := self._field(name, getattr(message, name))))

    def _field(self, name: str, value: Any) -> str:
        if isinstance(value, int):
            return f"{name} {value}"
        if isinstance(value, Quorum):
            return f"with the quorum of {self._about(value.word)} of round {value.word.round - self.rounds_before}"
        if isinstance(value, Word):
            return (
                f"r{self._ids.index(value.sender)}'s {self._about(value)} of round {value.round - self.rounds_before}"
            )
        if isinstance(value, Note):
            return self._details(value).removeprefix(", ")
        return ", ".join(filter(None, (self._field(name, item) for item in value))) if isinstance(value, tuple) else ""

    def _letter(self, block_hash: bytes) -> str:
        again, letter = divmod(len(self._blocks), len(ascii_uppercase))
        return self._blocks.setdefault(block_hash, ascii_uppercase[letter] + str(again or ""))
