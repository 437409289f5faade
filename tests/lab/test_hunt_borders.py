"""Tests of tactic `borders`: engines follow their rules at boundary values, and off-by-one errors are found."""

from collections.abc import Callable
from typing import Any

import pytest

from raclette.lab.hunt.boundary_values.run_schedule import draw_borders, has_borders, play_borders
from raclette.lab.hunt.tactics import TACTICS
from raclette.lab.hunt.trial import run_schedule, run_seed
from raclette.protocols import PROTOCOLS
from raclette.protocols.ballot import rules as ballot_rules
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.committee import Committee
from raclette.protocols.hybrid.committee_schedule import Rules
from raclette.protocols.nakamoto import medians
from raclette.protocols.senate.core import Core as SenateCore

SEED = 17


@pytest.mark.parametrize("protocol", [name for name in PROTOCOLS if has_borders(name)])
def test_engines_follow_their_rules_at_boundary_values(protocol: str) -> None:
    outcome = run_seed(protocol, SEED)
    assert outcome.tactic == "borders"
    assert outcome.breaches == ()
    assert outcome.happened["rules-asked"] > 5


def _literature(self: Committee, ids: Any, chain_id: int, weights: Any = (), *, alternate: bool = False) -> None:
    _committee(self, ids, chain_id, weights, alternate=alternate)
    self.quorum = 2 * self.faults + 1


_committee = Committee.__init__


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "place", "name", "wrong"),
    [
        ("pbft", Committee, "__init__", _literature),
        ("nakamoto", medians, "MEDIAN_SPAN", 10),
        ("ballot", Fraction, "is_exceeded", lambda self, part, all: part * self.whole >= self.part * all),
        ("ballot", ballot_rules, "MS_PER_S", 1_001),
        ("senate", SenateCore, "_weighed", lambda self, parent: parent),
        ("hybrid", Rules, "close", lambda self, day: self.cut(day) + self.patience + 1),
    ],
)
def test_a_rule_that_is_off_by_one_is_found_out(
    protocol: str, place: Any, name: str, wrong: Callable[..., object] | int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """2f + 1 is no quorum unless n = 3f + 1; stakes are not the parent's; and so on."""
    monkeypatch.setattr(place, name, wrong)
    found = [play_borders(draw_borders(protocol, seed), "borders").checkers for seed in range(5)]
    assert ("rules",) in found


def test_a_finding_is_one_chain_with_few_parameters_and_can_be_read_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Committee, "__init__", _literature)
    tactic = TACTICS["borders"]
    schedule = tactic.draw("pbft", SEED)
    guilty = next(case for case in schedule.parts if run_schedule(tactic, schedule.with_parts([case])).failed)
    smaller = list(schedule.with_parts([guilty]).simpler())
    assert all(len(one.parts[0].parameters) < len(guilty.parameters) for one in smaller)
    assert tactic.read("pbft", schedule.to_json(), "schedule") == schedule
