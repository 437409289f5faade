"""The Python reference: the modules that the guides use, and the names of all others in public-modules.md.

It reads the source, so signatures stand as they were written, under every Python version.
"""

import ast
import re
import textwrap
from collections.abc import Iterator
from functools import cache
from typing import NamedTuple

from references.common import PACKAGE, ROOT, codes, document, table

_ERRORS = "raclette.primitives.errors"
_WIDTH = 100
# Exceptions that public functions raise and no public module exports.
_NOT_EXPORTED = (
    "raclette.library.background_loop.NotConnected",
    "raclette.library.background_loop.NotRunning",
    "raclette.rpc.errors.RpcError",
)
# Modules with interfaces that public classes implement without inheriting.
_INTERFACES = (
    "raclette.primitives.signing",
    "raclette.store.contract",
    "raclette.sim.faults.contract",
    "raclette.sim.attacks.strategies",
)
# The modules with which the guides work. The others only list their names.
_DESCRIBED = (
    "raclette",
    "raclette.testing",
    "raclette.protocols.kit",
    "raclette.protocols.kit.replica",
    "raclette.protocols.mining",
    "raclette.ledgers.kit",
    "raclette.lab.attack",
)
_INTRODUCTION = """This page describes the [public modules](public-modules.md) with which the guides work:
[library](../use/python-library.md), [contract tests](../contracts/pytest.md),
[protocols](../extend/write-a-protocol.md)
and [ledgers](../extend/write-a-ledger.md). Errors derive from `RacletteError`: see [exceptions](#exceptions)."""


class Definition(NamedTuple):
    module: str
    name: str
    node: ast.stmt


def page() -> str:
    """Return the page as Markdown. Raises ValueError for a public class or function without a docstring."""
    modules = public_modules()
    index = table(
        ("module", "content"),
        ((f"[`{name}`](#module-{name.replace('.', '')})", _prose(_about(name).splitlines()[0])) for name in _DESCRIBED),
    )
    blocks, shown = [_INTRODUCTION, index, _exceptions(modules)], {}
    for module in _DESCRIBED:
        blocks += [f"## Module `{module}`", _prose(_about(module))]
        found = [_find(module, name) for name in names_of(module) if name != "__version__"]
        for home in dict.fromkeys(shown[one] for one in found if one in shown):
            again = codes(one.name for one in found if shown.get(one) == home)
            blocks.append(f"Also here, as in [`{home}`](#module-{home.replace('.', '')}): {again}.")
        new = [one for one in found if one not in shown]
        shown |= dict.fromkeys(new, module)
        values = [_value(one) for one in new if isinstance(one.node, ast.Assign | ast.AnnAssign)]
        blocks += [_code("\n".join(values))] if values else []
        blocks += [_entry(one) for one in new if not isinstance(one.node, ast.Assign | ast.AnnAssign)]
    others = ((f"`{module}`", codes(_documented_names(module))) for module in modules if module not in _DESCRIBED)
    blocks += [
        "## Other modules",
        "`python -m pydoc MODULE` describes these names. Those that only this table shows may change.",
        table(("module", "names"), others),
    ]
    return document("Python API", *blocks)


def _documented_names(module: str) -> Iterator[str]:
    """Yield a module's names. Raises ValueError for a class or function without a docstring."""
    for name in names_of(module):
        node = _find(module, name).node
        if not isinstance(node, ast.Assign | ast.AnnAssign):
            _docstring(node, f"{module}.{name}")
        yield name


def public_modules() -> list[str]:
    """Return the modules of public-modules.md, except those that are only run as programs."""
    listed = re.sub(r"\| programs .*", "", (ROOT / "docs/reference/public-modules.md").read_text("utf-8"))
    return list(dict.fromkeys(re.findall(r"`(raclette[\w.]*)`", listed)))


def names_of(module: str) -> list[str]:
    """Return `__all__`, else the names without underscore that the module defines."""
    own = _definitions(module)
    if "__all__" in own:
        return ast.literal_eval(own["__all__"].value)
    return [name for name, node in own.items() if name[0] != "_"]


@cache
def _lines(module: str) -> list[str]:
    path = PACKAGE.parent.joinpath(*module.split("."))
    return (path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).read_text("utf-8").splitlines()


@cache
def _tree(module: str) -> ast.Module:
    return ast.parse("\n".join(_lines(module)))


def _about(module: str) -> str:
    return ast.get_docstring(_tree(module))


@cache
def _definitions(module: str) -> dict[str, ast.stmt]:
    found = {}
    for node in _tree(module).body:
        if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            found[node.name] = node
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            found |= {name.id: node for name in getattr(target, "elts", [target]) if isinstance(name, ast.Name)}
    return found


def _find(module: str, name: str) -> Definition | None:
    """Follow imports to the definition of a name; None if it is not Raclette's."""
    if name in _definitions(module):
        return Definition(module, name, _definitions(module)[name])
    for node in ast.walk(_tree(module)):
        if isinstance(node, ast.ImportFrom) and node.module.startswith("raclette"):
            for alias in node.names:
                if (alias.asname or alias.name) == name:
                    return _find(node.module, alias.name)
    return None


def _bases(one: Definition) -> Iterator[Definition]:
    """Yield Raclette's ancestors of a class, nearest first."""
    for base in getattr(one.node, "bases", ()):
        if found := _find(one.module, ast.unparse(base).partition("[")[0]):
            yield found
            yield from _bases(found)


def _exceptions(modules: list[str]) -> str:
    rows = {}
    for module in (_ERRORS, *modules):
        for one in filter(None, (_find(module, name) for name in names_of(module))):
            if any(known.name == "RacletteError" for known in (one, *_bases(one))):
                summary = _prose(_docstring(one.node, one.name).partition("\n\n")[0])
                rows.setdefault(one, (f"`{one.name}`", codes(map(ast.unparse, one.node.bases)), module, summary))
    shown = [(name + f" in `{home}`" * (home != _ERRORS), bases, about) for name, bases, home, about in rows.values()]
    for one in (_find(*name.rsplit(".", 1)) for name in _NOT_EXPORTED):
        about = _prose(_docstring(one.node, one.name).partition("\n\n")[0])
        shown.append((f"`{one.name}` (catch its base)", codes(map(ast.unparse, one.node.bases)), about))
    return f"## Exceptions\n\nImport them from `{_ERRORS}`, unless another module is named.\n\n" + table(
        ("exception", "base", "meaning"), shown
    )


def _entry(one: Definition) -> str:
    node, about = one.node, _prose(_docstring(one.node, f"{one.module}.{one.name}"))
    if not isinstance(node, ast.ClassDef):
        return f"### `{one.name}`\n\n{_code(_signature(node, wrap=True))}\n\n{about}"
    marks = ["@dataclass" for mark in node.decorator_list if "dataclass" in ast.unparse(mark)]
    bases = f"({', '.join(map(ast.unparse, node.bases))})" if node.bases else ""
    body = [
        _value(one._replace(node=field))
        for field in node.body
        if isinstance(field, ast.Assign | ast.AnnAssign) and not ast.unparse(field).startswith("_")
    ]
    methods = {}
    for method in node.body:
        if isinstance(method, ast.FunctionDef | ast.AsyncFunctionDef):
            if method.name == "__init__":
                body.append(_signature(method, wrap=True))
                about = "\n\n".join(filter(None, [about, _prose(ast.get_docstring(method) or "")]))
            elif not re.match("_(?!_call__)", method.name) and "overload" not in _decorators(method):
                methods.setdefault(method.name, _member(one, method))
    head = "\n".join(
        [
            *marks,
            f"class {one.name}{_type_parameters(node)}{bases}" + ":" * bool(body),
            textwrap.indent("\n".join(body), "    "),
        ]
    )
    return "\n\n".join(filter(None, [f"### `{one.name}`", _code(head.rstrip()), about, "\n".join(methods.values())]))


def _member(owner: Definition, method: ast.FunctionDef) -> str:
    """Return a list item. A method without a docstring takes that of its ancestor, or of the interface it fits."""
    fitting = (one for one in _interfaces() if _methods(one) and _methods(one) <= _methods(owner))
    versions = (one for cls in (owner, *_bases(owner), *fitting) for one in getattr(cls.node, "body", ()))
    texts = (ast.get_docstring(one) for one in versions if getattr(one, "name", "") == method.name)
    about = " ".join(_prose(next(filter(None, texts), ""), is_inline=True).split())
    if {"property", "cached_property"} & _decorators(method):
        shown = f"{method.name}: {ast.unparse(method.returns)}"
    else:
        on_class = f"{owner.name}." if {"classmethod", "staticmethod"} & _decorators(method) else ""
        shown = re.sub(r"\((self|cls)\b(, )?(/(, )?)?", "(", _signature(method).replace("def ", on_class, 1))
    return f"- `{shown}`" + (f": {about}" if about else "")


@cache
def _interfaces() -> list[Definition]:
    found = (_find(module, name) for module in _INTERFACES for name in _definitions(module))
    return [one for one in found if "Protocol" in map(ast.unparse, getattr(one.node, "bases", ()))]


@cache
def _methods(cls: Definition) -> set[str]:
    nodes = (one for owner in (cls, *_bases(cls)) for one in getattr(owner.node, "body", ()))
    return {one.name for one in nodes if isinstance(one, ast.FunctionDef) and not _decorators(one)}


def _decorators(function: ast.FunctionDef) -> set[str]:
    return set(map(ast.unparse, function.decorator_list))


def _type_parameters(node: ast.ClassDef | ast.FunctionDef) -> str:
    return f"[{', '.join(map(ast.unparse, node.type_params))}]" if node.type_params else ""


def _signature(function: ast.FunctionDef, *, wrap: bool = False) -> str:
    start = f"{'async ' * isinstance(function, ast.AsyncFunctionDef)}def {function.name}{_type_parameters(function)}("
    arguments = re.sub(r"(?<=[\w\]'])=(?!=)", " = ", ast.unparse(function.args))
    end = ")" + (" -> " + ast.unparse(function.returns).strip("'") if function.returns else "")
    if wrap and len(start + arguments + end) > _WIDTH:
        lines = re.split(r"(?<=,) (?=\*|\w+: )", arguments)
        return "\n".join([start, *(f"    {line}" for line in lines), end])
    return start + arguments + end


def _value(one: Definition) -> str:
    """Return an assignment with the comment above it; a long value is left out."""
    lines, node = _lines(one.module), one.node
    first = node.lineno - 1
    while lines[first - 1].lstrip().startswith("#"):
        first -= 1
    line = lines[node.lineno - 1].strip()
    if node.end_lineno > node.lineno:
        line = line.partition(" = ")[0] + " = ..."
    return "\n".join([*map(str.strip, lines[first : node.lineno - 1]), line])


def _docstring(node: ast.AST, name: str) -> str:
    if text := ast.get_docstring(node):
        return text
    raise ValueError(f"{name} is public and has no docstring")


def _code(text: str, language: str = "python") -> str:
    return f"```{language}\n{text}\n```"


def _prose(docstring: str, *, is_inline: bool = False) -> str:
    """Convert a docstring: indented paragraphs become code, and Markdown's signs outside backticks stay text."""
    blocks = []
    for part in docstring.split("\n\n"):
        lines = part.splitlines()
        if not is_inline and lines and all(line.startswith("  ") for line in lines):
            blocks.append(_code(textwrap.dedent(part), "text"))
        elif not is_inline and lines[1:] and part[0] != "-" and all(line.startswith("    ") for line in lines[1:]):
            blocks.append(_code(part, "text"))
        else:
            blocks.append(
                re.sub(r"`[^`]+`|([<*]|^[#>])", lambda at: "\\" + at[1] if at[1] else at[0], part, flags=re.M)
            )
    return "\n\n".join(blocks).replace("\n```\n\n```text\n", "\n\n")
