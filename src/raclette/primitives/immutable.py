"""Base class for immutable objects, such as codecs and committees."""

from typing import Any, Self


class Immutable:
    """An object whose copies are itself, so that copied state machines share it."""

    __slots__ = ()

    def __copy__(self) -> Self:
        return self

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        return self


__all__ = ["Immutable"]
