"""The generated IR wrapper that unpacks Python arguments for a compiled array function and boxes its results.

The wrapper returns the argument tuple itself if the types do not match. A call takes under a microsecond, however many
arrays a named tuple has. The array layout is that of `PyArrayObject_fields` and `PyArray_Descr` in numpy's headers.
"""

import ctypes
import sys

import numpy as np

from raclette.compiler.arrays.expressions import Array, Kind, Made, Record, Scalar, result_type, types_of
from raclette.compiler.arrays.translate import Program
from raclette.compiler.kernels.flow import Builder
from raclette.primitives.errors import CodeUnavailable

ENTRY = "enter"
# The functions of Python's C API that the wrapper calls.
DECLARED = {
    "PyErr_Clear": "void ()",
    "PyErr_Occurred": "ptr ()",
    "PyEval_RestoreThread": "void (ptr)",
    "PyEval_SaveThread": "ptr ()",
    "PyFloat_AsDouble": "double (ptr)",
    "PyLong_AsLongLong": "i64 (ptr)",
    "PyLong_AsUnsignedLongLongMask": "i64 (ptr)",
    "PyObject_IsInstance": "i32 (ptr, ptr)",
    "PyTuple_GetItem": "ptr (ptr, i64)",
    "PyTuple_Size": "i64 (ptr)",
    "Py_BuildValue": "ptr (ptr, ...)",
    "Py_IncRef": "void (ptr)",
}
# Types of scalar arguments. Other integers are made to be of one of them first.
TYPES = {"signed": int, "unsigned": np.uint64}
_HEAD = object.__basicsize__
# Of an array: data, number of dimensions, lengths, steps, owner, description.
_DATA, _DIMENSIONS, _LENGTHS, _STEPS, _, _DESCRIPTION = (_HEAD + 8 * place for place in range(6))
_FLAGS = _DESCRIPTION + 8
_WRITEABLE = 0x400
# Of a description: its type, four letters (the third is the order of bytes), numpy's number for it.
_ORDER, _NUMBER = _HEAD + 10, _HEAD + 12
_OTHER_ORDER = ord(">" if sys.byteorder == "little" else "<")


def check_layout() -> None:
    """Raise CodeUnavailable if numpy's array layout differs from what compiled code expects."""
    array = np.zeros((2, 3), dtype=np.int64)
    data, lengths, steps, description = (
        ctypes.c_void_p.from_address(id(array) + offset).value or 0
        for offset in (_DATA, _LENGTHS, _STEPS, _DESCRIPTION)
    )
    found = ctypes.c_int.from_address(id(array) + _DIMENSIONS).value, data, description
    if found == (2, array.ctypes.data, id(array.dtype)):
        two = ctypes.c_int64 * 2
        numbers = *two.from_address(lengths), *two.from_address(steps)
        array.flags.writeable = False
        flags = ctypes.c_int.from_address(id(array) + _FLAGS).value
        swapped = array.dtype.newbyteorder()  # the variable keeps the object alive while its memory is read
        order = ctypes.c_char.from_address(id(swapped) + _ORDER).value
        is_same = numbers == (2, 3, 24, 8) and not flags & _WRITEABLE and order == bytes((_OTHER_ORDER,))
        if is_same and ctypes.c_int.from_address(description + _NUMBER).value == array.dtype.num:
            return
    raise CodeUnavailable(f"numpy {np.__version__} has an array layout that compiled code does not support")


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
        self._leave(f"ret ptr {built}")
        self._begin("other")
        self._do("call void @PyErr_Clear()")
        self._do("call void @Py_IncRef(ptr %given)")
        self._leave("ret ptr %given")
        self._begin("failed")
        self._leave("ret ptr null")
        head = f"define ptr @{ENTRY}(ptr %self, ptr %both, i64 %count) {{"
        return "\n".join([head, "begin.0:", *self._places, *self._lines, "}"])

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
            type_ = self._read("ptr", item, _HEAD - 8)
            self._demand(f"icmp eq ptr {type_}, @{'unsigned' if kind is Scalar.UNSIGNED else 'signed'}")
        how = {Scalar.UNSIGNED: "PyLong_AsUnsignedLongLongMask", Scalar.FLOAT: "PyFloat_AsDouble"}
        return [self._named(f"call {types_of(kind)[0]} @{how.get(kind, 'PyLong_AsLongLong')}(ptr {item})")]

    def _array(self, item: str, kind: Array) -> list[str]:
        is_array = self._named(f"call i32 @PyObject_IsInstance(ptr {item}, ptr %ndarray)")
        self._demand(f"icmp eq i32 {is_array}, 1")
        self._demand(f"icmp eq i32 {self._read('i32', item, _DIMENSIONS)}, {kind.dimensions}")
        description = self._read("ptr", item, _DESCRIPTION)
        self._demand(f"icmp eq i32 {self._read('i32', description, _NUMBER)}, {kind.number}")
        order = self._read("i8", description, _ORDER)
        self._demand(f"icmp ne i8 {order}, {_OTHER_ORDER}")
        if self._writes:
            flags = self._named(f"and i32 {self._read('i32', item, _FLAGS)}, {_WRITEABLE}")
            self._demand(f"icmp ne i32 {flags}, 0")
        lengths, steps = (
            [self._read("i64", self._read("ptr", item, where), 8 * dimension) for dimension in range(kind.dimensions)]
            for where in (_LENGTHS, _STEPS)
        )
        is_row = self._named(f"icmp eq i64 {steps.pop()}, {kind.item_bytes}")
        self._demand(f"or i1 {is_row}, {self._named(f'icmp slt i64 {lengths[-1]}, 2')}")
        return [self._read("ptr", item, _DATA), *lengths, *steps]
