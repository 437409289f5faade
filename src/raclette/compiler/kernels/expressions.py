"""Translation of kernel expressions to LLVM IR.

A *kernel* is a function in the subset of Python that `primitives.kernel` defines. Its integers are unsigned and have
fixed widths. A *record* is a struct at an address, and a *table* is a module-level tuple of integers.

`_value` walks an expression's syntax tree, appends IR text to the current function, and returns a `Value`: the `text`
of an IR operand (a name `%…` or a literal) and its width in `bits`. A bool has 1 bit. `bits == 0` marks an *untyped
constant*, which is folded here or takes the other operand's width. With `x: u64`, `x + 2 * 3` becomes roughly:

    %a = load i64, ptr %x.at       each variable lives in a stack slot `%<name>.at`
    %b = add i64 %a, 6             the result is Value("%b", bits=64)

Addresses are 64-bit integers. That of a record also carries the record's class, in `Value.record`. A `Kind` is a type,
(bits, record), without a value.
"""

import ast
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from raclette.compiler.kernels.flow import ARITHMETIC
from raclette.compiler.kernels.writer import Kind, Signature, Value, Writer, result_type
from raclette.primitives import kernel
from raclette.primitives.kernel import WIDTHS, Record

# Python operator -> IR opcode. `ARITHMETIC` has those that are the same for signed and unsigned integers.
_ARITHMETIC = ARITHMETIC | {ast.RShift: "lshr", ast.FloorDiv: "udiv", ast.Mod: "urem"}
# How to evaluate an operator at compile time, if both operands are untyped constants.
_FOLDED: dict[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: lambda a, b: a + b,
    ast.Sub: lambda a, b: a - b,
    ast.Mult: lambda a, b: a * b,
    ast.BitAnd: lambda a, b: a & b,
    ast.BitOr: lambda a, b: a | b,
    ast.BitXor: lambda a, b: a ^ b,
    ast.LShift: lambda a, b: a << b,
    ast.RShift: lambda a, b: a >> b,
    ast.FloorDiv: lambda a, b: a // b,
    ast.Mod: lambda a, b: a % b,
    ast.Pow: lambda a, b: a**b,
}
# Python comparison -> unsigned predicate of IR's `icmp`. `_FOLDED_COMPARISONS` must have the same keys.
_PREDICATES = {ast.Eq: "eq", ast.NotEq: "ne", ast.Lt: "ult", ast.LtE: "ule", ast.Gt: "ugt", ast.GtE: "uge"}
_FOLDED_COMPARISONS: dict[type[ast.cmpop], Callable[[int, int], bool]] = {
    ast.Eq: lambda a, b: a == b,
    ast.NotEq: lambda a, b: a != b,
    ast.Lt: lambda a, b: a < b,
    ast.LtE: lambda a, b: a <= b,
    ast.Gt: lambda a, b: a > b,
    ast.GtE: lambda a, b: a >= b,
}
# Widest division that LLVM has an instruction for on every processor.
_DIVIDED_BITS_MAX = 64
# The last parameter of both functions is LLVM's flag `isvolatile`, which the calls below set to 0.
_DECLARATIONS = {
    "memmove": "declare void @llvm.memmove.p0.p0.i64(ptr, ptr, i64, i1)",
    "memset": "declare void @llvm.memset.p0.i64(ptr, i8, i64, i1)",
}


class Expressions(Writer):
    """The translator of one function's expressions. It inherits:

    - `_get(node)` calls the method named after the node's class, such as `_get_binop`. Calls end up in `_call`.
    - `_emit(instruction, bits, record)` appends to `_lines`, and returns the instruction's result as a `Value` of that
      type. `_emit_line` is for instructions without a result.
    - `_coerce(value, bits)` gives an untyped constant that width, and requires it of other values. `_cast` zero-extends
      or truncates. `_pointer` turns an address into an IR pointer.
    - `_resolve` returns the Python object that a name means at compile time, or None. `_fail` raises KernelError.
    - `_variables` has each local's `Kind`, and `_lists` the length of each list `x = [0] * n`, whose elements are the
      separate variables `x.0`, `x.1` and so on.
    - `_shared` belongs to the whole IR module: the kernels' `signatures`, the `declarations` of the LLVM intrinsics in
      use, and `table`, which registers a table and returns its IR name.
    """

    def _truth(self, node: ast.expr) -> str:
        """Translate a condition, and return it as an IR operand."""
        return self._condition(node).text

    def _condition(self, node: ast.expr) -> Value:
        """Translate an expression into its truth value: one bit, or an untyped constant."""
        value = self._value(node)
        if value.bits <= 1:
            return value
        return self._emit(f"icmp ne i{value.bits} {value.text}, 0", bits=1)

    def _value(self, node: ast.expr) -> Value:
        """Translate any expression. Unless it names a constant, `_get` dispatches it to a `_get_…` method."""
        static = self._resolve(node)
        if isinstance(static, int):
            return Value(str(int(static)), bits=0)
        return self._get(node)

    def _get_constant(self, node: ast.Constant) -> Value:
        if not isinstance(node.value, int):
            self._fail(f"{node.value!r} is not an integer")
        return Value(str(int(node.value)), bits=0)

    def _get_name(self, node: ast.Name) -> Value:
        if node.id not in self._variables:
            self._fail(f"{node.id} has no value yet")
        kind = self._variables[node.id]
        return self._emit(f"load i{kind.bits}, ptr %{node.id}.at", kind.bits, kind.record)

    def _get_attribute(self, node: ast.Attribute) -> Value:
        address, bits, record = self._field(node)
        return self._emit(f"load i{bits}, ptr {address}, align 8", bits, record)

    def _field(self, node: ast.Attribute) -> tuple[str, int, type[Record] | None]:
        """Return a record field's pointer, its width in bits, and the record type that it points to, if any."""
        owner = self._value(node.value)
        if owner.record is None or node.attr not in owner.record.fields:
            self._fail(f"{ast.unparse(node)!r} is not a field of a record")
        field = owner.record.fields[node.attr]
        # `field.target` is the name of a record class, which is looked up in the module that defines the owner.
        target = None if field.target is None else getattr(inspect.getmodule(owner.record), field.target, None)
        address = self._emit(f"add i64 {owner.text}, {field.offset}", bits=64)
        return self._pointer(address), field.bits, target

    def _get_binop(self, node: ast.BinOp) -> Value:
        return self._binary(node.op, self._value(node.left), self._value(node.right))

    def _binary(self, operator: ast.operator, left: Value, right: Value) -> Value:
        if not left.bits and not right.bits:
            return Value(str(_FOLDED[type(operator)](int(left.text), int(right.text))), bits=0)
        if type(operator) not in _ARITHMETIC:
            self._fail(f"{type(operator).__name__} is supported only between constants")
        opcode = _ARITHMETIC[type(operator)]
        bits = left.bits or right.bits
        if bits == 1 and opcode not in ("and", "or", "xor"):
            self._fail("arithmetic on a bool: convert it with u64(…)")
        if opcode in ("shl", "lshr"):
            return self._shift(opcode, left, right)
        left, right = self._coerce(left, bits), self._coerce(right, bits)
        if opcode in ("udiv", "urem"):
            return self._divide(opcode, left, right)
        return self._emit(f"{opcode} i{bits} {left.text}, {right.text}", bits)

    def _divide(self, opcode: str, left: Value, right: Value) -> Value:
        """Emit a division or remainder. A divisor of zero, undefined in IR, gives 0."""
        bits = left.bits
        if bits > _DIVIDED_BITS_MAX:
            self._fail(f"cannot divide {bits} bits; at most {_DIVIDED_BITS_MAX}")
        if not right.text.startswith("%") and int(right.text):  # a constant other than zero needs no guard
            return self._emit(f"{opcode} i{bits} {left.text}, {right.text}", bits)
        is_zero = self._emit(f"icmp eq i{bits} {right.text}, 0", bits=1)
        divisor = self._emit(f"select i1 {is_zero.text}, i{bits} 1, i{bits} {right.text}", bits)
        result = self._emit(f"{opcode} i{bits} {left.text}, {divisor.text}", bits)
        return self._emit(f"select i1 {is_zero.text}, i{bits} 0, i{bits} {result.text}", bits)

    def _shift(self, opcode: str, left: Value, right: Value) -> Value:
        """Emit `left` shifted by `right` bits: leftwards ("shl"), or rightwards with zeros ("lshr") or sign ("ashr").

        A count of the width or more is undefined in IR. Here it shifts all bits out.
        """
        if not left.bits:
            self._fail("a shifted constant needs a width, such as u64(1)")
        bits = left.bits
        if not right.bits:
            count = int(right.text)
            if count < 0:
                self._fail(f"a shift by {count}: the count must not be negative")
            if count < bits:
                return self._emit(f"{opcode} i{bits} {left.text}, {count}", bits)
            return self._emit(f"ashr i{bits} {left.text}, {bits - 1}", bits) if opcode == "ashr" else Value("0", bits)
        # The count is known only at run time. If it is out of range, `ashr` shifts by `bits - 1`, which leaves only
        # sign bits; the other shifts use the count 0, and their result is then replaced by 0.
        right = self._cast(right, max(right.bits, 64))  # only widens: truncating could bring a huge count into range
        in_range = self._emit(f"icmp ult i{right.bits} {right.text}, {bits}", bits=1)
        fallback = f"i{right.bits} {bits - 1 if opcode == 'ashr' else 0}"
        safe_count = self._emit(f"select i1 {in_range.text}, i{right.bits} {right.text}, {fallback}", right.bits)
        result = self._emit(f"{opcode} i{bits} {left.text}, {self._cast(safe_count, bits).text}", bits)
        if opcode == "ashr":
            return result
        return self._emit(f"select i1 {in_range.text}, i{bits} {result.text}, i{bits} 0", bits)

    def _get_unaryop(self, node: ast.UnaryOp) -> Value:
        if isinstance(node.op, ast.Not):
            value = self._condition(node.operand)
            if not value.bits:
                return Value(str(int(not int(value.text))), bits=0)
            return self._emit(f"xor i1 {value.text}, true", bits=1)
        value = self._value(node.operand)
        if isinstance(node.op, ast.USub):
            return self._binary(ast.Sub(), Value("0", bits=0), value)
        if isinstance(node.op, ast.Invert):
            if value.bits == 1:
                self._fail("~ on a bool: use `not`")
            return self._binary(ast.BitXor(), value, Value("-1", bits=0))
        return value  # unary plus

    def _get_compare(self, node: ast.Compare) -> Value:
        if isinstance(node.ops[0], (ast.In, ast.NotIn)):
            if len(node.ops) > 1:
                self._fail("`in` cannot be part of a chain of comparisons")
            return self._is_one_of(self._value(node.left), node.comparators[0], isinstance(node.ops[0], ast.NotIn))
        return Value(self._all_of(self._comparisons(node), len(node.ops)), bits=1)

    def _comparisons(self, node: ast.Compare) -> Iterator[str]:
        """Emit the comparisons of a chain such as `a < b < c` one by one, so that `_all_of` can short-circuit them."""
        left = self._value(node.left)
        for operator, comparator in zip(node.ops, node.comparators, strict=True):
            right = self._value(comparator)
            yield self._compare(operator, left, right).text
            left = right

    def _is_one_of(self, value: Value, among: ast.expr, negated: bool) -> Value:
        """Translate `x in (A, B)` over constants, or `not in` if `negated`."""
        if not isinstance(among, ast.Tuple):
            self._fail("`in` needs a literal tuple of constants")
        any_equal = Value("0", bits=1)
        for part in among.elts:
            is_equal = self._compare(ast.Eq(), value, self._value(part))
            any_equal = self._emit(f"or i1 {any_equal.text}, {is_equal.text}", bits=1)
        return self._emit(f"xor i1 {any_equal.text}, {int(negated)}", bits=1)  # xor 1 negates; xor 0 changes nothing

    def _compare(self, operator: ast.cmpop, left: Value, right: Value) -> Value:
        if type(operator) not in _PREDICATES:
            self._fail(f"{type(operator).__name__} is not supported")
        bits = left.bits or right.bits
        if not bits:
            return Value(str(int(_FOLDED_COMPARISONS[type(operator)](int(left.text), int(right.text)))), bits=0)
        if any(not side.bits and int(side.text) < 0 for side in (left, right)):
            self._fail("unsigned comparison with a negative constant: use less_signed")
        left, right = self._coerce(left, bits), self._coerce(right, bits)
        return self._emit(f"icmp {_PREDICATES[type(operator)]} i{bits} {left.text}, {right.text}", bits=1)

    def _get_boolop(self, node: ast.BoolOp) -> Value:
        # This must stay a generator: each operand's instructions belong after the branch on the previous operand.
        conditions = (self._coerce(self._condition(value), 1).text for value in node.values)
        # Evaluation stops at the first true operand of `or`, or at the first false one of `and`.
        return Value(self._short_circuit(conditions, stop_at=isinstance(node.op, ast.Or)), bits=1)

    def _get_ifexp(self, node: ast.IfExp) -> Value:
        """Evaluate only the chosen side, since the other may read invalid memory."""
        condition = self._condition(node.test)
        if not condition.bits:
            return self._value(node.body if int(condition.text) else node.orelse)
        # Both branches store their result in one stack slot, whose width is needed first. Two constants get 64 bits.
        then_kind, else_kind = [self._kind_of_value(side) for side in (node.body, node.orelse)]
        bits, record = then_kind.bits or else_kind.bits or 64, then_kind.record
        slot, after = self._stack_slot(bits), self._new_name("chosen")
        then, otherwise = self._new_name("then"), self._new_name("else")
        self._branch_if(condition.text, then, otherwise)
        for label, side in ((then, node.body), (otherwise, node.orelse)):
            self._begin_block(label)
            self._emit_line(f"store i{bits} {self._coerce(self._value(side), bits).text}, ptr {slot}")
            self._branch(after)
        self._begin_block(after)
        return self._emit(f"load i{bits}, ptr {slot}", bits, record)

    def _kind_of_value(self, node: ast.expr) -> Kind:
        """Return an expression's type, discarding the instructions emitted to find it."""
        line_count = len(self._lines)
        value = self._value(node)
        del self._lines[line_count:]
        self._terminated = False  # the basic block that we return to has no closing branch yet
        return Kind(value.bits, value.record)

    def _list_variable(self, node: ast.Subscript) -> str:
        """Return the name of the variable that holds a list element. The index must be a constant."""
        name = node.value.id if isinstance(node.value, ast.Name) else ""
        index = self._constant_int(self._value(node.slice))
        if not 0 <= index < self._lists.get(name, 0):
            self._fail(f"{ast.unparse(node)!r} is not an element of a list")
        return f"{name}.{index}"

    def _get_subscript(self, node: ast.Subscript) -> Value:
        """Read an element of a list or table. A table index that is out of range at run time gives 0."""
        if isinstance(node.value, ast.Name) and node.value.id in self._lists:
            return self._get_name(ast.Name(self._list_variable(node)))
        table = self._resolve(node.value)
        if not isinstance(table, tuple):
            self._fail(f"{ast.unparse(node.value)!r} is not a table (a module-level tuple of integers)")
        index = self._value(node.slice)
        if not index.bits:
            return Value(str(table[int(index.text)]), bits=0)
        # For an index out of range, load entry 0, which is safe, and then replace the result by 0.
        index = self._cast(index, max(index.bits, 64))
        in_range = self._emit(f"icmp ult i{index.bits} {index.text}, {len(table)}", bits=1)
        safe_index = self._emit(f"select i1 {in_range.text}, i{index.bits} {index.text}, i{index.bits} 0", index.bits)
        operands = f"ptr @{self._shared.table(table)}, i64 {self._cast(safe_index, 64).text}"
        entry = self._emit(f"load i64, ptr {self._emit(f'getelementptr i64, {operands}', 64).text}", bits=64)
        return self._emit(f"select i1 {in_range.text}, i64 {entry.text}, i64 0", bits=64)

    # Calls

    def _call(self, node: ast.Call) -> list[Value]:
        """Translate a call of a cast, a built-in or another kernel. Return its results: none, one or several."""
        function = node.func
        if node.keywords:
            self._fail("keyword arguments are not supported")
        if isinstance(function, ast.Name) and function.id in WIDTHS:  # a cast, such as `u64(x)`
            return [self._cast_call(node, function.id)]
        target = self._resolve(function)
        if isinstance(target, type) and issubclass(target, Record):
            # `SomeRecord(address)` allocates nothing: it gives the address a record type.
            return [self._cast(self._value(node.args[0]), bits=64, record=target)]
        if target is kernel.address_of:
            if not isinstance(node.args[0], ast.Attribute):
                self._fail("only a field has an address")
            pointer, _, _ = self._field(node.args[0])
            return [self._emit(f"ptrtoint ptr {pointer} to i64", bits=64)]
        if target is kernel.table_address:
            return [self._emit(f"ptrtoint ptr @{self._shared.table(self._resolve(node.args[0]))} to i64", bits=64)]
        arguments = [self._value(argument) for argument in node.args]
        if target in _INTRINSICS:
            return _INTRINSICS[target](self, *arguments)
        signature = self._shared.signatures.get(target)
        if signature is None or len(arguments) != len(signature.parameters):
            self._fail(f"{ast.unparse(node)!r} calls an unknown function or has wrong arguments")
        return self._call_kernel(signature, arguments)

    def _cast_call(self, node: ast.Call, name: str) -> Value:
        if name == "bool":
            return self._coerce(self._condition(node.args[0]), 1)
        return self._cast(self._value(node.args[0]), WIDTHS[name])

    def _call_kernel(self, signature: Signature, arguments: list[Value]) -> list[Value]:
        operands = ", ".join(
            f"i{kind.bits} {self._coerce(argument, kind.bits).text}"
            for argument, kind in zip(arguments, signature.parameters, strict=True)
        )
        return_type, results = result_type(signature), signature.results
        if not results:
            self._emit_line(f"call void @{signature.name}({operands})")
            return []
        returned = self._emit(f"call {return_type} @{signature.name}({operands})", results[0].bits, results[0].record)
        if len(results) == 1:
            return [returned]
        # Several results come back as one IR struct, so only the `text` of `returned` is meaningful.
        return [
            self._emit(f"extractvalue {return_type} {returned.text}, {index}", kind.bits, kind.record)
            for index, kind in enumerate(results)
        ]

    # Built-in functions, called through `_INTRINSICS`. Like `_call`, each returns a list of results.
    # `_load` and `_store` access `bits` of memory, but kernels see at least a u64: `load8` extends, `store8` truncates.

    def _load(self, address: Value, bits: int) -> list[Value]:
        loaded = self._emit(f"load i{bits}, ptr {self._pointer(address)}, align 1", bits)
        return [self._cast(loaded, max(bits, 64))]

    def _store(self, address: Value, value: Value, bits: int) -> list[Value]:
        value = self._cast(self._coerce(value, max(bits, 64)), bits)
        self._emit_line(f"store i{bits} {value.text}, ptr {self._pointer(address)}, align 1")
        return []

    def _copy(self, to: Value, source: Value, count: Value) -> list[Value]:
        self._shared.declarations["memmove"] = _DECLARATIONS["memmove"]
        pointers = f"ptr {self._pointer(to)}, ptr {self._pointer(source)}"
        self._emit_line(f"call void @llvm.memmove.p0.p0.i64({pointers}, i64 {self._coerce(count, 64).text}, i1 0)")
        return []

    def _fill(self, to: Value, value: Value, count: Value) -> list[Value]:
        self._shared.declarations["memset"] = _DECLARATIONS["memset"]
        operands = f"ptr {self._pointer(to)}, i8 {self._cast(value, 8).text}"
        self._emit_line(f"call void @llvm.memset.p0.i64({operands}, i64 {self._coerce(count, 64).text}, i1 0)")
        return []

    def _swap_bytes(self, value: Value) -> list[Value]:
        bits, name = value.bits, self._declare_intrinsic("bswap", value.bits, argument_count=1)
        return [self._emit(f"call i{bits} @{name}(i{bits} {value.text})", bits)]

    def _leading_zeros(self, value: Value) -> list[Value]:
        name = self._declare_intrinsic("ctlz", value.bits, argument_count=1, extra_parameters=", i1")
        # The flag `i1 0` makes the result defined for the value 0.
        return [self._emit(f"call i{value.bits} @{name}(i{value.bits} {value.text}, i1 0)", value.bits)]

    def _rotate_left(self, value: Value, count: Value) -> list[Value]:
        bits = value.bits
        name, count = self._declare_intrinsic("fshl", bits, argument_count=3), self._coerce(count, bits)
        # A funnel shift (`fshl`) of a value joined with itself is a rotation.
        operands = ", ".join(f"i{bits} {part.text}" for part in (value, value, count))
        return [self._emit(f"call i{bits} @{name}({operands})", bits)]

    def _less_signed(self, left: Value, right: Value) -> list[Value]:
        bits = left.bits or right.bits
        left, right = self._coerce(left, bits), self._coerce(right, bits)
        return [self._emit(f"icmp slt i{bits} {left.text}, {right.text}", 1)]

    def _shift_signed(self, value: Value, count: Value) -> list[Value]:
        return [self._shift("ashr", value, count)]

    def _scratch(self, count: Value) -> list[Value]:
        """Reserve `count` bytes in the function's stack frame, and return their address."""
        name = f"%{self._new_name('scratch')}"
        # `_allocas` go to the function's entry, so a call within a loop gets the same bytes each time.
        self._allocas.append(f"  {name} = alloca [{self._constant_int(count)} x i8], align 32")
        return [self._emit(f"ptrtoint ptr {name} to i64", bits=64)]


# The translator of each built-in function of `primitives.kernel`, whose docstring there says what it does.
# Each is called with the `Expressions` object and the translated arguments.
_INTRINSICS: dict[Any, Callable[..., list[Value]]] = {
    kernel.load8: lambda self, address: self._load(address, 8),
    kernel.load32: lambda self, address: self._load(address, 32),
    kernel.load64: lambda self, address: self._load(address, 64),
    kernel.load256: lambda self, address: self._load(address, 256),
    kernel.store8: lambda self, address, value: self._store(address, value, 8),
    kernel.store32: lambda self, address, value: self._store(address, value, 32),
    kernel.store64: lambda self, address, value: self._store(address, value, 64),
    kernel.store256: lambda self, address, value: self._store(address, value, 256),
    kernel.copy: Expressions._copy,
    kernel.fill: Expressions._fill,
    kernel.swap_bytes: Expressions._swap_bytes,
    kernel.leading_zeros: Expressions._leading_zeros,
    kernel.rotate_left: Expressions._rotate_left,
    kernel.less_signed: Expressions._less_signed,
    kernel.shift_signed: Expressions._shift_signed,
    kernel.scratch: Expressions._scratch,
}
