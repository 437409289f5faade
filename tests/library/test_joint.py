"""Tests that the library depends only on the node's declared interface."""

import ast
import inspect
from pathlib import Path

import pytest

import raclette.library
from raclette import Blockchain
from raclette.library.entry_handler import EntryHandler
from raclette.library.entry_pool import EntryPool
from raclette.library.library_node import FollowsFates, KeepsEntries
from raclette.node.node import Node

# The methods that each class has beside those that it overrides.
OWN = {
    FollowsFates: set(),
    KeepsEntries: set(),
    EntryHandler: {"end_turn", "give_up"},
    EntryPool: {"restore", "check", "check_again"},
}


def private_names(source: str, *, of_self: bool) -> set[str]:
    """Return the private methods and attributes that the source names, of `self` or of other objects."""
    found = set()
    for part in ast.walk(ast.parse(source)):
        if isinstance(part, ast.FunctionDef) and of_self:
            found.add(part.name)
        elif isinstance(part, ast.Attribute) and (ast.unparse(part.value) == "self") == of_self:
            found.add(part.attr)
    return {name for name in found if name.startswith("_") and not name.endswith("__")}


def test_library_runs_the_ordinary_node():
    assert type(Blockchain()._node) is Node


@pytest.mark.parametrize("kind", OWN)
def test_subclass_overrides_only_public_methods_that_exist(kind):
    base = [one for one in kind.__mro__ if one.__module__.startswith("raclette")][-1]
    theirs, ours = (private_names(inspect.getsource(one), of_self=True) for one in (base, kind))
    assert theirs & ours == set()
    assert {name for name in vars(kind) if not name.startswith("_") and not hasattr(base, name)} == OWN[kind]


def test_library_names_no_private_member_of_an_object_that_it_does_not_define():
    sources = [path.read_text(encoding="utf-8") for path in Path(raclette.library.__file__).parent.glob("*.py")]
    defined = set().union(*(private_names(source, of_self=True) for source in sources))
    assert set().union(*(private_names(source, of_self=False) for source in sources)) <= defined | {
        "_replace"
    }  # of a named tuple
