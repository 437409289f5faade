"""The `@compiled` decorator: LLVM compiles a function over numpy arrays on its first call, once per machine.

    @compiled
    def total(values: np.ndarray) -> Number:
        result = 0
        for index in range(len(values)):
            result += values[index]
        return result

The simulator and the experiments use it for their inner loops. `compiler.arrays.translate` defines the supported subset
of Python. A function is compiled once for each combination of argument types (*kinds*).

Such functions may call each other and ordinary functions that follow the same rules. Only those called from Python
need the decorator. They release the GIL.

Pass numbers as `int` or `np.uint64`. A `bool` or another numpy integer works, but each such call derives and converts
all argument types again, which takes many times as long as the call.
"""

import ctypes
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, wraps
from types import ModuleType
from typing import Any, cast

import numpy as np

from raclette.compiler.arrays import entry, expressions, translate
from raclette.compiler.arrays.expressions import Array, Kind, Record, Scalar
from raclette.compiler.arrays.translate import Program
from raclette.compiler.kernels import flow
from raclette.compiler.kernels.translate import source_of
from raclette.compiler.machine_code import MachineCode, load_llvm
from raclette.primitives.errors import Misuse

# The annotation for a 64-bit integer in compiled code, signed or unsigned, whether it came from numpy or from Python.
Number = Any
# The cache key follows at most this many attribute accesses to a constant; `module.Limits.MAX` has two.
_ATTRIBUTES_MAX = 3


def compiled[F: Callable[..., Any]](function: F) -> F:
    """Compile `function` when it is first called, for the kinds of arguments that it gets."""
    # The compiled wrapper (`arrays.entry`) for the latest argument types. It signals a type mismatch by returning the
    # argument tuple itself. This placeholder always does so, which makes the first call compile.
    wrapper: Callable[[Any, Any], Any] = lambda arguments, _: arguments  # noqa: E731
    ndarray = np.ndarray  # the wrapper needs this type for its `isinstance` checks

    @wraps(function)
    def call(*arguments: Any) -> Any:
        nonlocal wrapper
        result = wrapper(arguments, ndarray)
        if result is arguments:
            wrapper = _make(function, tuple(map(kind_of, arguments)))
            converted = tuple(map(_convert_integers, arguments))
            result = wrapper(converted, ndarray)
            if result is converted:  # the types match now, so only the check for writable arrays can have failed
                raise Misuse(f"{function.__name__} writes to arrays, and one of them is read-only: give a copy")
        return result

    return cast(F, call)


def _convert_integers(value: Any) -> Any:
    """Convert integers, also within named tuples, to the types that compiled code accepts."""
    if isinstance(value, tuple):
        return value._make(map(_convert_integers, value)) if hasattr(value, "_make") else value
    if isinstance(value, np.unsignedinteger):
        return np.uint64(value)
    return int(value) if isinstance(value, (int, np.integer)) else value


def kind_of(value: Any) -> Kind:
    """Return the compiled type of an argument. Raises Misuse."""
    # numpy's codes "i", "u" and "b" are signed integers, unsigned integers and Booleans.
    is_supported = isinstance(value, np.ndarray) and (value.dtype.kind in "iub" or value.dtype == np.float64)
    if is_supported and value.dtype.isnative and _has_contiguous_rows(value):
        llvm_type = "double" if value.dtype.kind == "f" else f"i{8 * value.itemsize}"
        return Array(llvm_type, is_signed=value.dtype.kind == "i", format=value.data.format, dimensions=value.ndim)
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return Record(tuple(zip(value._fields, map(kind_of, value), strict=True)))
    if isinstance(value, (int, np.integer)):
        return Scalar.UNSIGNED if isinstance(value, np.unsignedinteger) else Scalar.SIGNED
    if isinstance(value, float):
        return Scalar.FLOAT
    raise Misuse(f"compiled code does not support this {type(value).__name__} as an argument: {value!r}")


def _has_contiguous_rows(array: np.ndarray[Any, Any]) -> bool:
    """Return whether the last dimension is contiguous."""
    return bool(array.ndim) and (array.strides[-1] == array.itemsize or array.shape[-1] < 2)


@cache
def _make(function: Callable[..., Any], kinds: tuple[Kind, ...]) -> Callable[[Any, Any], Any]:
    """Compile the function for these argument types, or load it from the user's cache. Raises CodeUnavailable."""

    def write_ir() -> str:
        program = Program()
        # `add` translates the function and its callees; `program_ir` adds the wrapper that Python calls.
        return entry.program_ir(program, program.add(function, kinds, is_internal=False), kinds)

    llvm = load_llvm()
    # Give LLVM the addresses of the C API functions that the wrapper calls, and of the integer types that it checks
    # for. In CPython, `id` is an object's address.
    for name in entry.DECLARED:
        llvm.add_symbol(name, ctypes.cast(getattr(ctypes.pythonapi, name), ctypes.c_void_p).value)
    for name, type_ in entry.TYPES.items():
        llvm.add_symbol(name, id(type_))
    code = MachineCode(f"sim-{function.__name__}", _cache_key(function, kinds), write_ir)
    return code.builtin(entry.ENTRY)  # the wrapper, as a Python built-in function


def _constants(namespace: Mapping[str, Any], names: Sequence[str], depth: int = 0) -> Iterator[tuple[str, str]]:
    """Yield (name, repr) of the numbers in `namespace`, and in the attributes `names` of its classes and modules."""
    for name, value in namespace.items():
        if isinstance(value, (int, float, np.integer)):
            yield name, repr(value)
        elif isinstance(value, (type, ModuleType)) and depth < _ATTRIBUTES_MAX:
            inner = {f"{name}.{attribute}": getattr(value, attribute, None) for attribute in names}
            yield from _constants(inner, names, depth + 1)


def _cache_key(function: Callable[..., Any], kinds: tuple[Kind, ...]) -> str:
    """Return the cache key: argument types, all called functions, their constants and the translator."""
    keys: dict[Callable[..., Any], str] = {}
    pending = [function]
    while pending:
        current = pending.pop()
        if current in keys:
            continue
        code = current.__code__
        used_globals = {name: current.__globals__.get(name) for name in code.co_names}
        numbers = dict(_constants(used_globals, code.co_names))
        keys[current] = repr((code.co_code, code.co_consts, code.co_names, code.co_varnames, numbers))
        # `__wrapped__` is the original function of a callee that has the decorator too.
        functions = (getattr(value, "__wrapped__", value) for value in used_globals.values())
        pending += [value for value in functions if inspect.isfunction(value)]
    return "\n".join([sys.version, repr(kinds), *keys.values(), *map(source_of, (flow, expressions, translate, entry))])
