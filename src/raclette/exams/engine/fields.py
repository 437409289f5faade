"""Changes to single fields of an encoded message: one kind byte and RLP, whose strings may hold further messages."""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from raclette.engine.message_mutation import NUMBER_BYTES, items_of
from raclette.primitives import rlp


class Field(NamedTuple):
    """A string of an encoded message; `replaced(value)` returns the whole message with another one."""

    value: bytes
    replaced: Callable[[bytes], bytes]

    def plus(self, step: int) -> bytes:
        """Return the message with this field, read as a number, raised by `step`."""
        return self.replaced(rlp.int_to_bytes(int.from_bytes(self.value, "big") + step))


def numbers_of(payload: bytes) -> Iterator[Field]:
    """Yield the fields that may be numbers, in order. Another encoding yields none."""
    items = items_of(payload)
    return _numbers_in(items, lambda changed: payload[:1] + rlp.encode(changed))


def _numbers_in(items: list[Any], whole: Callable[[Any], bytes]) -> Iterator[Field]:
    for place, item in enumerate(items):

        def replaced(other: Any, place: int = place) -> bytes:
            return whole([*items[:place], other, *items[place + 1 :]])

        if isinstance(item, list):
            yield from _numbers_in(item, replaced)
        elif len(item) <= NUMBER_BYTES:
            yield Field(item, replaced)
        else:
            yield from (Field(inner.value, _within(replaced, inner)) for inner in numbers_of(item))


def _within(outer: Callable[[bytes], bytes], inner: Field) -> Callable[[bytes], bytes]:
    return lambda value: outer(inner.replaced(value))
