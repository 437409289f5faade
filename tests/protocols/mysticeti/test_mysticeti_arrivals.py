"""Tests of Mysticeti's buffer for vertices that arrive before their parents."""

from types import SimpleNamespace
from typing import Any

import pytest

from raclette.protocols.mysticeti import arrivals
from raclette.protocols.mysticeti.arrivals import Arrivals
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref

HONEST, LIAR = 0, 1


class Story:
    """A graph that is filled by hand."""

    def __init__(self) -> None:
        self.graph = Graph()
        self.arrivals = Arrivals(self.graph)

    def arrive(self, ref: Ref, *parents: Ref) -> list[Ref]:
        """Add a vertex; return those that then enter the graph."""
        vertex: Any = SimpleNamespace(parents=parents, header=SimpleNamespace(hash=ref.digest))
        ready = []
        for one, whole in self.arrivals.add(ref, vertex):
            self.graph.add(one, whole)
            ready.append(one)
        return ready


def vertex(round: int, author: int = HONEST) -> Ref:
    return Ref(round, author, round.to_bytes(16, "big") + author.to_bytes(16, "big"))


def test_arrivals_release_each_vertex_once_after_its_parents() -> None:
    story = Story()
    assert story.arrive(vertex(3), vertex(2), vertex(1)) == []
    assert story.arrive(vertex(2), vertex(1)) == []
    assert story.arrivals.wanted() == (vertex(1),)
    assert story.arrive(vertex(1)) == [vertex(1), vertex(2), vertex(3)]


def test_arrivals_release_vertex_whose_missing_parent_is_pruned() -> None:
    """A replica that lacked one old vertex never took part again."""
    story = Story()
    assert story.arrive(vertex(2), vertex(1)) == []
    story.graph.forget(1)
    (freed,) = story.arrivals.forget(1)
    assert story.arrive(vertex(2), *freed.parents) == [vertex(2)]


def test_arrivals_request_real_parents_despite_fake_references() -> None:
    """The oldest missing vertices are requested first, up to a limit."""
    story = Story()
    for round in (50, 51):
        story.arrive(vertex(round, LIAR), *(vertex(1, round * PARENTS_MAX + number) for number in range(PARENTS_MAX)))
    story.arrive(vertex(52), vertex(51))
    wanted = story.arrivals.wanted()
    assert len(wanted) == PARENTS_MAX
    assert vertex(51) in wanted


@pytest.mark.slow
def test_arrivals_index_of_fake_references_is_bounded() -> None:
    """Regression: 100 vertices with hundreds of nonexistent parents each cost every replica 0.3 s per message."""
    story = Story()
    for round in range(100, 200):
        story.arrive(vertex(round, LIAR), *(vertex(1, round * PARENTS_MAX + number) for number in range(PARENTS_MAX)))
    assert len(story.arrivals._children) < 3 * PARENTS_MAX


def test_arrivals_release_vertices_with_many_parents() -> None:
    story = Story()
    parents = [vertex(1, author) for author in range(20)]
    for round in range(10, 30):
        story.arrive(vertex(round), *parents)
    entered = [ref for parent in parents for ref in story.arrive(parent)]
    assert set(entered) == {*parents, *(vertex(round) for round in range(10, 30))}


def test_arrivals_do_not_request_parents_of_evicted_vertices(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(arrivals, "WAITING_MAX", 2)
    story = Story()
    for round in (2, 4, 6):
        story.arrive(vertex(round), vertex(round - 1))
    assert story.arrivals.wanted() == (vertex(3), vertex(5))
