"""The `@compiled` decorator: LLVM compiles a function over numpy arrays on its first call, once per machine.

    @compiled
    def total(rows: Words) -> Number:
        found = 0
        for place in range(len(rows)):
            found += rows[place]
        return found

`translate` defines the language. Such functions may call each other and ordinary functions that follow the same rules;
only those called from Python need the decorator. They release the GIL.

Pass numbers as `int` or `np.uint64`. A `bool` or another numpy integer works, but each such call derives and converts
all argument types again, which takes many times as long as the call.
"""

import ctypes
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, wraps
from types import ModuleType
from typing import Any, TypeAlias, TypeVar, cast

import numpy as np

from raclette.compiler.arrays import entry, expressions, translate
from raclette.compiler.arrays.expressions import Array, Kind, Record, Scalar
from raclette.compiler.arrays.translate import Program
from raclette.compiler.kernels import flow
from raclette.compiler.kernels.translate import source_of
from raclette.compiler.machine_code import MachineCode, load_llvm
from raclette.primitives.errors import Misuse

F = TypeVar("F", bound=Callable[..., Any])
# A signed or unsigned integer of 64 bits in compiled code, where numpy's and Python's are one.
Number: TypeAlias = Any
# How many attributes deep a constant may stand, as in `module.Limits.MOST`.
_ATTRIBUTES_MAX = 3


def compiled(function: F) -> F:
    """Compile `function` when it is first called, for the kinds of arguments that it gets."""
    # Returns the arguments if their types differ from those it was compiled for; initially always.
    enter: Callable[[Any, Any], Any] = lambda arguments, _: arguments  # noqa: E731
    ndarray = np.ndarray

    @wraps(function)
    def call(*arguments: Any) -> Any:
        nonlocal enter
        answer = enter(arguments, ndarray)
        if answer is arguments:
            enter = _make(function, tuple(map(kind_of, arguments)))
            given = tuple(map(_plain, arguments))
            answer = enter(given, ndarray)
            if answer is given:
                raise Misuse(f"{function.__name__} writes to arrays, and one of them is read-only: give a copy")
        return answer

    return cast(F, call)


def _plain(value: Any) -> Any:
    """Convert integers, also within named tuples, to the types that compiled code accepts."""
    if isinstance(value, tuple):
        return value._make(map(_plain, value)) if hasattr(value, "_make") else value
    if isinstance(value, np.unsignedinteger):
        return np.uint64(value)
    return int(value) if isinstance(value, (int, np.integer)) else value


def kind_of(value: Any) -> Kind:
    """Return the compiled type of an argument. Raises Misuse."""
    is_known = isinstance(value, np.ndarray) and (value.dtype.kind in "iub" or value.dtype == np.float64)
    if is_known and value.dtype.isnative and _is_row(value):
        item = "double" if value.dtype.kind == "f" else f"i{8 * value.itemsize}"
        return Array(item, value.dtype.kind == "i", value.data.format, value.ndim)
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return Record(tuple(zip(value._fields, map(kind_of, value), strict=True)))
    if isinstance(value, (int, np.integer)):
        return Scalar.UNSIGNED if isinstance(value, np.unsignedinteger) else Scalar.SIGNED
    if isinstance(value, float):
        return Scalar.FLOAT
    raise Misuse(f"compiled code knows no {type(value).__name__} like {value!r}")


def _is_row(array: np.ndarray[Any, Any]) -> bool:
    """Return whether the last dimension is contiguous."""
    return bool(array.ndim) and (array.strides[-1] == array.itemsize or array.shape[-1] < 2)


@cache
def _make(function: Callable[..., Any], kinds: tuple[Kind, ...]) -> Callable[[Any, Any], Any]:
    """Compile the function for these argument types, or load it from the user's cache. Raises CodeUnavailable."""

    def write_ir() -> str:
        program = Program()
        return entry.whole_program(program, program.add(function, kinds, is_inner=False), kinds)

    llvm = load_llvm()
    for name in entry.DECLARED:
        llvm.add_symbol(name, ctypes.cast(getattr(ctypes.pythonapi, name), ctypes.c_void_p).value)
    for name, type_ in entry.TYPES.items():
        llvm.add_symbol(name, id(type_))
    code = MachineCode(f"sim-{function.__name__}", _identity(function, kinds), write_ir)
    return code.builtin(entry.ENTRY)


def _numbers(known: Mapping[str, Any], names: Sequence[str], depth: int = 0) -> Iterator[tuple[str, str]]:
    """Yield global constants by name, also those that a function may read from a class or module."""
    for name, value in known.items():
        if isinstance(value, (int, float, np.integer)):
            yield name, repr(value)
        elif isinstance(value, (type, ModuleType)) and depth < _ATTRIBUTES_MAX:
            inner = {f"{name}.{other}": getattr(value, other, None) for other in names}
            yield from _numbers(inner, names, depth + 1)


def _identity(function: Callable[..., Any], kinds: tuple[Kind, ...]) -> str:
    """Return the cache key: argument types, all called functions, their constants and the translator."""
    found: dict[Callable[..., Any], str] = {}
    waiting = [function]
    while waiting:
        one = waiting.pop()
        if one in found:
            continue
        code = one.__code__
        known = {name: one.__globals__.get(name) for name in code.co_names}
        numbers = dict(_numbers(known, code.co_names))
        found[one] = repr((code.co_code, code.co_consts, code.co_names, code.co_varnames, numbers))
        functions = (getattr(value, "__wrapped__", value) for value in known.values())
        waiting += [value for value in functions if inspect.isfunction(value)]
    return "\n".join(
        [sys.version, repr(kinds), *found.values(), *map(source_of, (flow, expressions, translate, entry))]
    )
