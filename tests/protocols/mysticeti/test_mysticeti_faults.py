"""Tests that Mysticeti keeps finalising payments despite unprovable misbehaviour, outages and long absences."""

from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest
from mysticeti_liars import Hiders, forge, payment_ms
from worlds import StoryWorld

from raclette.engine.events import Pending, Received
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.mysticeti import engine
from raclette.protocols.mysticeti.messages import Ref, Vertex, Want
from raclette.protocols.mysticeti.vertex_requests import SECONDS_MAX

LIAR = 3


def world_with_liar(**options: Any) -> StoryWorld:
    """The liar says nothing but what a test makes it say."""
    world = StoryWorld("mysticeti", seed=2, liars=[LIAR], **options)
    world.drops = lambda sender, receiver, message: sender.place == LIAR
    world.submit(b"pay bob")
    world.run_for(300)
    return world


def said(world: StoryWorld, round: int) -> tuple[Ref, ...]:
    """The vertices of the honest replicas in a round."""
    return tuple(world[0].engine.graph.authors(round)[author][0] for author in range(3))


def told(world: StoryWorld, vertex: Vertex, *places: int, teller: int = LIAR) -> None:
    """Replicas hear of a vertex at once."""
    for place in places:
        world[place].handle(Received(world.now, world[teller].node_id, vertex))


def test_reference_to_unknown_author_stops_no_replica() -> None:
    """A replica asked the author if the peer that had shown the vertex had no vote."""
    world = world_with_liar(observers=1)
    top = world[0].engine.quorum_round
    below = said(world, top)
    like = world[0].engine.graph.vertices[below[0].digest]
    lie = forge(world[LIAR].engine, top + 1, like, (Ref(top - 1, 10**9, bytes(32)), *below))
    told(world, lie, 0, 1, 2, teller=4)
    assert {(effect.peer, effect.reason) for _, effect in world.accusations} == {(world.ids[LIAR], "vertex-parents")}
    # Not refused: in a network with older versions, others take it later, and refer to it.
    assert world[0].engine._ref(lie) in world[0].engine.arrivals
    world.submit(b"pay eve")
    assert world.run_until(lambda: world.included_everywhere([b"pay eve"]), ms=1_000)


@pytest.mark.slow
def test_payments_are_fast_beside_liar_that_hides_vertices() -> None:
    """Replicas asked the liar in vain, and not the one that had shown them its vertex on the hidden ones."""
    world = StoryWorld("mysticeti", seed=2, liars=[LIAR], checkers=[])
    world.delay = (5, 10)
    Hiders(world)
    took = payment_ms(world, seconds=1)
    assert took[len(took) // 2] < 2 * world[0].engine.parameters.patience_ms


def test_hidden_chain_is_fetched_with_one_question() -> None:
    """A liar says a vertex in each of many rounds, and shows all of them to one replica at once. Each of the others
    fetched one round after the other."""
    world = world_with_liar()
    for number in range(4):
        world.submit(b"pay %d" % number)
        world.run_for(200)
    top, liar = world[0].engine.quorum_round, world[LIAR].engine
    like, chain = world[0].engine.graph.vertices[said(world, top)[0].digest], []
    for round in range(top - 10, top + 1):
        chain.append(forge(liar, round, like, (*said(world, round - 1), *map(liar._ref, chain[-1:]))))
    for vertex in chain:
        told(world, vertex, 0)
    world.delay = (5, 5)
    wants = world.messages["want"]
    world.submit(b"pay eve")
    assert world.run_until(lambda: world.included_everywhere([b"pay eve"]), ms=1_000)
    assert all(liar._ref(vertex) in world[1].engine.graph for vertex in chain)
    assert world.messages["want"] - wants < 8


@pytest.mark.slow
def test_lost_answers_are_repeated_within_seconds_however_long_the_outage() -> None:
    """The time after which a replica hands out a vertex again doubled without limit: after an hour, another hour."""
    world = world_with_liar()
    wanted = said(world, world[0].engine.quorum_round)[0]
    answers = []
    for second in range(0, 3_600, 4):
        world[0].sent.clear()
        world[0].handle(Received(world.now + second * SECOND, world.ids[1], Want((wanted,), wanted.round)))
        if any(isinstance(message, Vertex) for message in world[0].sent):
            answers.append(second)
    longest = engine.REPEATS_MAX * world[0].engine.parameters.repeat_ms * MILLISECOND // SECOND
    assert max(later - former for former, later in pairwise(answers)) <= longest + 4


@pytest.mark.slow
def test_lost_seals_are_repeated_though_no_eighth_block_exists(monkeypatch: pytest.MonkeyPatch) -> None:
    """All replicas waited for a quorum of SEALs, and repeated only that of each eighth block."""
    world = StoryWorld("mysticeti", seed=2)
    world.crash(LIAR)
    world.withhold("seal", "settled")
    for number in range(5):
        if number == 4:
            # It crashes between a block and its SEAL.
            world[2].on_death = lambda replica: replica.crash(len(replica.disk.journal))
            world[2].dies_when = "final"
        world.submit(b"pay %d" % number)
        world.run_for(500)
    assert not world[2].up
    assert world[0].height < engine.MILESTONE
    monkeypatch.setattr(engine, "LAG_MAX", 12)
    assert world[0].engine.order.lag > engine.LAG_MAX
    world.restart(2)
    world.heal()
    world.submit(b"after")
    assert world.run_until(lambda: world.included_everywhere([b"after"]), ms=5_000)


@pytest.mark.slow
def test_chain_goes_on_after_more_absent_leaders_than_rounds_may_lack_seals(monkeypatch: pytest.MonkeyPatch) -> None:
    """One replica has many seats in a row and is down. Nothing was left to seal, and all waited for SEALs."""
    monkeypatch.setattr(engine, "LAG_MAX", 8)
    world = StoryWorld("mysticeti", seed=2, weights=[8, 8, 8, 11], leaders=1)
    world.crash(LIAR)
    for number in range(10):
        world.submit(b"pay %d" % number)
        world.run_until(lambda: world.included_everywhere(world.submitted), ms=10_000)
    assert world.included_everywhere(world.submitted)
    assert world[0].engine.quorum_round > world[0].engine.committee.seats


def test_old_transaction_in_liars_vertices_makes_no_blocks() -> None:
    """It was work for all replicas each time: fifty to ninety empty blocks a second."""
    world = world_with_liar()
    world.run_for(1_000)
    graph, liar = world[0].engine.graph, world[LIAR].engine
    old = next(vertex for vertex in graph.vertices.values() if vertex.block.transactions == (b"pay bob",))
    height, begun, spoken = world[0].height, world[0].engine.quorum_round, set()
    for _ in range(200):
        top = world[0].engine.quorum_round
        if top not in spoken:
            spoken.add(top)
            told(world, forge(liar, top + 1, old, said(world, top)), 0, 1, 2)
        world.run_for(10)
    assert world[0].height - height <= 2
    assert world[0].engine.quorum_round - begun < 10
    # What can be executed still counts, though only the graph has it. MYS-39 would keep it out after this pause.
    world[1].engine.dates.admit_work = lambda round: True
    payments = [b"%d pays eve" % number for number in range(20)]
    world.submit(*payments, to=[])
    for payment in payments:
        world[1].chain.submit(payment)
    world[1].handle(Pending(world.now))
    assert world.run_until(lambda: any(payment in world[0].chain.included for payment in payments), ms=1_000)


@pytest.mark.slow
def test_replica_takes_few_vertices_that_only_their_author_refers_to() -> None:
    """Each may refer to another one in every round below: a liar filled the memory of an idle replica with them."""
    world = world_with_liar()
    busy = [b"pay %d" % number for number in range(2)]
    for payment in busy:
        world.submit(payment)
        world.run_for(200)
    engine, liar, top = world[0].engine, world[LIAR].engine, world[0].engine.quorum_round
    like, made = engine.graph.vertices[said(world, top)[0].digest], []

    def grow(round: int) -> Ref:
        """Make a private vertex with private parents in all lower rounds."""
        below = [grow(lower) for lower in range(top - 6, round)]
        header = replace(like.header, timestamp=like.header.timestamp + 1 + len(made))
        made.append(forge(liar, round, replace(like, header=header), (*said(world, round - 1), *below)))
        return liar._ref(made[-1])

    for round in range(top - 6, top + 1):
        told(world, forge(liar, round, like, said(world, round - 1)), 0)
    grow(top + 1)
    for vertex in reversed(made):
        told(world, vertex, 0)
    taken = [vertex for vertex in made if liar._ref(vertex) in engine.graph or liar._ref(vertex) in engine.arrivals]
    assert len(made) == 128
    assert 0 < len(taken) <= SECONDS_MAX + 1
