"""One false value in a liar's message, drawn from the declared type of its field.

Messages are in the form in which a schedule writes them.
"""

from collections.abc import Iterator
from copy import deepcopy
from enum import IntEnum
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from raclette.chain.header import Header
from raclette.lab.hunt.forks.knowledge import CHILD_OF, NO_BLOCK
from raclette.lab.hunt.forks.liar import Liar, present_type
from raclette.primitives.randomness import Random
from raclette.protocols.kit import Hash, Quorum
from raclette.protocols.kit.field_encodings import field_types

# A number moves to a neighbour, past a few rounds, or far beyond every window.
_SHIFTS = (-1, 1, 10, 1 << 32)


class _Place(NamedTuple):
    """The value `holder[key]`, and its declared type."""

    holder: Any
    key: str | int
    kind: Any


def falsified(liar: Liar, random: Random, kind: type, fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields with one value replaced, at any depth."""
    fields = deepcopy(fields)
    place, inner = None, _inside(fields, kind)
    # The draw goes down level by level, so that a long tuple does not take most lies.
    while inner and (place is None or random.chance(1, 3)):
        place = random.choice(inner)
        inner = _inside(place.holder[place.key], place.kind)
    if place is not None:
        value = place.holder[place.key]
        others = [other for other in _values(liar, random, place.kind, value) if other != value]
        place.holder[place.key] = random.choice(others or [value])
    return fields


def _inside(value: Any, kind: Any) -> list[_Place]:
    """Return the fields or members of a value. What others have signed is a name, and has none."""
    while get_origin(kind) not in (None, tuple):
        kind = present_type(kind)
    if isinstance(value, list):
        return [_Place(value, index, get_args(kind)[0]) for index in range(len(value))]
    return [_Place(value, name, field_types(kind)[name]) for name in value] if isinstance(value, dict) else []


def _values(liar: Liar, random: Random, kind: Any, value: Any) -> Iterator[Any]:
    """Yield what may replace a value of this type: one that the liar has seen, one near or far from it, or nothing."""
    known, origin, inner = liar.knowledge, get_origin(kind), get_args(kind)
    if kind == Hash:
        yield from (NO_BLOCK, random.choice(list(known.blocks)))
    elif kind is Header:
        yield from (CHILD_OF * str(value).startswith(CHILD_OF) + name for name in known.blocks)
    elif origin is Quorum:
        yield from known.quorums_of(inner[0])
    elif origin is Annotated:
        yield from ["ff" * inner[1]] if inner[0] is bytes else _values(liar, random, inner[0], value)
    elif origin is tuple:
        yield from _tuples(liar, random, inner[0], value or [])
    elif origin is not None:
        yield from (None, *_one_of(random, _values(liar, random, present_type(kind), value)))
    elif kind is int:
        *unit, number = str(value or 0).split()
        shifted = (max(0, int(number) + shift) for shift in _SHIFTS)
        yield from (0, known.height, *(f"round {one}" if unit else one for one in shifted))
    elif issubclass(kind, IntEnum):
        yield from (member.value for member in kind)
    else:
        yield from {bool: (False, True), bytes: ("", "ff")}.get(kind) or known.words_of(kind)


def _tuples(liar: Liar, random: Random, kind: Any, members: list[Any]) -> Iterator[list[Any]]:
    """Yield the tuple with a member lost, exchanged or repeated, and the empty one."""
    index, size = random.below(max(1, len(members))), liar.replica.engine.committee.size
    before, member, after = members[:index], members[index : index + 1], members[index + 1 :]
    other = _one_of(random, _values(liar, random, kind, member[0] if member else None))
    yield from ([], before + after, before + other + after, member * size, (members * size)[:size])


def _one_of(random: Random, values: Iterator[Any]) -> list[Any]:
    choices = list(values)
    return [random.choice(choices)] if choices else []
