"""Untyped control flow for generating LLVM IR: instructions, basic blocks, if, while, and, or."""

import ast
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import Generic, NoReturn, TypeVar

V = TypeVar("V")

# LLVM's instructions for the operators that are the same for signed and unsigned integers of any width.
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

    A condition is the text of an `i1`: a name (`%…`) or a constant.
    """

    def __init__(self) -> None:
        self._places: list[str] = []
        self._lines: list[str] = []
        self._count = 0
        self._ended = False
        # Labels that a branch targets; code under any other label is dead and omitted.
        self._reached: set[str] = set()

    def _fresh(self, name: str = "v") -> str:
        self._count += 1
        return f"{name}.{self._count}"

    def _do(self, instruction: str) -> None:
        if not self._ended:
            self._lines.append(f"  {instruction}")

    def _named(self, instruction: str) -> str:
        """Emit an instruction and return the name of its result."""
        name = f"%{self._fresh()}"
        self._do(f"{name} = {instruction}")
        return name

    def _branch(self, label: str) -> None:
        self._leave(f"br label %{label}", label)

    def _branch_if(self, truth: str, then: str, otherwise: str) -> None:
        self._leave(f"br i1 {truth}, label %{then}, label %{otherwise}", then, otherwise)

    def _leave(self, instruction: str, *labels: str) -> None:
        if not self._ended:
            self._do(instruction)
            self._reached.update(labels)
            self._ended = True

    def _begin(self, label: str) -> None:
        self._branch(label)
        if label in self._reached:
            self._lines.append(f"{label}:")
            self._ended = False

    def _place(self, bits: int) -> str:
        """Allocate a stack slot, which LLVM promotes to a register."""
        name = f"%{self._fresh('place')}"
        self._places.append(f"  {name} = alloca i{bits}, align {alignment(bits)}")
        return name

    def _decide(self, steps: Iterable[str], *, stop_at: bool) -> str:
        """Evaluate conditions with short-circuiting: return the first that equals `stop_at`, or the last."""
        place, after = self._place(1), self._fresh("known")
        for truth in steps:
            further = self._fresh("further")
            self._do(f"store i1 {truth}, ptr {place}")
            self._branch_if(truth, *((after, further) if stop_at else (further, after)))
            self._begin(further)
        self._begin(after)
        return self._named(f"load i1, ptr {place}")

    def _all_of(self, steps: Iterator[str], count: int) -> str:
        """Combine the parts of a chained comparison such as `a < b < c`."""
        return next(steps) if count == 1 else self._decide(steps, stop_at=False)


class Flow(Builder, ABC, Generic[V]):
    """The translator of one function. Each `_do_…` handles one kind of statement, each `_get_…` one of expression."""

    def __init__(self, node: ast.AST) -> None:
        super().__init__()
        # What is being translated, for messages.
        self._node = node
        # Where `continue` and `break` lead, innermost last.
        self._loops: list[tuple[str, str]] = []

    @abstractmethod
    def _wrong(self, what: str) -> NoReturn:
        """Raise KernelError."""

    @abstractmethod
    def _truth(self, node: ast.expr) -> str:
        """Translate an expression into a condition."""

    @abstractmethod
    def _call(self, node: ast.Call) -> list[V]:
        """Translate a call into its results."""

    def _get(self, node: ast.expr) -> V:
        method = getattr(self, f"_get_{type(node).__name__.lower()}", None)
        if method is None:
            self._wrong(f"{ast.unparse(node)!r} is not supported")
        value: V = method(node)
        return value

    def _get_call(self, node: ast.Call) -> V:
        results = self._call(node)
        if len(results) != 1:
            self._wrong(f"{ast.unparse(node.func)} has {len(results)} results")
        return results[0]

    def _run(self, body: Iterable[ast.stmt]) -> None:
        for statement in body:
            if self._ended:
                return
            self._node = statement
            method = getattr(self, f"_do_{type(statement).__name__.lower()}", None)
            if method is None:
                self._wrong(f"{type(statement).__name__} is not supported")
            method(statement)

    def _do_pass(self, node: ast.Pass) -> None:
        """Emit nothing."""

    def _do_expr(self, node: ast.Expr) -> None:
        if isinstance(node.value, ast.Call):
            self._call(node.value)
        elif not isinstance(node.value, ast.Constant):
            self._wrong("the result of this expression is unused")

    def _do_if(self, node: ast.If) -> None:
        truth = self._truth(node.test)
        if not truth.startswith("%"):
            self._run(node.body if int(truth) else node.orelse)
            return
        then, otherwise, after = self._fresh("then"), self._fresh("else"), self._fresh("after")
        self._branch_if(truth, then, otherwise if node.orelse else after)
        for label, body in ((then, node.body), (otherwise, node.orelse)):
            if body:
                self._begin(label)
                self._run(body)
                self._branch(after)
        self._begin(after)

    def _do_while(self, node: ast.While) -> None:
        if node.orelse:
            self._wrong("else on a loop is not supported")
        test, body, after = self._fresh("while"), self._fresh("body"), self._fresh("after")
        self._begin(test)
        truth = self._truth(node.test)
        if truth.startswith("%"):
            self._branch_if(truth, body, after)
        else:
            self._branch(body if int(truth) else after)
        self._loop(node.body, body, test, after)

    def _loop(self, body: list[ast.stmt], label: str, again: str, after: str) -> None:
        self._begin(label)
        self._loops.append((again, after))
        self._run(body)
        self._loops.pop()
        self._branch(again)
        self._begin(after)

    def _do_break(self, node: ast.Break) -> None:
        self._branch(self._loops[-1][1])

    def _do_continue(self, node: ast.Continue) -> None:
        self._branch(self._loops[-1][0])
