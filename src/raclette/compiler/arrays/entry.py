"""The generated IR wrapper that unpacks Python arguments for a compiled array function and boxes its results.

The wrapper returns the argument tuple itself if the types do not match. It reads arrays by Python's buffer protocol,
and holds their buffers until the function has returned.
"""

import numpy as np

from raclette.compiler.arrays.expressions import Array, Kind, Made, Record, Scalar, result_type, types_of
from raclette.compiler.arrays.translate import Program
from raclette.compiler.kernels.flow import Builder

ENTRY = "enter"
# The functions of Python's C API that the wrapper calls.
DECLARED = {
    "PyBuffer_Release": "void (ptr)",
    "PyErr_Clear": "void ()",
    "PyErr_Occurred": "ptr ()",
    "PyEval_RestoreThread": "void (ptr)",
    "PyEval_SaveThread": "ptr ()",
    "PyFloat_AsDouble": "double (ptr)",
    "PyLong_AsLongLong": "i64 (ptr)",
    "PyLong_AsUnsignedLongLongMask": "i64 (ptr)",
    "PyObject_GetBuffer": "i32 (ptr, ptr, i32)",
    "PyObject_IsInstance": "i32 (ptr, ptr)",
    "PyTuple_GetItem": "ptr (ptr, i64)",
    "PyTuple_Size": "i64 (ptr)",
    "Py_BuildValue": "ptr (ptr, ...)",
    "Py_IncRef": "void (ptr)",
}
# Types of scalar arguments. Other integers are made to be of one of them first.
TYPES = {"signed": int, "unsigned": np.uint64}
# Offsets of Python's stable ABI on 64-bit systems: `ob_type` in `PyObject`, and the fields of `Py_buffer`.
_TYPE = object.__basicsize__ - 8
_DATA, _OWNER, _READ_ONLY, _DIMENSIONS, _FORMAT, _LENGTHS, _STEPS = 0, 8, 32, 36, 40, 48, 56
_BUFFER_BYTES = 80
# `PyBUF_RECORDS_RO`: a request for a buffer with its format, shape and strides.
_RECORDS = 0x1C


def whole_program(program: Program, made: Made, kinds: tuple[Kind, ...]) -> str:
    """Return the IR of a program and its `METH_FASTCALL` wrapper, which takes (arguments, numpy.ndarray)."""
    declared = [f"@{name} = external global i8" for name in TYPES]
    for name, kind in DECLARED.items():
        result, _, parameters = kind.partition(" ")
        declared.append(f"declare {result} @{name}{parameters}")
    letters = "".join({Scalar.UNSIGNED: "K", Scalar.FLOAT: "d"}.get(result, "L") for result in made.results)
    text = f"({letters})" if len(letters) > 1 else letters
    answer = f'@answer = private constant [{len(text) + 1} x i8] c"{text}\\00"'
    entry = _Entry(writes=program.writes).text(made, kinds)
    return "\n".join([*declared, answer, *program.texts, entry, "!0 = !{}", ""])


class _Entry(Builder):
    def __init__(self, *, writes: bool) -> None:
        super().__init__()
        self._writes = writes
        self._buffers: list[str] = []

    def text(self, made: Made, kinds: tuple[Kind, ...]) -> str:
        """Return the wrapper's IR."""
        self._do("%given = load ptr, ptr %both")
        self._do(f"%ndarray = load ptr, ptr {self._named('getelementptr ptr, ptr %both, i64 1')}")
        parts = self._fields("%given", kinds)
        failed = self._named("call ptr @PyErr_Occurred()")
        self._demand(f"icmp eq ptr {failed}, null", "failed")
        state = self._named("call ptr @PyEval_SaveThread()")
        # Never inlined: the callee treats the fields of named tuples as constant.
        call = f"call {result_type(made.results)} @{made.name}({', '.join(parts)}) noinline"
        words = ["ptr @answer"]
        if made.results:
            whole, kind = self._named(call), result_type(made.results)
            for index, result in enumerate(made.results):
                one = whole if len(made.results) == 1 else self._named(f"extractvalue {kind} {whole}, {index}")
                words.append(f"{types_of(result)[0]} {one}")
        else:
            self._do(call)
        self._do(f"call void @PyEval_RestoreThread(ptr {state})")
        built = self._named(f"call ptr (ptr, ...) @Py_BuildValue({', '.join(words)})")
        self._release_and_return(built)
        self._begin("other")
        self._do("call void @PyErr_Clear()")
        self._do("call void @Py_IncRef(ptr %given)")
        self._release_and_return("%given")
        self._begin("failed")
        self._release_and_return("null")
        head = f"define ptr @{ENTRY}(ptr %self, ptr %both, i64 %count) {{"
        return "\n".join([head, "begin.0:", *self._places, *self._lines, "}"])

    def _get_buffer(self, item: str) -> str:
        """Request an object's buffer; return the address of its `Py_buffer`."""
        buffer = f"%{self._fresh('buffer')}"
        self._buffers.append(buffer)
        # The wrapper can return before this request. Releasing a buffer without an owner does nothing.
        self._places += [
            f"  {buffer} = alloca [{_BUFFER_BYTES} x i8], align 8",
            f"  {buffer}.owner = getelementptr i8, ptr {buffer}, i64 {_OWNER}",
            f"  store ptr null, ptr {buffer}.owner",
        ]
        failed = self._named(f"call i32 @PyObject_GetBuffer(ptr {item}, ptr {buffer}, i32 {_RECORDS})")
        self._demand(f"icmp eq i32 {failed}, 0")
        return buffer

    def _release_and_return(self, result: str) -> None:
        for buffer in self._buffers:
            self._do(f"call void @PyBuffer_Release(ptr {buffer})")
        self._leave(f"ret ptr {result}")

    def _demand(self, question: str, otherwise: str = "other") -> None:
        further = self._fresh("further")
        self._branch_if(self._named(question), further, otherwise)
        self._begin(further)

    def _read(self, kind: str, owner: str, offset: int) -> str:
        return self._named(f"load {kind}, ptr {self._named(f'getelementptr i8, ptr {owner}, i64 {offset}')}")

    def _fields(self, owner: str, kinds: tuple[Kind, ...]) -> list[str]:
        """Unpack a tuple into typed IR operands."""
        size = self._named(f"call i64 @PyTuple_Size(ptr {owner})")
        self._demand(f"icmp eq i64 {size}, {len(kinds)}")
        parts: list[str] = []
        for index, kind in enumerate(kinds):
            item = self._named(f"call ptr @PyTuple_GetItem(ptr {owner}, i64 {index})")
            parts += [f"{type_} {part}" for type_, part in zip(types_of(kind), self._parts(item, kind), strict=True)]
        return parts

    def _parts(self, item: str, kind: Kind) -> list[str]:
        if isinstance(kind, Array):
            return self._array(item, kind)
        if isinstance(kind, Record):
            parts = self._fields(item, tuple(field for _, field in kind.fields))
            place = f"%{self._fresh('record')}"
            self._places.append(f"  {place} = alloca [{len(parts)} x i64], align 8")
            for index, part in enumerate(parts):
                self._do(f"store {part}, ptr {self._named(f'getelementptr i64, ptr {place}, i64 {index}')}")
            return [place]
        if kind is not Scalar.FLOAT:  # a number's type says whether it has a sign, which decides what it means
            type_ = self._read("ptr", item, _TYPE)
            self._demand(f"icmp eq ptr {type_}, @{'unsigned' if kind is Scalar.UNSIGNED else 'signed'}")
        how = {Scalar.UNSIGNED: "PyLong_AsUnsignedLongLongMask", Scalar.FLOAT: "PyFloat_AsDouble"}
        return [self._named(f"call {types_of(kind)[0]} @{how.get(kind, 'PyLong_AsLongLong')}(ptr {item})")]

    def _array(self, item: str, kind: Array) -> list[str]:
        is_array = self._named(f"call i32 @PyObject_IsInstance(ptr {item}, ptr %ndarray)")
        self._demand(f"icmp eq i32 {is_array}, 1")
        buffer = self._get_buffer(item)
        self._demand(f"icmp eq i32 {self._read('i32', buffer, _DIMENSIONS)}, {kind.dimensions}")
        text = self._read("ptr", buffer, _FORMAT)
        for place, letter in enumerate(kind.format.encode() + b"\0"):
            self._demand(f"icmp eq i8 {self._read('i8', text, place)}, {letter}")
        if self._writes:
            self._demand(f"icmp eq i32 {self._read('i32', buffer, _READ_ONLY)}, 0")
        lengths, steps = (
            [self._read("i64", self._read("ptr", buffer, where), 8 * dimension) for dimension in range(kind.dimensions)]
            for where in (_LENGTHS, _STEPS)
        )
        is_row = self._named(f"icmp eq i64 {steps.pop()}, {kind.item_bytes}")
        self._demand(f"or i1 {is_row}, {self._named(f'icmp slt i64 {lengths[-1]}, 2')}")
        return [self._read("ptr", buffer, _DATA), *lengths, *steps]
