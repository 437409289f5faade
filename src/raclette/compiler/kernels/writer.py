"""LLVM IR builder for one function of a kernel (a compiled subset of Python), with its value and signature types.

`primitives.kernel` defines the language. Its values are unsigned integers of fixed widths. A *record* is a struct,
which is passed as its 64-bit address, and a *table* is a module-level tuple of integers.

The translator is a chain of subclasses: `flow.Flow` (control flow and the emitting of lines), `Writer` (variables and
conversions), `expressions.Expressions`, and the statements in `translate`.
"""

import ast
from types import ModuleType
from typing import Any, NamedTuple, NoReturn

from raclette.compiler.kernels.flow import Flow, alignment
from raclette.primitives.errors import RacletteError
from raclette.primitives.kernel import WIDTHS, Record


class KernelError(RacletteError):
    """A construct in a kernel module that the kernel language does not support."""


class Value(NamedTuple):
    """An IR operand. `bits` is 0 for an untyped constant; `record` is set for the address of a record."""

    text: str
    bits: int
    record: type[Record] | None = None


class Kind(NamedTuple):
    """The type of a parameter, variable or result."""

    bits: int
    record: type[Record] | None = None


class Signature(NamedTuple):
    """A function's name in the IR, and its types. It may have several results, or none."""

    name: str
    results: tuple[Kind, ...]
    parameters: tuple[Kind, ...]


class Shared:
    """The declarations, tables and signatures that all functions of a translation share."""

    def __init__(self) -> None:
        # The `declare` line of each LLVM intrinsic in use, by name; and the IR name of each table, by its entries.
        self.declarations: dict[str, str] = {}
        self.tables: dict[tuple[int, ...], str] = {}
        # By the function's Python object.
        self.signatures: dict[Any, Signature] = {}

    def table(self, entries: tuple[int, ...]) -> str:
        """Return the name of the constant table with these entries."""
        return self.tables.setdefault(entries, f"table{len(self.tables)}")


def signature_of(module: ModuleType, node: ast.FunctionDef) -> Signature | None:
    """Return the function's signature, or None if it has an unsupported type."""
    returns = node.returns
    if isinstance(returns, ast.Subscript) and isinstance(returns.slice, ast.Tuple):  # `-> tuple[u64, u64]`
        outputs = returns.slice.elts
    else:
        outputs = [] if returns is None or (isinstance(returns, ast.Constant) and returns.value is None) else [returns]
    results = [kind_of(module, output) for output in outputs]
    parameters = [kind_of(module, argument.annotation) for argument in node.args.args]
    if None in results or None in parameters:
        return None
    # `@kernel.exported` marks the functions that Python calls. They keep their name; the others get the module's
    # prefix.
    exported = getattr(module, node.name).__dict__.get("exported")
    name = node.name if exported else f"{module.__name__.rpartition('.')[2]}.{node.name}"
    return Signature(name, tuple(filter(None, results)), tuple(filter(None, parameters)))


def kind_of(module: ModuleType, annotation: ast.expr | None) -> Kind | None:
    """Return the type of an annotation, or None if it is unsupported."""
    if isinstance(annotation, ast.Name):
        if annotation.id in WIDTHS:
            return Kind(WIDTHS[annotation.id])
        target = getattr(module, annotation.id, None)
        if isinstance(target, type) and issubclass(target, Record):
            return Kind(64, target)
    return None


def result_type(signature: Signature) -> str:
    """Return the function's LLVM return type; a struct if it has several results."""
    if not signature.results:
        return "void"
    parts = [f"i{kind.bits}" for kind in signature.results]
    return parts[0] if len(parts) == 1 else "{ " + ", ".join(parts) + " }"


class Writer(Flow[Value]):
    """The IR builder of one function, with fixed-width values, variables and tables."""

    def __init__(self, shared: Shared, module: ModuleType, node: ast.FunctionDef) -> None:
        super().__init__(node)
        self._shared = shared
        self._module = module
        self._function = node
        self._signature = shared.signatures[getattr(module, node.name)]
        # The stores that zero the variables when the function begins.
        self._initialisers: list[str] = []
        # The type of each local variable. The stack slot of `x` is named `%x.at`.
        self._variables: dict[str, Kind] = {}
        # The current value of the variable of each enclosing unrolled loop.
        self._constants: dict[str, int] = {}
        # The length of each list `x = [0] * n`, whose elements are separate variables: `x.0`, `x.1`, ...
        self._lists: dict[str, int] = {}

    def _fail(self, message: str) -> NoReturn:
        """Raise KernelError with the line of `_node`, the statement that is being translated."""
        line = getattr(self._node, "lineno", self._function.lineno)
        raise KernelError(f"{self._module.__name__}, line {line}, in {self._function.name}: {message}")

    def _emit(self, instruction: str, bits: int, record: type[Record] | None = None) -> Value:
        """Emit an instruction, and return its result as a value of this type."""
        return Value(self._emit_named(instruction), bits, record)

    def _declare(self, name: str, kind: Kind) -> None:
        """Create a local variable. Its slot goes into `_allocas`, the allocations at the function's start."""
        self._variables[name] = kind
        self._allocas.append(f"  %{name}.at = alloca i{kind.bits}, align {alignment(kind.bits)}")
        # Zero-initialise, so that a variable that a branch skips is never undefined.
        self._initialisers.append(f"  store i{kind.bits} 0, ptr %{name}.at")

    def _resolve(self, node: ast.expr) -> Any:
        """Resolve a name to a module-level constant, record, function or table, or None."""
        if isinstance(node, ast.Name):
            if node.id in self._constants:
                return self._constants[node.id]
            return None if node.id in self._variables else getattr(self._module, node.id, None)
        if isinstance(node, ast.Attribute):
            owner = self._resolve(node.value)
            return None if owner is None else getattr(owner, node.attr, None)
        return None

    def _constant_int(self, value: Value) -> int:
        if value.bits:
            self._fail("expected a constant")
        return int(value.text)

    def _coerce(self, value: Value, bits: int) -> Value:
        """Require a value to have this width; an untyped constant takes it."""
        if value.bits == bits:
            return value
        if value.bits:
            self._fail(f"expected {bits} bits, not {value.bits}: convert it with u{bits}(…)")
        number = int(value.text)
        # A negative constant is allowed, and stands for its two's complement.
        if not -(1 << (bits - 1)) <= number < 1 << bits:
            self._fail(f"{number} does not fit {bits} bits")
        return Value(str(number) if bits > 1 else str(number & 1), bits)

    def _cast(self, value: Value, bits: int, record: type[Record] | None = None) -> Value:
        """Zero-extend or truncate a value."""
        if value.bits == 0:
            return Value(str(int(value.text) & ((1 << bits) - 1)), bits, record)
        if value.bits == bits:
            return Value(value.text, bits, record)
        opcode = "zext" if value.bits < bits else "trunc"
        return self._emit(f"{opcode} i{value.bits} {value.text} to i{bits}", bits, record)

    def _pointer(self, address: Value) -> str:
        return self._emit(f"inttoptr i64 {self._coerce(address, 64).text} to ptr", 64).text

    def _declare_intrinsic(self, name: str, bits: int, argument_count: int, extra_parameters: str = "") -> str:
        """Declare an LLVM intrinsic for this integer width and return its name."""
        full_name = f"llvm.{name}.i{bits}"
        parameters = ", ".join([f"i{bits}"] * argument_count)
        self._shared.declarations[full_name] = f"declare i{bits} @{full_name}({parameters}{extra_parameters})"
        return full_name
