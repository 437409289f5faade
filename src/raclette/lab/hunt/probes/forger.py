"""Construction of plausible messages from their declared fields, the liars' keys and the words that exist."""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from enum import IntEnum
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.engine.contract import Draft
from raclette.lab.hunt.probes.dice import Dice
from raclette.lab.hunt.probes.knowledge import Knowledge
from raclette.lab.hunt.probes.network import Network
from raclette.lab.hunt.probes.shapes import (
    Fields,
    Kind,
    Shape,
    block_of,
    fields_of,
    magnitude,
    scalars_of,
    shape_of,
    shapes_of,
)
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.kit.words import UNSIGNED, words_in


class CannotForge(Exception):
    """A message needs a quorum that does not exist."""


class Forger:
    """The liars of a network at one moment, facing one victim. Draws favour the block `subject`, if it is set."""

    def __init__(self, network: Network, victim: int, knowledge: Knowledge, dice: Dice) -> None:
        self.network, self.knowledge, self.dice = network, knowledge, dice
        self.victim = network.engine(victim)
        self.keys = [network.ids[place] for place in sorted(network.liars)]
        self.subject = b""
        self._quorums: dict[Kind, list[Quorum[Word]]] = {}
        self._built: dict[tuple[int, bytes, int], Block] = {}
        self._candidates: dict[Hashable, tuple[list[list[Any]], list[int]]] = {}

    # Messages

    def message(self, kind: Kind, round: int, author: bytes = b"") -> Any:
        """Return a new word or note whose fields fit together. Raises CannotForge."""
        return self.draft(kind, self.fitted(kind, self.proofs(kind, round)), author)

    def proofs(self, kind: Kind, round: int) -> Fields:
        """Draw all fields but the scalar ones."""
        names = (name for name in shapes_of(kind) if name not in scalars_of(kind))
        fields = {name: self.value(shapes_of(kind)[name], round) for name in names}
        return {"round": round, **fields} if issubclass(kind, Word) else fields

    def fitted(self, kind: Kind, given: Fields, *, likeliest: bool = False) -> Fields:
        """Add the missing scalar fields as an honest replica might."""
        fields = dict(given)
        for name in (name for name in scalars_of(kind) if name not in given):
            choices, weights = self._candidates_for(kind, name, fields)
            values = choices[weights.index(max(weights))] if likeliest else self.dice.weighted(choices, weights)
            value = self.dice.choice(values)
            if value is not None and shapes_of(kind)[name].base is Header:
                known = [block for block in self.knowledge.proposed if block.parent_hash == value]
                is_new = issubclass(kind, BlockWord) or not known
                block = self.block(fields.get("round", self.victim.round), value) if is_new else self.dice.late(known)
                value = block.header
            fields[name] = value
        return fields

    def _candidates_for(self, kind: Kind, name: str, fields: Fields) -> tuple[list[list[Any]], list[int]]:
        """Return the values that each origin offers for a field, and the origins' weights."""
        key = kind, name, *fields.items()
        if (found := self._candidates.get(key)) is None:
            origins = self.knowledge.origins(kind, name, fields, self.victim)
            weights = self.knowledge.habits.weights(kind, name, fields, origins)
            found = self._candidates[key] = list(origins.values()), weights
        return found

    def draft(self, kind: Kind, fields: Fields, author: bytes = b"") -> Any:
        """Make a message for `signed`. Its author is the first liar among `author`, its round's leader, and any."""
        if not issubclass(kind, Word):
            return kind(**fields)
        authors = (author, self.network.ids[self.victim.leader(fields["round"])], self.dice.choice(self.keys))
        claim = Claim(next(one for one in authors if one in self.keys), b"", b"")
        if issubclass(kind, BlockWord):
            return kind(**fields, claim=claim, block=self.network.blocks.block(fields["header"].hash))
        return kind(**fields, claim=claim)

    def signed(self, value: Any) -> Any:
        """Sign the drafts in a value. That is slow, so it comes after all changes."""
        if isinstance(value, tuple):
            return tuple(map(self.signed, value))
        if isinstance(value, Note) or (isinstance(value, Word) and not value.claim.signature):
            value = replace(value, **{name: self.signed(field) for name, field in fields_of(value).items()})
            if isinstance(value, Word):
                return self.victim.codec.sign(value, self.network.signatures.signer(value.sender))
        return value

    def echo(self, value: Any, original: bytes, author: bytes) -> Any:
        """Return a message in which a liar has signed all that `original` had, outside tuples and quorums."""
        if not (isinstance(value, Note) or (isinstance(value, Word) and value.sender == original)):
            return value
        fields = {name: self.echo(field, original, author) for name, field in fields_of(value).items()}
        return self.draft(type(value), fields, author)

    def block(self, round: int, parent_hash: bytes) -> Block:
        """Return one of two valid blocks of the round's leader; on the final block if the parent is unknown."""
        network, variant = self.network, self.dice.below(2)
        key = round, parent_hash, variant
        if key not in self._built:
            blocks = network.blocks
            parent = blocks.header(parent_hash) or blocks.header(self.victim.final.hash) or blocks.genesis
            extra, body = extra_data(network.ids[self.victim.leader(round)], round), tuple(network.submitted)
            draft = Draft(parent.timestamp, variant.to_bytes(ADDRESS_BYTES), extra_data=extra, transactions=body)
            self._built[key] = blocks.build(parent, draft)
        return self._built[key]

    # Values

    def value(self, shape: Shape, round: int) -> Any:
        """Draw a field of a message of this round, without regard to its other fields. Raises CannotForge."""
        if shape.is_optional and self.dice.percent(25):
            return None
        try:
            return self._scalar(shape, round) if shape.is_scalar else self._proof(shape, round)
        except CannotForge:
            if shape.is_optional or shape.base is tuple:
                return None if shape.is_optional else ()
            raise

    def _scalar(self, shape: Shape, round: int) -> int | bytes | Header:
        dice, proposed = self.dice, self.knowledge.proposed
        if shape.base is int:
            near = round + dice.between(-3, 1)
            return max(0, dice.weighted((near, round - 1, dice.below(len(proposed) + 1), round + 999), (3, 3, 2, 1)))
        block = dice.late(proposed)
        if shape.base is Header:
            return block.header if dice.percent(20) else self.block(round, block.hash).header
        if self.subject and dice.percent(70):
            return self.subject
        return block.hash if dice.percent(80) else self.block(max(1, round - dice.below(2)), block.hash).hash

    def _proof(self, shape: Shape, round: int) -> object:
        dice, base = self.dice, shape.base
        if base is Quorum:
            quorums = self.quorums(shape.item)
            if not quorums:
                raise CannotForge
            fitting = [one for one in quorums if block_of(one.word) == self.subject]
            if shape.is_optional and self.subject and not fitting and dice.percent(35):
                return None
            return dice.late(fitting if fitting and dice.percent(70) else quorums)
        if base is tuple:
            return () if dice.percent(8) else self._items(shape.item, round)[: shape.size or None]
        if issubclass(base, Word | Note):
            round = self.round_with(base, round, 50)
            known = self.examples(base, round)
            return dice.late(known) if known and dice.percent(40) else self.message(base, round)
        if issubclass(base, IntEnum):
            return dice.choice(list(base))
        return dice.percent(50) if base is bool else bytes(shape.size)

    def examples(self, kind: Kind, round: int) -> Sequence[Word | Note]:
        """Return the sent words of a kind and round, or all sent notes of a kind."""
        return self.knowledge.words[kind].get(round, ()) if issubclass(kind, Word) else self.knowledge.notes[kind]

    def round_with(self, kind: Kind, round: int, latest_percent: int) -> int:
        """Draw a round up to this one in which such words exist, if there is any."""
        rounds = sorted(one for one in self.knowledge.words[kind] if one <= round) or [round, max(0, round - 1)]
        return rounds[-1] if self.dice.percent(latest_percent) else self.dice.late(rounds)

    # Certificates

    def quorums(self, kind: Kind) -> list[Quorum[Word]]:
        """Return the quorums that the liars can complete, by round."""
        if kind not in self._quorums:
            committee, signatures = self.network.committee, self.network.signatures
            self._quorums[kind] = []
            for _, words in sorted(self.knowledge.words[kind].items()):
                for digest, word in {word.claim.digest: word for word in words}.items():
                    claims = [one.claim for one in words if one.claim.digest == digest]
                    claims += [Claim(key, digest, signatures.signer(key).sign(digest)) for key in self.keys]
                    votes = {committee.numbers[claim.author]: claim for claim in claims}
                    if committee.weigh(votes) >= committee.quorum:
                        fewest = tuple(votes[number] for number in committee.fewest(votes))
                        self._quorums[kind].append(Quorum(replace(word, claim=UNSIGNED), fewest))
        return self._quorums[kind]

    def certificate(self, kind: Kind, round: int) -> list[Word]:
        """Return words of different authors, mostly of a bare quorum, with those of the liars first."""
        dice, committee = self.dice, self.network.committee
        round = self.round_with(kind, round, 70)
        honest = dice.shuffled(one for one in self.knowledge.words[kind].get(round, ()) if one.sender not in self.keys)
        if not committee.equal and dice.percent(60):
            honest.sort(key=lambda word: self.victim.seats_of([word]))
        if dice.percent(50 if self.subject else 20):
            honest.sort(key=magnitude)
        elif honest and dice.percent(50):  # equal words
            digest = honest[0].claim.digest
            honest.sort(key=lambda word: word.claim.digest != digest)
        if honest and dice.percent(30):
            words = [self.echo(honest[0], honest[0].sender, key) for key in self.keys]
        else:
            words = [self.message(kind, round, key) for key in self.keys]
        seats = dice.weighted((committee.quorum, committee.seats, 2 * committee.faults + 1), (6, 1, 2))
        while honest and self.victim.seats_of(words) < seats:
            words.append(honest.pop(0))
        return words

    def _items(self, item: Any, round: int) -> tuple[object, ...]:
        dice, shape = self.dice, shape_of(item)
        inner = shapes_of(shape.base) if issubclass(shape.base, Note) else {}
        signed = next((name for name in inner if issubclass(inner[name].base, Word)), "")
        items: Sequence[object]
        if issubclass(shape.base, Word):
            items = self.certificate(shape.base, round)
        elif signed:
            items = [self._around(word, shape.base, signed) for word in self.certificate(inner[signed].base, round)]
        else:
            items = [self.value(shape, round) for _ in range(dice.between(1, 3))]
        return tuple(dice.shuffled(items) if dice.percent(50) else items)[: self.network.committee.size]

    def _around(self, word: Word, kind: Kind, name: str) -> object:
        """Return a note that holds this word in the field `name`, as a report with an unsigned proof does."""
        known = (note for note in self.knowledge.notes[kind] if getattr(note, name) == word)
        return next(known, None) or kind(**self.fitted(kind, self.proofs(kind, word.round) | {name: word}))

    def is_own(self, value: object) -> bool:
        """Return whether a liar has signed this word, or the first one in this note."""
        first = next(words_in(value), None)
        return first is not None and first.sender in self.keys
