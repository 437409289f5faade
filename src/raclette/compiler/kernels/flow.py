"""Untyped control flow for generating LLVM IR: instructions, basic blocks, if, while, and, or.

These are the base classes of both translators from Python's syntax tree to IR text: `compiler.kernels` for fixed-width
integers and `compiler.arrays` for numpy arrays. The subclasses add types, expressions and assignments.

IR has no nested statements. A function is a list of *basic blocks*: a label, instructions, and one *terminator* (a
branch or return). `Builder` collects these as lines of text, and `Flow` walks the syntax tree. `if c: f()` becomes:

      br i1 %c, label %then.1, label %after.3
    then.1:
      call void @f()
      br label %after.3
    after.3:
"""

import ast
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import NoReturn

# LLVM's instructions for the operators that are the same for signed and unsigned integers of any width.
# Division, remainder and right shift depend on the sign, so they are left to the subclasses.
ARITHMETIC = {
    ast.Add: "add",
    ast.Sub: "sub",
    ast.Mult: "mul",
    ast.BitAnd: "and",
    ast.BitOr: "or",
    ast.BitXor: "xor",
    ast.LShift: "shl",
}


def alignment(bits: int) -> int:
    """Return the alignment in bytes of an integer of this width."""
    return min(max(bits // 8, 1), 8)


class Builder:
    """The IR builder of one function. Instructions after a block's terminator are dropped.

    A *condition* is the text of a one-bit operand (`i1`): a name such as "%v.7" if it is computed at run time, or a
    decimal number if it is known during translation.
    """

    def __init__(self) -> None:
        # The output. A subclass assembles the function from the stack allocations, which come first, and the body.
        self._allocas: list[str] = []
        self._lines: list[str] = []
        self._name_count = 0  # makes the names of values and labels unique
        self._terminated = False  # whether the current basic block has ended with a branch or return
        # Labels that a branch targets; code under any other label is dead and omitted.
        self._branch_targets: set[str] = set()

    def _new_name(self, name: str = "v") -> str:
        self._name_count += 1
        return f"{name}.{self._name_count}"

    def _emit_line(self, instruction: str) -> None:
        """Emit an instruction, unless it is unreachable."""
        if not self._terminated:
            self._lines.append(f"  {instruction}")

    def _emit_named(self, instruction: str) -> str:
        """Emit an instruction and return the name of its result."""
        name = f"%{self._new_name()}"
        self._emit_line(f"{name} = {instruction}")
        return name

    def _branch(self, label: str) -> None:
        self._terminate(f"br label %{label}", label)

    def _branch_if(self, condition: str, then: str, otherwise: str) -> None:
        self._terminate(f"br i1 {condition}, label %{then}, label %{otherwise}", then, otherwise)

    def _terminate(self, instruction: str, *labels: str) -> None:
        """End the current block with a terminator instruction that may jump to `labels`."""
        if not self._terminated:
            self._emit_line(instruction)
            self._branch_targets.update(labels)
            self._terminated = True

    def _begin_block(self, label: str) -> None:
        """Start the block `label`, falling through from the current block if that has no terminator.

        If nothing has branched to `label` yet, the block is dead: `_terminated` stays set, and its code is dropped.
        So a block's first incoming branch must be emitted before the block begins.
        """
        self._branch(label)
        if label in self._branch_targets:
            self._lines.append(f"{label}:")
            self._terminated = False

    def _stack_slot(self, bits: int) -> str:
        """Return a pointer to a new mutable variable. IR names are assigned only once, but a slot can be rewritten."""
        name = f"%{self._new_name('place')}"
        self._allocas.append(f"  {name} = alloca i{bits}, align {alignment(bits)}")
        return name

    def _short_circuit(self, conditions: Iterable[str], *, stop_at: bool) -> str:
        """Emit `or` (`stop_at` is True) or `and` (False) over the conditions, and return the result's name.

        `conditions` must be lazy: producing an item emits its instructions, which belong after the previous branch.
        """
        # Each operand overwrites the slot and, if it equals `stop_at`, skips the rest. The last one stored decides.
        slot, after = self._stack_slot(bits=1), self._new_name("known")
        for condition in conditions:
            next_test = self._new_name("further")
            self._emit_line(f"store i1 {condition}, ptr {slot}")
            self._branch_if(condition, *((after, next_test) if stop_at else (next_test, after)))
            self._begin_block(next_test)
        self._begin_block(after)
        return self._emit_named(f"load i1, ptr {slot}")

    def _all_of(self, conditions: Iterator[str], count: int) -> str:
        """Return the `and` of the `count` lazy comparisons in a chain like `a < b < c`. One alone needs no branch."""
        return next(conditions) if count == 1 else self._short_circuit(conditions, stop_at=False)


class Flow[V](Builder, ABC):
    """The translator of one function's syntax tree. `V` is the subclass's representation of a translated expression.

    Handlers are found by the lower-case name of a node's class: `_do_if` for the statement `ast.If`, `_get_call` for
    the expression `ast.Call`. A subclass supports more syntax by defining more such methods.
    """

    def __init__(self, node: ast.AST) -> None:
        super().__init__()
        # The statement that is being translated. Error messages give its line.
        self._node = node
        # (label for `continue`, label for `break`) of each enclosing loop, innermost last.
        self._loops: list[tuple[str, str]] = []

    @abstractmethod
    def _fail(self, message: str) -> NoReturn:
        """Raise KernelError for source code that cannot be translated, with the line of the current statement."""

    @abstractmethod
    def _truth(self, node: ast.expr) -> str:
        """Translate an expression into a condition."""

    @abstractmethod
    def _call(self, node: ast.Call) -> list[V]:
        """Emit a call and return the values that the function returns: none, one or several."""

    def _get(self, node: ast.expr) -> V:
        """Translate an expression with the method for its node type, such as `_get_binop` for `ast.BinOp`."""
        method = getattr(self, f"_get_{type(node).__name__.lower()}", None)
        if method is None:
            self._fail(f"{ast.unparse(node)!r} is not supported")
        value: V = method(node)
        return value

    def _get_call(self, node: ast.Call) -> V:
        results = self._call(node)
        if len(results) != 1:
            self._fail(f"{ast.unparse(node.func)} has {len(results)} results")
        return results[0]

    def _translate_body(self, body: Iterable[ast.stmt]) -> None:
        for statement in body:
            if self._terminated:  # the rest is unreachable, for example after `return`, and is not even checked
                return
            self._node = statement
            method = getattr(self, f"_do_{type(statement).__name__.lower()}", None)
            if method is None:
                self._fail(f"{type(statement).__name__} is not supported")
            method(statement)

    def _do_pass(self, node: ast.Pass) -> None:
        """Emit nothing."""

    def _do_expr(self, node: ast.Expr) -> None:
        if isinstance(node.value, ast.Call):
            self._call(node.value)
        elif not isinstance(node.value, ast.Constant):  # a lone constant, such as a docstring, is ignored
            self._fail("the result of this expression is unused")

    def _do_if(self, node: ast.If) -> None:
        condition = self._truth(node.test)
        if not condition.startswith("%"):  # a constant: translate only the branch that it selects
            self._translate_body(node.body if int(condition) else node.orelse)
            return
        then, otherwise, after = self._new_name("then"), self._new_name("else"), self._new_name("after")
        self._branch_if(condition, then, otherwise if node.orelse else after)
        for label, body in ((then, node.body), (otherwise, node.orelse)):
            if body:
                self._begin_block(label)
                self._translate_body(body)
                self._branch(after)
        self._begin_block(after)

    def _do_while(self, node: ast.While) -> None:
        if node.orelse:
            self._fail("else on a loop is not supported")
        test, body, after = self._new_name("while"), self._new_name("body"), self._new_name("after")
        self._begin_block(test)
        condition = self._truth(node.test)
        if condition.startswith("%"):
            self._branch_if(condition, body, after)
        else:  # a constant, as in `while True`
            self._branch(body if int(condition) else after)
        self._loop(node.body, body, test, after)

    def _loop(self, body: list[ast.stmt], label: str, continue_label: str, break_label: str) -> None:
        """Translate a loop's body as the block `label`, and start the block that follows the loop."""
        self._begin_block(label)
        self._loops.append((continue_label, break_label))
        self._translate_body(body)
        self._loops.pop()
        self._branch(continue_label)
        self._begin_block(break_label)

    def _do_break(self, node: ast.Break) -> None:
        self._branch(self._loops[-1][1])  # the innermost loop's `break_label`

    def _do_continue(self, node: ast.Continue) -> None:
        self._branch(self._loops[-1][0])  # the innermost loop's `continue_label`
