"""Tests that new code takes no random stream whose number is in use. Renumbering an old one would change seeds."""

import ast
from collections import Counter
from pathlib import Path

import pytest

import raclette

# The numbers that several constants have had from before this test, and how many.
SHARED = {
    1: 2,
    2: 2,
    3: 2,
    6: 2,
    9: 2,
    11: 2,
    105: 2,
    106: 2,
    107: 2,
    113: 2,
    117: 2,
    126: 2,
    142: 2,
    152: 2,
    155: 2,
    1 << 32: 2,
}


def streams_in(source: str) -> list[int]:
    """Return the numbers of a module's constants with the word STREAM in their names."""
    found = []
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.Assign):
            names, values = (getattr(part, "elts", [part]) for part in (statement.targets[0], statement.value))
            found += [value for name, value in zip(names, values, strict=False) if _is_stream(ast.unparse(name))]
    return [_number(value) for value in found if not isinstance(value, ast.Call)]  # a call converts another constant


def _is_stream(name: str) -> bool:
    return name.isupper() and "STREAM" in name.split("_") and name != "END_STREAM"  # a flag of HTTP/2


def _number(value: ast.expr) -> int:
    if isinstance(value, ast.BinOp) and isinstance(value.op, ast.LShift):
        return _number(value.left) << _number(value.right)
    return ast.literal_eval(value)


def test_streams_are_found_in_each_spelling():
    source = "_STREAM, SIZE, _SEALS_STREAM = 7, 8, 9\nSTREAM_LINKS = 1 << 4\nSTREAMS_MAX = 3"
    assert streams_in(source) == [7, 9, 16]


@pytest.mark.slow
def test_no_further_stream_shares_its_number():
    sources = (path.read_text(encoding="utf-8") for path in Path(raclette.__file__).parent.rglob("*.py"))
    uses = Counter(number for source in sources if "STREAM" in source for number in streams_in(source))
    assert {number: count for number, count in uses.items() if count > 1} == SHARED, "take a number that is not in use"
