"""Tests of MYS-25 to MYS-27: no honest vertex makes its receivers fetch many bytes of a Byzantine author."""

from collections import Counter
from collections.abc import Collection
from typing import Any

import pytest
from mysticeti_liars import forge, payment_ms
from worlds import StoryWorld

from raclette.chain.block import BLOCK_BYTES_MAX
from raclette.node.consensus.body_fetcher import INCLUDED_BYTES_MAX
from raclette.node.peers.pulls import LARGE_BYTES
from raclette.protocols.mysticeti import contents
from raclette.protocols.mysticeti.availability import CACHED_ABOVE_BYTES, PROBE_SINCE, UNPROBED_BYTES_MAX
from raclette.protocols.mysticeti.messages import Vertex, Want

pytestmark = pytest.mark.slow

# MYS-25 and MYS-27, with the `patience_ms` of `StoryWorld`.
ALLOWANCE, QUORUM_WAIT_MS, LAST_WAIT_MS = 8_192, 400, 12_000
LARGE = 20_000


def junk(core: Any, round: int, size: int) -> bytes:
    """Return a transaction of `size` bytes that no mempool has."""
    return (b"junk %d %d" % (core.me, round)).ljust(size)


class Stuffers:
    """The world's liars follow the protocol, but put junk into each vertex and talk only to `holders` and each other.

    `relayed` counts, by round, the bytes of junk that honest replicas have sent to honest ones.
    """

    def __init__(
        self, world: StoryWorld, monkeypatch: pytest.MonkeyPatch, holders: Collection[int], size: int = LARGE
    ) -> None:
        self.holders, self.size = holders, size
        self.relayed: Counter[int] = Counter()
        self.delivered = 0
        honest_transactions = contents.transactions

        def transactions(core: Any, round: int) -> tuple[bytes, ...]:
            is_stuffed = core.me in world.liars and self.size > 0
            return (junk(core, round, self.size),) if is_stuffed else honest_transactions(core, round)

        monkeypatch.setattr(contents, "transactions", transactions)
        world.drops = self.drops

    def drops(self, sender: Any, receiver: Any, message: Any) -> bool:
        if not sender.honest and receiver.honest and receiver.place not in self.holders:
            return True
        if receiver.honest and isinstance(message, Vertex):
            size = sum(len(raw) for raw in message.block.transactions if raw.startswith(b"junk"))
            if sender.honest:
                self.relayed[message.round] += size
            else:
                self.delivered += size
        return False

    def check_nothing_relayed(self) -> None:
        assert self.delivered >= 10 * LARGE
        assert self.relayed.total() == 0


@pytest.mark.parametrize(
    ("weights", "liars", "holders"),
    [
        ([1] * 4, [0], [1]),
        ([1] * 7, [0, 3], [1]),  # the liars refer to each other's vertices
        ([1, 1, 1, 1, 6], [0, 1, 2], [3]),  # four of five replicas hold the junk, but only four of ten seats
    ],
)
def test_mysticeti_replica_relays_no_large_vertex_that_only_it_has(
    weights: list[int], liars: list[int], holders: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    world = StoryWorld("mysticeti", len(weights), liars=liars, weights=weights)
    stuffers = Stuffers(world, monkeypatch, holders)
    assert payment_ms(world, seconds=4)[-1] < LAST_WAIT_MS
    stuffers.check_nothing_relayed()


def test_mysticeti_replicas_do_not_refer_to_large_vertex_that_an_active_replica_lacks(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """With the liar, the two holders are a quorum. The chain would need the third once the liar stops voting."""
    world = StoryWorld("mysticeti", liars=[0])
    Stuffers(world, monkeypatch, holders=[1, 2])
    payment_ms(world, seconds=3)
    assert len(world[1].engine.graph.authors(3)) == 4
    assert all(round == 1 for round, authors in world[3].engine.graph.rounds.items() if 0 in authors)


def test_mysticeti_restarted_replica_does_not_refer_to_stored_large_vertex(monkeypatch: pytest.MonkeyPatch) -> None:
    world = StoryWorld("mysticeti", liars=[0])
    stuffers = Stuffers(world, monkeypatch, holders=[1])
    for seconds, place in ((1, 1), (3, 2), (5, 1)):
        payment_ms(world, seconds)
        world.submit(b"pay during outage %d" % seconds)
        world.crash(place)
        world.run_for(2 * QUORUM_WAIT_MS)
        world.restart(place)
    payment_ms(world, seconds=7)
    stuffers.check_nothing_relayed()


def test_mysticeti_allowance_covers_a_chain_of_small_vertices_together(monkeypatch: pytest.MonkeyPatch) -> None:
    """The liar hides vertices that are each below the allowance, and then shows replica 1 all of them."""
    world = StoryWorld("mysticeti", liars=[0])
    stuffers = Stuffers(world, monkeypatch, holders=[], size=ALLOWANCE - 1)
    payment_ms(world, seconds=1)
    stuffers.holders = [1]
    payment_ms(world, seconds=2)
    assert stuffers.delivered > 5 * ALLOWANCE
    assert len(+stuffers.relayed) <= 1


def test_mysticeti_replica_does_not_serve_large_vertex_that_only_its_author_refers_to(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The liar shows the others an empty vertex on top of its large ones, so that they request those from replica 1."""
    world = StoryWorld("mysticeti", liars=[0])
    stuffers = Stuffers(world, monkeypatch, holders=[1])
    payment_ms(world, seconds=2)
    graph = world[1].engine.graph
    round = max(round for round, authors in graph.rounds.items() if len(authors) == 4)
    parents = tuple(refs[0] for refs in graph.authors(round).values())
    bait = forge(world[0].engine, round + 1, graph.vertices[graph.authors(1)[1][0].digest], parents)
    for place in (2, 3):
        world.at(0, world.arrival(world[0], world[place], bait))
    world.run_for(1)
    assert graph.authors(round)[0][0] in world[2].engine.vertex_requests.lacking()
    payment_ms(world, seconds=4)
    stuffers.check_nothing_relayed()


def test_mysticeti_replica_relays_no_large_vertex_from_below_its_horizon(monkeypatch: pytest.MonkeyPatch) -> None:
    """The liar goes on with small vertices, which still lead to its large ones when those can no longer be ordered."""
    world = StoryWorld("mysticeti", liars=[0])
    stuffers = Stuffers(world, monkeypatch, holders=[1])
    payment_ms(world, seconds=2)
    stuffers.size, last_large = 0, world[0].engine.last_proposed_round()
    payment_ms(world, seconds=14)
    assert world[1].engine.graph.horizon > last_large + 64
    assert not any(size for round, size in stuffers.relayed.items() if round <= last_large)
    assert 0 in world[2].engine.graph.authors(world[2].engine.quorum_round - 3)


def record_messages(world: StoryWorld) -> list[Any]:
    """Return a list that collects all messages from now on. None is dropped."""
    messages: list[Any] = []
    world.drops = lambda sender, receiver, message: bool(messages.append(message))
    return messages


@pytest.mark.parametrize(("size", "is_probed"), [(LARGE, False), (UNPROBED_BYTES_MAX // 4, True)])
def test_mysticeti_large_pooled_transactions_need_a_probe_only_above_the_limit(size: int, is_probed: bool) -> None:
    world = StoryWorld("mysticeti")
    world.delay = (10, 10)
    world.crash(3)
    messages = record_messages(world)
    world.submit(*((b"entry %d" % number).ljust(size) for number in range(20)))
    assert world.run_until(lambda: world.included_everywhere(world.submitted), ms=3_000)
    assert any(isinstance(message, Want) for message in messages) == is_probed


@pytest.mark.parametrize(("size", "is_probed"), [(CACHED_ABOVE_BYTES + 1, False), (CACHED_ABOVE_BYTES, True)])
def test_mysticeti_repeated_final_transactions_are_light_only_if_nodes_cache_them(
    size: int, is_probed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert CACHED_ABOVE_BYTES >= LARGE_BYTES
    assert INCLUDED_BYTES_MAX >= BLOCK_BYTES_MAX
    world = StoryWorld("mysticeti")
    world.delay = (5, 5)
    repeated = tuple((b"one sender of entries %d" % number).ljust(size) for number in range(20))
    world.submit(*repeated)
    assert world.run_until(lambda: world.included_everywhere(repeated), ms=1_000)
    honest_transactions = contents.transactions
    monkeypatch.setattr(
        contents, "transactions", lambda core, round: repeated if core.me == 1 else honest_transactions(core, round)
    )
    messages = record_messages(world)
    world.submit(b"pay bob")
    world.run_for(50)
    assert any(isinstance(message, Vertex) and message.block.transactions == repeated for message in messages)
    assert any(isinstance(message, Want) and message.since == PROBE_SINCE for message in messages) == is_probed


def stuff_replica_1(world: StoryWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give each vertex of the honest replica 1 a large transaction that no other mempool has, as after a conflict."""
    honest_transactions = contents.transactions

    def transactions(core: Any, round: int) -> tuple[bytes, ...]:
        large = [junk(core, round, LARGE)] if core.me == 1 else []
        world.submit(*large, to=[])
        return (*honest_transactions(core, round), *large)

    monkeypatch.setattr(contents, "transactions", transactions)


def is_large_vertex_ordered(world: StoryWorld) -> bool:
    return any(raw.startswith(b"junk") for raw in world[2].chain.included)


@pytest.mark.parametrize("down", [[], [3]])
def test_mysticeti_orders_large_unpooled_vertex_that_all_running_replicas_hold(
    down: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    world = StoryWorld("mysticeti")
    world.delay = (5, 5)
    for place in down:
        world.crash(place)
    stuff_replica_1(world, monkeypatch)
    world.submit(b"pay bob")
    # A crashed leader costs two timeouts, and there is no time for MYS-27's wait.
    assert world.run_until(lambda: is_large_vertex_ordered(world), ms=QUORUM_WAIT_MS)


def test_mysticeti_takes_vertex_that_a_quorum_holds_if_an_active_replica_falls_silent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = StoryWorld("mysticeti")
    world.drops = lambda sender, receiver, message: sender.place == 3 and getattr(message, "round", 2) > 1
    stuff_replica_1(world, monkeypatch)
    world.submit(b"pay bob")
    assert not world.run_until(lambda: is_large_vertex_ordered(world), ms=QUORUM_WAIT_MS)
    assert world.run_until(lambda: is_large_vertex_ordered(world), ms=6 * QUORUM_WAIT_MS)


def test_mysticeti_takes_needed_vertex_in_the_end_if_no_probe_is_answered(monkeypatch: pytest.MonkeyPatch) -> None:
    world = StoryWorld("mysticeti")
    world.crash(3)
    world.withhold(Want.kind)
    stuff_replica_1(world, monkeypatch)
    world.submit(b"pay bob")
    assert not world.run_until(lambda: world[2].engine.quorum_round > 2, ms=LAST_WAIT_MS)
    assert world.run_until(lambda: world[2].engine.quorum_round > 2, ms=1_000)
