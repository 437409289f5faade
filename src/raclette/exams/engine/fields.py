"""Mutation of single numbers in an encoded consensus message, for conformance tests that do not know its fields.

A *payload* is one byte for the message's kind, followed by an RLP list (`items_of` decodes it). RLP has no types, so
any byte string of at most NUMBER_BYTES may be a number. A longer one may itself be a payload.
"""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from raclette.engine.message_mutation import NUMBER_BYTES, items_of
from raclette.primitives import rlp


class Field(NamedTuple):
    """A byte string in a payload; `replaced(value)` returns the whole payload with `value` in its place."""

    value: bytes
    replaced: Callable[[bytes], bytes]

    def plus(self, step: int) -> bytes:
        """Return the message with this field, read as a number, raised by `step`."""
        return self.replaced(rlp.int_to_bytes(int.from_bytes(self.value, "big") + step))


def numbers_of(payload: bytes) -> Iterator[Field]:
    """Yield the fields that may be numbers, in order; none if the payload is not a kind byte and an RLP list."""
    items = items_of(payload)
    return _numbers_in(items, lambda changed: payload[:1] + rlp.encode(changed))


def _numbers_in(items: list[Any], rebuild: Callable[[Any], bytes]) -> Iterator[Field]:
    """Yield the numbers in a nested list. `rebuild` returns the whole payload for a changed version of that list."""
    for index, item in enumerate(items):

        def replaced(replacement: Any, index: int = index) -> bytes:
            return rebuild([*items[:index], replacement, *items[index + 1 :]])

        if isinstance(item, list):
            yield from _numbers_in(item, replaced)
        elif len(item) <= NUMBER_BYTES:
            yield Field(item, replaced)
        else:
            yield from (Field(inner.value, _nested_replacer(replaced, inner)) for inner in numbers_of(item))


def _nested_replacer(outer: Callable[[bytes], bytes], inner: Field) -> Callable[[bytes], bytes]:
    """Return a `replaced` function for a field of an embedded message; `outer` puts that message into its parent."""
    return lambda value: outer(inner.replaced(value))
