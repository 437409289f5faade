"""Tests of the library's guarantees on recorded histories, and of their checker."""

import pytest
from further_seeds import further
from history_checker import Event, View, faults
from history_network import record
from history_rules import KINDS


def check(kind, seed, folder, episodes=()):
    history = record(KINDS[kind], seed, folder, episodes)
    print(*history, sep="\n")
    assert faults(history, KINDS[kind]) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "episodes"), [("stock", "fork restart retry"), ("earlier", "burst slow_visit"), ("key", "race visit")]
)
def test_chosen_history_keeps_the_guarantees(kind, episodes, tmp_path):
    check(kind, 7, tmp_path, episodes.split())


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *further(*range(1, 200))])
def test_drawn_history_keeps_the_guarantees(seed, tmp_path):
    check(list(KINDS)[seed % len(KINDS)], seed, tmp_path)


VOTE, RIVAL, OTHER = {"id": 1, "key": 1}, {"id": 2, "key": 1}, {"id": 3, "key": 2}
JOIN, FORK = ("ann", "connect", 0), ("ann", "fork")


def add(value, answer=1, by="ann"):
    return by, "add_data", value, answer


def read(*values):
    return "ann", "get_data", None, (list(values), len(values))


def rest(*values, answers=(), at="ann"):
    return at, "rest", None, View(list(values), answers)


@pytest.mark.parametrize(
    ("guarantee", "calls"),
    [
        (1, [add(VOTE), rest(at="bob"), rest(VOTE)]),
        (1, [add(VOTE), add(RIVAL, by="bob"), rest(VOTE, RIVAL)]),
        (2, [add(VOTE, by="visitor"), rest()]),
        (2, [add(VOTE), add(RIVAL, by="bob"), rest(RIVAL)]),
        (3, [add(VOTE), ("ann", "outcome", VOTE, -1), rest(VOTE)]),
        (3, [add(VOTE), rest(answers=[(VOTE, -1, False)]), add(OTHER), rest(OTHER, VOTE)]),
        (3, [add(VOTE, -1), rest(VOTE)]),
        (4, [add(VOTE), rest(VOTE, answers=[(VOTE, 0, True)])]),
        (4, [add(VOTE), rest(VOTE, answers=[(VOTE, 1, False)])]),
        (5, [add(VOTE, by="bob"), rest(VOTE, at="bob"), JOIN, read()]),
        (5, [add(VOTE, by="bob"), rest(VOTE, at="bob"), JOIN, add(RIVAL)]),
        (6, [JOIN, add(VOTE), add(OTHER, -1), rest(VOTE)]),
        (6, [FORK, add(VOTE), add(OTHER), read(VOTE, OTHER), rest(OTHER, VOTE)]),
    ],
)
def test_checker_names_the_broken_guarantee(guarantee, calls):
    history = [Event(*call, began=second, ended=second) for second, call in enumerate(calls)]
    assert {number for number, _ in faults(history, KINDS["key"])} == {guarantee}
