"""Tests of sync and readers at blocks without certificates of their own, and of the back-off (TERM-36, TERM-37)."""

from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace

import pytest
from sync_world import GENESIS, Answer, World, certify, extend
from term_cluster import TermCluster

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.library import validation
from raclette.node.sync import GetBodies, GetHeaders, Headers, SyncLimits
from raclette.primitives.units import SECOND
from raclette.rpc.methods.raclette import certificate
from raclette.rpc.parameter_types import BlockRef
from raclette.store.contract import Batch, Table

SMALL = SyncLimits(headers_max=8, headers_per_request=2, barren_max=4, descendants_max=3)
BLOCKS = extend(GENESIS, 40)


def with_terms(limits: SyncLimits = SMALL) -> World:
    world = World(certificates=True)
    world.engine.ends_term = lambda header: False
    world.restart(limits)
    return world


class Showing:
    """A server that shows only the certificates of these heights, and notes when it is asked for what."""

    def __init__(self, world: World, *heights: int) -> None:
        self.world, self.heights = world, heights
        self.asked: list[int] = []
        self.bodies = 0

    def __call__(self, ask: GetHeaders | GetBodies, answer: Answer) -> Answer:
        if not isinstance(answer, Headers):
            self.bodies += len(answer.items)
            return answer
        self.asked.append(self.world.now)
        items = ((header, shown if header.number in self.heights else b"") for header, shown in answer.items)
        return Headers(answer.request, tuple(items))


def test_sync_crosses_a_run_longer_than_it_can_hold_and_stops_at_the_last_certificate() -> None:
    world = with_terms()
    server = Showing(world, 2, 35)
    world.serve(b"a", BLOCKS, server)
    world.run(seconds=60)
    assert (world.imported, server.bodies, world.penalties) == (list(range(1, 36)), 35, [])
    assert world.peak["held"] <= SMALL.headers_max


def test_sync_fetches_no_block_that_a_peer_swaps_in_the_second_pass() -> None:
    world, false = with_terms(), extend(GENESIS, 40, salt=b"false")
    showing = Showing(world, 40)
    server = world.serve(b"a", BLOCKS, showing)
    world.run(until=lambda: server.headers == 40)
    server.chain = type(server.chain)(false)
    showing.heights = ()
    world.run(seconds=60)
    assert (world.imported, showing.bodies) == ([], 0)


def test_sync_keeps_the_certificate_that_a_peer_omits_in_the_second_pass() -> None:
    world = with_terms()
    showing = Showing(world, 40)
    server = world.serve(b"a", BLOCKS, showing)
    world.run(until=lambda: server.headers == 40)
    showing.heights = ()
    world.run(until=lambda: world.sync.highest() == 40)
    assert world.sync._queue.get(BLOCKS[-1].hash).certificate == certify(BLOCKS[-1].hash)


def test_sync_refuses_an_uncertified_child_that_is_numbered_below_a_certified_block() -> None:
    child = replace(BLOCKS[1].header, number=1)

    world = with_terms()
    world.serve(b"a", BLOCKS, lambda _, answer: Headers(answer.request, (answer.items[0], (child, b""))))
    world.run(seconds=1)
    assert (world.imported, world.penalties) == ([], [(b"a", "header-number")])


def test_sync_begins_anew_when_the_blocks_below_its_held_headers_are_dropped() -> None:
    world = with_terms()
    world.unwanted.add(BLOCKS[1].hash)
    world.serve(b"a", BLOCKS, Showing(world, 3, 10, 40))
    world.run(seconds=1)
    world.unwanted.clear()
    world.run(seconds=60)
    assert (world.chain.head, world.penalties) == (BLOCKS[-1].header, [])


def test_sync_asks_a_peer_with_an_endless_run_about_once_a_second_and_follows_another() -> None:
    world = with_terms()
    liar = Showing(world)
    world.serve(b"liar", extend(GENESIS, 200, salt=b"false"), liar, height=10**9)
    world.run(seconds=60)
    assert 40 < len(liar.asked) <= 60 + SMALL.barren_max
    world.serve(b"a", BLOCKS)
    world.run(seconds=5)
    assert (world.chain.head, liar.bodies) == (BLOCKS[-1].header, 0)


def test_sync_crosses_a_long_run_although_more_liars_wait_than_it_holds_headers_for() -> None:
    world, false = with_terms(replace(SMALL, waiting_max=1)), extend(GENESIS, 200, salt=b"false")
    for name in (b"liar", b"other liar"):
        world.serve(name, false, Showing(world), height=10**9)
    world.run(seconds=20)
    world.serve(b"a", BLOCKS, Showing(world, 40))
    world.run(seconds=60)
    assert (world.chain.head, world.peak["waiting"]) == (BLOCKS[-1].header, 1)


def test_sync_doubles_its_back_off_although_the_status_is_repeated() -> None:
    world = with_terms()
    server = Showing(world)
    world.serve(b"a", BLOCKS[:1], server)
    for _ in range(160):
        world.run(milliseconds=250)
        world.tell_status(b"a")
    assert [(later - earlier) // SECOND for earlier, later in pairwise(server.asked)] == [1, 2, 4, 8, 16]


def test_sync_asks_once_a_second_while_statuses_change_and_heads_lack_certificates() -> None:
    world = with_terms()
    showing = Showing(world)
    server = world.serve(b"a", BLOCKS[:1], showing)
    for _ in range(40):
        world.run(milliseconds=250)
        server.weight += 1
        world.tell_status(b"a")
    assert {(later - earlier) // SECOND for earlier, later in pairwise(showing.asked)} == {1}


def chain_with_gap(protocol: str, limits: SyncLimits = SMALL) -> tuple[TermCluster, list[Header]]:
    """Return a validator whose store has empty certificates below its head, as release 0.12 wrote them."""
    cluster = TermCluster(protocol, 1, 2, sync=limits).start(0).run(100)
    while cluster.node(0).chain.finalized.number < 12:
        cluster.settle()
    chain = cluster.run(100).node(0).chain
    headers = [chain.canonical(number) for number in range(1, chain.finalized.number + 1)]
    cluster.stores[0].write(Batch(*((Table.CERTIFICATES, header.hash, b"") for header in headers[:-1])))
    return cluster, headers


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_new_node_syncs_a_stored_gap_and_finalises_its_deep_blocks_at_once(protocol: str) -> None:
    cluster, headers = chain_with_gap(protocol, replace(SMALL, bodies_per_request=1))  # to see each import
    chain, waiting = cluster.start(1).node(1).chain, []

    def is_level() -> bool:
        waiting.append(len(chain.headers_beside()))
        return chain.finalized == headers[-1]

    cluster.run_until(is_level)
    assert max(waiting) == SMALL.descendants_max
    certified = [header for header in headers if chain.certificate(header.hash)]
    assert certified == headers[-1 - SMALL.descendants_max :]
    cluster.settle()
    cluster.audit()


@pytest.mark.slow
@pytest.mark.parametrize("ahead", [0, 1, 3])
def test_reset_during_sync_voids_the_old_terms_proof_of_the_blocks_above_it(ahead: int) -> None:
    cluster, headers = chain_with_gap("pbft", SyncLimits(descendants_max=1, bodies_per_request=1))
    chain = cluster.start(1).node(1).chain
    while not chain.finalized.number:
        cluster.run(1)
    last = headers[chain.finalized.number - 1 + ahead]
    # The peer serves nothing above the reset that the gate would refuse.
    cluster.stores[0].write(Batch((Table.CERTIFICATES, headers[-1].hash, b"")))
    cluster.reset(1, cluster.term(1).reset_at(last, {cluster.ids[1]: 1}))
    cluster.run(5_000)
    assert (cluster.term(1).number, chain.finalized) == (1, last)


@pytest.mark.slow
def test_node_finalises_no_ancestor_above_a_stored_block_at_which_a_reset_waits() -> None:
    cluster, headers = chain_with_gap("pbft")
    cluster.keep = lambda sender, receiver, sent: False
    blocks, reader = [cluster.node(0).chain.block(header.hash) for header in headers], cluster.start(1).node(1)
    for block in blocks[:2]:
        reader.offer(cluster.now, block, is_ancestor=True)
    cluster.reset(1, cluster.term(1).reset_at(headers[0], {cluster.ids[1]: 1}))
    for block in blocks[2:]:
        reader.offer(cluster.now, block, is_ancestor=True)
    assert reader.chain.finalized.number == 0


@pytest.mark.slow
def test_rpc_proves_a_block_without_a_certificate_by_a_descendant() -> None:
    cluster, headers = chain_with_gap("pbft")
    context = SimpleNamespace(view=cluster.node(0).view)
    linked = ["0x" + header.encoded.hex() for header in headers[1:]]
    assert certificate(context, BlockRef(number=2)) == certificate(context, BlockRef(number=len(headers))) | {
        "headers": linked
    }
    assert certificate(context, BlockRef(number=0)) is None


@pytest.mark.slow
def test_library_imports_blocks_without_certificates_only_below_a_certified_one() -> None:
    cluster, headers = chain_with_gap("pbft")
    cluster.keep = lambda sender, receiver, sent: False
    chain, reader = cluster.node(0).chain, cluster.start(1).node(1)
    blocks = [(chain.block(header.hash), chain.certificate(header.hash)) for header in headers]
    for unproven in (blocks[:-1], blocks[:3] + blocks[4:], [*blocks[:-2], (blocks[-2][0], blocks[-1][1])]):
        assert validation.offer_chain(reader, unproven, lambda: cluster.now, lambda _: None).startswith("block 1: ")
        assert reader.chain.header(headers[0].hash) is None
    assert validation.offer_chain(reader, blocks, lambda: cluster.now, lambda _: None) == ""
    assert reader.chain.finalized == headers[-1]


@pytest.mark.slow
def test_library_takes_no_proof_of_ancestors_from_a_retired_validator() -> None:
    cluster = TermCluster("pbft", 1, 3, sync=SMALL).start().run(100)
    cluster.settle()
    source, reader, retired = cluster.node(1).chain, cluster.node(2), cluster.term(0).judge.core
    first = source.canonical(1)
    statement = retired.codec.decode_finality(first, source.certificate(first.hash)).statement
    cluster.change([1])
    cluster.keep = lambda sender, receiver, sent: receiver != 2
    before = reader.chain.finalized
    while source.finalized.number <= before.number + SMALL.descendants_max:
        cluster.pay(1)
        cluster.run(100)
    false = replace(first, parent_hash=source.finalized.hash)
    signature = cluster.signers[0].sign(retired.committee.commit_digest(statement.for_block(false)))
    forged = retired.codec.encode_finality(statement.for_block(false), ((0, signature),), ())
    above = map(source.canonical, range(before.number + 1, source.finalized.number + 1))
    blocks = [*((source.block(header.hash), b"") for header in above), (Block(false), forged)]
    assert validation.offer_chain(reader, blocks, lambda: cluster.now, lambda _: None)
    assert reader.chain.finalized == before
