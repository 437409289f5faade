"""Decoding of a ledger's state records, which only this node has written."""

from collections.abc import Callable
from functools import wraps

from raclette.primitives.errors import DecodeError, StoreDamaged


def decodes_record[**Arguments, Value](
    read: Callable[Arguments, Value],
) -> Callable[Arguments, Value]:
    """Decorate a reader of state records: a malformed one raises StoreDamaged, so that no peer is blamed for it.

    Bad input must never look like a damaged store. So the reader must parse nothing but state records, and no key that
    a client can make it read may hold a record of another kind.
    """

    @wraps(read)
    def checked(*arguments: Arguments.args, **keywords: Arguments.kwargs) -> Value:
        try:
            return read(*arguments, **keywords)
        except (DecodeError, ValueError) as error:
            raise StoreDamaged(f"table state: {read.__qualname__} found a malformed record ({error})") from error

    return checked
