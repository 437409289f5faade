"""Tests that the hunt finds a bug in Mysticeti's graph, with a schedule that the correct engine passes."""

from typing import Any
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn

from raclette.lab.hunt import Replay
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref


@pytest.mark.slow
def test_reference_rule_finds_a_bug_in_the_engines_graph(finding: Finding) -> None:
    """A history without its lowest round commits no slot indirectly, as G4 does."""
    whole = Graph.history

    def shallow(graph: Graph, top: Ref, lowest: int, *others: Any) -> list[Ref]:
        return [ref for ref in whole(graph, top, lowest, *others) if others or ref.round > lowest]

    def check(replay: Replay) -> None:
        assert caught_by(replay, patch.object(Graph, "history", shallow))[0] == "view-base"

    finding(check, drawn("mysticeti"))
