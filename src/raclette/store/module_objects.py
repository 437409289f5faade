"""Signs that a program uses a module of an extension itself, so that another process would not have the same objects.

Python does not report an import of a module that is loaded already. Such an import shows only in its effects: a
variable of the program holds one of the module's objects, or one of them has changed.

Nodes run this too, so it must not wake a lazy object, as `isinstance` and `getattr` would.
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
    """Return whether the module's objects are not as an import by Raclette has left them."""
    before, now = _imported.get(module, []), _objects(module)
    return len(before) != len(now) or any(map(operator.is_not, before, now))


def is_used_by_program(module: ModuleType) -> bool:
    """Return whether the program has imported the module first, has changed it, or holds one of its objects."""
    if has_changed(module):
        return True
    own = {id(value) for value in _objects(module) if _can_change(value, module)}
    return any(id(value) in own for value in _variables())


def _can_change(value: object, module: ModuleType) -> bool:
    """Return whether a program can change the module through this value, which may be a library's array."""
    kind = type(value)
    # Python shares equal tuples among unrelated modules.
    return kind.__hash__ is None or (_belongs_to(value, module) and not issubclass(kind, tuple))


def _objects(module: ModuleType) -> list[object]:
    """List a module, its values and their parts. What other modules define counts without its parts."""
    found: list[object] = [module]
    opened: set[int] = set()
    for value in found:  # grows during the loop
        if id(value) not in opened and _belongs_to(value, module):
            opened.add(id(value))
            found.extend(_parts(value))
    return found


def _belongs_to(value: object, module: ModuleType) -> bool:
    """Return whether a value is the module, plain data, or one of the module's functions, classes or instances."""
    if value is module or issubclass(type(value), dict | list | set | tuple | SimpleNamespace):
        return True
    definition = value if issubclass(type(value), type | FunctionType) else type(value)
    return getattr(definition, "__module__", None) == module.__name__


def _parts(value: Any) -> list[object]:
    if issubclass(type(value), dict):
        return [*value, *value.values()]
    if issubclass(type(value), list | set | tuple):
        return list(value)
    try:
        attributes = list(object.__getattribute__(value, "__dict__").items())
    except AttributeError:
        return []
    # Python and libraries fill special names on first use, and a package gains each submodule that is imported.
    return [part for name, part in attributes if not (str(name).startswith("__") or issubclass(type(part), ModuleType))]


def _variables() -> Iterator[object]:
    """Yield the values of the main module, and of the variables of all callers outside Raclette."""
    yield from list(vars(sys.modules["__main__"]).values())
    frame = inspect.currentframe()
    while frame is not None:
        if not str(frame.f_globals.get("__name__")).startswith("raclette."):
            yield from [*frame.f_globals.values(), *frame.f_locals.values()]
        frame = frame.f_back
