"""Mutation of a plausible consensus message, to test whether its receiver validates every field.

Each call adds a single *flaw*: with several, the receiver's check for one would hide that another check is missing. A
*word* is a signed message, and a *note* an unsigned one. The `Forger` signs for the *liars* (Byzantine replicas), and
its *victim* is the receiver. A `Shape` is a field's type: a *scalar* is a number, hash or header, and any other
field counts as a *proof*. `ODDS` has the probabilities. `NO_BLOCK` is the zero hash.
"""

from typing import Any

from raclette.lab.hunt.probes.forger import Forger
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.shapes import (
    NO_BLOCK,
    Shape,
    count_possible_flaws,
    fields_of,
    scalar_names,
    shape_of,
    shapes_of,
    sum_of_numbers,
)
from raclette.protocols.kit import Note, Word


def with_flaw(forger: Forger, message: Word | Note, round: int, spared: str = "") -> Any:
    """Return an unsigned copy of a message with one value changed, at any depth outside the field `spared`.

    A liar becomes the author of an honest word. `round` applies only to a note, since a word has its own. Raises
    CannotForge.
    """
    random, kind, author = forger.random, type(message), b""
    if isinstance(message, Word):
        round, author = message.round, message.sender
        if author not in forger.liar_ids:
            author = random.choice(forger.liar_ids)
            message = forger.with_author(message, message.sender, author)
    fields = fields_of(message)
    shapes = {name: shape for name, shape in shapes_of(kind).items() if name != spared}
    if isinstance(message, Word) and (not shapes or random.percent(ODDS.wrong_round_percent)):
        fields["round"] = max(0, round + random.choice(ODDS.wrong_round_offsets))
    elif shapes:
        names = list(shapes)
        name = random.weighted(names, map(count_possible_flaws, shapes.values()))
        fields[name] = _mutate_value(forger, shapes[name], fields[name], round)
        if random.percent(
            ODDS.refit_after_scalar_percent if shapes[name].is_scalar else ODDS.refit_after_proof_percent
        ):
            # Drop the later scalars, so that `fit_scalars` draws them again to suit the changed value.
            for later in names[names.index(name) + 1 :]:
                if later in scalar_names(kind):
                    del fields[later]
    # `fit_scalars` adds missing scalars as an honest replica might, and `draft` builds the unsigned message.
    return forger.draft(kind, forger.fit_scalars(kind, fields), author)


def _mutate_value(forger: Forger, shape: Shape, old: object, round: int) -> object:
    """Return a replacement for a field's value: the same with a flaw inside, zero, or a new draw."""
    if isinstance(old, Word | Note) and forger.random.percent(ODDS.inside_message_percent):
        return with_flaw(forger, old, round)
    if isinstance(old, tuple) and old and forger.random.percent(ODDS.inside_tuple_percent):
        items = _mutate_items(forger, shape_of(shape.item), list(old), round)
        # Keep to the declared length limit, or without one to the committee's size.
        return tuple(items[: shape.size or forger.network.committee.size])
    is_nonzero = shape.is_scalar and isinstance(old, int | bytes) and old not in (0, NO_BLOCK)
    if is_nonzero and forger.random.percent(ODDS.zero_percent):
        return 0 if isinstance(old, int) else NO_BLOCK
    new = forger.draw_value(shape, round)
    return forger.draw_value(shape, round) if new == old else new  # one more try for a different value


def _mutate_items(forger: Forger, shape: Shape, items: list[object], round: int) -> list[object]:
    """Falsify or add one item of type `shape`, or keep too few and perhaps pad them with repeated or unrelated ones."""
    random, first, victim_round = forger.random, items[0], forger.victim.round
    # Put a current word in front of an old certificate: the receiver may check only the first word's round.
    if isinstance(first, Word) and first.round < victim_round and random.percent(ODDS.new_first_word_percent):
        current_word = forger.draw_message(type(first), victim_round)
        return [
            current_word,
            *(item for item in items if isinstance(item, Word) and item.sender != current_word.sender),
        ]
    # Falsify one item, and perhaps move it to either end. This is likelier the more ways an item can be wrong.
    if random.chance(count_possible_flaws(shape), count_possible_flaws(shape) + ODDS.shorten_weight):
        liar_indexes = [index for index, item in enumerate(items) if forger.is_signed_by_liar(item)]
        index = random.choice(
            liar_indexes if liar_indexes and random.percent(ODDS.own_item_percent) else range(len(items))
        )
        changed = _mutate_value(forger, shape, items.pop(index), round)
        items.insert(random.choice((0, index, len(items))), changed)
        return items
    # Shorten the tuple. Low numbers mostly mean an old lock or none, which restricts the next proposal least.
    items = sorted(items, key=sum_of_numbers) if random.percent(ODDS.keep_lowest_percent) else random.shuffled(items)
    max_kept = max(1, len(items) - 1)
    kept = items[: random.choice((1, max_kept, random.between(1, max_kept)))]
    # Padding restores the length, for a receiver that only counts the items.
    missing = max(0, max(len(items), forger.network.committee.quorum) - len(kept))
    padding = random.pick(ODDS.paddings)
    if padding == "repeated":
        return kept + [random.choice(kept) for _ in range(missing)]
    if padding == "unrelated" and issubclass(shape.base, Word):
        # All words of this class that the forger knows, from any round.
        known = random.shuffled(word for words in forger.knowledge.words[shape.base].values() for word in words)
        if random.percent(ODDS.lowest_padding_percent):
            known.sort(key=sum_of_numbers, reverse=True)  # the last word of each author is taken
        authors = {word.sender for word in kept if isinstance(word, Word)}
        others = {word.sender: word for word in known if word.sender not in authors}
        return [*kept, *list(others.values())[:missing]]
    if padding == "unrelated":
        return kept + [forger.draw_value(shape, round) for _ in range(missing)]
    return kept
