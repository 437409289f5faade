"""Forgery of plausible consensus messages for any protocol on `protocols.kit`, from their declared field types.

Purely random messages rarely pass a replica's first checks. So the forger first draws a message's evidence, and then
fills in the other fields to match: for a proposal, say, a quorum for block B, and then a new child of B. `prober` sends
the result to a copy of an honest replica, the *victim*. Forgeries use only the keys of the *liars* (Byzantine replicas)
and signatures that were already sent.

A *kind* is a message class: a `Word` is signed and has a round, a `BlockWord` is a word that proposes a block, and a
`Note` is unsigned. `Fields` maps a message's field names to values. A message is made in four steps:
1. `draw_proofs` draws the *proofs*: quorums, nested messages, and whatever else is no scalar, even a flag.
2. `fit_scalars` adds the *scalars* (numbers, hashes, headers). Each comes from an *origin*, a guess at how honest
   replicas derive it, such as "the round of the enclosed quorum, plus one".
3. `draft` builds the message. In a *draft*, the `Claim` (author, digest, signature) has only its author.
4. `sign_drafts` signs it, once the caller has made its own changes.

A `Quorum` is one word with many signatures; a *certificate* is a list of words that may differ, as in a view change.
*Seats* are voting weight. A `Shape` is a field's type: `base` is its class, `item` the type inside a tuple or quorum,
and `size` its length or limit (0: none). `ODDS` has the probabilities, which only tune the search.
"""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from enum import IntEnum
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.engine.contract import Draft
from raclette.lab.hunt.probes.knowledge import Knowledge
from raclette.lab.hunt.probes.network import Network
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.sampler import Sampler
from raclette.lab.hunt.probes.shapes import (
    Fields,
    Kind,
    Shape,
    block_of,
    fields_of,
    scalar_names,
    shape_of,
    shapes_of,
    sum_of_numbers,
)
from raclette.primitives.signing import Claim
from raclette.protocols.kit import BlockWord, Note, Quorum, Word
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.kit.words import UNSIGNED, words_in


class CannotForge(Exception):
    """A message needs a quorum that does not exist."""


class Forger:
    """Forger for one state of a network and one victim.

    - `victim`: the engine of the replica with that index. Its `final` is the header of its last final block.
    - `knowledge`: what was sent so far: `words[kind][round]`, `notes[kind]`, and the `proposed` blocks.
    - `random`: its `recent` mostly draws one of a list's last items, and `pick` a key of a table of weights.
    - `subject`: the hash of a block that draws favour, which the caller may set; b"" for none.
    """

    def __init__(self, network: Network, victim: int, knowledge: Knowledge, random: Sampler) -> None:
        self.network, self.knowledge, self.random = network, knowledge, random
        self.victim = network.engine(victim)
        self.liar_ids = [network.ids[index] for index in sorted(network.liars)]
        self.subject = b""
        self._quorums: dict[Kind, list[Quorum[Word]]] = {}  # cache of `quorums`
        # Blocks by (round, parent's hash, variant).
        self._built_blocks: dict[tuple[int, bytes, int], Block] = {}
        # Cache of `_candidates_for`.
        self._candidates: dict[Hashable, tuple[list[list[Any]], list[int]]] = {}

    # Messages

    def draw_message(self, kind: Kind, round: int, author: bytes = b"") -> Any:
        """Return a draft of the class `kind` whose fields fit together (steps 1 to 3). Raises CannotForge."""
        return self.draft(kind, self.fit_scalars(kind, self.draw_proofs(kind, round)), author)

    def draw_proofs(self, kind: Kind, round: int) -> Fields:
        """Draw all fields but the scalar ones."""
        names = (name for name in shapes_of(kind) if name not in scalar_names(kind))
        fields = {name: self.draw_value(shapes_of(kind)[name], round) for name in names}
        return {"round": round, **fields} if issubclass(kind, Word) else fields

    def fit_scalars(self, kind: Kind, given: Fields, *, likeliest: bool = False) -> Fields:
        """Add the missing scalar fields as an honest replica might; with `likeliest`, from the best origin only."""
        fields = dict(given)
        for name in (name for name in scalar_names(kind) if name not in given):
            values_by_origin, weights = self._candidates_for(kind, name, fields)
            if likeliest:
                values = values_by_origin[weights.index(max(weights))]
            else:
                values = self.random.weighted(values_by_origin, weights)
            value = self.random.choice(values)
            if value is not None and shapes_of(kind)[name].base is Header:
                # For a header, origins offer the parent's hash. A proposal builds a child of that parent; other kinds
                # name a child that was already proposed, if there is one.
                children = [block for block in self.knowledge.proposed if block.parent_hash == value]
                if issubclass(kind, BlockWord) or not children:
                    value = self.block(fields.get("round", self.victim.round), value).header
                else:
                    value = self.random.recent(children).header
            fields[name] = value
        return fields

    def _candidates_for(self, kind: Kind, name: str, fields: Fields) -> tuple[list[list[Any]], list[int]]:
        """Return the values that each origin offers for a field, and the origins' weights."""
        key = kind, name, *fields.items()
        if (candidates := self._candidates.get(key)) is None:
            origins = self.knowledge.origins(kind, name, fields, self.victim)
            # The model has learned from the engines' own messages how well each origin predicts this field.
            weights = self.knowledge.model.weights(kind, name, fields, origins)
            candidates = self._candidates[key] = list(origins.values()), weights
        return candidates

    def draft(self, kind: Kind, fields: Fields, author: bytes = b"") -> Any:
        """Make a draft. Its author is `author` if that is a liar, else the round's leader if it is, else any liar."""
        if not issubclass(kind, Word):
            return kind(**fields)
        leader = self.network.ids[self.victim.leader(fields["round"])]
        any_liar = self.random.choice(self.liar_ids)
        signer = next(node_id for node_id in (author, leader, any_liar) if node_id in self.liar_ids)
        claim = Claim(signer, digest=b"", signature=b"")
        if issubclass(kind, BlockWord):
            return kind(**fields, claim=claim, block=self.network.blocks.block(fields["header"].hash))
        return kind(**fields, claim=claim)

    def sign_drafts(self, value: Any) -> Any:
        """Return a message or field with its drafts signed, innermost first. That is slow, so do it last."""
        if isinstance(value, tuple):
            return tuple(map(self.sign_drafts, value))
        if isinstance(value, Note) or (isinstance(value, Word) and not value.claim.signature):
            value = replace(value, **{name: self.sign_drafts(field) for name, field in fields_of(value).items()})
            if isinstance(value, Word):
                return self.victim.codec.sign(value, self.network.signatures.signer(value.sender))
        return value

    def with_author(self, value: Any, old_author: bytes, author: bytes) -> Any:
        """Return a draft in which the liar `author` replaces the signer `old_author`, outside tuples and quorums."""
        if not (isinstance(value, Note) or (isinstance(value, Word) and value.sender == old_author)):
            return value
        fields = {name: self.with_author(field, old_author, author) for name, field in fields_of(value).items()}
        return self.draft(type(value), fields, author)

    def block(self, round: int, parent_hash: bytes) -> Block:
        """Build a valid block of the round's leader. An unknown parent is replaced by the victim's final block.

        The block is one of two variants that differ in their beneficiary, so that the leader can equivocate.
        """
        network, variant = self.network, self.random.below(2)
        key = round, parent_hash, variant
        if key not in self._built_blocks:
            blocks = network.blocks
            parent = blocks.header(parent_hash) or blocks.header(self.victim.final.hash) or blocks.genesis
            extra = extra_data(network.ids[self.victim.leader(round)], round)  # names the proposer and the round
            body = tuple(network.submitted)  # all client transactions so far
            # This `Draft` holds a new block's header fields, and is no draft of a message.
            draft = Draft(parent.timestamp, variant.to_bytes(ADDRESS_BYTES), extra_data=extra, transactions=body)
            self._built_blocks[key] = blocks.build(parent, draft)
        return self._built_blocks[key]

    # Values

    def draw_value(self, shape: Shape, round: int) -> Any:
        """Draw a field of a message of this round, without regard to its other fields. Raises CannotForge."""
        if shape.is_optional and self.random.percent(ODDS.absent_percent):
            return None
        try:
            return self._draw_scalar(shape, round) if shape.is_scalar else self._draw_proof(shape, round)
        except CannotForge:
            if shape.is_optional:
                return None
            if shape.base is tuple:
                return ()
            raise

    def _draw_scalar(self, shape: Shape, round: int) -> int | bytes | Header:
        """Draw a number, or the header or hash of a known or new block."""
        random, proposed = self.random, self.knowledge.proposed
        if shape.base is int:
            # The type does not tell whether the field is a round or a height, so try values of both sorts.
            numbers = {
                "near": round + random.choice(ODDS.near_offsets),
                "previous": round - 1,
                "height": random.below(len(proposed) + 1),
                "far": round + ODDS.far_offset,
            }
            return max(0, numbers[random.pick(ODDS.numbers)])
        block = random.recent(proposed)
        if shape.base is Header:
            return block.header if random.percent(ODDS.known_header_percent) else self.block(round, block.hash).header
        if self.subject and random.percent(ODDS.subject_hash_percent):
            return self.subject
        if random.percent(ODDS.known_hash_percent):
            return block.hash
        # The hash of a forged block of this round or the one before.
        return self.block(max(1, round - random.below(2)), block.hash).hash

    def _draw_proof(self, shape: Shape, round: int) -> object:
        """Draw a quorum, tuple, nested message, enum member or flag; other fields get zero bytes."""
        random, base = self.random, shape.base
        if base is Quorum:
            quorums = self.quorums(shape.item)
            if not quorums:
                raise CannotForge
            # Prefer a quorum for the favoured block; if there is none, an optional field may stay empty.
            for_subject = [quorum for quorum in quorums if block_of(quorum.word) == self.subject]
            if shape.is_optional and self.subject and not for_subject and random.percent(ODDS.absent_quorum_percent):
                return None
            return random.recent(
                for_subject if for_subject and random.percent(ODDS.subject_quorum_percent) else quorums
            )
        if base is tuple:
            if random.percent(ODDS.empty_tuple_percent):
                return ()
            return self._draw_tuple(shape.item, round)[: shape.size or None]
        if issubclass(base, Word | Note):
            round = self.draw_round_of(base, round, ODDS.latest_nested_percent)
            known = self.sent_messages(base, round)
            if known and random.percent(ODDS.known_nested_percent):
                return random.recent(known)
            return self.draw_message(base, round)
        if issubclass(base, IntEnum):
            return random.choice(list(base))
        return random.percent(ODDS.true_percent) if base is bool else bytes(shape.size)

    def sent_messages(self, kind: Kind, round: int) -> Sequence[Word | Note]:
        """Return the sent words of a kind and round, or all sent notes of a kind."""
        return self.knowledge.words[kind].get(round, ()) if issubclass(kind, Word) else self.knowledge.notes[kind]

    def draw_round_of(self, kind: Kind, round: int, latest_percent: int) -> int:
        """Draw a round up to `round` that has words of this kind; if none has, `round` or the one before.

        If there are such words, their latest round is taken outright in `latest_percent` % of the draws.
        """
        with_words = sorted(earlier for earlier in self.knowledge.words[kind] if earlier <= round)
        rounds = with_words or [round, max(0, round - 1)]
        return rounds[-1] if self.random.percent(latest_percent) else self.random.recent(rounds)

    # Certificates

    def quorums(self, kind: Kind) -> list[Quorum[Word]]:
        """Return the quorums that the sent words form once the liars add their signatures, sorted by round."""
        if kind not in self._quorums:
            committee, signatures = self.network.committee, self.network.signatures
            self._quorums[kind] = []
            for _, words in sorted(self.knowledge.words[kind].items()):
                for digest, word in {word.claim.digest: word for word in words}.items():  # equal words share a digest
                    claims = [vote.claim for vote in words if vote.claim.digest == digest]
                    claims += [Claim(liar, digest, signatures.signer(liar).sign(digest)) for liar in self.liar_ids]
                    votes = {committee.numbers[claim.author]: claim for claim in claims}
                    if committee.weigh(votes) >= committee.quorum:
                        minimal_claims = tuple(votes[number] for number in committee.fewest(votes))
                        self._quorums[kind].append(Quorum(replace(word, claim=UNSIGNED), minimal_claims))
        return self._quorums[kind]

    def draw_certificate(self, kind: Kind, round: int) -> list[Word]:
        """Return the liars' words, followed by honest ones up to a drawn voting weight, which is mostly a quorum."""
        random, committee = self.random, self.network.committee
        round = self.draw_round_of(kind, round, ODDS.latest_certificate_percent)
        sent = self.knowledge.words[kind].get(round, ())
        honest = random.shuffled(word for word in sent if word.sender not in self.liar_ids)
        # Honest words are taken from the front. The sorts are stable, so a later one takes precedence.
        if not committee.equal and random.percent(ODDS.fewest_seats_percent):  # unequal weights
            honest.sort(key=lambda word: self.victim.seats_of([word]))
        if random.percent(ODDS.lowest_words_with_subject_percent if self.subject else ODDS.lowest_words_percent):
            honest.sort(key=sum_of_numbers)  # low numeric fields mostly report an old locked block, or none
        elif honest and random.percent(ODDS.equal_words_percent):
            digest = honest[0].claim.digest
            honest.sort(key=lambda word: word.claim.digest != digest)  # words equal to the first come first
        if honest and random.percent(ODDS.echo_percent):  # each liar repeats an honest word in its own name
            words = [self.with_author(honest[0], honest[0].sender, liar) for liar in self.liar_ids]
        else:
            words = [self.draw_message(kind, round, liar) for liar in self.liar_ids]
        sizes = {"quorum": committee.quorum, "all": committee.seats, "2f+1": 2 * committee.faults + 1}
        target_seats = sizes[random.pick(ODDS.certificate_seats)]
        while honest and self.victim.seats_of(words) < target_seats:
            words.append(honest.pop(0))
        return words

    def _draw_tuple(self, item: Any, round: int) -> tuple[object, ...]:
        """Draw a tuple with members of the type `item`. Words, or notes that each hold one, form a certificate."""
        random, shape = self.random, shape_of(item)
        note_shapes = shapes_of(shape.base) if issubclass(shape.base, Note) else {}
        word_field = next((name for name in note_shapes if issubclass(note_shapes[name].base, Word)), "")
        items: Sequence[object]
        if issubclass(shape.base, Word):
            items = self.draw_certificate(shape.base, round)
        elif word_field:
            items = [
                self._note_holding(word, shape.base, word_field)
                for word in self.draw_certificate(note_shapes[word_field].base, round)
            ]
        else:
            items = [self.draw_value(shape, round) for _ in range(random.choice(ODDS.tuple_lengths))]
        if random.percent(ODDS.shuffled_tuple_percent):
            items = random.shuffled(items)
        return tuple(items)[: self.network.committee.size]  # no more items than validators

    def _note_holding(self, word: Word, kind: Kind, name: str) -> object:
        """Return a note that holds this word in the field `name`: one that was sent, or else a new one."""
        known = (note for note in self.knowledge.notes[kind] if getattr(note, name) == word)
        return next(known, None) or kind(**self.fit_scalars(kind, self.draw_proofs(kind, word.round) | {name: word}))

    def is_signed_by_liar(self, value: object) -> bool:
        """Return whether a liar has signed this word, or the first one in this note."""
        first = next(words_in(value), None)
        return first is not None and first.sender in self.liar_ids
