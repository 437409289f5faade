"""Tests of tactic `calm`: under an honest leader, liars' messages do not change what honest replicas do."""

from typing import Any
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn

from raclette.lab.hunt import Replay
from raclette.lab.hunt.tactics import TACTICS
from raclette.protocols.pbft.ordering import Ordering
from raclette.protocols.pbft.view_change import ViewChanging

CALM = TACTICS["calm"]


def found(protocol: str, *seeds: int) -> set[str]:
    outcomes = [CALM.run(CALM.draw(protocol, seed)) for seed in seeds]
    assert all(outcome.happened["liars"] for outcome in outcomes)
    return {checker for outcome in outcomes for checker in outcome.checkers}


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate"])
def test_liars_change_nothing(protocol: str) -> None:
    assert not found(protocol, 15, 55)


def test_calm_finds_view_change_on_a_single_message(finding: Finding) -> None:
    def follow(self: Any) -> None:
        latest = max((change.view for change in self.core.view_changes.values()), default=0)
        if latest > self.core.view:
            self.start(latest)

    def check(replay: Replay) -> None:
        assert replay.schedule.liars
        assert caught_by(replay, patch.object(ViewChanging, "_follow_others", follow)) == ("calm",)

    finding(check, drawn("pbft", range(100), ["calm"]))


def test_calm_finds_accusation_without_evidence(finding: Finding) -> None:
    def mumble(self: Any, earlier: Any, later: Any) -> None:
        self.core.accuse(later.sender, "equivocation")

    def check(replay: Replay) -> None:
        assert replay.schedule.liars
        assert caught_by(replay, patch.object(Ordering, "_accuse", mumble)) == ("accountability",)

    finding(check, drawn("pbft", range(100), ["calm"]))
