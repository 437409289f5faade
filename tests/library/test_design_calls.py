"""Tests of calls that programs take literally from design C."""

import operator
import runpy
from pathlib import Path

from raclette.library import Answer, Record, Status


def test_answer_is_ordered_like_its_integer():
    for answer in map(Answer, Status):
        for compare in (operator.lt, operator.le, operator.gt, operator.ge):
            assert compare(answer, 0) == compare(int(answer), 0)
            assert compare(0, answer) == compare(0, int(answer))


def test_voting_example_checks_plain_lists():
    voting = runpy.run_path(str(Path(__file__).parents[2] / "examples" / "voting.py"))
    assert voting["check_duplicate"](["ann", "bob", "ann"])
    assert not voting["check_duplicate"](["ann", "bob"])
    ann, bob = (Record("", voting["make_vote"](voter, "brie")) for voter in ("ann", "bob"))
    assert voting["is_valid_vote"](bob, [ann])
    assert not voting["is_valid_vote"](ann, [ann, bob])
