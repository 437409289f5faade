"""Single flaws in plausible messages. With several at once, the guard against one would hide the lack of another."""

from typing import Any

from raclette.lab.hunt.probes.forger import Forger
from raclette.lab.hunt.probes.odds import ODDS
from raclette.lab.hunt.probes.shapes import (
    NO_BLOCK,
    Shape,
    fields_of,
    magnitude,
    possible_flaws,
    scalars_of,
    shape_of,
    shapes_of,
)
from raclette.protocols.kit import Note, Word


def with_flaw(forger: Forger, message: Word | Note, round: int, spared: str = "") -> Any:
    """Return a liar's message with one other value, at any depth outside the field `spared`. Raises CannotForge.

    Fields that follow from that value may adapt.
    """
    random, kind, author = forger.random, type(message), b""
    if isinstance(message, Word):
        round, author = message.round, message.sender
        if author not in forger.keys:
            author = random.choice(forger.keys)
            message = forger.echo(message, message.sender, author)
    fields = fields_of(message)
    shapes = {name: shape for name, shape in shapes_of(kind).items() if name != spared}
    if isinstance(message, Word) and (not shapes or random.percent(ODDS.wrong_round_percent)):
        fields["round"] = max(0, round + random.choice(ODDS.wrong_round_offsets))
    elif shapes:
        names = list(shapes)
        name = random.weighted(names, map(possible_flaws, shapes.values()))
        fields[name] = _changed(forger, shapes[name], fields[name], round)
        if random.percent(
            ODDS.refit_after_scalar_percent if shapes[name].is_scalar else ODDS.refit_after_proof_percent
        ):
            for later in names[names.index(name) + 1 :]:
                if later in scalars_of(kind):
                    del fields[later]
    return forger.draft(kind, forger.fitted(kind, fields), author)


def _changed(forger: Forger, shape: Shape, old: object, round: int) -> object:
    if isinstance(old, Word | Note) and forger.random.percent(ODDS.inside_message_percent):
        return with_flaw(forger, old, round)
    if isinstance(old, tuple) and old and forger.random.percent(ODDS.inside_tuple_percent):
        items = _changed_items(forger, shape_of(shape.item), list(old), round)
        return tuple(items[: shape.size or forger.network.committee.size])
    is_nonzero = shape.is_scalar and isinstance(old, int | bytes) and old not in (0, NO_BLOCK)
    if is_nonzero and forger.random.percent(ODDS.zero_percent):
        return 0 if isinstance(old, int) else NO_BLOCK
    new = forger.value(shape, round)
    return forger.value(shape, round) if new == old else new


def _changed_items(forger: Forger, shape: Shape, items: list[object], round: int) -> list[object]:
    """Falsify or add one item, or keep too few and perhaps pad them with repeated or unrelated ones."""
    random, first, now = forger.random, items[0], forger.victim.round
    if isinstance(first, Word) and first.round < now and random.percent(ODDS.new_first_word_percent):
        head = forger.message(type(first), now)
        return [head, *(item for item in items if isinstance(item, Word) and item.sender != head.sender)]
    if random.chance(possible_flaws(shape), possible_flaws(shape) + ODDS.shorten_weight):
        own = [place for place, item in enumerate(items) if forger.is_own(item)]
        place = random.choice(own if own and random.percent(ODDS.own_item_percent) else range(len(items)))
        changed = _changed(forger, shape, items.pop(place), round)
        items.insert(random.choice((0, place, len(items))), changed)
        return items
    items = sorted(items, key=magnitude) if random.percent(ODDS.keep_lowest_percent) else random.shuffled(items)
    most = max(1, len(items) - 1)
    kept = items[: random.choice((1, most, random.between(1, most)))]
    missing = max(0, max(len(items), forger.network.committee.quorum) - len(kept))
    padding = random.pick(ODDS.paddings)
    if padding == "repeated":
        return kept + [random.choice(kept) for _ in range(missing)]
    if padding == "unrelated" and issubclass(shape.base, Word):
        known = random.shuffled(word for words in forger.knowledge.words[shape.base].values() for word in words)
        if random.percent(ODDS.lowest_padding_percent):
            known.sort(key=magnitude, reverse=True)  # the last word of each author is taken
        authors = {word.sender for word in kept if isinstance(word, Word)}
        others = {word.sender: word for word in known if word.sender not in authors}
        return [*kept, *list(others.values())[:missing]]
    if padding == "unrelated":
        return kept + [forger.value(shape, round) for _ in range(missing)]
    return kept
