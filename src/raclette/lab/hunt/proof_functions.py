"""Detection of the functions in a protocol's source that serve only its safety proof.

A *lemma* is a function with the decorator `@lemma(...)`, which checks a step of that proof at run time. In a correct
protocol its conditions need not take both outcomes, so branch coverage (`branches`) leaves these functions out.
"""

import ast
from collections.abc import Iterable, Sequence


def proof_functions(trees: Iterable[ast.Module]) -> set[ast.stmt]:
    """Return the lemmas, and the top-level functions that only lemmas name, directly or through other functions."""
    statements = [statement for tree in trees for statement in tree.body]
    functions = [statement for statement in statements if isinstance(statement, ast.FunctionDef)]
    lemmas: set[ast.stmt] = {function for function in functions if _is_lemma(function)}
    used_by_lemmas = _reached_from(lemmas, functions)
    helpers = [function for function in functions if function not in lemmas]
    # A helper that the protocol's other code also uses does not belong to the proof alone.
    return used_by_lemmas - _reached_from(set(statements) - used_by_lemmas, helpers)


def _is_lemma(function: ast.FunctionDef) -> bool:
    return any(isinstance(item, ast.Call) and _name_of(item.func) == "lemma" for item in function.decorator_list)


def _reached_from(roots: set[ast.stmt], functions: Sequence[ast.FunctionDef]) -> set[ast.stmt]:
    """Return the roots and all functions that they refer to by name, directly or indirectly."""
    reached, waiting = set(roots), list(roots)
    while waiting:
        names = set(map(_name_of, ast.walk(waiting.pop())))
        named = [function for function in functions if function.name in names and function not in reached]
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
