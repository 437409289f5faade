"""Tests that the hunt finds Mysticeti's planted bugs, with seeds that the correct engine passes."""

from typing import Any

import pytest
from findings import Finding, catches

from raclette.lab.hunt.trial import run_seed
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["G1", "G2", "G3", "G4", "G5", "G6", "G8"])
def test_the_hunt_catches_the_mutant(mutant: str, finding: Finding) -> None:
    finding(catches("mysticeti", mutant))


@pytest.mark.slow
def test_reference_rule_finds_a_bug_in_the_engines_graph(monkeypatch: pytest.MonkeyPatch, finding: Finding) -> None:
    """A history without its lowest round commits no slot indirectly, as G4 does."""
    whole = Graph.history

    def shallow(graph: Graph, top: Ref, lowest: int, *others: Any) -> list[Ref]:
        return [ref for ref in whole(graph, top, lowest, *others) if others or ref.round > lowest]

    def check(seed: int) -> None:
        assert run_seed("mysticeti", seed).checkers[:1] == ("view-base",)

    monkeypatch.setattr(Graph, "history", shallow)
    finding(check)
