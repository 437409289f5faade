"""Kernels over byte strings, exposed as Python built-in functions with 0.05 us of call overhead.

A kernel function receives the address and length of each string, then the result's address. It returns the result's
size.
"""

import ctypes
from collections.abc import Callable, Sequence
from types import ModuleType
from typing import NamedTuple, TypeAlias

from raclette.compiler.kernels.translate import identity, translate
from raclette.compiler.machine_code import MachineCode, load_llvm

BytesFunction: TypeAlias = Callable[..., bytes]

# An answer without a largest size has at most so many bytes more than all that was given.
ROOM_BYTES = 32
# The functions of Python's C API that the wrappers call.
_DECLARED = {
    "PyBytes_AsString": "ptr (ptr)",
    "PyBytes_FromObject": "ptr (ptr)",
    "PyBytes_FromStringAndSize": "ptr (ptr, i64)",
    "PyBytes_Size": "i64 (ptr)",
    "PyErr_BadArgument": "i32 ()",
    "Py_DecRef": "void (ptr)",
    "_PyBytes_Resize": "i32 (ptr, i64)",
}


class Wanted(NamedTuple):
    """An exported kernel function, its number of arguments, and its largest result size (`most`; 0 if variable)."""

    name: str
    arguments: int
    most: int = 0


def bytes_functions(name: str, kernels: Sequence[ModuleType], wanted: Sequence[Wanted]) -> list[BytesFunction]:
    """Return the wanted functions, compiled once per machine and cached as `name`. Raises CodeUnavailable."""
    llvm, declared = load_llvm(), []
    for function, kind in _DECLARED.items():
        result, _, parameters = kind.partition(" ")
        declared.append(f"declare {result} @{function}{parameters}")
        llvm.add_symbol(function, ctypes.cast(getattr(ctypes.pythonapi, function), ctypes.c_void_p).value)
    entries = "\n".join([*declared, *map(_entry, wanted)])
    source = "\n".join([entries, identity(kernels)])
    code = MachineCode(name, source, lambda: translate(kernels) + entries)
    return [code.builtin(f"enter.{one.name}") for one in wanted]


def _entry(wanted: Wanted) -> str:
    """Return the IR of a `METH_FASTCALL` wrapper that unpacks the arguments and builds the result."""
    places = range(wanted.arguments)
    lines = [f"%held.{place} = alloca ptr" for place in (*places, "answer")]
    lines += [f"store ptr null, ptr %held.{place}" for place in (*places, "answer")]
    lines += [f"%fits = icmp eq i64 %count, {wanted.arguments}", "br i1 %fits, label %take.0, label %refuse"]
    for place in places:
        lines += [
            f"br label %take.{place}" if place else "",
            f"take.{place}:",
            f"%from.{place} = getelementptr ptr, ptr %given, i64 {place}",
            f"%given.{place} = load ptr, ptr %from.{place}",
            f"%data.{place} = call ptr @PyBytes_FromObject(ptr %given.{place})",
            f"store ptr %data.{place}, ptr %held.{place}",
            f"%wrong.{place} = icmp eq ptr %data.{place}, null",
            f"br i1 %wrong.{place}, label %end, label %measure.{place}",
            f"measure.{place}:",
            f"%size.{place} = call i64 @PyBytes_Size(ptr %data.{place})",
            f"%text.{place} = call ptr @PyBytes_AsString(ptr %data.{place})",
            f"%address.{place} = ptrtoint ptr %text.{place} to i64",
        ]
    lines.append(f"%most.0 = add i64 {wanted.most or ROOM_BYTES}, 0")
    for place in places:
        lines.append(f"%most.{place + 1} = add i64 %most.{place}, {0 if wanted.most else f'%size.{place}'}")
    parts = ", ".join(f"i64 %address.{place}, i64 %size.{place}" for place in places)
    lines += [
        f"%answer = call ptr @PyBytes_FromStringAndSize(ptr null, i64 %most.{wanted.arguments})",
        "store ptr %answer, ptr %held.answer",
        "%full = icmp eq ptr %answer, null",
        "br i1 %full, label %end, label %work",
        "work:",
        "%room = call ptr @PyBytes_AsString(ptr %answer)",
        "%to = ptrtoint ptr %room to i64",
        f"%size = call i64 @{wanted.name}({parts}, i64 %to)",
        "%cut = call i32 @_PyBytes_Resize(ptr %held.answer, i64 %size)",
        "br label %end",
        "refuse:",
        "%refused = call i32 @PyErr_BadArgument()",
        "br label %end",
        "end:",
    ]
    for place in places:
        lines += [f"%old.{place} = load ptr, ptr %held.{place}", f"call void @Py_DecRef(ptr %old.{place})"]
    lines += ["%made = load ptr, ptr %held.answer", "ret ptr %made"]
    head = f"define ptr @enter.{wanted.name}(ptr %self, ptr %given, i64 %count) {{"
    return "\n".join([head, *lines, "}"])
