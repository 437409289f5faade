"""Tests of the detection of one key in two processes, over real TLS links."""

from contextlib import AsyncExitStack

import pytest
from live_stubs import address_of, transport_for, until
from waiting import run_steadily

from raclette.exams.transport import Listener
from raclette.live.transport.clones import PEERS_MAX, RECENT_S, Clones
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.limits import TransportLimits
from raclette.primitives.units import SECOND

FAST = TransportLimits(redial_first=SECOND // 50, redial_last=SECOND // 10)


async def started(stack, *numbers):
    transports = [transport_for(number, limits=FAST) for number in numbers]
    for transport in transports:
        await transport.start(Listener())
        stack.push_async_callback(transport.stop)
    return transports


def signs(transport):
    return transport.clones.met, transport.clones.witnesses(), transport.clones.cloned()


@pytest.mark.slow
def test_both_clones_and_their_peers_get_signs():
    async def story():
        async with AsyncExitStack() as stack:
            first, second, *peers = await started(stack, 1, 1, 2, 3)
            for clone in (first, second):
                for peer in peers:
                    clone.want(address_of(peer))
            ids = {peer.node_id for peer in peers}
            await until(lambda: signs(first)[1] == signs(second)[1] == ids, "both peers tell both clones")
            await until(lambda: all(signs(peer)[2] == {first.node_id} for peer in peers), "the peers are certain")

    run_steadily(story())


@pytest.mark.slow
def test_restarts_and_reconnections_are_no_sign():
    async def story():
        async with AsyncExitStack() as stack:
            (peer,) = await started(stack, 2)
            for turn in range(5):
                (node,) = await started(stack, 1)
                node.want(address_of(peer))
                for made in (2 * turn + 1, 2 * turn + 2):
                    await until(lambda made=made: peer.counters.links_made == made, "the next link")
                    if made % 2:
                        peer.live_link(node.node_id).abort("lost")
                assert signs(node) == (0, set(), set())
                await node.stop()
                await until(lambda: not peer.links(), "the link is down")
            assert signs(peer) == (0, set(), set())

    run_steadily(story())


@pytest.mark.slow
def test_lying_peer_is_one_witness_however_often_it_lies():
    async def story():
        async with AsyncExitStack() as stack:
            node, liar = await started(stack, 1, 2)
            node.want(address_of(liar))
            for count, reason in enumerate(["restarted"] * 4 + ["self"], 1):
                await until(lambda: liar.live_link(node.node_id) and node.live_link(liar.node_id), "a link")
                liar.live_link(node.node_id).close(reason)
                await until(lambda count=count: node.counters.links_lost.total() == count, "the goodbye")
            assert signs(node) == (0, {liar.node_id}, set())

    run_steadily(story())


@pytest.mark.slow
def test_connection_with_the_own_key_counts_only_from_another_process():
    async def story():
        async with AsyncExitStack() as stack:
            node, clone = await started(stack, 1, 1)
            own = PeerAddress(node.node_id, "127.0.0.1", node.port)
            await node._dialer._connect(own, [own.host])
            assert (node.counters.refusals["self"], node.clones.met) == (1, 0)
            await clone._dialer._connect(own, [own.host])
            assert node.clones.met == 1

    run_steadily(story())


def test_late_hello_of_a_dead_process_shows_no_clone_and_signs_expire():
    now = 0
    clones = Clones(lambda: now)
    assert [clones.greeted(b"peer", instance) for instance in (b"a", b"b", b"a", b"b", b"b")] == [False] * 5
    now = RECENT_S
    assert not clones.greeted(b"peer", b"a")
    assert [clones.greeted(b"peer", instance) for instance in (b"b", b"a", b"b")] == [False, True, False]
    clones.reported(b"other")
    assert (clones.cloned(), clones.witnesses()) == ({b"peer"}, {b"other"})
    now = 2 * RECENT_S
    assert clones.cloned() == clones.witnesses() == set()


def test_clones_remember_a_bounded_number_of_peers():
    clones = Clones()
    for number in range(PEERS_MAX + 1):
        clones.reported(b"%d" % number)
    assert len(clones.witnesses()) == PEERS_MAX
