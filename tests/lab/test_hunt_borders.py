"""Tests of tactic `borders`: engines follow their rules at boundary values, and off-by-one errors are found."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn

from raclette.lab.hunt import Replay
from raclette.lab.hunt.boundary_values.run_schedule import has_borders
from raclette.lab.hunt.trial import run_schedule, run_seed
from raclette.protocols import PROTOCOLS
from raclette.protocols.ballot import rules as ballot_rules
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.committee import Committee
from raclette.protocols.hybrid.committee_schedule import Rules
from raclette.protocols.nakamoto import medians
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.view_change import ViewChanging
from raclette.protocols.senate.core import Core as SenateCore

SEED = 17


@pytest.mark.parametrize("protocol", [name for name in PROTOCOLS if has_borders(name)])
def test_engines_follow_their_rules_at_boundary_values(protocol: str) -> None:
    outcome = run_seed(protocol, SEED, tactics=["borders"])
    assert outcome.tactic == "borders"
    assert outcome.breaches == ()
    assert outcome.happened["rules-asked"] > 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("place", "name", "checker"), [(ViewChanging, "proves", "view-quorum"), (Checkpoints, "repeat_own", "liveness")]
)
def test_a_missing_step_of_view_change_or_recovery_is_found(place: type, name: str, checker: str) -> None:
    with patch.object(place, name, return_value=True):
        breaches = (one for seed in range(100) for one in run_seed("pbft", seed, tactics=["borders"]).breaches)
        assert next(breaches).checker == checker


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
        ("senate", SenateCore, "_stake_block", lambda self, parent: parent),
        ("hybrid", Rules, "closing_height", lambda self, day: self.cut_height(day) + self.patience + 1),
    ],
)
def test_a_rule_that_is_off_by_one_is_found_out(
    protocol: str, place: Any, name: str, wrong: Callable[..., object] | int, finding: Finding
) -> None:
    """2f + 1 is no quorum unless n = 3f + 1; stakes are not the parent's; and so on."""

    @contextmanager
    def bug() -> Iterator[None]:
        # Runs with and without the bug must not share cached medians.
        with patch.object(place, name, wrong), patch.object(medians, "_medians", {}):
            yield

    def check(replay: Replay) -> None:
        assert caught_by(replay, bug()) == ("rules",)

    finding(check, drawn(protocol, range(5), ["borders"]))


def test_a_finding_is_one_chain_with_few_parameters_and_can_be_read_again(
    monkeypatch: pytest.MonkeyPatch, finding: Finding
) -> None:
    def check(replay: Replay) -> None:
        assert caught_by(replay, patch.object(Committee, "__init__", _literature))

    replay = finding(check, drawn("pbft", range(40), ["borders"]))
    tactic, schedule = replay.tactic, replay.schedule
    monkeypatch.setattr(Committee, "__init__", _literature)
    guilty = next(case for case in schedule.parts if run_schedule(tactic, schedule.with_parts([case])).failed)
    smaller = list(schedule.with_parts([guilty]).simpler())
    assert all(len(one.parts[0].parameters) < len(guilty.parameters) for one in smaller)
    assert tactic.read("pbft", schedule.to_json(), "schedule") == schedule
