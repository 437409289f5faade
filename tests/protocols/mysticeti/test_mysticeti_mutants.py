"""Tests that the hunt finds Mysticeti's planted bugs, with seeds that the correct engine passes."""

from typing import Any

import pytest

from raclette.lab.hunt.trial import run_seed
from raclette.lab.mutants import find_mutant
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "seed"), [("G1", 5), ("G2", 5), ("G3", 1), ("G4", 55), ("G5", 1), ("G6", 1), ("G8", 686)]
)
def test_the_hunt_catches_the_mutant(mutant: str, seed: int) -> None:
    outcome = run_seed("mysticeti", seed, mutant)
    assert outcome.checkers[0] in find_mutant("mysticeti", mutant).invariants


@pytest.mark.slow
def test_reference_rule_finds_a_bug_in_the_engines_graph(monkeypatch: pytest.MonkeyPatch) -> None:
    """A history without its lowest round commits no slot indirectly, as G4 does."""
    whole = Graph.history

    def shallow(graph: Graph, top: Ref, lowest: int, *others: Any) -> list[Ref]:
        return [ref for ref in whole(graph, top, lowest, *others) if others or ref.round > lowest]

    monkeypatch.setattr(Graph, "history", shallow)
    assert run_seed("mysticeti", 21).checkers[0] == "view-base"
