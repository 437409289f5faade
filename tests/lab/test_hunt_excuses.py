"""Tests that the hunt counts the checks that it skips or relaxes, with their reason."""

import pytest

from raclette.lab.hunt.coverage import Coverage
from raclette.lab.hunt.outcome import EXCUSED, Outcome
from raclette.lab.hunt.tactics import TURNS
from raclette.lab.hunt.trial import run_seed


def test_coverage_counts_excuses_apart_from_what_happened() -> None:
    coverage = Coverage("pbft")
    coverage.add(Outcome(1, "engines", happened={"crashes": 2, EXCUSED + "liveness: healed first": 1}))
    coverage.add(Outcome(2, "engines", happened={EXCUSED + "liveness: healed first": 1}))
    assert coverage.excused == {"liveness: healed first": 2}
    assert list(coverage.runs) == ["crashes"]
    assert coverage.to_json()["excused"] == {"liveness: healed first": 2}


@pytest.mark.slow
@pytest.mark.parametrize(("tactic", "heals"), [("engines", True), ("steady", False)])
def test_only_steady_asks_for_progress_before_the_network_heals(tactic: str, heals: bool) -> None:
    outcome = run_seed("pbft", TURNS.index(tactic))
    assert any(what.startswith(EXCUSED + "liveness") for what in outcome.happened) == heals
