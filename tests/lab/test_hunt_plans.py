"""Tests that each planned schedule exposes the bugs that it was designed for."""

import pytest

from raclette.lab.hunt.tactics import tactic_of
from raclette.lab.hunt.trial import run_schedule
from raclette.lab.mutants import find_mutant

SHOWN = [("ballot", "N1", 186), ("ballot", "H5", 51), ("nakamoto", "N23", 41), ("hybrid", "S3b", 21)]


@pytest.mark.parametrize(("protocol", "mutant", "seed"), SHOWN)
def test_hunt_catches_the_planted_bug_at_this_seed(protocol: str, mutant: str, seed: int) -> None:
    tactic = tactic_of(protocol, seed)
    outcome = run_schedule(tactic, tactic.draw(protocol, seed), mutant)
    assert outcome.checkers[0] in find_mutant(protocol, mutant).invariants
