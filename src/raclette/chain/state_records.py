"""Decoding of a ledger's state records, which only this node has written."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from raclette.primitives.errors import DecodeError, StoreDamaged

_Arguments = ParamSpec("_Arguments")
_Value = TypeVar("_Value")


def decodes_record(read: Callable[_Arguments, _Value]) -> Callable[_Arguments, _Value]:
    """Decorate a reader of state records: a malformed one raises StoreDamaged, so that no peer is blamed for it.

    Bad input must never look like a damaged store. So the reader must parse nothing but state records, and no key that
    a client can make it read may hold a record of another kind.
    """

    @wraps(read)
    def checked(*arguments: _Arguments.args, **keywords: _Arguments.kwargs) -> _Value:
        try:
            return read(*arguments, **keywords)
        except (DecodeError, ValueError) as error:
            raise StoreDamaged(f"table state: {read.__qualname__} found a malformed record ({error})") from error

    return checked
