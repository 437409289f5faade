"""Mutation of a plausible consensus message, to test whether its receiver validates every field.

Each call adds a single *flaw*: with several, the receiver's check for one would hide that another check is missing.
For example, a valid proposal with the votes of A, B and C may come back with those of A, A and A. The three functions
call each other to descend through nested messages and tuples to the value that they change.

- A `Word` is a signed message of a round, and a `Note` an unsigned message.
- The `Forger` builds messages for one receiver, its `victim`. It signs only for the *liars* (Byzantine replicas).
- A `Shape` is a field's declared type. A *scalar* is a number, hash or header; any other field counts as a *proof*.
  Scalars mostly follow from proofs, as a proposed block does from the votes that justify it.
- `ODDS` has the probabilities. `random.percent(p)` is true in p of 100 draws, and `random.chance(a, b)` in a of b.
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
    """Return a message of the same class with one value mutated, which by chance may still be valid.

    The caller must sign the result (`Forger.sign_drafts`). `spared` names a field that is not picked for the flaw ("":
    none), though it may be refitted to it. New values are drawn to suit `round`, or a word's own round. Raises
    CannotForge if the forger cannot build such a value.
    """
    random, kind = forger.random, type(message)
    author = b""  # a note has none
    if isinstance(message, Word):
        round, author = message.round, message.sender
        if author not in forger.liar_ids:  # the change would void an honest signature, so a liar takes the word over
            author = random.choice(forger.liar_ids)
            message = forger.with_author(message, message.sender, author)
    fields = fields_of(message)
    # `shapes_of` omits a word's round, and orders the fields as they are drawn: proofs, hashes and headers, numbers.
    shapes = {name: shape for name, shape in shapes_of(kind).items() if name != spared}
    if isinstance(message, Word) and (not shapes or random.percent(ODDS.wrong_round_percent)):
        fields["round"] = max(0, round + random.choice(ODDS.wrong_round_offsets))
    elif shapes:
        names = list(shapes)
        name = random.weighted(names, map(count_possible_flaws, shapes.values()))
        fields[name] = _mutate_value(forger, shapes[name], fields[name], round)
        refit_percent = ODDS.refit_after_scalar_percent if shapes[name].is_scalar else ODDS.refit_after_proof_percent
        if random.percent(refit_percent):
            # Refit: drop the later scalars, so that `fit_scalars` draws them again to suit the changed value.
            # Otherwise their mismatch with it could be a second flaw.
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
    is_nonzero = shape.is_scalar and isinstance(old, int | bytes) and old not in (0, NO_BLOCK)  # the zero hash
    if is_nonzero and forger.random.percent(ODDS.zero_percent):
        return 0 if isinstance(old, int) else NO_BLOCK
    new = forger.draw_value(shape, round)
    return forger.draw_value(shape, round) if new == old else new  # one more try for a different value


def _mutate_items(forger: Forger, shape: Shape, items: list[object], round: int) -> list[object]:
    """Return a flawed version of a tuple's `items`, each of type `shape`. The list is not empty, and may be changed."""
    random, victim_round = forger.random, forger.victim.round
    first = items[0]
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
        # Prefer a liar's item: it keeps its author, so the tuple's signers stay the same.
        candidates = liar_indexes if liar_indexes and random.percent(ODDS.own_item_percent) else range(len(items))
        index = random.choice(candidates)
        changed = _mutate_value(forger, shape, items.pop(index), round)
        items.insert(random.choice((0, index, len(items))), changed)
        return items
    # Otherwise shorten the tuple, often keeping the items whose integer fields have the least sum. Among view-change
    # messages, those mostly report an old lock or none, so the tuple hides the lock that should bind the next leader.
    items = sorted(items, key=sum_of_numbers) if random.percent(ODDS.keep_lowest_percent) else random.shuffled(items)
    max_kept = max(1, len(items) - 1)
    kept = items[: random.choice((1, max_kept, random.between(1, max_kept)))]
    # Padding restores the length, to at least a quorum, for a receiver that only counts the items.
    missing = max(0, max(len(items), forger.network.committee.quorum) - len(kept))
    padding = random.pick(ODDS.paddings)  # "none", "repeated" or "unrelated", by weight
    if padding == "repeated":
        return kept + [random.choice(kept) for _ in range(missing)]
    if padding == "unrelated" and issubclass(shape.base, Word):
        # All words of this class that the forger knows, from any round.
        known = random.shuffled(word for words in forger.knowledge.words[shape.base].values() for word in words)
        if random.percent(ODDS.lowest_padding_percent):
            known.sort(key=sum_of_numbers, reverse=True)  # `others` keeps each author's last word, now the lowest
        authors = {word.sender for word in kept if isinstance(word, Word)}
        others = {word.sender: word for word in known if word.sender not in authors}
        return [*kept, *list(others.values())[:missing]]
    if padding == "unrelated":
        return kept + [forger.draw_value(shape, round) for _ in range(missing)]
    return kept
