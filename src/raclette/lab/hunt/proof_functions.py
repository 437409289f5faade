"""The functions of a protocol's source that serve only its proof. Their conditions need not go both ways."""

import ast
from collections.abc import Iterable, Sequence


def proof_functions(trees: Iterable[ast.Module]) -> set[ast.stmt]:
    """Return the lemmas, and the top-level functions that only lemmas name, directly or through other functions."""
    statements = [statement for tree in trees for statement in tree.body]
    functions = [one for one in statements if isinstance(one, ast.FunctionDef)]
    lemmas: set[ast.stmt] = {one for one in functions if _is_lemma(one)}
    of_proof = _reached_from(lemmas, functions)
    helpers = [one for one in functions if one not in lemmas]
    return of_proof - _reached_from(set(statements) - of_proof, helpers)


def _is_lemma(function: ast.FunctionDef) -> bool:
    return any(isinstance(one, ast.Call) and _name_of(one.func) == "lemma" for one in function.decorator_list)


def _reached_from(roots: set[ast.stmt], functions: Sequence[ast.FunctionDef]) -> set[ast.stmt]:
    reached, waiting = set(roots), list(roots)
    while waiting:
        names = set(map(_name_of, ast.walk(waiting.pop())))
        named = [one for one in functions if one.name in names and one not in reached]
        reached.update(named)
        waiting.extend(named)
    return reached


def _name_of(node: ast.AST) -> str | None:
    """Return the name of the top-level function that a node may refer to."""
    match node:
        case ast.Attribute(value=ast.Name(id="self")):
            return None
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name, asname=str()):
            return name
    return None
