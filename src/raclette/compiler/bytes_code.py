"""Kernels over byte strings, exposed as Python built-in functions with 0.05 us of call overhead.

A *kernel* is a function in the subset of Python that `primitives.kernel` defines, compiled to machine code by LLVM.
Here it receives the address and length of each argument, then the address of a buffer for its result, and returns the
result's size. This module writes the wrappers, in LLVM IR, that convert from and to `bytes`.
"""

import ctypes
from collections.abc import Callable, Sequence
from types import ModuleType
from typing import NamedTuple

from raclette.compiler.kernels.translate import identity, translate
from raclette.compiler.machine_code import MachineCode, load_llvm

type BytesFunction = Callable[..., bytes]

# Without a fixed maximum size, the result's buffer is this much larger than all arguments together.
EXTRA_RESULT_BYTES = 32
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


class Export(NamedTuple):
    """A kernel function to wrap: its name, its number of byte strings, and its maximum result size.

    `most` is that size in bytes. If it is 0, the result may be EXTRA_RESULT_BYTES longer than all arguments together.
    """

    name: str
    arguments: int
    most: int = 0


def bytes_functions(name: str, kernels: Sequence[ModuleType], exports: Sequence[Export]) -> list[BytesFunction]:
    """Return the exported functions, compiled once per machine and cached as `name`. Raises CodeUnavailable."""
    llvm, declarations = load_llvm(), []
    for function, signature in _DECLARED.items():
        result, _, parameters = signature.partition(" ")
        declarations.append(f"declare {result} @{function}{parameters}")
        # Give LLVM the function's address in this interpreter, to link the wrappers against.
        llvm.add_symbol(function, ctypes.cast(getattr(ctypes.pythonapi, function), ctypes.c_void_p).value)
    wrappers = "\n".join([*declarations, *map(_wrapper_ir, exports)])
    # `identity` is all text that the kernels' IR depends on. `translate` writes that IR, only on a cache miss.
    cache_key = "\n".join([wrappers, identity(kernels)])
    code = MachineCode(name, cache_key, lambda: translate(kernels) + wrappers)
    return [code.builtin(f"enter.{export.name}") for export in exports]  # `enter.NAME` is the wrapper of NAME


def _wrapper_ir(export: Export) -> str:
    """Return the IR of a `METH_FASTCALL` wrapper that unpacks the arguments and builds the result.

    In the IR, `%given` is the array of the `%count` Python arguments, and `%answer` is the result object. The stack
    slots `%held.*` own the references, and stay null until their object exists, so that every path can leave through
    `end`.
    """
    indexes = range(export.arguments)
    lines = [f"%held.{index} = alloca ptr" for index in (*indexes, "answer")]
    lines += [f"store ptr null, ptr %held.{index}" for index in (*indexes, "answer")]
    lines += [f"%fits = icmp eq i64 %count, {export.arguments}", "br i1 %fits, label %take.0, label %refuse"]
    # Convert each argument to `bytes`, and take its address and size.
    for index in indexes:
        lines += [
            f"br label %take.{index}" if index else "",
            f"take.{index}:",
            f"%from.{index} = getelementptr ptr, ptr %given, i64 {index}",
            f"%given.{index} = load ptr, ptr %from.{index}",
            f"%data.{index} = call ptr @PyBytes_FromObject(ptr %given.{index})",
            f"store ptr %data.{index}, ptr %held.{index}",
            f"%wrong.{index} = icmp eq ptr %data.{index}, null",
            f"br i1 %wrong.{index}, label %end, label %measure.{index}",
            f"measure.{index}:",
            f"%size.{index} = call i64 @PyBytes_Size(ptr %data.{index})",
            f"%text.{index} = call ptr @PyBytes_AsString(ptr %data.{index})",
            f"%address.{index} = ptrtoint ptr %text.{index} to i64",
        ]
    # Sum up the buffer's size, allocate it, call the kernel, and shrink the buffer to the result.
    # `%most.N` is that sum after N arguments, and `%full` means that the allocation has failed.
    lines.append(f"%most.0 = add i64 {export.most or EXTRA_RESULT_BYTES}, 0")
    for index in indexes:
        lines.append(f"%most.{index + 1} = add i64 %most.{index}, {0 if export.most else f'%size.{index}'}")
    arguments = ", ".join(f"i64 %address.{index}, i64 %size.{index}" for index in indexes)
    lines += [
        f"%answer = call ptr @PyBytes_FromStringAndSize(ptr null, i64 %most.{export.arguments})",
        "store ptr %answer, ptr %held.answer",
        "%full = icmp eq ptr %answer, null",
        "br i1 %full, label %end, label %work",
        "work:",
        "%room = call ptr @PyBytes_AsString(ptr %answer)",
        "%to = ptrtoint ptr %room to i64",
        f"%size = call i64 @{export.name}({arguments}, i64 %to)",
        "%cut = call i32 @_PyBytes_Resize(ptr %held.answer, i64 %size)",
        "br label %end",
        "refuse:",
        "%refused = call i32 @PyErr_BadArgument()",
        "br label %end",
        "end:",
    ]
    # Release the arguments. After a failure the result is null, and Python raises the exception that was set.
    for index in indexes:
        lines += [f"%old.{index} = load ptr, ptr %held.{index}", f"call void @Py_DecRef(ptr %old.{index})"]
    lines += ["%made = load ptr, ptr %held.answer", "ret ptr %made"]
    head = f"define ptr @enter.{export.name}(ptr %self, ptr %given, i64 %count) {{"
    return "\n".join([head, *lines, "}"])
