"""Objects that refer to each other in long chains, such as the blocks of a tree."""

from copy import deepcopy
from typing import Any, ClassVar, Self


class Linked:
    """A base class whose `copy.deepcopy` follows links iteratively, so long chains do not overflow the stack.

    Links are attributes in `__slots__` that hold `Linked` objects, or lists or tuples of them.
    """

    __slots__: ClassVar[tuple[str, ...]] = ()

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        reached: list[tuple[Linked, Linked]] = []

        def copied(value: Any) -> Any:
            if isinstance(value, Linked):
                if id(value) not in memo:
                    memo[id(value)] = object.__new__(type(value))
                    reached.append((value, memo[id(value)]))
                return memo[id(value)]
            if type(value) in (list, tuple):
                return type(value)([copied(held) for held in value])
            return deepcopy(value, memo)

        found: Self = copied(self)
        for original, copy in reached:
            for kind in type(original).__mro__:
                for name in getattr(kind, "__slots__", ()):
                    setattr(copy, name, copied(getattr(original, name)))
        return found


__all__ = ["Linked"]
