"""Tests of the library's guarantees on simulated histories, and of their checker."""

import pytest
from further_seeds import further
from history_checker import Event, View, faults
from history_network import record
from history_rules import KINDS


def check(kind, seed, episodes=()):
    history = record(KINDS[kind], seed, episodes)
    print(*history, sep="\n")
    assert faults(history, KINDS[kind]) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "episodes"),
    [
        ("stock", "fork restart retry"),
        ("earlier", "burst losses visit"),
        ("key", "race visit"),
        ("key", "detour detour detour"),
        ("stock", "absence absence"),
        ("earlier", "absence"),
        ("stock", "overtake"),
    ],
)
def test_chosen_history_keeps_the_guarantees(kind, episodes):
    check(kind, 7, episodes.split())


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(12), *further(*range(12, 2_000))])
def test_drawn_history_keeps_the_guarantees(seed):
    check(list(KINDS)[seed % len(KINDS)], seed)


@pytest.mark.slow
def test_history_repeats_from_its_seed():
    first, again, other = (record(KINDS["stock"], seed) for seed in (3, 3, 4))
    assert first == again != other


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
