"""Tests that the hunt finds Simplex's planted bugs within its first seeds, which the correct engine passes."""

import pytest

from raclette.lab.hunt.tactics import TURNS
from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant

# The mutants that show quickly; X9 and X10 take some seconds, X6 and X7 a leader who lies at the right moment.
QUICK = ("X1", "X2", "X3", "X4", "X5")
# Fast seeds first: most seeds that run whole nodes are slower.
SEEDS = sorted(range(40), key=lambda seed: TURNS[seed] in ("nodes", "catching-up"))


@pytest.mark.slow
@pytest.mark.parametrize("mutant", QUICK)
def test_the_hunt_catches_the_mutant_within_a_few_seeds(mutant: str) -> None:
    outcomes = (run_seed("simplex", seed, mutant) for seed in SEEDS)
    caught = next((outcome for outcome in outcomes if outcome.failed), None)
    assert caught is not None
    assert caught.checkers[0] in find_mutant("simplex", mutant).invariants
    assert not run_seed("simplex", caught.seed).failed
