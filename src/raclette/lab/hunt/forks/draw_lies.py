"""Drawing of the forged messages (*lies*) of a Byzantine replica (the *liar*), from what it has heard in a run.

The liar tries to make honest replicas decide a *rival*: a block that competes with the decided branch. It knows the
protocol only by the type annotations of its messages. Independent random fields would fail the receiver's first check,
so all fields of a message are drawn to fit one block, with a few departures. All odds are tuning choices.

- A `Word` is a signed message. It is a proposal (`BlockWord`), a vote, or a *report* of what its sender knows, as in
  a view change. A `Note` is unsigned, but may carry words.
- A `Quorum`, or *proof*, holds a quorum's signatures of its `word`. The liar can only use those that it has collected.
- A variable `kind` is a message class or a field's type. A message class's attribute `.kind` is its name, or *phase*.

A lie is a `Say` step of the *schedule*, the run's script; the caller signs and sends it. Its fields are JSON, such as
{"header": "child of block 2", "justify": "quorum of vote 2"}. These names are keys of `liar.knowledge`, whose dicts
have all that the liar has heard, oldest first. Names and `step.round` count rounds from 1. Every other `round` here is
the protocol's own, which is `rounds_before` higher.

Saved `Propose` steps hold only seeds, so adding or reordering a draw here or in `falsify` changes what they replay.
Add new kinds of lies to the separate generator `probes.forger` instead.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import IntEnum
from typing import Annotated, Any, get_args, get_origin

from raclette.chain.header import Header
from raclette.lab.hunt.forks.falsify import falsified
from raclette.lab.hunt.forks.knowledge import CHILD_OF, GENESIS, NO_BLOCK, block_hash_of
from raclette.lab.hunt.forks.liar import CannotForge, Liar, present_type
from raclette.lab.hunt.forks.schedule import Propose, Say
from raclette.primitives.randomness import Random
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import field_types, hash_field_names
from raclette.protocols.kit.words import encoded_field_names, quorums_in


def draw_lies(liar: Liar, step: Propose, avoids: Callable[[bytes], bool]) -> Iterator[Say]:
    """Yield the messages for the replicas `step.places`, where `avoids(hash)` excludes a block as parent or rival.

    Fields are drawn from the seed `step.choice`. Messages of the phase `step.false` then get one false value, drawn
    from the seed `step.falsehood`.
    """
    for lie in _draw_consistent_lies(liar, step, avoids):
        kind, fields = liar.message_classes[lie.phase], dict(lie.fields)
        if lie.phase == step.false:
            # A word's round is normally implied by its step. Spell it out, so that it can be the false value.
            round_field = {"round": f"round {step.round}"} if issubclass(kind, Word) else {}
            fields = falsified(liar, Random(step.falsehood), kind, round_field | fields)
        yield replace(lie, fields=fields)


def _draw_consistent_lies(liar: Liar, step: Propose, avoids: Callable[[bytes], bool]) -> Iterator[Say]:
    """Yield a proposal if the liar may propose, and the phases in `step.also`, each with fields that fit together."""
    random, engine = Random(step.choice), liar.replica.engine
    round = liar.knowledge.rounds_before + step.round
    blocks = {name: header for name, header in liar.knowledge.blocks.items() if not avoids(header.hash)}
    certified = {block_hash_of(quorum.word) for quorum in liar.knowledge.quorums.values()}
    # Most protocols check that a parent has a quorum, so only a few proposals test that.
    allows_uncertified_parent = random.chance(1, 8)
    parents = [
        name
        for name, header in blocks.items()
        if (allows_uncertified_parent or header.hash in certified or name == GENESIS)
        and engine.round_of(header) < round
    ]
    parent = _choose_mostly_last(random, parents)
    if engine.may_propose(liar.replica.number, round):
        for kind in _proposal_kinds(liar, random, parent):
            # Propose once, with the first class whose required quorums the liar has.
            with suppress(CannotForge):
                yield Say(step.round, kind.kind, step.places, _FieldDraw(liar, random, round, parent).fields(kind))
                break
    # The caller forges each lie before this generator resumes, so the latest block may now be the one just proposed.
    latest = [name for name, header in liar.knowledge.blocks.items() if not avoids(header.hash)][-1]
    rival = random.choice((parent, latest))
    for phase in step.also:
        with suppress(CannotForge):
            yield Say(
                step.round,
                phase,
                step.places,
                _draw_about_rival(liar, random, round, rival, liar.message_classes[phase]),
            )


def _proposal_kinds(liar: Liar, random: Random, parent: str) -> list[type[Word]]:
    """Return the message classes with which the liar tries to propose, in that order.

    Half the time the list begins with the words that must hold a quorum, which may propose that quorum's block again.
    """
    words = [kind for kind in liar.message_classes.values() if issubclass(kind, Word)]
    new_proposals = [kind for kind in words if issubclass(kind, BlockWord)]
    reproposals = [kind for kind in words if kind not in new_proposals and _needs_quorum(kind)]
    reproposals = reproposals if parent != GENESIS and random.chance(1, 2) else []
    return [*random.sample(reproposals, len(reproposals)), *random.sample(new_proposals, len(new_proposals))]


def is_report(kind: type) -> bool:
    """Return whether this class of words is a report: it proposes no block, and has a field like `Quorum | None`."""
    inner_types = (inner for annotation in field_types(kind).values() for inner in get_args(annotation))
    return not issubclass(kind, BlockWord) and any(get_origin(inner) is Quorum for inner in inner_types)


def _needs_quorum(kind: type) -> bool:
    return any(get_origin(annotation) is Quorum for annotation in field_types(kind).values())


def _draw_about_rival(liar: Liar, random: Random, round: int, rival: str, kind: type) -> dict[str, Any]:
    """Draw a message about the rival. Half of the reports deny knowing any block instead."""
    if issubclass(kind, Note):
        return _NoteDraw(liar, random, round, rival).fields(kind)
    denies_knowledge = is_report(kind) and random.chance(1, 2)
    return _VoteOrReportDraw(liar, random, round, GENESIS if denies_knowledge else rival).fields(kind)


class _FieldDraw:
    """Draws of message fields for `round` that fit the block named `block`, whose header is `header`.

    Used directly, it draws a proposal: of a new child of that block, or of the block again. `fields` calls `value` for
    each field, and `value` recurses into nested types. The two subclasses adapt this to other messages.
    """

    def __init__(self, liar: Liar, random: Random, round: int, block: str) -> None:
        self.liar, self.knowledge, self.random, self.round = liar, liar.knowledge, random, round
        self.block, self.header = block, liar.knowledge.blocks[block]

    def fields(self, kind: type) -> dict[str, Any]:
        """Draw a message's fields, as a schedule writes them. Raises CannotForge if it needs an unknown quorum."""
        fields = {name: self.value(name, field_types(kind)[name]) for name in encoded_field_names(kind)}
        if issubclass(kind, Word):
            del fields["round"]  # the `Say` step or the caller supplies it
        if issubclass(kind, BlockWord):
            fields["header"] = CHILD_OF + self.block
        return fields

    def value(self, name: str, kind: Any) -> Any:
        """Draw the JSON value of the field `name`, whose type annotation is `kind`. Raises CannotForge."""
        origin, arguments = get_origin(kind), get_args(kind)
        if kind == Hash:
            return self.block
        if origin is Quorum:
            return self._draw_quorum(arguments[0])
        if origin is Annotated:
            # `Annotated[bytes, n]` gets n zero bytes.
            return bytes(arguments[1]).hex() if arguments[0] is bytes else self.value(name, arguments[0])
        if origin is tuple and isinstance(arguments[0], type) and issubclass(arguments[0], Word):
            return self._draw_forwarded_words(arguments[0])
        if origin is not None:  # a tuple, or an optional value
            try:
                item = self.value(name, present_type(kind))  # the X of `tuple[X, ...]` or `X | None`
            except CannotForge:
                return [] if origin is tuple else None
            return [item] if origin is tuple else item
        if issubclass(kind, Word):
            # One nested word. If there is none to forward, the liar makes its own.
            return self.random.choice(self._draw_forwarded_words(kind) or [self.fields(kind)])
        if issubclass(kind, Note):
            return self.fields(kind)
        if issubclass(kind, IntEnum):
            return self.random.choice(list(kind)).value
        # A number in a proposal usually is 0, the parent's round, the previous round, or the new height.
        parent_round = self.liar.replica.engine.round_of(self.header)
        numbers = (0, self.round_name(parent_round), self.round_name(self.round - 1), self.header.number + 1)
        choices_by_type: dict[type, tuple[Any, ...]] = {
            int: numbers,
            bool: (False, True),
            bytes: ("",),  # no bytes, in hex
            Header: (self.block,),
        }
        return self.random.choice(choices_by_type[kind])

    def round_name(self, round: int) -> str | int:
        """Return a round of the protocol as a schedule writes it, such as "round 3". Round 0 stays the number 0."""
        return f"round {round - self.knowledge.rounds_before}" if round else 0

    def _draw_quorum(self, kind: type) -> str:
        """Draw the name of a quorum for the block, or rarely for any block, in case the protocol misses that."""
        known = self.knowledge.quorums_of(kind)
        # Words without a hash field name no block, so any of their quorums fits.
        if hash_field_names(kind) and self.random.chance(5, 6):
            known = {name: quorum for name, quorum in known.items() if block_hash_of(quorum.word) == self.header.hash}
        if not known:
            raise CannotForge
        return _choose_mostly_last(self.random, list(known))

    def _draw_forwarded_words(self, kind: type[Word]) -> list[Any]:
        """Draw words of one round to embed in a message, such as the view changes that justify a proposal.

        The liar's own comes first, then honest ones by rising `_report_rank`. Cutting the list short thus hides the
        reports of the latest quorums, which could forbid the rival.
        """
        random, committee = self.random, self.liar.replica.engine.committee
        heard = self.knowledge.words_of(kind)
        # Votes must be for the block, and reports need not be; the types do not say which these are.
        for_block = {name: word for name, word in heard.items() if block_hash_of(word) == self.header.hash}
        heard = for_block if for_block and random.chance(1, 2) else heard
        if not heard:
            return []
        round = _choose_mostly_last(random, sorted({word.round for word in heard.values()}))
        names = sorted(
            (name for name in heard if heard[name].round == round), key=lambda name: _report_rank(heard[name])
        )
        # The liar's own word is given by its fields, and the heard ones by their names.
        own: list[Any] = []
        with suppress(CannotForge):
            own = [{"round": self.round_name(round), **_draw_about_rival(self.liar, random, round, self.block, kind)}]
        lowest = [name for name in names if _report_rank(heard[name]) == _report_rank(heard[names[0]])]
        selections = (
            (own + names)[: committee.quorum],  # just enough, without the highest
            (own + names)[: committee.size],  # all, which a correct protocol accepts
            (own + lowest)[: committee.size],  # only the lowest, even if they are too few
            ((own + lowest) * committee.size)[: committee.size],  # the same, filled up by repeating authors
        )
        return random.choice(selections)


class _VoteOrReportDraw(_FieldDraw):
    """Draws of the fields of a word that votes for the block or reports it; genesis stands for no block."""

    def fields(self, kind: type) -> dict[str, Any]:
        # Draw all fields first, and then adjust the integers to the round of the quorums that were drawn.
        fields = super().fields(kind)
        proven_rounds = [
            quorum.word.round for name, quorum in self.knowledge.quorums.items() if name in fields.values()
        ]
        claimed_round = max(proven_rounds, default=0)
        # Claiming the previous round outranks honest reports. All words without a proof do so, and half of the others.
        if self.block != GENESIS and (not proven_rounds or self.random.chance(1, 2)):
            claimed_round = self.round - 1
        for name in fields:
            # A few numbers keep their free draw, since they may be neither height nor round.
            if field_types(kind)[name] is int and self.random.chance(7, 8):
                # A field counts as a height if, in all honest words so far, it has equalled its sender's height.
                if self.knowledge.field_is_height.get(name):
                    fields[name] = self.knowledge.height
                else:
                    fields[name] = self.round_name(claimed_round)
        return fields

    def value(self, name: str, kind: Any) -> Any:
        if self.block == GENESIS:
            return NO_BLOCK if kind == Hash else super().value(name, kind)
        # A third of the proofs are borrowed from the latest block that has one.
        proofs = self.knowledge.quorums_of(get_args(kind)[0]) if get_origin(kind) is Quorum else {}
        return [*proofs][-1] if proofs and self.random.chance(1, 3) else super().value(name, kind)


class _NoteDraw(_VoteOrReportDraw):
    """Draws of the fields of a note that says how the last round ended, whether or not an honest replica agrees."""

    def _draw_forwarded_words(self, kind: type[Word]) -> list[Any]:
        """Return the liar's own word for the previous round, and the names of all honest ones of that round."""
        round = self.round - 1
        own = {"round": self.round_name(round), **_draw_about_rival(self.liar, self.random, round, self.block, kind)}
        return [own, *(name for name, word in self.knowledge.words_of(kind).items() if word.round == round)]


def _report_rank(word: Word) -> tuple[int, ...]:
    """Return a sort key for how much a word reports: the latest round that it proves, then its numbers."""
    numbers = (value for name in encoded_field_names(type(word)) if isinstance(value := getattr(word, name), int))
    return max((quorum.word.round for quorum in quorums_in(word)), default=0), *numbers


def _choose_mostly_last[T](random: Random, items: Sequence[T]) -> T:
    """Prefer the latest item, which passes most checks. An older one tests whether the receiver checks its age."""
    return items[-1] if random.chance(2, 3) else random.choice(items)
