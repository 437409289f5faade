"""Tests that the hunt finds Mysticeti's planted bugs, with seeds that the correct engine passes."""

import pytest

from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "seed"), [("G1", 5), ("G2", 5), ("G3", 1), ("G4", 55), ("G5", 1), ("G6", 1), ("G8", 686)]
)
def test_the_hunt_catches_the_mutant(mutant: str, seed: int) -> None:
    outcome = run_seed("mysticeti", seed, mutant)
    assert outcome.checkers[0] in find_mutant("mysticeti", mutant).invariants
