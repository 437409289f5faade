"""Test that no checker asks the code under test for a result that it is meant to check.

A checker may read an engine's attributes, and import its protocol's constants and the types of messages, records and
parameters. Each function that it imports from a protocol, and each method that it calls on an engine, is listed here.
"""

import ast
from collections.abc import Iterator
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest
from pydantic import BaseModel

import raclette

ROOT = Path(raclette.__file__).parent
DECODES = "decodes a format; the checker verifies and weighs the content"
SIGNS = "gives the digest of a statement; the exam checks that it covers each field"
# Functions and classes with behaviour that checkers import from protocols, with the reasons.
IMPORTED = {
    "find_protocol": "looks up the declaration",
    **dict.fromkeys(("parse_parameters", "parameters_of"), "reads genesis"),
    "Rule": "tells whether a mining rule keeps the default fork choice",
    **dict.fromkeys(("decode_certificate", "decode_inner", "decode_proof", "decode_records"), DECODES),
    **dict.fromkeys(("descendants_in", "inner_values", "label_of", "read_border", "unlabelled"), DECODES),
    "Speaker": "tells whether an engine declares its messages",
    "TermsEngine": "finds the protocol's own engine inside it",
    "entry_digest": SIGNS,
    **dict.fromkeys(("FinalBlock", "History"), "is an abstract interface that lemmas see"),
    "encoded_field_names": "lists the fields of a word for the text of a violation",
}
# Methods that checkers call on an engine or its parts, with the reasons.
CALLED = {
    **dict.fromkeys(("get", "items", "keys", "values"), "reads a dictionary"),
    **dict.fromkeys(("block", "canonical", "header"), "reads a stored block"),
    **dict.fromkeys(("check_certificate", "check_evidence", "decode", "decode_record"), DECODES),
    **dict.fromkeys(("claims_of", "digest"), SIGNS),
    **dict.fromkeys(
        ("mark", "offers", "proposals", "said", "status", "wanted"),
        "reports state, which the checker compares with its own value",
    ),
    "ballot": "names a vote's position in a protocol that the checker does not know; the exam checks the answers",
    **dict.fromkeys(("difficulty", "may_reference"), "asks a mining rule, which specifies what the kit must enforce"),
    "encode": "gives the bytes that the node would send, which the checker inspects",
    "validators": "gives the input of the node's thin relay; the checker checks that relay, not the engine",
    "lab": "looks up the checks of an inner protocol",
}


@cache
def tree_of(path: Path) -> ast.Module:
    return ast.parse(path.read_text())


def imports_of(path: Path) -> Iterator[tuple[str, str]]:
    """Yield (module, name) for each import from `raclette.protocols`."""
    for node in ast.walk(tree_of(path)):
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("raclette.protocols"):
            yield from ((node.module or "", alias.name) for alias in node.names)


@cache
def checker_files() -> list[Path]:
    """Return the general checkers, the protocols' modules that define checkers, and the lab modules that they use."""
    files = [*sorted(ROOT.glob("sim/checkers/*.py")), *sorted(ROOT.glob("protocols/*/lab/promises.py"))]
    for path in sorted([*ROOT.glob("protocols/*/lab/*.py"), *ROOT.glob("sim/harness/*.py")]):
        classes = [node for node in tree_of(path).body if isinstance(node, ast.ClassDef)]
        if {ast.unparse(base) for node in classes for base in node.bases} & {"Checker", "Base"}:
            files.append(path)
    for path in files:
        used = [ROOT.parent / f"{module.replace('.', '/')}.py" for module, _ in imports_of(path) if ".lab." in module]
        files += [one for one in dict.fromkeys(used) if one.exists() and one not in files]
    return files


def is_data(thing: object) -> bool:
    """Return whether this is a constant, or a type whose instances only hold fields."""
    if isinstance(thing, type):
        return is_dataclass(thing) or issubclass(thing, tuple | Enum | BaseModel)
    return isinstance(thing, int | str | bytes | tuple | frozenset)


def is_only_annotation(path: Path, name: str) -> bool:
    nodes = list(ast.walk(tree_of(path)))
    hints = [hint for node in nodes for key in ("annotation", "returns") if (hint := getattr(node, key, None))]
    inside = {id(node) for hint in hints for node in ast.walk(hint)}
    return all(id(node) in inside for node in nodes if isinstance(node, ast.Name) and node.id == name)


def imported_code(path: Path) -> set[str]:
    return {
        name
        for module, name in imports_of(path)
        if ".lab" not in module and not is_data(getattr(import_module(module), name))
        if not is_only_annotation(path, name)
    }


def is_of_engine(node: ast.expr, aliases: set[str]) -> bool:
    """Return whether the expression is an engine, or reached from one by attributes and indices."""
    while isinstance(node, ast.Attribute | ast.Subscript):
        if isinstance(node, ast.Attribute) and node.attr == "engine":
            return True
        node = node.value
    return isinstance(node, ast.Name) and node.id in aliases


def engine_calls(tree: ast.Module) -> set[str]:
    """Return the methods that are called on an engine, also through local names for its parts."""
    called = set()
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]:
        aliases = {"engine", "core"}
        for node in ast.walk(function):
            if isinstance(node, ast.Assign):
                sides = [side.elts if isinstance(side, ast.Tuple) else [side] for side in (node.targets[0], node.value)]
                pairs = zip(*sides, strict=False)
                aliases |= {ast.unparse(target) for target, value in pairs if is_of_engine(value, aliases)}
        for node in ast.walk(function):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
                called |= {node.func.attr} if is_of_engine(node.func.value, aliases) else set()
    return called


def unlisted(found: dict[Path, set[str]], listed: dict[str, str]) -> dict[str, set[str]]:
    return {str(path.relative_to(ROOT)): names - set(listed) for path, names in found.items() if names - set(listed)}


@pytest.mark.slow
def test_checkers_import_only_data_from_protocols() -> None:
    found = {path: imported_code(path) for path in checker_files()}
    assert unlisted(found, IMPORTED) == {}
    assert set(IMPORTED) <= set().union(*found.values())


@pytest.mark.slow
def test_checkers_call_only_listed_methods_of_engines() -> None:
    found = {path: engine_calls(tree_of(path)) for path in checker_files()}
    assert unlisted(found, CALLED) == {}


def test_search_for_calls_follows_local_names() -> None:
    source = (
        "def check(replica):\n    world, graph = replica.world, replica.engine.graph\n    graph.history(world.top())"
    )
    assert engine_calls(ast.parse(source)) == {"history"}
