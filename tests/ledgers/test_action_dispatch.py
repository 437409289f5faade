"""Test that no `match` on actions lets an unknown one pass. With `assert_never`, mypy then finds each missing case."""

import ast
import re
from itertools import pairwise
from pathlib import Path
from typing import get_args

import pytest

import raclette
from raclette.ledgers.coins.transaction import RollChange
from raclette.ledgers.community.treasury import actions as treasury
from raclette.ledgers.poll import actions as poll
from raclette.ledgers.poll.secret.actions import SecretAction

ROOT = Path(raclette.__file__).parent
ACTIONS = {kind.__name__ for kind in get_args(treasury.Action | poll.Action | SecretAction | RollChange)}
IMPORTS_ACTIONS = re.compile(r"from raclette\.ledgers\.(coins|community|poll)")
MATCH = re.compile(r" match .*[:(]( +#.*)?\n")


def refuses(statement):
    return isinstance(statement, ast.Raise) or ast.unparse(statement).startswith("assert_never(")


def open_matches(source):
    """Yield each `match` that neither refuses in `case _` nor, without that case, in the next statement."""
    for parent in ast.walk(ast.parse(source)):
        for statement, following in pairwise([*ast.iter_child_nodes(parent), None]):
            if not isinstance(statement, ast.Match):
                continue
            last = statement.cases[-1]
            if isinstance(last.pattern, ast.MatchAs) and last.pattern.pattern is None and last.guard is None:
                is_closed = refuses(last.body[0])
            else:
                body = getattr(parent, "body", ())
                is_closed = following in body and refuses(following)
            if not is_closed:
                yield statement


def names_action(statement):
    classes = (ast.unparse(node.cls) for node in ast.walk(statement) if isinstance(node, ast.MatchClass))
    return any(name.rpartition(".")[2] in ACTIONS for name in classes)


def is_ledger_code(path):
    """Exclude reference models, and the EVM's kernels, which match numbers and cannot raise."""
    return path.parts[0] == "ledgers" and not {"lab", "native"} & set(path.parts)


def test_every_match_in_a_ledger_or_on_its_actions_is_exhaustive_or_refuses():
    found = []
    for file in ROOT.rglob("*.py"):
        path, source = file.relative_to(ROOT), file.read_text()
        if MATCH.search(source) and (is_ledger_code(path) or IMPORTS_ACTIONS.search(source)):
            found += [
                f"{path}:{one.lineno}" for one in open_matches(source) if is_ledger_code(path) or names_action(one)
            ]
    assert not found, "end each with `case _: assert_never(…)`, or raise"


@pytest.mark.parametrize(
    ("ending", "is_open"),
    [
        ("", True),
        ("allow()", True),
        (" case _: pass", True),
        (" case _ if strict: raise Refused", True),
        (" case other: return\nraise Refused", True),
        (" case _: assert_never(action)", False),
        (" case _: raise Refused", False),
        ("raise Refused", False),
    ],
)
def test_search_finds_match_that_lets_an_action_pass(ending, is_open):
    found = open_matches(f"match action:\n case treasury.Issue(): return\n{ending}")
    assert any(map(names_action, found)) == is_open
