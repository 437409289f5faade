"""Search of a custom ledger's source for values that an action keeps in the process, outside the chain's state.

With such a cache, an action's steps, or even its result, depend on what the node has run since its start. A restarted
validator would then reject the others' blocks, which no short rehearsal shows.
"""

import ast
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from decimal import Context
from functools import cached_property
from typing import NamedTuple

from raclette.ledgers import counts_steps, module_of
from raclette.store.sources import Source, sources_of

# The methods by which a container gains or loses values.
_CHANGES = frozenset(("add", "append", "appendleft", "extend", "insert", "setdefault", "update"))
_CHANGES |= {"clear", "discard", "pop", "popitem", "popleft", "remove"}
# The built-in functions that change their first argument.
_CHANGERS = frozenset(("delattr", "next", "setattr"))


class _Function(NamedTuple):
    source: Source
    tree: ast.FunctionDef
    class_name: str  # empty unless it is a method


def kept_value(ledger: str) -> str:
    """Describe the first cache that the ledger's actions can reach by name; "" if there is none."""
    module = module_of(ledger)
    if module is None or not counts_steps(ledger):
        return ""
    by_name: defaultdict[str, list[_Function]] = defaultdict(list)
    for source in sources_of(module):
        if source.path.suffix == ".py":
            for scope in ast.walk(ast.parse(source.path.read_bytes())):
                for node in scope.body if isinstance(scope, ast.Module | ast.ClassDef) else ():
                    if isinstance(node, ast.FunctionDef):
                        by_name[node.name].append(_Function(source, node, getattr(scope, "name", "")))
    reached = [name for name in by_name if name.startswith("do_")]
    for name in reached:  # grows meanwhile
        for function in by_name[name]:
            reached += sorted((_names_in(function.tree) & by_name.keys()).difference(reached))
    functions = [function for name in reached for function in by_name[name]]
    long_lived = _long_lived_classes(functions, module.make_ledger)
    for function in functions:
        for line, what in _caches_in(function, module.make_ledger, is_self_shared=function.class_name in long_lived):
            return (
                f"{function.source.name}, line {line}: an action keeps values in {what}, so a restarted node could "
                "reject the others' blocks; compute them each time, or store them in `book`"
            )
    return ""


def _long_lived_classes(functions: Sequence[_Function], ledger: type) -> set[str]:
    """Return the classes whose `self` outlives an action: the ledger's, and those of the objects that are named."""
    classes = {ledger}
    for function in functions:
        variables = vars(sys.modules.get(function.source.module, ast))
        classes |= {type(variables.get(name, getattr(ledger, name, None))) for name in _names_in(function.tree)}
    return {base.__name__ for one in classes for base in one.__mro__}


def _names_in(tree: ast.AST) -> set[str]:
    return {name for node in ast.walk(tree) if (name := _name_of(node))}


def _name_of(node: ast.AST) -> str:
    return node.id if isinstance(node, ast.Name) else node.attr if isinstance(node, ast.Attribute) else ""


def _caches_in(function: _Function, methods: type, *, is_self_shared: bool) -> Iterator[tuple[int, str]]:
    """Yield line and name of each memoised function that this one uses, and of each shared value that it changes."""
    tree, variables = function.tree, vars(sys.modules.get(function.source.module, ast))
    nodes = list(ast.walk(tree))
    declared = {name for node in nodes if isinstance(node, ast.Global) for name in node.names}
    assigned = Counter(node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store))
    fresh = (assigned.keys() | {node.arg for node in nodes if isinstance(node, ast.arg)}) - declared
    # A default argument is made once, so it lasts like a module's variable.
    defaults = [
        *zip(reversed(tree.args.args), reversed(tree.args.defaults), strict=False),
        *zip(tree.args.kwonlyargs, tree.args.kw_defaults, strict=True),
    ]
    fresh -= {argument.arg for argument, default in defaults if not isinstance(default, ast.Constant | None)}
    # So does a second name for such a variable.
    aliases = (node for node in nodes if isinstance(node, ast.Assign) and isinstance(node.value, ast.Name))
    shared_aliases = [_name_of(node.targets[0]) for node in aliases if _name_of(node.value) not in fresh]
    fresh -= {name for name in shared_aliases if assigned[name] == 1}
    if is_self_shared:
        fresh.discard("self")
    for node in nodes:
        if not isinstance(node, ast.expr):
            continue
        used = variables.get(node.id) if isinstance(node, ast.Name) else getattr(methods, _name_of(node), None)
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in variables:
            used = getattr(variables[node.value.id], node.attr, None)
        is_memoised = hasattr(used, "cache_clear") or isinstance(used, cached_property)
        if is_memoised and not getattr(used, "__module__", "").startswith("raclette."):  # whose steps are not counted
            yield node.lineno, f"the cache of {ast.unparse(node)}"
        if isinstance(node, ast.Name) and node.id not in declared:  # to bind a local name changes no value
            continue
        if isinstance(getattr(node, "ctx", None), ast.Store | ast.Del):
            changed: ast.expr = node
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in _CHANGES:
            changed = node.func.value
            # The ledger's own methods are searched, and those of a decimal context only compute.
            if isinstance(changed, ast.Name) and (
                changed.id == "self" or isinstance(variables.get(changed.id), Context)
            ):
                continue
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") in _CHANGERS and node.args:
            changed = node.args[0]
        else:
            continue
        while isinstance(changed, ast.Attribute | ast.Subscript):
            changed = changed.value
        if isinstance(changed, ast.Call) and _name_of(changed.func) == "type" and changed.args:
            changed = changed.args[0]
        is_module = isinstance(changed, ast.Name) and isinstance(variables.get(changed.id), type(ast))
        if isinstance(changed, ast.Name) and changed.id not in fresh and not (is_module and isinstance(node, ast.Call)):
            yield node.lineno, f"`{changed.id}`"
