"""The *story* of a simulated consensus run: a summary for people, with one line per event and letters for blocks.

A line has the round, the replicas and what they did, such as "round 2   r0, r1   prevote A". A *place* is a replica's
index. A *word* is a signed message, whose `claim` is its signature, and a *note* an unsigned message or stored record.
Either may *carry* words in its fields. A `BlockWord` is a proposal.
"""

from collections import Counter
from collections.abc import Sequence
from string import ascii_uppercase
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.lab.hunt.forks.knowledge import block_hash_of
from raclette.lab.hunt.forks.schedule import format_replicas
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import hash_field_names
from raclette.protocols.kit.words import UNSIGNED, carried_by, encoded_field_names
from raclette.sim.log import short_hash

_LINES_MAX = 100
# What the story says of a carried word: its author, its round, and its kind and block.
type _WordKey = tuple[bytes, int, str]


class _Event(NamedTuple):
    round: int
    places: tuple[int, ...]
    what: str
    # Its fields are described at the end, when all versions of the words in them are known.
    message: Word | Note | None = None


class Story:
    """Record of who signed and finalised what. `ids` are the replicas' node ids, by place.

    The story counts rounds from 1, as do the arguments `round`; the rounds in words are `rounds_before` higher. If a
    message carries one of several words that would have the same `_WordKey`, these are numbered as versions.
    """

    def __init__(self, ids: Sequence[bytes]) -> None:
        self._ids, self.rounds_before = ids, 0
        self._letters: dict[bytes, str] = {}
        self._events: list[_Event] = []
        self._restarts: Counter[tuple[int, int]] = Counter()
        # The signed words of each key, in the order of first occurrence, and the keys of carried words.
        self._versions: dict[_WordKey, list[Claim]] = {}
        self._carried: set[_WordKey] = set()

    def add_event(self, round: int, what: str, *places: int) -> None:
        """Add an event. Events with the same round and text share a line."""
        self._events.append(_Event(round, places, what))

    def add_word(self, place: int, word: Word) -> None:
        """Add a signed message, after the words that it carries."""
        self._add_carried(word)
        versions = self._versions.setdefault(self._key_of(word), [])
        if word.claim not in versions:
            versions.append(word.claim)
        what = self._label(word)
        if isinstance(word, BlockWord):
            what += f" ({short_hash(word.header.hash)}) on {self._letters.get(word.header.parent_hash, 'genesis')}"
        self._events.append(_Event(word.round - self.rounds_before, (place,), what, word))

    def add_stored_note(self, round: int, place: int, note: Note) -> None:
        """Add a note that a replica has stored, such as a lock, if it has a field for a block's hash."""
        for name in hash_field_names(type(note))[:1]:
            self._add_carried(note)
            self._events.append(_Event(round, (place,), f"store {note.kind} {self._letter(getattr(note, name))}", note))

    def add_liar_note(self, round: int, place: int, note: Note) -> None:
        """Add a liar's note."""
        self._add_carried(note)
        self._events.append(_Event(round, (place,), note.kind, note))

    def add_withheld(self, place: int, word: Word) -> None:
        """Add a message that is withheld from a replica."""
        self.add_event(word.round - self.rounds_before, f"miss {self._label(word)}", place)

    def add_final_block(self, round: int, place: int, header: Header) -> None:
        """Add a final block."""
        self.add_event(round, f"{self._letter(header.hash)} is FINAL at height {header.number}", place)

    def add_restart(self, round: int, place: int) -> None:
        """Add a restart. A further one of that replica in that round gets its own line."""
        self._restarts[round, place] += 1
        count = self._restarts[round, place]
        self.add_event(round, "restart" if count == 1 else f"restart number {count}", place)

    def letters(self) -> dict[str, str]:
        """Return the blocks' letters by short hash."""
        return {short_hash(block_hash): letter for block_hash, letter in self._letters.items()}

    def lines(self) -> tuple[str, ...]:
        """Return the first `_LINES_MAX` lines, in order of first occurrence."""
        merged: dict[tuple[int, str], set[int]] = {}
        for round, places, what, message in self._events:
            details = "" if message is None else self._version_suffix(message) + self._describe_fields(message)
            merged.setdefault((round, what + details), set()).update(places)
        first = list(merged.items())[:_LINES_MAX]
        return tuple(
            f"round {round:<3} {format_replicas(tuple(sorted(who))):<15} {what}" for (round, what), who in first
        )

    def _add_carried(self, message: Word | Note) -> None:
        """Add the words inside a message. A Byzantine replica's false value is often only in one of these."""
        for word in carried_by(message):
            if word.claim != UNSIGNED:  # the word inside a `Quorum` has no signature of its own
                key = self._key_of(word)
                self._carried.add(key)
                if word.claim not in self._versions.get(key, ()):
                    self.add_word(self._ids.index(word.sender), word)

    def _key_of(self, word: Word) -> _WordKey:
        return word.sender, word.round, self._label(word)

    def _version_suffix(self, message: Word | Note) -> str:
        """Return the suffix that tells a word from others with the same key; empty if it needs none."""
        if isinstance(message, Note) or (key := self._key_of(message)) not in self._carried:
            return ""
        versions = self._versions[key]
        return f" (version {versions.index(message.claim) + 1})" if len(versions) > 1 else ""

    def _label(self, word: Word) -> str:
        """Return a word's kind, and the letter of its block if it names one."""
        subject = block_hash_of(word)
        return f"{word.kind} {self._letter(subject)}" if subject else word.kind

    def _describe_fields(self, message: Word | Note) -> str:
        """Describe a message's numbers and proofs."""
        fields = (name for name in encoded_field_names(type(message)) if name != "round" or isinstance(message, Note))
        return "".join(f", {text}" for name in fields if (text := self._describe_field(name, getattr(message, name))))

    def _describe_field(self, name: str, value: Any) -> str:
        if isinstance(value, int):
            return f"{name} {value}"
        if isinstance(value, Quorum):
            return f"with the quorum of {self._label(value.word)} of round {value.word.round - self.rounds_before}"
        if isinstance(value, Word) and value.claim != UNSIGNED:
            author, round = self._ids.index(value.sender), value.round - self.rounds_before
            return f"r{author}'s {self._label(value)} of round {round}{self._version_suffix(value)}"
        if isinstance(value, Note):
            return self._describe_fields(value).removeprefix(", ")
        return (
            ", ".join(filter(None, (self._describe_field(name, item) for item in value)))
            if isinstance(value, tuple)
            else ""
        )

    def _letter(self, block_hash: bytes) -> str:
        """Return a block's letter, assigned at first use: A to Z, then A1 and so on."""
        cycle, index = divmod(len(self._letters), len(ascii_uppercase))
        return self._letters.setdefault(block_hash, ascii_uppercase[index] + str(cycle or ""))
