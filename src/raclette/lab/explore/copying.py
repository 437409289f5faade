"""Fast deep copies of running engines, for branching from one state.

The model checker (`lab.explore`) copies a consensus engine before it tries another input on it. Unlike `copy.deepcopy`,
`Copier` shares immutable values, which is ten times as fast, and rebinds closures: a stored `lambda: self.vote()` acts
on the copied engine. Three tests decide what is shared:

- `is_frozen(type)`: fields cannot be reassigned. That is not enough, since one may hold a list.
- `is_immutable_type(type)`: every object of the type can be shared without a look inside.
- `is_constant(value)`: this object can be shared, as a look inside shows.
"""

import copy
import gc
from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from enum import Enum
from fractions import Fraction
from functools import cached_property, partial
from types import (
    BuiltinFunctionType,
    CellType,
    FunctionType,
    MappingProxyType,
    MethodType,
    ModuleType,
    NoneType,
)
from typing import Any, Generic

from pydantic import BaseModel

from raclette.primitives.errors import ConfigError
from raclette.primitives.immutable import Immutable

# The copies so far, by the id of the original, as in `copy.deepcopy`. It keeps two references to one object together.
# Entering a copy before its contents are copied also ends cycles.
type Memo = dict[int, Any]
# The function that copies the values of one type.
type _CopyFunction = Callable[[Any, Memo], Any]

# CPython's Py_TPFLAGS_HEAPTYPE: set for every class statement, but also for some types written in C.
_HEAP_TYPE_FLAG = 1 << 9
_ATOMIC_TYPES = (int, str, bytes, bool, float, NoneType, Fraction, range, ModuleType, type)
# Frozen classes from modules with this prefix are assumed immutable, for speed; a test checks those of all protocols.
TRUSTED = "raclette."


def is_frozen(kind: type) -> bool:
    """Return whether a type is a frozen dataclass or pydantic model. Its fields may still hold mutable objects."""
    parameters = getattr(kind, "__dataclass_params__", None)
    if parameters is not None:
        return bool(parameters.frozen)
    return issubclass(kind, BaseModel) and bool(kind.model_config.get("frozen"))


def is_immutable_type(kind: type) -> bool:
    """Return whether all objects of a type are immutable. For a tuple, that depends on its items."""
    if is_frozen(kind) and kind.__module__.startswith(TRUSTED):
        return True
    # `Immutable` is a base class by which a type declares that its objects may be shared.
    return issubclass(kind, (*_ATOMIC_TYPES, Enum, Immutable)) and not issubclass(kind, tuple)


def is_constant(value: Any) -> bool:
    """Return whether a value and all that it holds are immutable, apart from cached properties."""
    kind = type(value)
    if kind in _ATOMIC_TYPES or is_immutable_type(kind):
        return True
    if isinstance(value, tuple | frozenset):
        return all(map(is_constant, value))
    if not is_frozen(kind):
        return False
    names = (*getattr(value, "__dict__", ()), *slots_of(kind))
    return all(
        is_constant(getattr(value, name, None))
        for name in names
        if not isinstance(getattr(kind, name, None), cached_property)
    )


def is_opaque(kind: type) -> bool:
    """Return whether a type keeps state outside its attributes, as a type written in C and its subclasses do."""
    # A built-in `__new__` reveals the C types that have the heap flag. `object` and `Generic` add no state.
    return any(
        not base.__flags__ & _HEAP_TYPE_FLAG or isinstance(vars(base).get("__new__"), BuiltinFunctionType)
        for base in kind.__mro__
        if base not in (object, Generic)
    )


def unsupported_state_error(kind: type) -> ConfigError:
    """Return the error for state that cannot be copied or compared."""
    return ConfigError(
        f"the engine's state has a {kind.__qualname__}, which explore cannot copy or compare; keep the state in "
        "numbers, text, collections, and objects that hold these"
    )


def slots_of(kind: type) -> tuple[str, ...]:
    """Return the `__slots__` attributes of a type and its bases."""
    names: list[str] = []
    for base in kind.__mro__:
        slots = base.__dict__.get("__slots__", ())
        names += [slots] if isinstance(slots, str) else slots
    return tuple(name for name in names if name not in ("__dict__", "__weakref__"))


class Copier:
    """Deep copier of object graphs. Objects of the types in `shared` are not copied."""

    def __init__(self, shared: Iterable[type] = ()) -> None:
        self._shared_types: set[type] = {*_ATOMIC_TYPES, *shared}  # `_copy` adds each immutable type that it meets
        # By exact type; `_copy` adds the others. Where these test `_shared_types`, it is to save calls of `_copy`.
        self._copy_functions: dict[type, _CopyFunction] = {
            dict: self._dict,
            list: self._list,
            set: self._set,
            # Not entered in the memo, so two references to one deque become two deques.
            deque: lambda value, memo: deque((self._copy(item, memo) for item in value), value.maxlen),
            tuple: self._tuple,
            frozenset: self._frozenset,
            defaultdict: self._defaultdict,
            # Only the garbage collector reveals the mapping behind a proxy.
            MappingProxyType: lambda value, memo: MappingProxyType(self._copy(gc.get_referents(value)[0], memo)),
            CellType: self._cell,
            FunctionType: self._function,
            MethodType: self._method,
            BuiltinFunctionType: self._builtin,
            partial: self._partial,
        }

    def copy[T](self, value: T) -> T:
        """Return an independent copy."""
        clone: T = self._copy(value, {})
        return clone

    def _copy(self, value: Any, memo: Memo) -> Any:
        kind = type(value)
        if kind in self._shared_types:
            return value
        existing_clone = memo.get(id(value))
        if existing_clone is not None:
            return existing_clone
        copy_function = self._copy_functions.get(kind)
        if copy_function is None:
            if is_immutable_type(kind):
                self._shared_types.add(kind)
                return value
            copy_function = self._copy_functions[kind] = self._choose_copy_function(kind)
        return copy_function(value, memo)

    def _choose_copy_function(self, kind: type) -> _CopyFunction:
        """Choose how to copy a type: by attributes, or by `deepcopy` if it has hidden state or its own copy hooks."""
        if issubclass(kind, tuple):
            return self._tuple
        has_no_copy_hooks = kind.__reduce_ex__ is object.__reduce_ex__ and not hasattr(kind, "__deepcopy__")
        copy_function = (
            self._attribute_copier(slots_of(kind)) if has_no_copy_hooks and not is_opaque(kind) else _deep_copy
        )
        if is_frozen(kind):
            return lambda value, memo: value if is_constant(value) else copy_function(value, memo)
        return copy_function

    def _frozenset(self, value: frozenset[Any], memo: Memo) -> frozenset[Any]:
        if self._shared_types.issuperset(map(type, value)):
            return value
        return frozenset(self._copy(item, memo) for item in value)

    def _defaultdict(self, value: defaultdict[Any, Any], memo: Memo) -> defaultdict[Any, Any]:
        clone = memo[id(value)] = defaultdict[Any, Any]()
        clone.default_factory = self._copy(value.default_factory, memo)
        clone.update((self._copy(key, memo), self._copy(item, memo)) for key, item in value.items())
        return clone

    def _dict(self, value: dict[Any, Any], memo: Memo) -> dict[Any, Any]:
        shared_types = self._shared_types
        if shared_types.issuperset(map(type, value.values())) and shared_types.issuperset(map(type, value)):
            clone = memo[id(value)] = value.copy()
            return clone
        clone = memo[id(value)] = {}
        for key, item in value.items():
            key = key if type(key) in shared_types else self._copy(key, memo)
            clone[key] = item if type(item) in shared_types else self._copy(item, memo)
        return clone

    def _list(self, value: list[Any], memo: Memo) -> list[Any]:
        clone: list[Any] = []
        memo[id(value)] = clone
        if value:
            shared_types = self._shared_types
            clone += [item if type(item) in shared_types else self._copy(item, memo) for item in value]
        return clone

    def _set(self, value: set[Any], memo: Memo) -> set[Any]:
        clone = memo[id(value)] = {self._copy(item, memo) for item in value}
        return clone

    def _tuple(self, value: tuple[Any, ...], memo: Memo) -> tuple[Any, ...]:
        shared_types = self._shared_types
        if shared_types.issuperset(map(type, value)):
            return value
        items = [self._copy(item, memo) for item in value]
        if all(map(_is, items, value, strict=True)):  # every item turned out to be shared
            return value
        clone = memo[id(value)] = tuple.__new__(type(value), items)  # also builds a named tuple from a list
        return clone

    def _attribute_copier(self, slots: tuple[str, ...]) -> _CopyFunction:
        """Return a function that copies an object's `__dict__` and these slots, without calling its constructor."""

        def copy_attributes(value: Any, memo: Memo) -> Any:
            clone = object.__new__(type(value))
            memo[id(value)] = clone
            attributes = getattr(value, "__dict__", None)
            if attributes:
                shared_types, clone_attributes = self._shared_types, clone.__dict__
                for name, item in attributes.items():
                    clone_attributes[name] = item if type(item) in shared_types else self._copy(item, memo)
            for name in slots:
                if hasattr(value, name):  # a slot may be unset; `object.__setattr__` also works on frozen classes
                    object.__setattr__(clone, name, self._copy(getattr(value, name), memo))
            return clone

        return copy_attributes

    def _function(self, value: FunctionType, memo: Memo) -> FunctionType:
        """Copy a closure so that its cells refer to the copied objects. Globals and default arguments stay shared."""
        if not value.__closure__:
            return value
        cells = tuple(self._copy(cell, memo) for cell in value.__closure__)
        clone = FunctionType(value.__code__, value.__globals__, value.__name__, value.__defaults__, cells)
        clone.__kwdefaults__ = value.__kwdefaults__
        memo[id(value)] = clone
        return clone

    def _cell(self, value: CellType, memo: Memo) -> CellType:
        clone = memo[id(value)] = CellType()
        for content in gc.get_referents(value):  # none if the variable is unbound
            clone.cell_contents = self._copy(content, memo)
        return clone

    def _method(self, value: MethodType, memo: Memo) -> MethodType:
        return MethodType(value.__func__, self._copy(value.__self__, memo))

    def _builtin(self, value: Any, memo: Memo) -> Any:
        """Rebind a built-in method to the copy of its object; keep module functions."""
        owner = value.__self__
        return (
            value
            if owner is None or isinstance(owner, ModuleType)
            else getattr(self._copy(owner, memo), value.__name__)
        )

    def _partial(self, value: Any, memo: Memo) -> Any:
        keywords = {name: self._copy(item, memo) for name, item in value.keywords.items()}
        return partial(self._copy(value.func, memo), *(self._copy(item, memo) for item in value.args), **keywords)


def _deep_copy(value: Any, memo: Memo) -> Any:
    try:
        return copy.deepcopy(value, memo)
    except TypeError as error:  # how `deepcopy` refuses a generator, a lock or an open file
        raise unsupported_state_error(type(value)) from error


def _is(one: object, other: object) -> bool:
    return one is other


__all__ = [
    "Copier",
    "is_constant",
    "is_frozen",
    "is_immutable_type",
    "is_opaque",
    "slots_of",
    "unsupported_state_error",
]
