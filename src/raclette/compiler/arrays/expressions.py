"""Types of compiled array functions, and the translation of their expressions to LLVM IR.

A Python function over numpy arrays with the `@compiled` decorator runs as machine code. `Expressions` walks its syntax
tree and emits IR as text. The subclass in `arrays.translate` adds the statements; that module also describes the
supported subset of Python. A *kind* is a type in that subset, as opposed to an LLVM type such as "i64".

Translating an expression emits the instructions that compute it, and returns a `Value`: its kind and its IR operands.
An operand is a name that begins with `%`, or a constant. For a signed `x`, the expression `x + 1` emits

    %v.1 = load i64, ptr %x.at0
    %v.2 = add i64 %v.1, 1

and returns `Value(Scalar.SIGNED, ("%v.2",))`. So the order of calls here is the order of the generated code.
"""

import ast
import builtins
import inspect
import struct
import textwrap
from collections.abc import Callable, Iterator
from enum import Enum
from typing import Any, NamedTuple, NoReturn, Protocol

import numpy as np

from raclette.compiler.kernels.flow import ARITHMETIC, Flow
from raclette.compiler.kernels.writer import KernelError


class Scalar(Enum):
    """A scalar type. TRUTH is a Boolean. NUMBER is an integer constant that takes the type of the other operand."""

    NUMBER, SIGNED, UNSIGNED, TRUTH, FLOAT = range(5)


class Array(NamedTuple):
    """An array type. Rows are contiguous, but may be slices of longer ones.

    `item` is the LLVM type of an element, such as "i32" or "double", and `format` its `struct` code in Python's buffer
    protocol. With 0 `dimensions`, this is the type of one element's address, ready for a load or store.
    """

    item: str
    is_signed: bool
    format: str
    dimensions: int

    @property
    def item_bytes(self) -> int:
        return 8 if self.item == "double" else int(self.item[1:]) // 8


class Record(NamedTuple):
    """A named tuple's type: (name, kind) of each field. Its value points to the fields' parts, of 8 bytes each."""

    fields: tuple[tuple[str, Any], ...]  # `Any` is a `Kind`, which is defined below


Kind = Scalar | Array | Record


class Value(NamedTuple):
    """A typed value whose `parts` are IR names or constants.

    A scalar has one part, and so has a record: its address. An array's parts are its address, its lengths, and the byte
    strides of all but the last dimension. For a matrix, that is (address, rows, columns, bytes from row to row).
    """

    kind: Kind
    parts: tuple[str, ...]


class Translated(NamedTuple):
    """A function that has been translated: its name in the IR, and the types of its results."""

    name: str
    results: tuple[Scalar, ...]


_FLOAT_OPCODES = {ast.Add: "fadd", ast.Sub: "fsub", ast.Mult: "fmul", ast.Div: "fdiv"}
_PREDICATES = {ast.Eq: "eq", ast.NotEq: "ne", ast.Lt: "lt", ast.LtE: "le", ast.Gt: "gt", ast.GtE: "ge"}


def llvm_types(kind: Kind) -> list[str]:
    """Return the LLVM types of a value's parts."""
    if isinstance(kind, Array):
        # The address, n lengths and n - 1 strides.
        return ["ptr", *["i64"] * max(2 * kind.dimensions - 1, 0)]
    if isinstance(kind, Record):
        return ["ptr"]
    return [{Scalar.TRUTH: "i1", Scalar.FLOAT: "double"}.get(kind, "i64")]


def result_type(results: tuple[Scalar, ...]) -> str:
    """Return the LLVM return type for these results."""
    parts = [llvm_types(kind)[0] for kind in results]
    if len(parts) < 2:
        return parts[0] if parts else "void"
    return "{ " + ", ".join(parts) + " }"


# The format of a buffer of Booleans.
_BOOL_FORMAT = "?"


class Functions(Protocol):
    """The functions that are compiled together (`translate.Program`). `writes` is set if any stores to an array."""

    writes: bool

    def add(self, function: Callable[..., Any], kinds: tuple[Kind, ...]) -> Translated:
        """Return the function translated for these argument types. Raises KernelError."""
        ...


class Expressions(Flow[Value]):
    """The translator of one function's expressions, for the argument types `kinds`. `_value` is the main entry point.

    It inherits from `Flow`:

    - `_get`, which calls the method named after a node's class, such as `_get_binop` for `ast.BinOp`;
    - `_emit_line`, which emits an instruction, and `_emit_named`, which also returns a new name for its result;
    - `_new_name`, `_begin_block`, `_branch` and `_branch_if` for labels and jumps, and `_stack_slot` for a temporary;
    - `_short_circuit`, which joins lazy conditions as `or` (`stop_at=True`) or `and` does; `_all_of` is an `and`;
    - `_node`, the statement being translated, whose line error messages give.
    """

    def __init__(self, program: Functions, function: Callable[..., Any], kinds: tuple[Kind, ...]) -> None:
        (node,) = ast.parse(textwrap.dedent(inspect.getsource(function))).body
        super().__init__(node)
        assert isinstance(node, ast.FunctionDef)
        ast.increment_lineno(node, function.__code__.co_firstlineno - 1)
        self._program = program
        self._function = function
        self._body = node.body
        self._parameters = [argument.arg for argument in node.args.args]
        self._kinds = kinds  # the type of each parameter
        # The subclass declares the variables, and allocates the stack slot `%x.at<i>` for part `i` of a variable `x`.
        self._variables: dict[str, Kind] = {}
        # The result types, fixed by the first `return`; None until then.
        self.results: tuple[Scalar, ...] | None = None

    def _fail(self, message: str) -> NoReturn:
        line = getattr(self._node, "lineno", 0)
        raise KernelError(f"{self._function.__module__}, line {line}, in {self._function.__name__}: {message}")

    # Values

    def _variable_type(self, value: Value) -> Scalar:
        """Return the type of a variable that is initialised with this scalar. NUMBER and TRUTH become SIGNED."""
        if not isinstance(value.kind, Scalar):
            self._fail("expected a number, not an array or a named tuple")
        return value.kind if value.kind in (Scalar.UNSIGNED, Scalar.FLOAT) else Scalar.SIGNED

    def _coerce(self, value: Value, kind: Kind) -> str:
        """Convert a scalar to `kind` and return its IR text."""
        text = value.parts[0]
        if value.kind is kind:
            return text
        if kind is Scalar.TRUTH:
            return self._is_true(value)
        # A value without parts stands for the target type. This rejects a float as an integer, and mixed signedness.
        if self._common_type(value, Value(kind, ())) is not kind:
            self._fail("expected an integer, not a float")
        if value.kind is Scalar.TRUTH:
            text = self._emit_named(f"zext i1 {text} to i64")
        return self._emit_named(f"sitofp i64 {text} to double") if kind is Scalar.FLOAT else text

    def _common_type(self, *values: Value) -> Scalar:
        """Return the type in which to combine the operands: FLOAT or UNSIGNED if one of them is, else SIGNED."""
        kinds = {self._variable_type(value) for value in values if value.kind not in (Scalar.NUMBER, Scalar.TRUTH)}
        if Scalar.UNSIGNED in kinds and len(kinds) > 1:
            self._fail("signed and unsigned numbers never mix: convert one with np.int64(…) or np.uint64(…)")
        if Scalar.FLOAT in kinds:
            return Scalar.FLOAT
        return kinds.pop() if kinds else Scalar.SIGNED

    def _values(self, node: ast.expr) -> list[Value]:
        """Translate an expression into its values: several for a tuple or a call."""
        if isinstance(node, ast.Tuple):
            return [self._value(part) for part in node.elts]
        return self._call(node) if isinstance(node, ast.Call) else [self._value(node)]

    def _value(self, node: ast.expr) -> Value:
        """Translate an expression with a single value. Numbers known at compile time become IR constants."""
        constant = self._resolve(node)
        if isinstance(constant, float):
            # The IR takes an exact double as its bit pattern in hexadecimal.
            return Value(Scalar.FLOAT, (f"0x{struct.pack('>d', constant).hex()}",))
        if isinstance(constant, (int, np.integer)):
            if not -(1 << 63) <= constant < 1 << 64:
                self._fail(f"{constant} has more than 64 bits")
            # Write the constant as the signed number with the same 64 bits.
            as_signed = (int(constant) + (1 << 63)) % (1 << 64) - (1 << 63)
            is_unsigned = isinstance(constant, np.unsignedinteger) or constant >= 1 << 63
            kind = Scalar.UNSIGNED if is_unsigned else Scalar.NUMBER
            return Value(kind, (str(as_signed),))
        return self._get(node)

    def _resolve(self, node: ast.expr) -> Any:
        """Return the Python object for a literal, a global, a builtin or an attribute of these; otherwise None."""
        if isinstance(node, ast.Constant):
            return node.value
        if isinstance(node, ast.Name) and node.id not in self._variables:
            return self._function.__globals__.get(node.id, getattr(builtins, node.id, None))
        if isinstance(node, ast.Attribute):
            return getattr(self._resolve(node.value), node.attr, None)
        return None

    def _get_name(self, node: ast.Name) -> Value:
        if node.id not in self._variables:
            self._fail(f"{node.id} has no value yet")
        kind = self._variables[node.id]
        parts = [
            self._emit_named(f"load {type_}, ptr %{node.id}.at{index}") for index, type_ in enumerate(llvm_types(kind))
        ]
        return Value(kind, tuple(parts))

    def _get_attribute(self, node: ast.Attribute) -> Value:
        """Load a field, marked invariant: fields never change while compiled code runs."""
        owner = self._value(node.value)
        fields = owner.kind.fields if isinstance(owner.kind, Record) else ()
        names = [name for name, _ in fields]
        if node.attr not in names:
            self._fail(f"{ast.unparse(node)!r} is not a field of a named tuple")
        position = names.index(node.attr)
        _, field_kind = fields[position]
        first_slot = sum(len(llvm_types(kind)) for _, kind in fields[:position])
        parts = []
        for index, type_ in enumerate(llvm_types(field_kind), first_slot):
            address = self._emit_named(f"getelementptr inbounds i64, ptr {owner.parts[0]}, i64 {index}")
            # `!0` is the empty metadata node that `arrays.entry` defines.
            parts.append(self._emit_named(f"load {type_}, ptr {address}, align 8, !invariant.load !0"))
        return Value(field_kind, tuple(parts))

    def _get_subscript(self, node: ast.Subscript) -> Value:
        if isinstance(node.value, ast.Attribute) and node.value.attr == "shape":
            # `array.shape[i]`: the lengths follow the address among the array's parts.
            index = self._resolve(node.slice)
            return Value(Scalar.SIGNED, (self._value(node.value.value).parts[1 + index],))
        return self._load(self._element(node))

    def _element(self, node: ast.Subscript) -> Value:
        """Return an indexed element as an array of the remaining dimensions, possibly zero."""
        array = self._value(node.value)
        indexes = node.slice.elts if isinstance(node.slice, ast.Tuple) else [node.slice]
        if not isinstance(array.kind, Array) or len(indexes) > array.kind.dimensions:
            self._fail(f"{ast.unparse(node)!r} has no such item")
        rank, indexed = array.kind.dimensions, len(indexes)
        address, lengths, strides = array.parts[0], array.parts[1 : rank + 1], array.parts[rank + 1 :]
        # The last dimension has no stored stride, since its elements are adjacent.
        for index_node, stride in zip(indexes, (*strides, str(array.kind.item_bytes)), strict=False):
            index = self._value(index_node)
            offset = self._emit_named(f"mul nsw i64 {self._coerce(index, self._common_type(index))}, {stride}")
            address = self._emit_named(f"getelementptr inbounds i8, ptr {address}, i64 {offset}")
        remaining = array.kind._replace(dimensions=rank - indexed)
        return Value(remaining, (address, *lengths[indexed:], *strides[indexed:]))

    def _load(self, item: Value) -> Value:
        """Load the element that `_element` has addressed, widened to 64 bits. A row is returned as it is."""
        kind = item.kind
        if not isinstance(kind, Array) or kind.dimensions:
            return item
        loaded = self._emit_named(f"load {kind.item}, ptr {item.parts[0]}")
        if kind.item == "double":
            return Value(Scalar.FLOAT, (loaded,))
        if kind.item != "i64":
            loaded = self._emit_named(f"{'sext' if kind.is_signed else 'zext'} {kind.item} {loaded} to i64")
        # Narrower unsigned elements fit into a signed 64-bit integer, and become one.
        is_unsigned = kind.item == "i64" and not kind.is_signed
        return Value(Scalar.UNSIGNED if is_unsigned else Scalar.SIGNED, (loaded,))

    def _store(self, item: Value, value: Value) -> None:
        """Store a scalar in the element that `_element` has addressed, narrowed to the element's type."""
        if not isinstance(item.kind, Array) or item.kind.dimensions:
            self._fail("a single item can be assigned to, not a row")
        item_type = item.kind.item
        # An integer element takes a value of either signedness, since only the bits are stored.
        integer_kind = Scalar.UNSIGNED if value.kind is Scalar.UNSIGNED else Scalar.SIGNED
        scalar = Scalar.FLOAT if item_type == "double" else integer_kind
        operand = self._coerce(value, scalar)
        self._program.writes = True
        if item.kind.format == _BOOL_FORMAT:
            operand = self._emit_named(f"zext i1 {self._emit_named(f'icmp ne i64 {operand}, 0')} to i8")
        elif item_type not in ("i64", "double"):
            operand = self._emit_named(f"trunc i64 {operand} to {item_type}")
        self._emit_line(f"store {item_type} {operand}, ptr {item.parts[0]}")

    def _get_binop(self, node: ast.BinOp) -> Value:
        return self._binary(node.op, self._value(node.left), self._value(node.right))

    def _binary(self, operator: ast.operator, left: Value, right: Value) -> Value:
        kind = Scalar.FLOAT if isinstance(operator, ast.Div) else self._common_type(left, right)
        if isinstance(operator, ast.Div) and Scalar.FLOAT not in (left.kind, right.kind):
            self._fail("integers are divided by //; / is for floats, since it would round large integers first")
        a, b = self._coerce(left, kind), self._coerce(right, kind)
        if kind is Scalar.FLOAT and type(operator) in _FLOAT_OPCODES:
            return Value(kind, (self._emit_named(f"{_FLOAT_OPCODES[type(operator)]} double {a}, {b}"),))
        if kind is not Scalar.FLOAT and isinstance(operator, (ast.FloorDiv, ast.Mod)):
            return Value(kind, (self._divide(a, b, kind, is_modulo=isinstance(operator, ast.Mod)),))
        opcode = ARITHMETIC.get(type(operator))  # the integer instructions that do not depend on signedness
        if isinstance(operator, ast.RShift):
            opcode = "lshr" if kind is Scalar.UNSIGNED else "ashr"
        if opcode is None or kind is Scalar.FLOAT:
            self._fail(f"{type(operator).__name__} is not supported")
        return Value(kind, (self._emit_named(f"{opcode} i64 {a}, {b}"),))

    def _divide(self, a: str, b: str, kind: Scalar, *, is_modulo: bool) -> str:
        """Emit floor division or modulo as in Python; processors truncate towards 0."""
        if kind is Scalar.UNSIGNED:
            return self._emit_named(f"{'urem' if is_modulo else 'udiv'} i64 {a}, {b}")
        if b.startswith("%"):
            # The divisor is known only at run time. Dividing -2**63 by -1 overflows, which traps on some processors, so
            # compute a // -1 as -a // 1, and a % -1 as a % 1.
            is_minus_one = self._emit_named(f"icmp eq i64 {b}, -1")
            b = self._emit_named(f"select i1 {is_minus_one}, i64 1, i64 {b}")
            if not is_modulo:
                a = self._emit_named(f"select i1 {is_minus_one}, i64 {self._emit_named(f'sub i64 0, {a}')}, i64 {a}")
        remainder = self._emit_named(f"srem i64 {a}, {b}")
        # The truncated quotient is one too high if the remainder is not zero and its sign differs from the divisor's.
        signs_differ = self._emit_named(f"icmp slt i64 {self._emit_named(f'xor i64 {remainder}, {b}')}, 0")
        adjust = self._emit_named(f"and i1 {signs_differ}, {self._emit_named(f'icmp ne i64 {remainder}, 0')}")
        if is_modulo:
            return self._emit_named(f"add i64 {remainder}, {self._emit_named(f'select i1 {adjust}, i64 {b}, i64 0')}")
        truncated = self._emit_named(f"sdiv i64 {a}, {b}")
        excess = self._emit_named(f"zext i1 {adjust} to i64")
        return self._emit_named(f"sub i64 {truncated}, {excess}")

    def _get_unaryop(self, node: ast.UnaryOp) -> Value:
        if isinstance(node.op, ast.Not):
            return Value(Scalar.TRUTH, (self._emit_named(f"xor i1 {self._truth(node.operand)}, 1"),))
        value = self._value(node.operand)
        if isinstance(node.op, ast.USub) and value.kind is Scalar.NUMBER:
            return Value(Scalar.NUMBER, (str(-int(value.parts[0])),))
        if isinstance(node.op, ast.USub):
            return self._binary(ast.Sub(), Value(Scalar.NUMBER, ("0",)), value)
        if isinstance(node.op, ast.Invert):
            return self._binary(ast.BitXor(), value, Value(Scalar.NUMBER, ("-1",)))
        return value  # unary plus

    # Booleans

    def _truth(self, node: ast.expr) -> str:
        """Translate an expression that is used as a condition; return an `i1` operand."""
        if isinstance(node, ast.BoolOp):
            return self._short_circuit(map(self._truth, node.values), stop_at=isinstance(node.op, ast.Or))
        return self._is_true(self._value(node))

    def _is_true(self, value: Value) -> str:
        """Return an `i1` operand that tells whether a translated value is non-zero."""
        if value.kind is Scalar.NUMBER:
            return "0" if value.parts[0] == "0" else "1"
        if value.kind is Scalar.TRUTH:
            return value.parts[0]
        return self._compare("ne", value, Value(Scalar.NUMBER, ("0",)))

    def _get_boolop(self, node: ast.BoolOp) -> Value:
        """Translate `and` or `or` as a value. Operands must be booleans, since Python returns one of them."""
        return Value(
            Scalar.TRUTH,
            (self._short_circuit(map(self._require_bool, node.values), stop_at=isinstance(node.op, ast.Or)),),
        )

    def _require_bool(self, node: ast.expr) -> str:
        value = self._value(node)
        if value.kind is not Scalar.TRUTH:
            self._fail(f"{ast.unparse(node)!r} is a number, but `and` and `or` need Booleans: use bool(…)")
        return value.parts[0]

    def _get_compare(self, node: ast.Compare) -> Value:
        return Value(Scalar.TRUTH, (self._all_of(self._comparisons(node), len(node.ops)),))

    def _comparisons(self, node: ast.Compare) -> Iterator[str]:
        """Yield each link of a chain such as `a < b < c`. Its code is emitted only when the caller asks for it."""
        left = self._value(node.left)
        for operator, comparator in zip(node.ops, node.comparators, strict=True):
            right = self._value(comparator)
            yield self._compare(_PREDICATES[type(operator)], left, right)
            left = right

    def _compare(self, predicate: str, left: Value, right: Value) -> str:
        kind = self._common_type(left, right)
        if kind is Scalar.FLOAT:
            # As in Python, a NaN makes `!=` true (LLVM's "unordered") and every other comparison false ("ordered").
            instruction = f"fcmp {'une' if predicate == 'ne' else 'o' + predicate} double"
        elif predicate in ("eq", "ne"):
            instruction = f"icmp {predicate} i64"
        else:
            instruction = f"icmp {'u' if kind is Scalar.UNSIGNED else 's'}{predicate} i64"
        return self._emit_named(f"{instruction} {self._coerce(left, kind)}, {self._coerce(right, kind)}")

    def _get_ifexp(self, node: ast.IfExp) -> Value:
        """Evaluate only the chosen side, since the other may read invalid memory."""
        slot, after = self._stack_slot(bits=64), self._new_name("chosen")
        then, otherwise = self._new_name("then"), self._new_name("else")
        self._branch_if(self._truth(node.test), then, otherwise)
        values: list[Value] = []
        for label, side in ((then, node.body), (otherwise, node.orelse)):
            self._begin_block(label)
            values.append(self._value(side))
            kind = self._common_type(*values)
            # The first side is already stored when the second is translated, too late to convert it to a float.
            if kind is Scalar.FLOAT and values[0].kind is not kind:
                self._fail("one branch is an integer, the other a float")
            self._emit_line(f"store {llvm_types(kind)[0]} {self._coerce(values[-1], kind)}, ptr {slot}")
            self._branch(after)
        self._begin_block(after)
        return Value(kind, (self._emit_named(f"load {llvm_types(kind)[0]}, ptr {slot}"),))

    # Calls

    def _call(self, node: ast.Call) -> list[Value]:
        target = self._resolve(node.func)
        if target is bool:
            return [Value(Scalar.TRUTH, (self._truth(node.args[0]),))]
        arguments = [self._value(argument) for argument in node.args]
        if target in (np.uint64, np.int64, int):
            kind = Scalar.UNSIGNED if target is np.uint64 else Scalar.SIGNED
            # A cast keeps the 64 bits and changes only the type. `_coerce` widens a Boolean and rejects a float.
            is_unsigned = arguments[0].kind is Scalar.UNSIGNED
            return [Value(kind, (self._coerce(arguments[0], Scalar.UNSIGNED if is_unsigned else Scalar.SIGNED),))]
        if target is len:  # an array's first length follows its address among the parts
            return [Value(Scalar.SIGNED, (arguments[0].parts[1],))]
        if target in (min, max):
            return [self._min_or_max("lt" if target is min else "gt", arguments)]
        function = getattr(target, "__wrapped__", target)  # the original of a `@compiled` function
        if not inspect.isfunction(function) or node.keywords:
            self._fail(f"{ast.unparse(node)!r} calls an unknown function or has wrong arguments")
        return self._call_function(function, arguments)

    def _min_or_max(self, predicate: str, values: list[Value]) -> Value:
        kind = self._common_type(*values)
        best = Value(kind, (self._coerce(values[0], kind),))
        for value in values[1:]:
            operand = self._coerce(value, kind)
            better = self._compare(predicate, Value(kind, (operand,)), best)
            type_ = llvm_types(kind)[0]
            best = Value(kind, (self._emit_named(f"select i1 {better}, {type_} {operand}, {type_} {best.parts[0]}"),))
        return best

    def _call_function(self, function: Callable[..., Any], arguments: list[Value]) -> list[Value]:
        """Emit a call of the function, translated for these arguments' types, and return its results."""
        kinds: list[Kind] = []
        operands: list[str] = []
        for value in arguments:
            kind = value.kind if isinstance(value.kind, (Array, Record)) else self._variable_type(value)
            parts = (self._coerce(value, kind),) if isinstance(kind, Scalar) else value.parts
            kinds.append(kind)
            operands += [f"{type_} {part}" for type_, part in zip(llvm_types(kind), parts, strict=True)]
        callee = self._program.add(function, tuple(kinds))
        return_type = result_type(callee.results)
        call = f"call {return_type} @{callee.name}({', '.join(operands)})"
        if not callee.results:
            self._emit_line(call)
            return []
        returned = self._emit_named(call)
        if len(callee.results) == 1:
            return [Value(callee.results[0], (returned,))]
        return [
            Value(kind, (self._emit_named(f"extractvalue {return_type} {returned}, {index}"),))
            for index, kind in enumerate(callee.results)
        ]
