"""Translation of functions over numpy arrays to LLVM IR.

Supported: 64-bit signed (`int`) and unsigned (`np.uint64`) integers, which never mix; `float`; arrays of these, by full
index or by row; named tuples of arrays; multiple results; `if`, `while`, `for … in range(…)`; `min`, `max`, `len`; and
calls. A function is translated once per combination of argument types, so parameters need no annotations.

There are no run-time checks: indexes must be in bounds and non-negative, shifts below 64 bits, and divisors non-zero.
The caller allocates all arrays.
"""

import ast
from collections.abc import Callable
from typing import Any

from raclette.compiler.arrays.expressions import (
    Expressions,
    Kind,
    Made,
    Scalar,
    Value,
    result_type,
    types_of,
)
from raclette.compiler.kernels.writer import KernelError


class Program:
    """A function and all functions that it calls. `texts` holds their IR."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.writes = False
        self._made: dict[tuple[Callable[..., Any], tuple[Kind, ...]], Made | None] = {}

    def add(self, function: Callable[..., Any], kinds: tuple[Kind, ...], *, is_inner: bool = True) -> Made:
        """Return the function translated for these argument types. Raises KernelError."""
        key = function, kinds
        if key not in self._made:
            self._made[key] = None
            name = f"{function.__name__}.{len(self._made)}"
            writer = _Function(self, function, kinds)
            self.texts.append(writer.text(name, "internal " if is_inner else ""))
            self._made[key] = Made(name, writer.results or ())
        made = self._made[key]
        if made is None:
            raise KernelError(f"{function.__name__} calls itself")
        return made


class _Function(Expressions):
    """The statement translator. Each `_do_…` handles one kind of statement."""

    def text(self, name: str, linkage: str) -> str:
        """Return the function's IR."""
        if len(self._parameters) != len(self._kinds):
            self._wrong(f"{len(self._kinds)} arguments for {len(self._parameters)} parameters")
        given: list[str] = []
        for parameter, kind in zip(self._parameters, self._kinds, strict=True):
            parts = [f"%{parameter}.given{index}" for index, _ in enumerate(types_of(kind))]
            given += [f"{type_} {part}" for type_, part in zip(types_of(kind), parts, strict=True)]
            self._assign_name(parameter, Value(kind, tuple(parts)))
        self._run(self._body)
        if not self._ended:
            if self.results:
                self._wrong("ends without a result")
            self._do("ret void")
        head = f"define {linkage}{result_type(self.results or ())} @{name}({', '.join(given)}) nounwind {{"
        return "\n".join([head, "begin.0:", *self._places, *self._lines, "}"])

    # Statements

    def _do_return(self, node: ast.Return) -> None:
        values = [] if node.value is None else self._values(node.value)
        if self.results is None:
            self.results = tuple(self._settled(value) for value in values)
        if len(values) != len(self.results):
            self._wrong(f"{len(values)} results where {len(self.results)} were before")
        words = [self._as(value, kind) for value, kind in zip(values, self.results, strict=True)]
        whole = result_type(self.results)
        if len(words) > 1:
            text = "poison"
            for index, (word, kind) in enumerate(zip(words, self.results, strict=True)):
                text = self._named(f"insertvalue {whole} {text}, {types_of(kind)[0]} {word}, {index}")
            words = [text]
        self._do(" ".join(["ret", whole, *words]))
        self._ended = True

    def _do_assign(self, node: ast.Assign) -> None:
        values = self._values(node.value)
        for target in node.targets:
            targets = target.elts if isinstance(target, ast.Tuple) else [target]
            if len(targets) != len(values):
                self._wrong(f"{len(values)} values for {len(targets)} variables")
            for part, value in zip(targets, values, strict=True):
                self._assign(part, value)

    def _do_augassign(self, node: ast.AugAssign) -> None:
        if isinstance(node.target, ast.Subscript):
            item = self._item(node.target)
            self._store(item, self._binary(node.op, self._load(item), self._value(node.value)))
        else:
            name = ast.Name(ast.unparse(node.target))
            self._assign(name, self._binary(node.op, self._value(name), self._value(node.value)))

    def _assign(self, target: ast.expr, value: Value) -> None:
        if isinstance(target, ast.Name):
            self._assign_name(target.id, value)
        elif isinstance(target, ast.Subscript):
            self._store(self._item(target), value)
        else:
            self._wrong("only variables and items can be assigned to")

    def _assign_name(self, name: str, value: Value) -> None:
        """Assign to a variable; its first value fixes its type."""
        if name not in self._variables:
            kind = self._settled(value) if value.kind in (Scalar.NUMBER, Scalar.SIGNED) else value.kind
            self._variables[name] = kind
            self._places += [f"  %{name}.at{index} = alloca {type_}" for index, type_ in enumerate(types_of(kind))]
        kind = self._variables[name]
        if kind is Scalar.TRUTH and value.kind is not kind and value.parts[0] not in ("0", "1"):
            self._wrong(f"{name} was true or false before, and would be a number now: begin with int(…)")
        parts = (self._as(value, kind),) if isinstance(kind, Scalar) else value.parts
        if not isinstance(kind, Scalar) and kind != value.kind:
            self._wrong(f"{name} already has another type")
        for index, (type_, part) in enumerate(zip(types_of(kind), parts, strict=True)):
            self._do(f"store {type_} {part}, ptr %{name}.at{index}")

    def _do_for(self, node: ast.For) -> None:
        """Translate a `range` loop. As in Python, assigning to the variable does not affect the counter."""
        call = node.iter
        if node.orelse or not isinstance(node.target, ast.Name) or not isinstance(call, ast.Call):
            self._wrong("a for loop must iterate over range(…), without else")
        if self._static(call.func) is not range:
            self._wrong("a for loop must iterate over range(…)")
        counted = [self._as(self._value(argument), Scalar.SIGNED) for argument in call.args]
        start, stop, step = {1: ["0", *counted, "1"], 2: [*counted, "1"], 3: counted}[len(counted)]
        if step.startswith("%"):
            self._wrong("the step of a range is a constant")
        place = self._place(64)
        self._do(f"store i64 {start}, ptr {place}")
        test, body, after = (self._fresh(label) for label in ("for", "body", "after"))
        self._begin(test)
        now = self._named(f"load i64, ptr {place}")
        further = self._named(f"icmp {'slt' if int(step) > 0 else 'sgt'} i64 {now}, {stop}")
        self._branch_if(further, body, after)
        self._begin(body)
        self._assign_name(node.target.id, Value(Scalar.SIGNED, (now,)))
        self._do(f"store i64 {self._named(f'add nsw i64 {now}, {step}')}, ptr {place}")
        self._loop(node.body, self._fresh("body"), test, after)
