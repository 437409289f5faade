"""Tests of Mysticeti's liveness: valid Byzantine vertices can keep all slots open if replicas hurry or skip rounds.

Skipping rounds is a fault of Mysticeti as published: Qiu, Xiao and Shao, "Mechanized Safety and Liveness Proofs for the
Mysticeti Consensus Protocol under the LiDO-DAG Framework" (IEEE S&P 2026).
"""

import pytest
from mysticeti_liars import Spoilers, forge
from worlds import StoryWorld

from raclette.engine.events import Received
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref


@pytest.mark.parametrize(("near_ms", "far_ms"), [(10, 15), (150, 300)])
def test_votes_for_a_leader_are_waited_for(near_ms: int, far_ms: int) -> None:
    """Each of the others has its quorum before it has heard all who vote. The second time they are further from each
    other than they are ready to wait, until nothing has been decided for long."""
    world = StoryWorld("mysticeti", seed=2, liars=[3])

    def distance_ms(sender: int, receiver: int, round: int) -> int:
        idle = {0, 1, 2} - {receiver, *world[receiver].engine.leaders(round)}
        return far_ms if idle and sender == max(idle) else near_ms

    Spoilers(world, distance_ms)
    world.submit(b"pay bob")
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=100 * far_ms)


@pytest.mark.slow
def test_mysticeti_replica_that_receives_two_rounds_at_once_skips_neither() -> None:
    """Replica 4 hears of every second round only when the others are through with the next."""
    world = StoryWorld("mysticeti", 7, seed=2, liars=[5, 6], leaders=7)
    Spoilers(world, held_ms=lambda round, receiver: 30 if receiver == 4 and round % 2 == 0 else 0)
    for number in range(3):
        world.submit(b"pay %d" % number)
        world.run_for(300)
    assert world.included_everywhere(world.submitted)
    rounds = world[0].engine.graph.rounds
    assert all(set(range(7)) == set(rounds[round]) for round in range(1, world[0].engine.quorum_round))


@pytest.mark.slow
def test_mysticeti_fetches_parents_of_honest_vertices_despite_fake_references() -> None:
    """A liar shows replica 0 alone a vertex on a hidden one. To the others it shows vertices that refer to hundreds
    that never were, and are older: they asked for these, and never took in anything of replica 0 again."""
    world = StoryWorld("mysticeti", seed=2, liars=[3])
    world.drops = lambda sender, receiver, message: sender.place == 3
    world.submit(b"pay bob")
    world.run_for(300)
    liar, graph = world[3].engine, world[0].engine.graph
    top = world[0].engine.quorum_round - 1

    def said(round: int) -> tuple[Ref, ...]:
        return tuple(graph.authors(round)[author][0] for author in range(3))

    like = graph.vertices[said(top)[0].digest]
    hidden = forge(liar, top, like, said(top - 1))
    for vertex in (hidden, forge(liar, top + 1, like, (*said(top), liar._ref(hidden)))):
        world[0].handle(Received(world.now, world.ids[3], vertex))
    for round in (top + 5, top + 6):
        never = [Ref(top - 1, round * PARENTS_MAX + number, bytes(32)) for number in range(PARENTS_MAX - 3)]
        bait = forge(liar, round, like, (*never, *(Ref(round - 1, author, bytes(32)) for author in range(3))))
        for place in (1, 2):
            world[place].handle(Received(world.now, world.ids[3], bait))
    world.submit(b"pay eve")
    assert world.run_until(lambda: world.included_everywhere([b"pay eve"]), ms=3_000)
