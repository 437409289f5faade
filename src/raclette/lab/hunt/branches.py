"""Branch coverage of a protocol's code: whether each condition was ever true and ever false.

It shows what randomised runs have not tested. `branches_of` recompiles the protocol's source with *marks*: inserted
calls that record the number of a `Branch`. Inside `Branches.watched`, each loaded function's `__code__` is the marked
version, so existing references to the function are measured too. This slows a run by at most a tenth.

Code that such runs cannot reach is left to other tests, and gets no marks: parameters, malformed messages, and the
built-in protocols' limits far above what a short run holds. A protocol is *custom* (`is_own`) if a user supplies it.
"""

import ast
import inspect
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from raclette.lab.hunt.proof_functions import proof_functions
from raclette.protocols import find_protocol
from raclette.store.sources import sources_of

# Module globals through which marks record themselves.
_MARK, _MARK_VALUE = "__mark_branch__", "__mark_value__"
# A branch's name shows at most this many characters of its condition's source.
WORDS_MAX = 70
# Submodules of a protocol that are not instrumented.
_SKIPPED_SUBMODULES = ("parameters", "codec", "lab")
# In a built-in protocol, a condition whose source contains this text tests a limit, and gets no mark.
_LIMIT_NAME_PART = "_MAX"


class Branch(NamedTuple):
    """One outcome of a condition, or the entry into a `case` or `except`. `str` describes it as never taken.

    `name` is like "module.Class.method: a < b: yes" (or "no"), or "module.function: except KeyError".
    """

    file: str
    line: int
    name: str

    def __str__(self) -> str:
        description = self.name.partition(": ")[2]
        text, _, outcome = description.rpartition(": ")
        never = {"yes": f"never true: {text}", "no": f"never false: {text}"}.get(
            outcome, f"never entered: {description}"
        )
        return f"{self.file}:{self.line}: {never}"


class _Marker(ast.NodeTransformer):
    """Transformer that rewrites a condition `x` to `(mark(k) is None) if x else (mark(k + 1) is not None)`.

    A mark returns None, so the rewritten expression has the truth value of `x`. Branch k is `branches[k]`, in the
    list to which the markers of all modules append. `_scope` names the enclosing module, classes and functions.
    """

    skips_limits = True

    def __init__(self, module: ModuleType, file: str, branches: list[Branch]) -> None:
        self._scope, self._file = [module.__name__.removeprefix("raclette.protocols.")], file
        self._globals = vars(module)
        self._branches = branches

    def _add_branch(self, description: str, line: int) -> int:
        """Register a branch of the current function and return its number."""
        self._branches.append(Branch(self._file, line, f"{'.'.join(self._scope)}: {description}"))
        return len(self._branches) - 1

    def _mark_call(self, number: int) -> ast.expr:
        return ast.Call(ast.Name(_MARK, ast.Load()), [ast.Constant(number)], [])

    def _add_outcomes(self, node: ast.expr) -> tuple[int, int]:
        """Register both outcomes of a condition; return the numbers of its true and its false branch."""
        source = ast.unparse(node)
        source = source if len(source) <= WORDS_MAX else source[: WORDS_MAX - 3] + "..."
        return self._add_branch(f"{source}: yes", node.lineno), self._add_branch(f"{source}: no", node.lineno)

    def _mark_both_outcomes(self, node: ast.expr) -> ast.expr:
        if self.skips_limits and _LIMIT_NAME_PART in ast.unparse(node):
            return node
        yes, no = self._add_outcomes(node)
        mark_and_true = ast.Compare(self._mark_call(yes), [ast.Is()], [ast.Constant(None)])
        mark_and_false = ast.Compare(self._mark_call(no), [ast.IsNot()], [ast.Constant(None)])
        # Mark nested conditions too. For a comparison, `visit` would lead back here, so visit only its children.
        inner: Any = self.generic_visit(node) if isinstance(node, ast.Compare) else self.visit(node)
        return ast.copy_location(ast.IfExp(inner, mark_and_true, mark_and_false), node)

    def _mark_condition(self, node: ast.expr) -> ast.expr:
        """Mark an expression of which only the truth value is used. In `a and not b`, mark `a` and `b` separately."""
        if isinstance(node, ast.BoolOp):
            node.values = [self._mark_condition(value) for value in node.values]
            return node
        if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
            node.operand = self._mark_condition(node.operand)
            return node
        return node if isinstance(node, ast.Constant) else self._mark_both_outcomes(node)

    def visit_Compare(self, node: ast.Compare) -> ast.expr:
        return self._mark_both_outcomes(node)

    def visit_If(self, node: ast.If) -> ast.AST:
        node.test = self._mark_condition(node.test)
        node.body = [self.visit(child) for child in node.body]
        node.orelse = [self.visit(child) for child in node.orelse]
        return node

    def visit_While(self, node: ast.While) -> ast.AST:
        node.test = self._mark_condition(node.test)
        node.body = [self.visit(child) for child in node.body]
        return node

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        node.test = self._mark_condition(node.test)
        node.body, node.orelse = self.visit(node.body), self.visit(node.orelse)
        return node

    def visit_comprehension(self, node: ast.comprehension) -> ast.AST:
        node.iter = self.visit(node.iter)
        node.ifs = [self._mark_condition(test) for test in node.ifs]
        return node

    def visit_match_case(self, node: ast.match_case) -> Any:
        self.generic_visit(node)
        return self._mark_entry(node, f"case {ast.unparse(node.pattern)}")

    def visit_ExceptHandler(self, node: ast.ExceptHandler) -> Any:
        self.generic_visit(node)
        return self._mark_entry(node, f"except {ast.unparse(node.type) if node.type else ''}")

    def _mark_entry(self, node: Any, description: str) -> Any:
        number = self._add_branch(description, node.body[0].lineno)
        node.body.insert(0, ast.copy_location(ast.Expr(self._mark_call(number)), node.body[0]))
        return node

    def visit_ClassDef(self, node: ast.ClassDef) -> ast.AST:
        return self._visit_scope(node)

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        return self._visit_scope(node)

    def _visit_scope(self, node: ast.ClassDef | ast.FunctionDef) -> ast.AST:
        self._scope.append(node.name)
        node.body = [self.visit(child) for child in node.body]
        self._scope.pop()
        return node


class _CustomMarker(_Marker):
    """Marker of a custom protocol, which also marks conditions on limits and the calls inside `and` and `or`."""

    skips_limits = False

    def _add_branch(self, description: str, line: int) -> int:
        """Register a branch, with its number in its name if the function already has an equal condition."""
        number = super()._add_branch(description, line)
        branch = self._branches[number]
        # `passed` reports names, so equally named branches would count as one, as they do in built-in protocols.
        if any(other.name == branch.name for other in self._branches[:number]):
            self._branches[number] = branch._replace(name=branch.name.replace(": ", f"#{number}: ", 1))
        return number

    def visit_Module(self, node: ast.Module) -> ast.AST:
        """Skip top-level statements that contain no function: they ran at the import, and never run again."""
        node.body = [self.visit(child) if any(map(_is_function, ast.walk(child))) else child for child in node.body]
        return node

    def _creates_truthy_object(self, call: ast.Call) -> bool:
        """Return whether the call creates an object that is always true, as in `stored_lock or Lock()`."""
        first, *rest = ast.unparse(call.func).split(".")
        called = self._globals.get(first)
        for name in rest:
            called = getattr(called, name, None)
        return isinstance(called, type) and not hasattr(called, "__bool__") and not hasattr(called, "__len__")

    def visit_UnaryOp(self, node: ast.UnaryOp) -> ast.AST:
        return self._mark_condition(node) if isinstance(node.op, ast.Not) else self.generic_visit(node)

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        """Mark calls whose value must be kept: `x = f() or y` becomes `x = __mark_value__(f(), yes, no) or y`."""
        for index, value in enumerate(node.values):
            outcomes = (
                self._add_outcomes(value)
                if isinstance(value, ast.Call) and not self._creates_truthy_object(value)
                else ()
            )
            node.values[index] = self.visit(value)
            if outcomes:
                arguments = [node.values[index], *map(ast.Constant, outcomes)]
                node.values[index] = ast.copy_location(
                    ast.Call(ast.Name(_MARK_VALUE, ast.Load()), arguments, []), value
                )
        return node


class Branches:
    """Instrumented code of the modules in `files`. `seen` has the branches taken, as indices into `all` and `names`."""

    def __init__(self, modules: list[ModuleType], *, is_own: bool = False) -> None:
        self._marker_class = _CustomMarker if is_own else _Marker
        self.all: list[Branch] = []
        self.seen: set[int] = set()
        # (function, original code, instrumented code)
        self._functions: list[tuple[FunctionType, CodeType, CodeType]] = []
        self.files: list[str] = []
        trees: dict[ModuleType, ast.Module] = {}
        for module in modules:
            with suppress(OSError, TypeError):  # no source to instrument
                trees[module] = ast.parse(inspect.getsource(module))
        self._modules = list(trees)
        proof_only = proof_functions(trees.values())  # run-time checks of a proof, which need not take both outcomes
        for module, tree in trees.items():
            tree.body = [statement for statement in tree.body if statement not in proof_only]
            self._compile(module, tree)
        self.names = [branch.name for branch in self.all]

    def _compile(self, module: ModuleType, tree: ast.Module) -> None:
        """Compile the instrumented module, and pair each of its loaded functions with the new code."""
        first_branch, path = len(self.all), Path(module.__file__ or module.__name__)
        marked = ast.fix_missing_locations(self._marker_class(module, path.name, self.all).visit(tree))
        code = compile(marked, path, "exec", dont_inherit=True)
        # The new module is never executed; only its functions' code is used. The keys must match `_code_key`.
        codes = {(inner.co_qualname, inner.co_firstlineno): inner for inner in _nested_code_objects(code)}
        matched = [function for function in _functions_of(module) if _code_key(function.__code__) in codes]
        if not matched:
            del self.all[first_branch:]  # no function would run this module's marks
            return
        self.files.append(path.name)
        self._functions += [(function, function.__code__, codes[_code_key(function.__code__)]) for function in matched]

    def _mark_value(self, value: object, yes: int, no: int) -> object:
        self.seen.add(yes if value else no)
        return value

    @contextmanager
    def watched(self) -> Iterator[None]:
        """Clear `seen`, and run the marked code inside the context. It affects the whole process, and does not nest."""
        self.seen.clear()
        # Set for each run, since two protocols may share a module.
        for module in self._modules:
            vars(module).update({_MARK: self.seen.add, _MARK_VALUE: self._mark_value})
        for function, _, marked in self._functions:
            function.__code__ = marked
        try:
            yield
        finally:
            for function, original, _ in self._functions:
                function.__code__ = original

    @property
    def passed(self) -> frozenset[str]:
        """Names of the branches taken since `watched` was last entered."""
        return frozenset(self.names[number] for number in self.seen)


def _is_function(node: ast.AST) -> bool:
    return isinstance(node, ast.FunctionDef | ast.Lambda)


def _code_key(code: CodeType) -> tuple[str, int]:
    return code.co_qualname, code.co_firstlineno


def _nested_code_objects(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_code_objects(constant)


def _functions_of(module: ModuleType) -> Iterator[FunctionType]:
    """Yield the functions and methods that the module itself defines."""
    for value in list(vars(module).values()):
        if getattr(value, "__module__", None) != module.__name__:
            continue
        for member in list(vars(value).values()) if isinstance(value, type) else [value]:
            # Unwrap properties (`fget`), cached properties (`func`), and static and class methods (`__func__`).
            for candidate in (member, *(getattr(member, name, None) for name in ("fget", "func", "__func__"))):
                function = inspect.unwrap(candidate) if callable(candidate) else None
                if isinstance(function, FunctionType) and function.__module__ == module.__name__:
                    yield function


def branches_of(protocol: str) -> Branches:
    """Instrument the protocol's package, and the code that a custom one builds on. Raises ConfigError if unknown."""
    entry = find_protocol(protocol)
    return _instrument(entry.module, is_own=entry.own is not None)


@lru_cache
def _instrument(protocol: ModuleType, *, is_own: bool) -> Branches:
    # The key is the file, since importing a custom protocol by its name loads a second copy of the same module.
    modules = {module.__file__: module for module in _modules_of(protocol)}
    for module in _modules_used_by(protocol) if is_own else ():
        modules.setdefault(module.__file__, module)
    return Branches(list(modules.values()), is_own=is_own)


def _modules_used_by(protocol: ModuleType) -> Iterator[ModuleType]:
    """Yield the user's modules that a protocol has imported, and the protocols whose replica's class it extends."""
    for source in sources_of(protocol):
        parts = source.name.removesuffix(".py").removesuffix("/__init__").split("/")  # a path like "pkg/votes.py"
        if set(parts[1:]).isdisjoint(_SKIPPED_SUBMODULES) and (module := sys.modules.get(".".join(parts))):
            yield module
    # Every protocol's module has `make_engine`, which is a function or the replica's class itself.
    engine_factory = getattr(protocol, "make_engine", None)
    for base in inspect.getmro(engine_factory) if inspect.isclass(engine_factory) else ():
        if (base_module := inspect.getmodule(base)) and hasattr(base_module, "make_engine"):
            yield base_module


def _modules_of(package: ModuleType) -> Iterator[ModuleType]:
    """Import and yield a package and all modules below it, except those named in `_SKIPPED_SUBMODULES`."""
    yield package
    for submodule in iter_modules(getattr(package, "__path__", [])):
        if submodule.name not in _SKIPPED_SUBMODULES:
            yield from _modules_of(import_module(f"{package.__name__}.{submodule.name}"))
