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
    """Yield each `match` that tests an action's field in a pattern, or refuses neither in nor instead of `case _`."""
    for parent in ast.walk(ast.parse(source)):
        for statement, following in pairwise([*ast.iter_child_nodes(parent), None]):
            if not isinstance(statement, ast.Match):
                continue
            last = statement.cases[-1]
            if matches_anything(last.pattern) and last.guard is None:
                is_closed = refuses(last.body[0])
            else:
                body = getattr(parent, "body", ())
                is_closed = following in body and refuses(following)
            if not is_closed or not all(map(only_binds_fields, action_patterns(statement))):
                yield statement


def action_patterns(statement):
    patterns = (node for node in ast.walk(statement) if isinstance(node, ast.MatchClass))
    return [pattern for pattern in patterns if ast.unparse(pattern.cls).rpartition(".")[2] in ACTIONS]


def matches_anything(pattern):
    return isinstance(pattern, ast.MatchAs) and pattern.pattern is None


def only_binds_fields(pattern):
    """Return False for `Issue(bytes())`, which never matches, although mypy takes it to cover `Issue`."""
    return all(map(matches_anything, (*pattern.patterns, *pattern.kwd_patterns)))


def is_ledger_code(path):
    """Exclude reference models, and the EVM's kernels, which match numbers and cannot raise."""
    return path.parts[0] == "ledgers" and not {"lab", "native"} & set(path.parts)


def test_every_match_in_a_ledger_or_on_its_actions_is_exhaustive_or_refuses():
    found = []
    for file in ROOT.rglob("*.py"):
        path, source = file.relative_to(ROOT), file.read_text()
        if MATCH.search(source) and (is_ledger_code(path) or IMPORTS_ACTIONS.search(source)):
            found += [
                f"{path}:{one.lineno}" for one in open_matches(source) if is_ledger_code(path) or action_patterns(one)
            ]
    assert not found, "end each with `case _: assert_never(…)` or raise, and test an action's fields with `if`"


@pytest.mark.parametrize(
    ("ending", "is_open"),
    [
        ("", True),
        ("allow()", True),
        (" case _: pass", True),
        (" case _ if strict: raise Refused", True),
        (" case other: return\nraise Refused", True),
        (" case Join(int(member)): return\n case _: assert_never(action)", True),
        (" case _: assert_never(action)", False),
        (" case _: raise Refused", False),
        ("raise Refused", False),
    ],
)
def test_search_finds_match_that_lets_an_action_pass(ending, is_open):
    found = open_matches(f"match action:\n case treasury.Issue(): return\n{ending}")
    assert any(map(action_patterns, found)) == is_open
