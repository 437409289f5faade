"""Types of compiled array functions, and the translation of their expressions to LLVM IR."""

import ast
import builtins
import inspect
import struct
import textwrap
from collections.abc import Callable, Iterator
from enum import Enum
from typing import Any, NamedTuple, NoReturn, Protocol, TypeAlias

import numpy as np

from raclette.compiler.kernels.flow import ARITHMETIC, Flow
from raclette.compiler.kernels.writer import KernelError


class Scalar(Enum):
    """A scalar type. NUMBER is a constant that takes the type of the other operand."""

    NUMBER, SIGNED, UNSIGNED, TRUTH, FLOAT = range(5)


class Array(NamedTuple):
    """An array type. `format` is that of its buffer. Rows are contiguous, but may be slices of longer ones."""

    item: str
    is_signed: bool
    format: str
    dimensions: int

    @property
    def item_bytes(self) -> int:
        return 8 if self.item == "double" else int(self.item[1:]) // 8


class Record(NamedTuple):
    """A named tuple: names and kinds of its fields, whose parts lie one after the other, 8 bytes each."""

    fields: tuple[tuple[str, Any], ...]


Kind: TypeAlias = Scalar | Array | Record


class Value(NamedTuple):
    """A typed value whose `parts` are IR names or constants.

    An array's parts are its address, its lengths, and the byte strides of all but the last dimension.
    """

    kind: Kind
    parts: tuple[str, ...]


class Made(NamedTuple):
    """A translated IR function."""

    name: str
    results: tuple[Scalar, ...]


_FLOATING = {ast.Add: "fadd", ast.Sub: "fsub", ast.Mult: "fmul", ast.Div: "fdiv"}
_COMPARED = {ast.Eq: "eq", ast.NotEq: "ne", ast.Lt: "lt", ast.LtE: "le", ast.Gt: "gt", ast.GtE: "ge"}


def types_of(kind: Kind) -> list[str]:
    """Return the LLVM types of a value's parts."""
    if isinstance(kind, Array):
        return ["ptr", *["i64"] * max(2 * kind.dimensions - 1, 0)]
    return ["ptr"] if isinstance(kind, Record) else [{Scalar.TRUTH: "i1", Scalar.FLOAT: "double"}.get(kind, "i64")]


def result_type(results: tuple[Scalar, ...]) -> str:
    """Return the LLVM return type for these results."""
    parts = [types_of(kind)[0] for kind in results]
    if len(parts) < 2:
        return parts[0] if parts else "void"
    return "{ " + ", ".join(parts) + " }"


# The format of a buffer of Booleans.
_TRUTHS = "?"


class Functions(Protocol):
    """The registry of called functions. `writes` is set if one of them changes an array."""

    writes: bool

    def add(self, function: Callable[..., Any], kinds: tuple[Kind, ...]) -> Made:
        """Return the function translated for these argument types. Raises KernelError."""
        ...


class Expressions(Flow[Value]):
    """The expression translator. Each `_get_…` handles one kind of AST node."""

    def __init__(self, program: Functions, function: Callable[..., Any], kinds: tuple[Kind, ...]) -> None:
        (node,) = ast.parse(textwrap.dedent(inspect.getsource(function))).body
        super().__init__(node)
        assert isinstance(node, ast.FunctionDef)
        ast.increment_lineno(node, function.__code__.co_firstlineno - 1)
        self._program = program
        self._function = function
        self._body = node.body
        self._parameters = [argument.arg for argument in node.args.args]
        self._kinds = kinds
        self._variables: dict[str, Kind] = {}
        # The first `return` decides what the function gives.
        self.results: tuple[Scalar, ...] | None = None

    def _wrong(self, what: str) -> NoReturn:
        line = getattr(self._node, "lineno", 0)
        raise KernelError(f"{self._function.__module__}, line {line}, in {self._function.__name__}: {what}")

    # Values

    def _settled(self, value: Value) -> Scalar:
        """Return the type of a variable that is initialised with this value."""
        if not isinstance(value.kind, Scalar):
            self._wrong("a number belongs here")
        return value.kind if value.kind in (Scalar.UNSIGNED, Scalar.FLOAT) else Scalar.SIGNED

    def _as(self, value: Value, kind: Kind) -> str:
        """Convert a scalar to `kind` and return its IR text."""
        text = value.parts[0]
        if value.kind is kind:
            return text
        if kind is Scalar.TRUTH:
            return self._is_true(value)
        if self._side(value, Value(kind, ())) is not kind:
            self._wrong("a float where an integer belongs")
        if value.kind is Scalar.TRUTH:
            text = self._named(f"zext i1 {text} to i64")
        return self._named(f"sitofp i64 {text} to double") if kind is Scalar.FLOAT else text

    def _side(self, *values: Value) -> Scalar:
        """Return the common type of the operands."""
        kinds = {self._settled(value) for value in values if value.kind not in (Scalar.NUMBER, Scalar.TRUTH)}
        if Scalar.UNSIGNED in kinds and len(kinds) > 1:
            self._wrong("signed and unsigned numbers never mix: say which by np.int64(…) or np.uint64(…)")
        return Scalar.FLOAT if Scalar.FLOAT in kinds else kinds.pop() if kinds else Scalar.SIGNED

    def _values(self, node: ast.expr) -> list[Value]:
        """Translate an expression into its values: several for a tuple or a call."""
        if isinstance(node, ast.Tuple):
            return [self._value(part) for part in node.elts]
        return self._call(node) if isinstance(node, ast.Call) else [self._value(node)]

    def _value(self, node: ast.expr) -> Value:
        known = self._static(node)
        if isinstance(known, float):
            return Value(Scalar.FLOAT, (f"0x{struct.pack('>d', known).hex()}",))
        if isinstance(known, (int, np.integer)):
            if not -(1 << 63) <= known < 1 << 64:
                self._wrong(f"{known} has more than 64 bits")
            word = (int(known) + (1 << 63)) % (1 << 64) - (1 << 63)
            is_unsigned = isinstance(known, np.unsignedinteger) or known >= 1 << 63
            kind = Scalar.UNSIGNED if is_unsigned else Scalar.NUMBER
            return Value(kind, (str(word),))
        return self._get(node)

    def _static(self, node: ast.expr) -> Any:
        """Return the compile-time value of an expression, or None."""
        if isinstance(node, ast.Constant):
            return node.value
        if isinstance(node, ast.Name) and node.id not in self._variables:
            return self._function.__globals__.get(node.id, getattr(builtins, node.id, None))
        if isinstance(node, ast.Attribute):
            return getattr(self._static(node.value), node.attr, None)
        return None

    def _get_name(self, node: ast.Name) -> Value:
        if node.id not in self._variables:
            self._wrong(f"{node.id} has no value yet")
        kind = self._variables[node.id]
        parts = [self._named(f"load {type_}, ptr %{node.id}.at{index}") for index, type_ in enumerate(types_of(kind))]
        return Value(kind, tuple(parts))

    def _get_attribute(self, node: ast.Attribute) -> Value:
        """Load a field, marked invariant: fields never change while compiled code runs."""
        owner = self._value(node.value)
        fields = owner.kind.fields if isinstance(owner.kind, Record) else ()
        names = [name for name, _ in fields]
        if node.attr not in names:
            self._wrong(f"{ast.unparse(node)!r} is no field")
        which = names.index(node.attr)
        parts = []
        for index, type_ in enumerate(
            types_of(fields[which][1]), sum(len(types_of(kind)) for _, kind in fields[:which])
        ):
            address = self._named(f"getelementptr inbounds i64, ptr {owner.parts[0]}, i64 {index}")
            parts.append(self._named(f"load {type_}, ptr {address}, align 8, !invariant.load !0"))
        return Value(fields[which][1], tuple(parts))

    def _get_subscript(self, node: ast.Subscript) -> Value:
        if isinstance(node.value, ast.Attribute) and node.value.attr == "shape":
            index = self._static(node.slice)
            return Value(Scalar.SIGNED, (self._value(node.value.value).parts[1 + index],))
        return self._load(self._item(node))

    def _item(self, node: ast.Subscript) -> Value:
        """Return an indexed element as an array of the remaining dimensions, possibly zero."""
        array = self._value(node.value)
        indexes = node.slice.elts if isinstance(node.slice, ast.Tuple) else [node.slice]
        if not isinstance(array.kind, Array) or len(indexes) > array.kind.dimensions:
            self._wrong(f"{ast.unparse(node)!r} has no such item")
        count, last = array.kind.dimensions, len(indexes)
        start, lengths, steps = array.parts[0], array.parts[1 : count + 1], array.parts[count + 1 :]
        for part, step in zip(indexes, (*steps, str(array.kind.item_bytes)), strict=False):
            index = self._value(part)
            offset = self._named(f"mul nsw i64 {self._as(index, self._side(index))}, {step}")
            start = self._named(f"getelementptr inbounds i8, ptr {start}, i64 {offset}")
        left = array.kind._replace(dimensions=count - last)
        return Value(left, (start, *lengths[last:], *steps[last:]))

    def _load(self, item: Value) -> Value:
        kind = item.kind
        if not isinstance(kind, Array) or kind.dimensions:
            return item
        word = self._named(f"load {kind.item}, ptr {item.parts[0]}")
        if kind.item == "double":
            return Value(Scalar.FLOAT, (word,))
        if kind.item != "i64":
            word = self._named(f"{'sext' if kind.is_signed else 'zext'} {kind.item} {word} to i64")
        is_unsigned = kind.item == "i64" and not kind.is_signed
        return Value(Scalar.UNSIGNED if is_unsigned else Scalar.SIGNED, (word,))

    def _store(self, item: Value, value: Value) -> None:
        if not isinstance(item.kind, Array) or item.kind.dimensions:
            self._wrong("a single item can be assigned to, not a row")
        kind = item.kind.item
        is_unsigned = value.kind is Scalar.UNSIGNED
        side = Scalar.FLOAT if kind == "double" else Scalar.UNSIGNED if is_unsigned else Scalar.SIGNED
        word = self._as(value, side)
        self._program.writes = True
        if item.kind.format == _TRUTHS:
            word = self._named(f"zext i1 {self._named(f'icmp ne i64 {word}, 0')} to i8")
        elif kind not in ("i64", "double"):
            word = self._named(f"trunc i64 {word} to {kind}")
        self._do(f"store {kind} {word}, ptr {item.parts[0]}")

    def _get_binop(self, node: ast.BinOp) -> Value:
        return self._binary(node.op, self._value(node.left), self._value(node.right))

    def _binary(self, operator: ast.operator, left: Value, right: Value) -> Value:
        side = Scalar.FLOAT if isinstance(operator, ast.Div) else self._side(left, right)
        if isinstance(operator, ast.Div) and Scalar.FLOAT not in (left.kind, right.kind):
            self._wrong("integers are divided by //; / is for floats, since it would round large integers first")
        a, b = self._as(left, side), self._as(right, side)
        if side is Scalar.FLOAT and type(operator) in _FLOATING:
            return Value(side, (self._named(f"{_FLOATING[type(operator)]} double {a}, {b}"),))
        if side is not Scalar.FLOAT and isinstance(operator, (ast.FloorDiv, ast.Mod)):
            return Value(side, (self._divide(a, b, side, is_rest=isinstance(operator, ast.Mod)),))
        what = ARITHMETIC.get(type(operator))
        if isinstance(operator, ast.RShift):
            what = "lshr" if side is Scalar.UNSIGNED else "ashr"
        if what is None or side is Scalar.FLOAT:
            self._wrong(f"{type(operator).__name__} is not supported")
        return Value(side, (self._named(f"{what} i64 {a}, {b}"),))

    def _divide(self, a: str, b: str, side: Scalar, *, is_rest: bool) -> str:
        """Emit floor division or modulo as in Python; processors truncate towards 0."""
        if side is Scalar.UNSIGNED:
            return self._named(f"{'urem' if is_rest else 'udiv'} i64 {a}, {b}")
        if b.startswith("%"):
            # The minimum divided by -1 overflows, which traps on some processors.
            is_minus = self._named(f"icmp eq i64 {b}, -1")
            b = self._named(f"select i1 {is_minus}, i64 1, i64 {b}")
            if not is_rest:
                a = self._named(f"select i1 {is_minus}, i64 {self._named(f'sub i64 0, {a}')}, i64 {a}")
        rest = self._named(f"srem i64 {a}, {b}")
        differ = self._named(f"icmp slt i64 {self._named(f'xor i64 {rest}, {b}')}, 0")
        below = self._named(f"and i1 {differ}, {self._named(f'icmp ne i64 {rest}, 0')}")
        if is_rest:
            return self._named(f"add i64 {rest}, {self._named(f'select i1 {below}, i64 {b}, i64 0')}")
        return self._named(f"sub i64 {self._named(f'sdiv i64 {a}, {b}')}, {self._named(f'zext i1 {below} to i64')}")

    def _get_unaryop(self, node: ast.UnaryOp) -> Value:
        if isinstance(node.op, ast.Not):
            return Value(Scalar.TRUTH, (self._named(f"xor i1 {self._truth(node.operand)}, 1"),))
        value = self._value(node.operand)
        if isinstance(node.op, ast.USub) and value.kind is Scalar.NUMBER:
            return Value(Scalar.NUMBER, (str(-int(value.parts[0])),))
        zero, ones = (Value(Scalar.NUMBER, (text,)) for text in ("0", "-1"))
        if isinstance(node.op, ast.USub):
            return self._binary(ast.Sub(), zero, value)
        return self._binary(ast.BitXor(), value, ones) if isinstance(node.op, ast.Invert) else value

    # Booleans

    def _truth(self, node: ast.expr) -> str:
        if isinstance(node, ast.BoolOp):
            return self._decide(map(self._truth, node.values), stop_at=isinstance(node.op, ast.Or))
        return self._is_true(self._value(node))

    def _is_true(self, value: Value) -> str:
        if value.kind is Scalar.NUMBER:
            return str(int(value.parts[0] != "0"))
        return (
            value.parts[0] if value.kind is Scalar.TRUTH else self._compare("ne", value, Value(Scalar.NUMBER, ("0",)))
        )

    def _get_boolop(self, node: ast.BoolOp) -> Value:
        """Translate `and` or `or` as a value. Operands must be booleans, since Python returns one of them."""
        return Value(
            Scalar.TRUTH, (self._decide(map(self._strictly, node.values), stop_at=isinstance(node.op, ast.Or)),)
        )

    def _strictly(self, node: ast.expr) -> str:
        value = self._value(node)
        if value.kind is not Scalar.TRUTH:
            self._wrong(f"{ast.unparse(node)!r} is a number between and, or: say bool(…)")
        return value.parts[0]

    def _get_compare(self, node: ast.Compare) -> Value:
        return Value(Scalar.TRUTH, (self._all_of(self._comparisons(node), len(node.ops)),))

    def _comparisons(self, node: ast.Compare) -> Iterator[str]:
        left = self._value(node.left)
        for operator, comparator in zip(node.ops, node.comparators, strict=True):
            right = self._value(comparator)
            yield self._compare(_COMPARED[type(operator)], left, right)
            left = right

    def _compare(self, how: str, left: Value, right: Value) -> str:
        side = self._side(left, right)
        if side is Scalar.FLOAT:
            what = f"fcmp {'une' if how == 'ne' else 'o' + how} double"
        elif how in ("eq", "ne"):
            what = f"icmp {how} i64"
        else:
            what = f"icmp {'u' if side is Scalar.UNSIGNED else 's'}{how} i64"
        return self._named(f"{what} {self._as(left, side)}, {self._as(right, side)}")

    def _get_ifexp(self, node: ast.IfExp) -> Value:
        """Evaluate only the chosen side, since the other may read invalid memory."""
        place, after = self._place(64), self._fresh("chosen")
        then, otherwise = self._fresh("then"), self._fresh("else")
        self._branch_if(self._truth(node.test), then, otherwise)
        values: list[Value] = []
        for label, side in ((then, node.body), (otherwise, node.orelse)):
            self._begin(label)
            values.append(self._value(side))
            kind = self._side(*values)
            if kind is Scalar.FLOAT and values[0].kind is not kind:
                self._wrong("one branch is an integer, the other a float")
            self._do(f"store {types_of(kind)[0]} {self._as(values[-1], kind)}, ptr {place}")
            self._branch(after)
        self._begin(after)
        return Value(kind, (self._named(f"load {types_of(kind)[0]}, ptr {place}"),))

    # Calls

    def _call(self, node: ast.Call) -> list[Value]:
        target = self._static(node.func)
        if target is bool:
            return [Value(Scalar.TRUTH, (self._truth(node.args[0]),))]
        arguments = [self._value(argument) for argument in node.args]
        if target in (np.uint64, np.int64, int):
            kind = Scalar.UNSIGNED if target is np.uint64 else Scalar.SIGNED
            is_unsigned = arguments[0].kind is Scalar.UNSIGNED
            return [Value(kind, (self._as(arguments[0], Scalar.UNSIGNED if is_unsigned else Scalar.SIGNED),))]
        if target is len:
            return [Value(Scalar.SIGNED, (arguments[0].parts[1],))]
        if target in (min, max):
            return [self._extreme("lt" if target is min else "gt", arguments)]
        function = getattr(target, "__wrapped__", target)
        if not inspect.isfunction(function) or node.keywords:
            self._wrong(f"{ast.unparse(node)!r} calls an unknown function or has wrong arguments")
        return self._call_function(function, arguments)

    def _extreme(self, how: str, values: list[Value]) -> Value:
        side = self._side(*values)
        best = Value(side, (self._as(values[0], side),))
        for value in values[1:]:
            word = self._as(value, side)
            better = self._compare(how, Value(side, (word,)), best)
            type_ = types_of(side)[0]
            best = Value(side, (self._named(f"select i1 {better}, {type_} {word}, {type_} {best.parts[0]}"),))
        return best

    def _call_function(self, function: Callable[..., Any], arguments: list[Value]) -> list[Value]:
        kinds: list[Kind] = []
        given: list[str] = []
        for value in arguments:
            kind = value.kind if isinstance(value.kind, (Array, Record)) else self._settled(value)
            parts = (self._as(value, kind),) if isinstance(kind, Scalar) else value.parts
            kinds.append(kind)
            given += [f"{type_} {part}" for type_, part in zip(types_of(kind), parts, strict=True)]
        made = self._program.add(function, tuple(kinds))
        whole = result_type(made.results)
        call = f"call {whole} @{made.name}({', '.join(given)})"
        if not made.results:
            self._do(call)
            return []
        answer = self._named(call)
        if len(made.results) == 1:
            return [Value(made.results[0], (answer,))]
        return [
            Value(kind, (self._named(f"extractvalue {whole} {answer}, {index}"),))
            for index, kind in enumerate(made.results)
        ]
