"""Tests that the hunt finds Simplex's planted bugs within its first seeds, which the correct engine passes."""

import pytest
from findings import Finding, catches, drawn

from raclette.lab.hunt.tactics import TURNS

# The mutants that show quickly; X9 and X10 take some seconds, X6 and X7 a leader who lies at the right moment.
QUICK = ("X1", "X2", "X3", "X4", "X5")
# Fast seeds first: most seeds that run whole nodes are slower.
SEEDS = sorted(range(40), key=lambda seed: TURNS[seed] in ("nodes", "catching-up"))


@pytest.mark.slow
@pytest.mark.parametrize("mutant", QUICK)
def test_the_hunt_catches_the_mutant_within_a_few_seeds(mutant: str, finding: Finding) -> None:
    """`--findings search` checks the number of seeds; an ordinary run replays the stored schedule."""
    finding(catches(mutant), drawn("simplex", SEEDS))
