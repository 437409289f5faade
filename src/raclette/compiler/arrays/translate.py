"""Translation of functions over numpy arrays to LLVM IR.

Supported: 64-bit signed (`int`) and unsigned (`np.uint64`) integers, which never mix; `float`; arrays of these, by full
index or by row; named tuples of arrays; multiple results; `if`, `while`, `for … in range(…)`; `min`, `max`, `len`; and
calls. A function is translated once per combination of argument types, so parameters need no annotations.

There are no run-time checks: indexes must be in bounds and non-negative, shifts below 64 bits, and divisors non-zero.
The caller allocates all arrays.

The `@compiled` decorator drives this module, which translates statements. `arrays.expressions` has the expressions and
the types (*kinds*). A `Value` has a kind and *parts*, its IR operands: one for a scalar, several for an array.
"""

import ast
from collections.abc import Callable
from typing import Any

from raclette.compiler.arrays.expressions import (
    Expressions,
    Kind,
    Scalar,
    Translated,
    Value,
    llvm_types,
    result_type,
)
from raclette.compiler.kernels.writer import KernelError


class Program:
    """A function and all functions that it calls. `texts` holds their IR."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.writes = False  # whether any of the functions assigns to an array
        # By (function, argument types). None marks a translation in progress, which reveals recursion.
        self._translated: dict[tuple[Callable[..., Any], tuple[Kind, ...]], Translated | None] = {}

    def add(self, function: Callable[..., Any], kinds: tuple[Kind, ...], *, is_internal: bool = True) -> Translated:
        """Translate the function for these argument types, once; return its IR name and result types.

        `is_internal` gives it internal linkage, for a function that only compiled code calls. Raises KernelError.
        """
        key = function, kinds
        if key not in self._translated:
            self._translated[key] = None
            name = f"{function.__name__}.{len(self._translated)}"
            writer = _Function(self, function, kinds)
            self.texts.append(writer.text(name, "internal " if is_internal else ""))
            self._translated[key] = Translated(name, writer.results or ())
        translated = self._translated[key]
        if translated is None:
            raise KernelError(f"{function.__name__} calls itself")
        return translated


class _Function(Expressions):
    """The statement translator. Each `_do_…` handles one kind of statement.

    From the base classes: `_emit_named` emits an instruction and returns its result's name; `_value` translates
    an expression; `_element` returns the address of an array's element; `_resolve` looks up a name at compile
    time. Part `i` of a variable `x` is in the stack slot `%x.at<i>`. `_allocas` and `_lines` collect the function's
    stack allocations and body, and `_terminated` says that the current basic block has ended with a branch or return.
    `_coerce` converts a scalar to a kind and returns its operand, and `_fail` raises KernelError. `results` has the
    kinds of the function's results; it is None until the first `return` fixes them.
    """

    def text(self, name: str, linkage: str) -> str:
        """Return the function's IR."""
        if len(self._parameters) != len(self._kinds):
            self._fail(f"{len(self._kinds)} arguments for {len(self._parameters)} parameters")
        ir_parameters: list[str] = []
        for parameter, kind in zip(self._parameters, self._kinds, strict=True):
            parts = [f"%{parameter}.given{index}" for index, _ in enumerate(llvm_types(kind))]
            ir_parameters += [f"{type_} {part}" for type_, part in zip(llvm_types(kind), parts, strict=True)]
            self._assign_name(parameter, Value(kind, tuple(parts)))
        self._translate_body(self._body)
        if not self._terminated:
            if self.results:
                self._fail("ends without a result")
            self._emit_line("ret void")
        head = f"define {linkage}{result_type(self.results or ())} @{name}({', '.join(ir_parameters)}) nounwind {{"
        return "\n".join([head, "begin.0:", *self._allocas, *self._lines, "}"])

    # Statements

    def _do_return(self, node: ast.Return) -> None:
        values = [] if node.value is None else self._values(node.value)
        if self.results is None:
            self.results = tuple(self._variable_type(value) for value in values)
        if len(values) != len(self.results):
            self._fail(f"this return has {len(values)} results, but an earlier one has {len(self.results)}")
        operands = [self._coerce(value, kind) for value, kind in zip(values, self.results, strict=True)]
        return_type = result_type(self.results)
        if len(operands) > 1:
            struct = "poison"  # LLVM's placeholder value; the loop fills in each field
            for index, (operand, kind) in enumerate(zip(operands, self.results, strict=True)):
                struct = self._emit_named(
                    f"insertvalue {return_type} {struct}, {llvm_types(kind)[0]} {operand}, {index}"
                )
            operands = [struct]
        self._emit_line(" ".join(["ret", return_type, *operands]))
        self._terminated = True

    def _do_assign(self, node: ast.Assign) -> None:
        values = self._values(node.value)
        for target in node.targets:
            targets = target.elts if isinstance(target, ast.Tuple) else [target]
            if len(targets) != len(values):
                self._fail(f"{len(values)} values for {len(targets)} variables")
            for destination, value in zip(targets, values, strict=True):
                self._assign(destination, value)

    def _do_augassign(self, node: ast.AugAssign) -> None:
        if isinstance(node.target, ast.Subscript):
            item = self._element(node.target)
            self._store(item, self._binary(node.op, self._load(item), self._value(node.value)))
        else:
            name = ast.Name(ast.unparse(node.target))
            self._assign(name, self._binary(node.op, self._value(name), self._value(node.value)))

    def _assign(self, target: ast.expr, value: Value) -> None:
        if isinstance(target, ast.Name):
            self._assign_name(target.id, value)
        elif isinstance(target, ast.Subscript):
            self._store(self._element(target), value)
        else:
            self._fail("only variables and items can be assigned to")

    def _assign_name(self, name: str, value: Value) -> None:
        """Assign to a variable; its first value fixes its type."""
        if name not in self._variables:
            # NUMBER is an integer constant without a type yet; its variable becomes SIGNED. TRUTH is a Boolean.
            kind = self._variable_type(value) if value.kind in (Scalar.NUMBER, Scalar.SIGNED) else value.kind
            self._variables[name] = kind
            self._allocas += [f"  %{name}.at{index} = alloca {type_}" for index, type_ in enumerate(llvm_types(kind))]
        kind = self._variables[name]
        if kind is Scalar.TRUTH and value.kind is not kind and value.parts[0] not in ("0", "1"):
            self._fail(f"{name} is a Boolean and cannot take a number: convert its first value with int(…)")
        parts = (self._coerce(value, kind),) if isinstance(kind, Scalar) else value.parts
        if not isinstance(kind, Scalar) and kind != value.kind:
            self._fail(f"{name} already has another type")
        for index, (type_, part) in enumerate(zip(llvm_types(kind), parts, strict=True)):
            self._emit_line(f"store {type_} {part}, ptr %{name}.at{index}")

    def _do_for(self, node: ast.For) -> None:
        """Translate a `range` loop. As in Python, assigning to the variable does not affect the counter."""
        call = node.iter
        if node.orelse or not isinstance(node.target, ast.Name) or not isinstance(call, ast.Call):
            self._fail("a for loop must iterate over range(…), without else")
        if self._resolve(call.func) is not range:
            self._fail("a for loop must iterate over range(…)")
        bounds = [self._coerce(self._value(argument), Scalar.SIGNED) for argument in call.args]
        start, stop, step = {1: ["0", *bounds, "1"], 2: [*bounds, "1"], 3: bounds}[len(bounds)]
        if step.startswith("%"):  # an IR name, so not known at compile time
            self._fail("the step of a range must be a constant")
        slot = self._stack_slot(bits=64)
        self._emit_line(f"store i64 {start}, ptr {slot}")
        test, body, after = (self._new_name(label) for label in ("for", "body", "after"))
        self._begin_block(test)
        counter = self._emit_named(f"load i64, ptr {slot}")
        in_range = self._emit_named(f"icmp {'slt' if int(step) > 0 else 'sgt'} i64 {counter}, {stop}")
        self._branch_if(in_range, body, after)
        self._begin_block(body)
        self._assign_name(node.target.id, Value(Scalar.SIGNED, (counter,)))
        # Advance the counter before the body, so that `continue` can jump straight to the test.
        self._emit_line(f"store i64 {self._emit_named(f'add nsw i64 {counter}, {step}')}, ptr {slot}")
        self._loop(node.body, self._new_name("body"), continue_label=test, break_label=after)
