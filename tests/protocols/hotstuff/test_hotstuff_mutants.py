"""Tests that the hunt finds HotStuff's planted bugs, with schedules that the correct engine passes."""

import pytest
from findings import Finding, catches, drawn


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["H1", "H2", "H3", "H4", "H5", "H6", "H7", "H8", "H9", "R31", "R55", "R56"])
def test_the_hunt_catches_the_mutant(mutant: str, finding: Finding) -> None:
    finding(catches(mutant), drawn("hotstuff"))
