"""Tests of connection limits and eviction: inbound links, handshakes, and peers that do not read."""

import asyncio
import socket
from types import SimpleNamespace
from typing import Any

import pytest
from live_stubs import CHAIN, transport_for, until
from system_features import OTHER_LOOPBACK, needs_other_loopback
from test_transport_strangers import MALLORY, RawPeer, hello_of, linked_stranger, run

from raclette.exams.transport import Listener
from raclette.live.transport.controls import encode_hello, encode_ping
from raclette.live.transport.inbound_slots import ROTATION_SECONDS, InboundSlot, choose_eviction
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.listener import RESERVED_HANDSHAKES
from raclette.node.host import Lane
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import MEBIBYTE, SECOND


def place(name: str, network: str, since: float = 0.0, *, is_validator: bool = False, useful: int = 0) -> InboundSlot:
    return InboundSlot(name.encode(), network, since, is_validator, useful)


NEWCOMER = place("new", "n", 100.0)


def test_network_with_most_links_loses_its_youngest() -> None:
    places = [place("a1", "a", 1), place("b1", "b", 2), place("a2", "a", 3), place("b2", "b", 4), place("a3", "a", 2)]
    assert choose_eviction(places, NEWCOMER, 99.0) == places[2]
    assert choose_eviction(places, place("a4", "a", 100.0), 99.0) is None, "its own network has most"


def test_validators_and_useful_peers_keep_their_places() -> None:
    places = [place("v", "a", is_validator=True), place("u", "a", useful=9), place("a1", "a", 1), place("a2", "a", 2)]
    assert choose_eviction(places, NEWCOMER, 99.0) == places[3]
    everybody = [place(str(number), "a", is_validator=True) for number in range(4)]
    assert choose_eviction(everybody, NEWCOMER, 0.0) is None


def test_peers_of_different_networks_are_exchanged_seldom_unless_the_newcomer_is_known() -> None:
    places = [place(str(number), f"net{number}", number) for number in range(8)]
    assert choose_eviction(places, NEWCOMER, 100.0 - ROTATION_SECONDS / 2) is None
    assert choose_eviction(places, NEWCOMER, 100.0 - ROTATION_SECONDS) == places[0]
    assert choose_eviction(places, NEWCOMER._replace(useful=1), 100.0) == places[7]
    assert choose_eviction(places, NEWCOMER._replace(is_validator=True), 100.0) == places[7]


class Host(Listener):
    """Knows one validator."""

    def is_validator(self, peer: bytes) -> bool:
        return peer == Ed25519Signer(b"v" * 32).public_key

    def usefulness(self, peer: bytes) -> int:
        return 0


def test_validator_gets_a_place_when_its_network_has_used_up_all() -> None:
    async def story() -> None:
        bob, host = transport_for(2, limits=TransportLimits(inbound_max=2, inbound_per_ip_max=2)), Host()
        await bob.start(host)
        seeds = [b"1" * 32, b"2" * 32, b"3" * 32, b"v" * 32]
        peers = []
        for seed in seeds:
            peers.append(await RawPeer.dial(bob.port, seed))
            peers[-1].say(encode_hello(hello_of(seed), CHAIN))
            if seed == seeds[2]:
                assert await peers[-1].answers() == ["too-many-from-ip"]
            else:
                await until(lambda seed=seed: hello_of(seed).node_id in host.up, "linked")  # type: ignore[misc]
        assert set(host.up) == {hello_of(seed).node_id for seed in (seeds[0], seeds[3])}
        for peer in peers:
            peer.writer.close()
        await bob.stop()

    run(story)


@needs_other_loopback
def test_silent_connections_of_one_address_give_way_to_another() -> None:
    async def story() -> None:
        limits = TransportLimits(handshakes_max=3)
        bob, listener = transport_for(2, limits=limits), Listener()
        await bob.start(listener)
        silent = [
            await asyncio.open_connection("127.0.0.1", bob.port, local_addr=(OTHER_LOOPBACK, 0)) for _ in range(3)
        ]
        await until(lambda: bob.handshakes == 3, "three strangers say nothing")
        stranger = await RawPeer.dial(bob.port)
        stranger.say(encode_hello(hello_of(MALLORY), CHAIN))
        await listener.until(lambda: bool(listener.up), "linked")
        assert await silent[0][0].read() == b""
        assert bob.counters.refusals["handshake-gave-way"] == 1
        for _, writer in silent:
            writer.close()
        stranger.writer.close()
        await bob.stop()

    run(story)


def test_burst_of_connections_does_not_pass_the_limit_of_its_network() -> None:
    async def story() -> None:
        bob = transport_for(2, limits=TransportLimits(inbound_per_ip_max=1))
        await bob.start(Listener())
        # These calls block the event loop, so that all connections wait when it accepts the first.
        opened = [socket.create_connection(("127.0.0.1", bob.port)) for _ in range(4 + RESERVED_HANDSHAKES)]
        await until(lambda: bob.handshakes + bob.counters.refusals.total() == len(opened), "all are handled")
        assert bob.counters.refusals["too-many-from-ip"] == 3
        for connection in opened:
            connection.close()
        await bob.stop()

    # The standard loop accepts a waiting connection without running other tasks first.
    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.run(story())


def test_one_network_has_a_bounded_number_of_connections() -> None:
    async def story() -> None:
        bob = transport_for(2, limits=TransportLimits(inbound_per_ip_max=1))
        await bob.start(Listener())
        opened = [await asyncio.open_connection("127.0.0.1", bob.port) for _ in range(2 + RESERVED_HANDSHAKES)]
        assert await opened[-1][0].read() == b""
        assert bob.counters.refusals["too-many-from-ip"] == 1
        for _, writer in opened:
            writer.close()
        await bob.stop()

    run(story)


def test_one_network_begins_a_bounded_number_of_handshakes_a_second(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.live.transport.listener.HANDSHAKES_BURST", 2)
    monkeypatch.setattr("raclette.live.transport.listener.HANDSHAKES_PER_SECOND", 0)

    async def story() -> None:
        bob = transport_for(2)
        await bob.start(Listener())
        for count in range(3):
            reader, writer = await asyncio.open_connection("127.0.0.1", bob.port)
            await until(lambda count=count: bob.handshakes == min(1, 2 - count), "counted")  # type: ignore[misc]
            writer.close()
            assert await reader.read() == b""
            await until(lambda: bob.handshakes == 0, "over")
        assert bob.counters.refusals["too-many-handshakes"] == 1
        await bob.stop()

    run(story)


@pytest.mark.parametrize("bound", ["time", "memory"])
def test_peer_that_does_not_read_is_cut_although_it_speaks(bound: str) -> None:
    async def story() -> None:
        limits = TransportLimits(ping_interval=SECOND // 10, silence_timeout=SECOND // 2)
        if bound == "memory":
            limits = TransportLimits(queued_bytes_max=16 * MEBIBYTE)
        bob, listener, stranger = await linked_stranger(limits)
        stranger.writer.transport.pause_reading()  # type: ignore[attr-defined]
        for _ in range(10):
            bob.send((hello_of(MALLORY).node_id,), Lane.BLOCKS, bytes(2 * MEBIBYTE), "test")
        while listener.up:
            stranger.say(encode_ping(1))
            await asyncio.sleep(0.02)
        assert listener.downs[0][1] == "not-reading"
        stranger.writer.close()
        await bob.stop()

    run(story)


def test_network_with_the_largest_send_queue_loses_links_first() -> None:
    cut: list[str] = []

    class WaitingLink:
        def __init__(self, name: str, network: str, mebibytes: int) -> None:
            self.node_id, self.network = name, network
            self.lanes = SimpleNamespace(queued_bytes=[mebibytes * MEBIBYTE])

        def abort(self, reason: str) -> None:
            cut.append(self.node_id)

    bob: Any = transport_for(2, limits=TransportLimits(queued_bytes_max=60 * MEBIBYTE))
    links = [WaitingLink("honest", "a", 30), *(WaitingLink(f"many-{number}", "b", 10 + number) for number in range(5))]
    bob._links = {one.node_id: one for one in links}
    bob._limit_queues()
    assert cut == ["many-4", "many-3", "many-2"]


def test_peers_of_one_network_share_a_rate_of_bytes_and_validators_are_exempt() -> None:
    bob: Any = transport_for(2, limits=TransportLimits(network_bytes_per_second=MEBIBYTE))
    bob._peer_ranking = Host()

    def wait(name: bytes, network: str, heard: float) -> float:
        return bob.network_wait(SimpleNamespace(node_id=name, network=network, received_at=heard), MEBIBYTE)  # type: ignore[no-any-return]

    assert wait(b"1", "a", 0) == 0
    assert wait(b"2", "a", 0) == 1
    assert wait(b"3", "b", 0) == 0
    assert wait(Ed25519Signer(b"v" * 32).public_key, "a", 0) == 0
    assert wait(b"3", "a", 2) == 0
