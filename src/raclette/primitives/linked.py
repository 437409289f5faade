"""Objects that refer to each other in long chains, such as the blocks of a tree."""

from copy import deepcopy
from typing import Any, ClassVar, Self


class Linked:
    """A base class whose `copy.deepcopy` follows links iteratively, so long chains do not overflow the stack.

    Links are attributes in `__slots__` that hold `Linked` objects, or lists or tuples of them.
    """

    __slots__: ClassVar[tuple[str, ...]] = ()

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        # (original, copy) pairs. `copied` appends each copy empty; the loop below fills its slots, and may append more.
        worklist: list[tuple[Linked, Linked]] = []

        def copied(value: Any) -> Any:
            if isinstance(value, Linked):
                if id(value) not in memo:
                    memo[id(value)] = object.__new__(type(value))
                    worklist.append((value, memo[id(value)]))
                return memo[id(value)]
            if type(value) in (list, tuple):
                return type(value)([copied(element) for element in value])
            return deepcopy(value, memo)

        root_copy: Self = copied(self)
        for original, copy in worklist:
            for cls in type(original).__mro__:
                for name in getattr(cls, "__slots__", ()):
                    setattr(copy, name, copied(getattr(original, name)))
        return root_copy


__all__ = ["Linked"]
