"""Tests that the hunt finds HotStuff's planted bugs, with seeds that the correct engine passes."""

import pytest

from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "seed"),
    [
        ("H1", 141),
        ("H2", 3),
        ("H3", 28),
        ("H4", 5),
        ("H5", 276),
        ("H6", 4),
        ("H7", 6),
        ("H8", 5),
        ("H9", 4),
        ("R31", 46),
        ("R55", 46),
        ("R56", 886),
    ],
)
def test_the_hunt_catches_the_mutant(mutant: str, seed: int) -> None:
    outcome = run_seed("hotstuff", seed, mutant)
    assert outcome.checkers[0] in find_mutant("hotstuff", mutant).invariants
