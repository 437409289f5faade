"""Detection of whether a user's script (*the program*) has imported or changed a module of an extension.

An *extension* is a user-written protocol or ledger. The simulator (`sim.measured_code`) spreads runs over worker
processes only if they get the same code from the files alone. They would miss an assignment such as `mine.LIMIT = 5`.

Python does not report an import of a module that is loaded already. Such an import shows only in its effects: a
variable of the program holds one of the module's objects, or one of them has changed.

Real nodes run this code too, so it must not trigger the loading of a lazy proxy object, as `isinstance` and `getattr`
on the object would. It uses `issubclass(type(value), ...)` and `object.__getattribute__` instead.
"""

import inspect
import operator
import sys
from collections.abc import Iterator
from types import FunctionType, ModuleType, SimpleNamespace
from typing import Any

# The objects of each module that Raclette has imported, as the import left them.
_imported: dict[ModuleType, list[object]] = {}


def note_imported(module: ModuleType) -> None:
    """Remember the objects of a module that Raclette has just imported."""
    _imported[module] = _objects(module)


def has_changed(module: ModuleType) -> bool:
    """Return whether any of the module's objects differs from those at `note_imported`; True if it was never noted."""
    before, now = _imported.get(module, []), _objects(module)
    return len(before) != len(now) or any(map(operator.is_not, before, now, strict=True))


def is_used_by_program(module: ModuleType) -> bool:
    """Return whether the program has imported the module first, has changed it, or holds one of its objects."""
    # A module that the program imported first was never noted, and so counts as changed.
    if has_changed(module):
        return True
    mutable_ids = {id(value) for value in _objects(module) if _can_change(value, module)}
    return any(id(value) in mutable_ids for value in _program_values())


def _can_change(value: object, module: ModuleType) -> bool:
    """Return whether a program that holds `value` could change the module through it."""
    kind = type(value)
    # An unhashable value, such as a list or a numpy array, counts as mutable. Holding a tuple proves nothing, since
    # Python shares equal tuples among unrelated modules.
    return kind.__hash__ is None or (_belongs_to(value, module) and not issubclass(kind, tuple))


def _objects(module: ModuleType) -> list[object]:
    """List a module and the objects reachable from it, descending only into those that belong to the module."""
    objects: list[object] = [module]
    expanded_ids: set[int] = set()
    for value in objects:  # grows during the loop
        if id(value) not in expanded_ids and _belongs_to(value, module):
            expanded_ids.add(id(value))
            objects.extend(_children(value))
    return objects


def _belongs_to(value: object, module: ModuleType) -> bool:
    """Return whether a value is the module, plain data, or one of the module's functions, classes or instances."""
    if value is module or issubclass(type(value), dict | list | set | tuple | SimpleNamespace):
        return True
    definition = value if issubclass(type(value), type | FunctionType) else type(value)
    return getattr(definition, "__module__", None) == module.__name__


def _children(value: Any) -> list[object]:
    """Return the items of a container, or the attribute values of another object."""
    if issubclass(type(value), dict):
        return [*value, *value.values()]
    if issubclass(type(value), list | set | tuple):
        return list(value)
    try:
        attributes = list(object.__getattribute__(value, "__dict__").items())
    except AttributeError:
        return []
    # Skip attributes that change without the program's doing: Python and libraries set dunder names on first use, and a
    # package gains an attribute for each submodule that is imported.
    return [part for name, part in attributes if not (str(name).startswith("__") or issubclass(type(part), ModuleType))]


def _program_values() -> Iterator[object]:
    """Yield the values of the main module, and of the variables of all callers outside Raclette."""
    yield from list(vars(sys.modules["__main__"]).values())
    frame = inspect.currentframe()
    while frame is not None:
        if not str(frame.f_globals.get("__name__")).startswith("raclette."):
            yield from [*frame.f_globals.values(), *frame.f_locals.values()]
        frame = frame.f_back
