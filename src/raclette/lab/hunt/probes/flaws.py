"""Single flaws in plausible messages. With several at once, the guard against one would hide the lack of another."""

from typing import Any

from raclette.lab.hunt.probes.forger import Forger
from raclette.lab.hunt.probes.shapes import (
    NO_BLOCK,
    Shape,
    breadth,
    fields_of,
    magnitude,
    scalars_of,
    shape_of,
    shapes_of,
)
from raclette.protocols.kit import Note, Word


def with_flaw(forger: Forger, message: Word | Note, round: int, spared: str = "") -> Any:
    """Return a liar's message with one other value, at any depth outside the field `spared`. Raises CannotForge.

    Fields that follow from that value may adapt.
    """
    dice, kind, author = forger.dice, type(message), b""
    if isinstance(message, Word):
        round, author = message.round, message.sender
        if author not in forger.keys:
            author = dice.choice(forger.keys)
            message = forger.echo(message, message.sender, author)
    fields = fields_of(message)
    shapes = {name: shape for name, shape in shapes_of(kind).items() if name != spared}
    if isinstance(message, Word) and (not shapes or dice.percent(4)):
        fields["round"] = max(0, round + dice.choice((-2, -1, 1)))
    elif shapes:
        names = list(shapes)
        name = dice.weighted(names, map(breadth, shapes.values()))
        fields[name] = _changed(forger, shapes[name], fields[name], round)
        if dice.percent(25 if shapes[name].is_scalar else 50):
            for later in names[names.index(name) + 1 :]:
                if later in scalars_of(kind):
                    del fields[later]
    return forger.draft(kind, forger.fitted(kind, fields), author)


def _changed(forger: Forger, shape: Shape, old: object, round: int) -> object:
    if isinstance(old, Word | Note) and forger.dice.percent(85):
        return with_flaw(forger, old, round)
    if isinstance(old, tuple) and old and forger.dice.percent(90):
        items = _changed_items(forger, shape_of(shape.item), list(old), round)
        return tuple(items[: shape.size or forger.network.committee.size])
    if shape.is_scalar and isinstance(old, int | bytes) and old not in (0, NO_BLOCK) and forger.dice.percent(30):
        return 0 if isinstance(old, int) else NO_BLOCK  # protocols treat "nothing" as a special case
    new = forger.value(shape, round)
    return forger.value(shape, round) if new == old else new


def _changed_items(forger: Forger, shape: Shape, items: list[object], round: int) -> list[object]:
    """Falsify or add one item, or keep too few and perhaps pad them with repeated or unrelated ones."""
    dice, first, now = forger.dice, items[0], forger.victim.round
    if isinstance(first, Word) and first.round < now and dice.percent(20):
        # An old certificate behind a new word: a receiver may read the meaning of all from the first.
        head = forger.message(type(first), now)
        return [head, *(item for item in items if isinstance(item, Word) and item.sender != head.sender)]
    if dice.chance(breadth(shape), breadth(shape) + 4):
        own = [place for place, item in enumerate(items) if forger.is_own(item)]
        place = dice.choice(own if own and dice.percent(85) else range(len(items)))
        changed = _changed(forger, shape, items.pop(place), round)
        items.insert(dice.choice((0, place, len(items))), changed)
        return items
    items = sorted(items, key=magnitude) if dice.percent(60) else dice.shuffled(items)
    most = max(1, len(items) - 1)
    kept = items[: dice.choice((1, most, dice.between(1, most)))]
    missing = max(0, max(len(items), forger.network.committee.quorum) - len(kept))
    padding = dice.weighted(("none", "repeated", "unrelated"), (3, 3, 4))
    if padding == "repeated":
        return kept + [dice.choice(kept) for _ in range(missing)]
    if padding == "unrelated" and issubclass(shape.base, Word):
        known = dice.shuffled(word for words in forger.knowledge.words[shape.base].values() for word in words)
        if dice.percent(50):
            known.sort(key=magnitude, reverse=True)  # the last word of each author is taken
        authors = {word.sender for word in kept if isinstance(word, Word)}
        others = {word.sender: word for word in known if word.sender not in authors}
        return [*kept, *list(others.values())[:missing]]
    if padding == "unrelated":
        return kept + [forger.value(shape, round) for _ in range(missing)]
    return kept
