"""Mutation of one value in a message of the *liar* (Byzantine replica), to test the receiver's validation.

The new value is drawn from the field's declared type, here called `kind`. Messages are in the JSON form of replay
files: a message is a dict, a tuple a list, bytes are hex, and a round is "round 3". Blocks, quorums and honest
replicas' *words* (signed messages) are names, such as "block 2" (see `knowledge`); "child of block 2" is a new block.
Replay files store only the seed, so the order of the draws must not change.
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


class _Slot(NamedTuple):
    """The value `holder[key]`, and its declared type."""

    holder: Any
    key: str | int
    kind: Any


def falsified(liar: Liar, random: Random, kind: type, fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields with one value replaced, at any depth."""
    fields = deepcopy(fields)
    slot, children = None, _slots_in(fields, kind)
    # Descend level by level, so that the members of a long tuple do not get most of the mutations.
    while children and (slot is None or random.chance(1, 3)):
        slot = random.choice(children)
        children = _slots_in(slot.holder[slot.key], slot.kind)
    if slot is not None:
        value = slot.holder[slot.key]
        others = [other for other in _replacements(liar, random, slot.kind, value) if other != value]
        slot.holder[slot.key] = random.choice(others or [value])
    return fields


def _slots_in(value: Any, kind: Any) -> list[_Slot]:
    """Return the fields or members of a value. A name, such as that of an honest replica's word, has none."""
    # Unwrap optional and annotated types: `present_type` returns the first type argument that is not None.
    while get_origin(kind) not in (None, tuple):
        kind = present_type(kind)
    if isinstance(value, list):
        return [_Slot(value, index, get_args(kind)[0]) for index in range(len(value))]
    return [_Slot(value, name, field_types(kind)[name]) for name in value] if isinstance(value, dict) else []


def _replacements(liar: Liar, random: Random, kind: Any, value: Any) -> Iterator[Any]:
    """Yield what may replace a value of this type: one that the liar has seen, one near or far from it, or nothing."""
    knowledge, origin, arguments = liar.knowledge, get_origin(kind), get_args(kind)
    if kind == Hash:
        yield from (NO_BLOCK, random.choice(list(knowledge.blocks)))
    elif kind is Header:
        # A new block stays a new block, on another parent.
        prefix = CHILD_OF if str(value).startswith(CHILD_OF) else ""
        yield from (prefix + name for name in knowledge.blocks)
    elif origin is Quorum:
        yield from knowledge.quorums_of(arguments[0])
    elif origin is Annotated:
        # `Annotated[bytes, n]` gets n bytes of 0xff.
        yield from ["ff" * arguments[1]] if arguments[0] is bytes else _replacements(liar, random, arguments[0], value)
    elif origin is tuple:
        yield from _mutated_tuples(liar, random, arguments[0], value or [])
    elif origin is not None:  # an optional value
        yield from (None, *_one_of(random, _replacements(liar, random, present_type(kind), value)))
    elif kind is int:
        # The value is a plain number, or text such as "round 3".
        *round_prefix, number = str(value or 0).split()
        shifted = (max(0, int(number) + shift) for shift in _SHIFTS)
        yield from (0, knowledge.height, *(f"round {new}" if round_prefix else new for new in shifted))
    elif issubclass(kind, IntEnum):
        yield from (member.value for member in kind)
    else:  # a Boolean, plain bytes, or else a class of signed messages
        yield from {bool: (False, True), bytes: ("", "ff")}.get(kind) or knowledge.words_of(kind)


def _mutated_tuples(liar: Liar, random: Random, kind: Any, members: list[Any]) -> Iterator[list[Any]]:
    """Yield the tuple with a member lost, exchanged or repeated, and the empty one."""
    index, size = random.below(max(1, len(members))), liar.replica.engine.committee.size
    before, member, after = members[:index], members[index : index + 1], members[index + 1 :]
    other = _one_of(random, _replacements(liar, random, kind, member[0] if member else None))
    yield from ([], before + after, before + other + after, member * size, (members * size)[:size])


def _one_of(random: Random, values: Iterator[Any]) -> list[Any]:
    """Return a list of one random value, or an empty list if there is none."""
    choices = list(values)
    return [random.choice(choices)] if choices else []
