"""Search for code whose result can depend on the Unicode tables of the running Python.

The search begins at the functions that a workload runs. It reads all their branches, and the functions and constants
that they name, whether those ran or not. It skips `raise` statements, which only word an error.
"""

import ast
import re
import sys
from functools import cache
from pathlib import Path

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
# Methods of `str` that ask the tables always, or if they get no characters.
METHODS = {name for name in dir(str) if name.startswith("is")} - {"isascii"}
METHODS |= {"capitalize", "casefold", "lower", "swapcase", "title", "upper", "splitlines"}
METHODS_WITHOUT_ARGUMENT = {"split", "rsplit", "strip", "lstrip", "rstrip"}
# These read every script's digits, or escape unprintable characters.
CONVERSIONS = {"int", "float", "complex", "Decimal", "Fraction", "repr"}
MODULES = {"unicodedata", "stringprep", "idna", "regex", "textwrap", "shlex", "locale"}
# Raclette's own functions that return what the tables say. Each caller needs its own reason.
HELPERS = {"as_name", "result_of", "same_text", "winners"}
REGEX_FLAGS = {"I", "IGNORECASE"}
REGEX_CLASS_OR_CODEC = re.compile(r"\\[bBdDsSwWN]|\(\?[a-z]*i[a-z]*[:)]|%r|!r[:}]|^idna$|^namereplace$")


def functions_run_by(workload):
    """Call `workload`; return the (file, qualified name) of each function that it runs."""
    monitoring, started = sys.monitoring, set()

    def record(code, offset):
        started.add((code.co_filename, code.co_qualname))

    tool = next(number for number in range(6) if monitoring.get_tool(number) is None)
    monitoring.use_tool_id(tool, "table uses")
    try:
        monitoring.register_callback(tool, monitoring.events.PY_START, record)
        monitoring.set_events(tool, monitoring.events.PY_START)
        workload()
    finally:
        monitoring.free_tool_id(tool)
    return started


class Module:
    """A source file: its statements by the name that they define, and its imports as (module, name or None)."""

    def __init__(self, path):
        tree = ast.parse(path.read_text(encoding="utf-8"))
        self.definitions, self.imports = {}, {}
        self._define(tree.body, owner="")
        for node in ast.walk(tree):
            if isinstance(node, ast.ImportFrom):
                self.imports |= {alias.asname or alias.name: (node.module, alias.name) for alias in node.names}
            elif isinstance(node, ast.Import):
                self.imports |= {alias.asname or alias.name: (alias.name, None) for alias in node.names}

    def _define(self, statements, owner):
        for node in statements:
            if isinstance(node, ast.ClassDef):
                self._define(node.body, f"{owner}{node.name}.")
                continue
            if isinstance(node, FUNCTIONS):
                names = {node.name}
            elif isinstance(node, ast.Assign):
                names = {one.id for target in node.targets for one in ast.walk(target) if isinstance(one, ast.Name)}
            else:
                stored = (one for one in ast.walk(node) if isinstance(getattr(one, "ctx", None), ast.Store))
                names = {one.id for target in stored for one in ast.walk(target) if isinstance(one, ast.Name)}
                names |= {one.name for one in ast.walk(node) if isinstance(one, FUNCTIONS)}
            for name in names:
                self.definitions.setdefault(owner + name, []).append(node)


def _nodes(node):
    """Yield the node and its descendants, without `raise` statements and docstrings."""
    if isinstance(node, ast.Raise) or (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        return
    yield node
    for child in ast.iter_child_nodes(node):
        yield from _nodes(child)


def _uses(node, module):
    """Yield the name of each use of the tables in this node, without its descendants. Types are unknown here."""
    match node:
        case ast.Call(ast.Attribute(attr=name)) if name in METHODS:
            yield name
        case ast.Attribute(ast.Name("re"), name) | ast.Name(name) if name in REGEX_FLAGS:
            yield name
        case ast.Attribute(ast.Name("str"), name) if name in METHODS | METHODS_WITHOUT_ARGUMENT:
            yield name
        case ast.Call(ast.Attribute(attr=name), [] | [ast.Constant(None), *_]) if name in METHODS_WITHOUT_ARGUMENT:
            yield name
        case ast.Call(ast.Name("int"), [ast.Compare()]):
            pass
        case ast.Call(ast.Name(name), [_, *_]) if name in CONVERSIONS:
            yield name
        case ast.Call(ast.Name("map"), [ast.Name(name), *_]) if name in CONVERSIONS:
            yield name
        case ast.FormattedValue(conversion=conversion) if conversion == ord("r"):
            yield "!r"
        case ast.Name(name) if name in HELPERS and (name in module.imports or name in module.definitions):
            yield name
        case ast.Name(name) if name in module.imports and module.imports[name][0] in MODULES:
            yield name
        case ast.Constant(str(text)) if match := REGEX_CLASS_OR_CODEC.search(text):
            yield match[0]


def find_table_uses(functions, package):
    """Return {"file:definition": uses} for the `functions` in the folder `package`, and for all that they name."""
    read = cache(Module)

    def file_of(module_name):
        path = package.parent.joinpath(*module_name.split("."))
        return path / "__init__.py" if path.is_dir() else path.with_suffix(".py")

    def resolve(path, name):
        """Follow imports to the (file, name) of a definition. The name of a module is None."""
        if name not in read(path).imports:
            return path, name
        module_name, original = read(path).imports[name]
        if module_name.partition(".")[0] != package.name:
            return path, ""
        if original is None:
            return file_of(module_name), None
        submodule = file_of(f"{module_name}.{original}")
        return (submodule, None) if submodule.exists() else resolve(file_of(module_name), original)

    pending = [(Path(file), name.partition(".<")[0]) for file, name in functions if Path(file).is_relative_to(package)]
    visited, found = set(), {}
    while pending:
        path, name = definition = pending.pop()
        if definition in visited:
            continue
        visited.add(definition)
        module = read(path)
        for node in (one for statement in module.definitions.get(name, ()) for one in _nodes(statement)):
            for use in _uses(node, module):
                found.setdefault(f"{path.relative_to(package).as_posix()}:{name}", set()).add(use)
            match node:
                case ast.Name(other):
                    pending.append(resolve(path, other))
                case ast.Attribute(ast.Name("self" | "cls"), member):
                    pending.append((path, f"{name.rpartition('.')[0]}.{member}"))
                case ast.Attribute(ast.Name(other), member):
                    file, owner = resolve(path, other)
                    pending.append((file, f"{owner}.{member}") if owner is not None else resolve(file, member))
    return found
