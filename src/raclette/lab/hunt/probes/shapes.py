"""Reflection on the message classes of `protocols.kit`, so that `forger` can fill the messages of any protocol.

A `Word` is a signed message of a round, a `Note` an unsigned message, and a `Quorum` one word with a quorum's
signatures. A *scalar* field is a number, hash or header. All other fields count as *proofs*; the forger draws them
first, and derives the scalars from them.
"""

from collections.abc import Callable, Iterator
from functools import cache
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from raclette.chain.header import Header
from raclette.lab.hunt.forks.liar import present_type
from raclette.lab.hunt.probes.odds import ODDS
from raclette.protocols.kit import Hash, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import field_types
from raclette.protocols.kit.words import encoded_field_names

type Fields = dict[str, Any]
# A message's class.
Kind = type
NO_BLOCK = bytes(32)


def _cached[A, R](function: Callable[[A], R]) -> Callable[[A], R]:
    """Cache a function and keep its signature; mypy does not take a message's class for hashable."""
    return cache(function)


class Shape(NamedTuple):
    """The declared type of a message's field."""

    base: type  # the value's class
    item: Any = None  # the type of the items of a tuple, or of a quorum's word
    size: int = 0  # the declared length or limit of the length; 0 if there is none
    is_optional: bool = False

    @property
    def is_scalar(self) -> bool:
        """Whether it is a number, a hash or a header, which mostly follows from the proofs beside it."""
        return self.base in (int, Header) or (self.base, self.size) == get_args(Hash)  # `Hash` is (bytes, 32)


@_cached
def shape_of(annotation: Any) -> Shape:
    """Return the shape of a type that the kit can encode."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is None:
        return Shape(annotation)
    if origin is Annotated:
        return shape_of(arguments[0])._replace(size=arguments[1])  # Annotated[type, size]
    if origin in (tuple, Quorum):
        return Shape(origin, arguments[0])
    return shape_of(present_type(annotation))._replace(is_optional=True)  # `present_type` turns `X | None` into X


@_cached
def shapes_of(kind: Kind) -> dict[str, Shape]:
    """Return a message's fields without a word's round, in the order of drawing: proofs, blocks, numbers."""
    names = [name for name in encoded_field_names(kind) if name != "round" or issubclass(kind, Note)]
    shapes = {name: shape_of(field_types(kind)[name]) for name in names}
    order = sorted(shapes, key=lambda name: (shapes[name].is_scalar, shapes[name].base is int))  # False sorts first
    return {name: shapes[name] for name in order}


@_cached
def scalar_names(kind: Kind) -> list[str]:
    """Return the names of a message's scalar fields, in the order of drawing."""
    return [name for name, shape in shapes_of(kind).items() if shape.is_scalar]


@_cached
def block_field(kind: Kind) -> str:
    """Return the field that names the message's block: its first header or hash; empty if it has none."""
    return next((name for name in scalar_names(kind) if shapes_of(kind)[name].base is not int), "")


@_cached
def count_possible_flaws(shape: Shape) -> int:
    """Return roughly in how many ways the forger can make a value of this shape wrong."""
    if shape.base is tuple:
        return ODDS.tuple_flaws + count_possible_flaws(shape_of(shape.item))
    return (
        1 + sum(map(count_possible_flaws, shapes_of(shape.base).values())) if issubclass(shape.base, Word | Note) else 1
    )


def block_of(word: Word) -> object:
    """Return the hash of the block that a word names; None if it names none."""
    value = getattr(word, block_field(type(word)), None)
    return value.hash if isinstance(value, Header) else value


def fields_of(message: Word | Note) -> Fields:
    """Return a message's encoded fields."""
    fields = {name: getattr(message, name) for name in shapes_of(type(message))}
    return {"round": message.round, **fields} if isinstance(message, Word) else fields


def sum_of_numbers(value: object) -> int:
    """Return the sum of the numbers in a value.

    Among view-change messages, a low sum mostly means an old lock or none, which restricts the next proposal least.
    """
    return sum(number for _, number in scalars_in(value) if isinstance(number, int))


def scalars_in(value: object, path: str = "") -> Iterator[tuple[str, int | bytes]]:
    """Yield (dotted path of field names, value) for the numbers and hashes at any depth of a value."""
    if type(value) is int or (type(value) is bytes and len(value) == len(NO_BLOCK)):
        yield path, value
    elif isinstance(value, Header):
        yield path, value.hash
    elif isinstance(value, Quorum):
        yield from scalars_in(value.word, path)
    elif isinstance(value, tuple):
        for item in value:
            yield from scalars_in(item, path)
    elif isinstance(value, Word | Note):
        for name, field in fields_of(value).items():
            yield from scalars_in(field, f"{path}.{name}")
