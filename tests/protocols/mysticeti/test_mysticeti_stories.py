"""Scripted tests of Mysticeti (Babel et al. 2024), and of its single chain, crash recovery and catch-up."""

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest
from mysticeti_liars import forge
from worlds import StoryWorld

from raclette.chain.block import Block
from raclette.chain.roots import ordered_root
from raclette.engine.effects import Certify
from raclette.engine.events import Pending, Received
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.kit.evidence import check_evidence
from raclette.protocols.mysticeti import engine
from raclette.protocols.mysticeti.graph import SPARE_ROUNDS
from raclette.protocols.mysticeti.messages import Ref, Vertex, Want
from raclette.protocols.mysticeti.order import QUIET_MAX
from raclette.protocols.records import BODY
from raclette.sim.engines import run_engines
from raclette.sim.models import Lan

PATIENCE_MS = 100
YEAR_S = 31_536_000


def world_of(replicas: int = 4, **options: Any) -> StoryWorld:
    """In round r the replicas r mod n and (r + 1) mod n lead; the first is 1."""
    return StoryWorld("mysticeti", replicas, **options)


def busy(world: StoryWorld, count: int, name: bytes = b"pay") -> None:
    """Submit `count` transactions, one after the other."""
    for number in range(count):
        world.submit(b"%s %d" % (name, number))
        world.run_for(PATIENCE_MS)


def with_payment(vertex: Vertex) -> Vertex:
    """Return a template for `forge` that holds a transaction, as no honest vertex of round 1 does."""
    header = replace(vertex.header, transactions_root=ordered_root([b"pay bob"]))
    return Vertex(vertex.round, header, (), False, block=Block(header, (b"pay bob",)))


def test_a_leaders_vertex_is_decided_three_hops_after_it_was_said() -> None:
    world = world_of(seed=2, leaders=4)
    world.delay = (10, 10)
    busy(world, 1)
    world.submit(b"pay bob")
    world.run_for(29)
    assert {replica.height for replica in world.replicas} == {1}
    world.run_for(1)
    assert world.included_everywhere([b"pay bob"])


def test_mysticeti_retransmits_lost_vertices() -> None:
    """Each has said a vertex that the others lack, and may not say another before it hears theirs."""
    world = world_of(seed=2)
    world.drops = lambda sender, receiver, message: message.kind == "vertex" and message.round == 3
    world.submit(b"pay bob")
    world.run_for(20 * PATIENCE_MS)
    assert not any(replica.height for replica in world.replicas)
    world.heal()
    world.run_for(20 * PATIENCE_MS)
    assert world.included_everywhere([b"pay bob"])


@pytest.mark.slow
def test_mysticeti_orders_load_above_link_capacity_eventually() -> None:
    """Regression: retransmissions and catch-up messages saturated the links permanently."""
    slow = Lan(20 * MILLISECOND, 400_000)
    work = {"blocks": 24, "items": 230, "item_bytes": 8, "pace": 40 * MILLISECOND}
    run = run_engines(protocol="mysticeti", nodes=10, network=slow, deadline=120 * SECOND, kernel="reference", **work)
    assert sum(decision.items for decision in run.decisions) == 24 * 230


def test_mysticeti_stopped_clock_causes_no_endless_rounds() -> None:
    """A clock that is set back stands still until real time reaches the value it last showed."""
    world = world_of(1, seed=2)
    busy(world, 2)
    world[0].skew = -10_000 * MILLISECOND
    busy(world, 2)
    assert world[0].engine.quorum_round < 100
    assert world.included_everywhere(world.submitted)


def test_the_slots_of_a_dead_leader_are_skipped() -> None:
    world = world_of(seed=3)
    world.crash(2)
    busy(world, 10)
    world.run_for(10 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)
    dead = world.ids[2]
    assert not any(world[0].chain.canonical(number).extra_data.startswith(dead) for number in range(1, world[0].height))


def test_mysticeti_equivocation_convicts_author_and_causes_no_fork() -> None:
    """Each other replica refers to at most one of them, and none needs to know which is the true one."""
    world = world_of(seed=5, twins=[1])
    world.submit(*(b"left %d" % number for number in range(9)), to=[1])
    world.submit(*(b"right %d" % number for number in range(9)), to=[4])
    world.run_for(10 * PATIENCE_MS)
    world.submit(*world.submitted)
    world.run_for(10 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)
    proofs = [effect.evidence for _, effect in world.accusations if effect.evidence]
    assert proofs
    assert {effect.peer for _, effect in world.accusations} == {world.ids[1]}
    assert all(world.signatures.holds(claim) for proof in proofs for claim in check_evidence(world[0].engine, proof))


def test_mysticeti_reference_with_false_round_or_author_does_not_resolve() -> None:
    """Otherwise one vertex could count as a quorum of supporters, and one liar could certify an unsupported vertex."""
    world = world_of(seed=6, liars=[3])
    world.drops = lambda sender, receiver, message: receiver.place == 3
    busy(world, 2)
    engine, liar = world[0].engine, world[3].engine
    top = engine.quorum_round
    (supporter, *_) = engine.graph.authors(top)[0]
    parents = tuple(Ref(top, author, supporter.digest) for author in range(3))
    (true,) = (vertex for vertex in engine.graph.vertices.values() if vertex.claim.digest == supporter.digest)
    lie = forge(liar, top + 1, true, parents)
    world[0].handle(Received(world.now, world.ids[3], lie))
    assert engine.heard(Vertex, top + 1)[3] == lie
    assert lie.claim.digest not in engine.graph.vertices


def test_mysticeti_reference_below_first_round_does_not_affect_block_time() -> None:
    """No vertex exists there. Regression: a replica that had a vertex with that digest used its time for the block, so
    one liar made the others finalise different blocks."""
    world = world_of(seed=2, liars=[1])
    world.delay = (10, 10)
    world.drops = lambda sender, receiver, message: sender.place == 1
    liar, graph = world[1].engine, world[0].engine.graph

    def tell(vertex: Vertex, *places: int) -> None:
        for place in places:
            world[place].handle(Received(world.now, world.ids[1], vertex))

    def others(round: int) -> tuple[Ref, ...]:
        return tuple(graph.authors(round)[author][0] for author in (0, 2, 3))

    world.submit(b"pay bob")
    world.run_for(12)
    full = with_payment(graph.vertices[others(1)[0].digest])
    late = replace(full, header=replace(full.header, timestamp=full.header.timestamp + 1_000))
    hidden = forge(liar, 2, late, others(1))
    tell(forge(liar, 1, full, (Ref(0, 0, hidden.claim.digest),)), 0, 2, 3)
    tell(hidden, 0)
    world.run_for(12)
    tell(forge(liar, 3, full, others(2)), 2, 3)
    world.run_for(12)
    assert {replica.chain.canonical(1).extra_data[:32] for replica in world.replicas} == {world.ids[1]}
    assert len({replica.chain.canonical(1).hash for replica in world.replicas}) == 1


@pytest.mark.slow
def test_a_replica_that_was_away_takes_part_again() -> None:
    """It starts from the last block that a quorum has sealed; when another one falls, the chain needs it."""
    world = world_of(seed=7)
    world.crash(0)
    busy(world, 60)
    assert world[1].engine.order.horizon > 2
    world.restart(0)
    world.run_for(20 * PATIENCE_MS)
    world.crash(1)
    busy(world, 5, b"without one")
    world.run_for(20 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)


@pytest.mark.slow
def test_mysticeti_catch_up_over_slow_links_sends_few_duplicates() -> None:
    """It repeats its request long before the first reply arrives; a slow processor would never finish the replies."""
    world = world_of(seed=7)
    world.crash(0)
    busy(world, 60)
    told: Counter[bytes] = Counter()

    def listen(sender: Any, receiver: Any, message: Any) -> bool:
        if receiver.place == 0 and isinstance(message, Vertex):
            told[message.claim.digest] += 1
        return False

    world.drops = listen
    world.restart(0)
    world.delay = (300, 300)
    busy(world, 20)
    assert len(told) > 200
    assert told.total() < 5 * len(told)
    assert world[0].height == world[1].height > 40


@pytest.mark.slow
def test_mysticeti_stops_searching_graph_at_reply_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    """One message may name hundreds of vertices, and below each of them may lie thousands."""
    monkeypatch.setattr(engine, "HANDED_MAX", 10)
    world = world_of(seed=7)
    busy(world, 20)
    graph = world[0].engine.graph
    refs = tuple(ref for authors in graph.rounds.values() for (ref, *_) in authors.values())
    searches: list[Ref] = []
    history = graph.history

    def search(top: Ref, *limits: Any) -> list[Ref]:
        searches.append(top)
        return history(top, *limits)

    monkeypatch.setattr(graph, "history", search)
    world[0].sent.clear()
    world[0].handle(Received(world.now, world.ids[1], Want(refs, 0)))
    assert len(refs) > 100
    assert len(searches) <= 10 == sum(isinstance(message, Vertex) for message in world[0].sent)


def test_restarts_leave_no_bodies_behind() -> None:
    world = world_of(seed=8)
    bodies = []
    for _ in range(3):
        busy(world, 3)
        world.crash(0)
        world.restart(0)
        bodies.append(sum(key.startswith(BODY) for key in world[0].disk.records))
    assert bodies[0] == bodies[-1]


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [1, 2, 4])
def test_mysticeti_restart_of_all_replicas_loses_nothing(replicas: int) -> None:
    world = world_of(replicas, seed=8)
    busy(world, 3, b"before")
    world.submit(b"under way")
    world.run_for(3)
    for place in range(replicas):
        world[place].crash(len(world[place].disk.journal))
    for place in range(replicas):
        world.restart(place)
    busy(world, 3, b"after")
    world.submit(*world.submitted)
    world.run_for(10 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)


@pytest.mark.slow
def test_mysticeti_prunes_ordered_rounds() -> None:
    world = world_of(seed=9, depth=8)
    busy(world, 40)
    rounds = world[0].engine.graph.rounds
    assert world[0].engine.quorum_round > 2 * QUIET_MAX
    assert min(rounds) > world[0].engine.graph.horizon - SPARE_ROUNDS > 0
    assert world[0].engine.graph.horizon > 0


@pytest.mark.slow
def test_mysticeti_transactions_too_late_for_any_leader_cause_no_extra_rounds() -> None:
    """What one replica says is heard when no leader can bring it into order any more. It made rounds go on until a
    block without transactions was due."""
    world = world_of(depth=8)
    busy(world, 2)
    world.drops = lambda sender, receiver, message: (sender.place, message.kind) == (0, "vertex")
    busy(world, 4, b"unheard")
    world.run_for(2 * PATIENCE_MS)
    world.heal()
    before = world[1].engine.round
    world.run_for(30 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)
    assert world[1].engine.round < before + 8


def test_seals_that_come_before_the_graph_are_not_lost() -> None:
    """Replica 0 hears of the block before it can make it."""
    world = world_of(seed=3)

    def on_link(sender: Any, receiver: Any, message: Any) -> bool:
        world.delay = (30, 30) if receiver.place == 0 and isinstance(message, Vertex) else (5, 5)
        return False

    world.drops = on_link
    world.submit(b"pay bob")
    assert world.run_until(lambda: world.included_everywhere([b"pay bob"]), ms=PATIENCE_MS)
    assert world[0].chain.certificate(world[0].chain.finalized.hash)


@pytest.mark.slow
def test_a_crash_between_certificates_leaves_no_gap_below_the_last() -> None:
    """Blocks that one quorum of seals certifies are certified from the lowest on."""
    world = world_of(seed=3)
    certified: list[int] = []
    emit = world[0].engine.emit

    def listen(*effects: Any) -> None:
        certified.extend(world[0].chain.header(one.block_hash).number for one in effects if isinstance(one, Certify))
        emit(*effects)

    world[0].engine.emit = listen
    world.drops = lambda sender, receiver, message: message.kind == "seal"
    busy(world, 4)
    world.heal()
    busy(world, 4)
    assert certified == list(range(1, len(certified) + 1))
    assert len(certified) > 4


@pytest.mark.slow
def test_mysticeti_replica_waiting_for_seals_retransmits_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """A replica crashed between a block and its SEAL. All were too far ahead to propose, so no block followed."""
    world = world_of(seed=2)
    world.crash(3)
    world.withhold("seal")
    busy(world, 12)
    world[2].on_death = lambda replica: replica.crash(len(replica.disk.journal))
    world[2].dies_when = "final"
    busy(world, 5, b"last")
    assert not world[2].up
    monkeypatch.setattr(engine, "LAG_MAX", 16)
    assert world[0].engine.order.lag > 16
    world.restart(2)
    world.heal()
    busy(world, 1, b"after")
    world.submit(*world.submitted)
    world.run_for(20 * PATIENCE_MS)
    assert world.included_everywhere(world.submitted)


@pytest.mark.parametrize("ahead_ms", [0, 5])
def test_mysticeti_lying_first_leader_cannot_set_block_time(ahead_ms: int) -> None:
    """Its vertex of round 1 has no parents, so no other clock counts; and block time never decreases."""
    world = world_of(seed=2, liars=[1])
    world.drops = lambda sender, receiver, message: sender.place == 1
    honest, liar = world[0].engine, world[1].engine
    world.submit(b"pay bob")
    said = [message for replica in world.replicas for message in replica.sent if isinstance(message, Vertex)]
    full = with_payment(said[0])
    year = replace(full, header=replace(full.header, timestamp=full.header.timestamp + YEAR_S))
    world.run_for(ahead_ms)
    for place in (0, 2, 3):
        world[place].handle(Received(world.now, world.ids[1], forge(liar, 1, year, ())))
    world.run_for(5 * PATIENCE_MS)
    assert world.included_everywhere([b"pay bob"])
    assert 1 in honest.graph.authors(1)
    assert honest.final.timestamp <= full.header.timestamp + 1


def test_mysticeti_fast_clock_of_first_leader_does_not_set_block_time() -> None:
    """Replicas start at different times. Regression: after a short wait the others adopted the fast clock's time."""
    world = world_of(seed=2, liars=[1])
    begun = world.now // SECOND
    world[1].skew = YEAR_S * SECOND
    # As releases up to 0.15 do.
    world[1].engine.dates.admit_work = lambda round: True
    world.crash(2)
    payments = [b"%d owes bob" % number for number in range(20)]
    for payment in payments:
        world[1].chain.submit(payment)
    world[1].handle(Pending(world[1].clock))
    world.submit(*payments)
    world.run_for(5 * PATIENCE_MS)
    assert any(vertex.block.transactions for vertex in world[0].engine.graph.vertices.values())
    world.restart(2)
    world.submit(*payments)
    world.run_for(20 * PATIENCE_MS)
    assert world.included_everywhere(payments)
    assert world[0].engine.final.timestamp <= begun + 3


def test_mysticeti_does_not_wait_for_the_date_of_a_first_vertex_that_leads_no_slot() -> None:
    """MYS-19"""
    world = world_of(seed=2, liars=[3])
    begun = world.now // SECOND
    world[3].skew = YEAR_S * SECOND
    # As releases up to 0.15 do.
    world[3].engine.dates.admit_work = lambda round: True
    world.crash(2)
    payments = [b"%d owes bob" % number for number in range(20)]
    for payment in payments:
        world[3].chain.submit(payment)
    world[3].handle(Pending(world[3].clock))
    world.submit(*payments)
    world.run_for(20 * PATIENCE_MS)
    graph = world[0].engine.graph
    assert graph.vertices[graph.authors(1)[3][0].digest].block.transactions
    assert world.included_everywhere(payments)
    assert world[0].engine.final.timestamp <= begun + 3


def test_mysticeti_liars_with_few_seats_cannot_set_block_time() -> None:
    """They are two of the three authors that a leader refers to, and have two seats of seven."""
    world = world_of(5, seed=2, liars=[3, 4], weights=[3, 1, 1, 1, 1])
    world.drops = lambda sender, receiver, message: not sender.honest
    honest = world[0].engine
    world.submit(b"pay bob")
    assert world.run_until(lambda: all(replica.engine.quorum_round == 5 for replica in world.replicas), ms=1_000)

    def said(round: int) -> tuple[Ref, ...]:
        return tuple(honest.graph.authors(round)[author][0] for author in range(3))

    header = replace(honest.graph.vertices[said(4)[0].digest].header, transactions_root=ordered_root([b"pay liars"]))
    true = Vertex(4, header, (), False, block=Block(header, (b"pay liars",)))
    year = replace(true, header=replace(header, timestamp=header.timestamp + YEAR_S))
    lies = [forge(world[liar].engine, 4, year, said(3)) for liar in (3, 4)]
    leads = forge(world[3].engine, 5, true, (said(4)[0], *map(honest._ref, lies)))
    for replica in world.replicas:
        for vertex in (*lies, leads):
            replica.handle(Received(world.now, vertex.sender, vertex))
    world.submit(b"pay liars", to=[])
    world.submit(b"pay eve")
    world.run_for(10 * PATIENCE_MS)
    blocks = [world[0].chain.canonical(number) for number in range(1, world[0].height + 1)]
    assert leads.claim.digest in {block.mix_hash for block in blocks}
    assert blocks[-1].timestamp <= header.timestamp + 3


@pytest.mark.slow
@pytest.mark.parametrize("seed", [2, 5])
def test_mysticeti_replica_with_wiped_disk_does_not_equivocate_when_idle(seed: int) -> None:
    """It spoke again in the rounds that it had forgotten, and was convicted."""
    world = world_of(seed=seed, checkers=[])
    busy(world, 5)
    world.run_for(10 * PATIENCE_MS)
    world[0].crash(wipe=True)
    world.restart(0)
    world.run_for(10 * PATIENCE_MS)
    busy(world, 5, b"later")
    assert not world.accusations
    assert 0 in world[1].engine.graph.authors(world[1].engine.quorum_round)
