"""Tests of outgoing connections: several addresses per peer, the limit on concurrent dials, and deadlines."""

import asyncio
import socket
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pytest
import uvloop
from live_stubs import CHAIN, address_of, transport_for, until
from system_features import OTHER_LOOPBACK, needs_other_loopback
from waiting import elapse, run_steadily, stand_still

from raclette.exams.transport import Listener
from raclette.live.deadlines import patient_timeout
from raclette.live.transport import name_lookups
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.dialer import DIALS_AT_ONCE, Dialer
from raclette.live.transport.limits import TransportLimits
from raclette.live.transport.link import Link
from raclette.live.transport.name_lookups import NameLookups, Unresolved
from raclette.live.transport.tls import context_for
from raclette.live.transport.tls_transport import TlsTransport
from raclette.primitives.units import SECOND

FAST = TransportLimits(redial_first=SECOND // 50, redial_last=SECOND // 10)
# Nothing listens there.
NOWHERE = ("127.0.0.1", 1)


@pytest.mark.parametrize("is_right_one_first", [True, False])
def test_transport_tries_each_address_of_a_peer(is_right_one_first: bool) -> None:
    async def story() -> None:
        peer, own = transport_for(1), transport_for(2, limits=FAST)
        await peer.start(Listener())
        await own.start(Listener())
        places = [address_of(peer), PeerAddress(peer.node_id, *NOWHERE)]
        own.want(*(places if is_right_one_first else reversed(places)))
        await until(lambda: own.live_link(peer.node_id) is not None, "a link comes up")
        await own.stop()
        await peer.stop()

    uvloop.run(story())


@needs_other_loopback
def test_transport_tries_each_ip_address_of_a_host_name(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first address accepts connections and never answers, as when a firewall drops IPv6 traffic."""

    async def story() -> None:
        peer, own = transport_for(1), transport_for(2, limits=replace(FAST, handshake_timeout=SECOND // 10))
        await peer.start(Listener())
        await own.start(Listener())
        places = [(host, peer.port) for host in (OTHER_LOOPBACK, "127.0.0.1")]

        def find(*_: object, **__: object) -> list[Any]:
            return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", place) for place in places]

        with socket.create_server(places[0]):
            monkeypatch.setattr(socket, "getaddrinfo", find)
            own.want(PeerAddress(peer.node_id, "peer.example", peer.port))
            await until(lambda: own.live_link(peer.node_id) is not None, "a link comes up")
            await own.stop()
            await peer.stop()

    asyncio.run(story())


def test_transport_announces_its_end_of_the_current_link_with_the_tracker(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        tracker, own = transport_for(1), TlsTransport(bytes([2]) * 32, CHAIN, listen=("0.0.0.0", 0))
        await tracker.start(Listener())
        await own.start(Listener())
        own.want(address_of(tracker))
        await until(lambda: own.live_link(tracker.node_id) is not None, "a link comes up")
        assert own.renew_address(tracker.node_id) == ("127.0.0.1", own.port)
        monkeypatch.setattr(Link, "local_host", "10.77.0.22")  # as after a new lease
        assert own.renew_address(tracker.node_id) == ("10.77.0.22", own.port)
        await own.stop()
        await tracker.stop()

    uvloop.run(story())


def test_node_that_listens_everywhere_tells_ipv4_addresses_as_such() -> None:
    """Machines without IPv6 cannot dial ::ffff:127.0.0.1."""

    async def story() -> None:
        own = TlsTransport(bytes([1]) * 32, CHAIN, listen=("::", 0))
        peer = transport_for(2)
        await own.start(Listener())
        await peer.start(Listener())
        peer.want(PeerAddress(own.node_id, "127.0.0.1", own.port))
        await until(lambda: own.live_link(peer.node_id) is not None, "a link comes up")
        assert own.reachable_at() == ("127.0.0.1", own.port)
        assert own.links()[0].address.startswith("127.0.0.1:")
        await own.stop()
        await peer.stop()

    uvloop.run(story())


def test_dialler_begins_few_handshakes_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    dialled, answer = Counter[bytes](), asyncio.Event()

    async def connect(self: Dialer, address: PeerAddress, failures: int) -> bool:
        dialled[address.node_id] += 1
        await answer.wait()
        return True

    monkeypatch.setattr(Dialer, "_connect", connect)
    monkeypatch.setattr("raclette.live.transport.dialer.SLOT_SECONDS", 3_600)
    peers = [PeerAddress(bytes([number]) * 32, *NOWHERE) for number in range(2 * DIALS_AT_ONCE + 1)]
    linked: set[bytes] = set()

    async def story() -> None:
        context = context_for(bytes(32), server=False)
        dialler = Dialer(bytes(32), FAST, context, None, lambda peer: peer if peer in linked else None, lambda _: 0.0)  # type: ignore[arg-type, return-value]
        for peer in peers:
            dialler.want(peer)
        await until(lambda: len(dialled) >= DIALS_AT_ONCE, "the first peers are dialled")
        assert len(dialled) == DIALS_AT_ONCE
        linked.update(peer.node_id for peer in peers[DIALS_AT_ONCE:-1])  # they have dialled us meanwhile
        answer.set()
        await until(lambda: peers[-1].node_id in dialled, "the last one has its turn")
        assert set(dialled) == {peer.node_id for peer in (*peers[:DIALS_AT_ONCE], peers[-1])}
        dialler.close()

    asyncio.run(story())


def test_deadline_does_not_count_a_standstill_of_the_own_loop() -> None:
    async def story() -> None:
        async with patient_timeout(0.3):
            await elapse(0.05)
            stand_still(0.4)  # as if the machine had no processor time for this process
            await elapse(0.05)
        with pytest.raises(TimeoutError):
            async with patient_timeout(0.05):
                await elapse(0.1, step=0.001)

    run_steadily(story())


@contextmanager
def hanging_names(monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[threading.Event, list[str]]]:
    """Let names resolve to loopback, those that begin with `hangs` only after the event. Yield it and the look-ups."""
    answers, asked, usual = threading.Event(), list[str](), socket.getaddrinfo

    def find(host: str, *arguments: Any, **options: Any) -> list[Any]:
        if host.endswith(".example"):
            asked.append(host)
            if host.startswith("hangs"):
                answers.wait()
        return usual("127.0.0.1", *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", find)
    try:
        yield answers, asked
    finally:
        answers.set()


@pytest.mark.slow
def test_names_that_hang_delay_neither_other_peers_nor_a_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    absent = [bytes([number]) * 32 for number in range(100, 150)]

    async def story() -> None:
        peer, own = transport_for(1), transport_for(2, limits=replace(FAST, handshake_timeout=SECOND // 2))
        await peer.start(Listener())
        await own.start(Listener())
        for number, node_id in enumerate(absent):
            own.want(PeerAddress(node_id, f"hangs-{number}.example", peer.port))
        own.want(PeerAddress(peer.node_id, "peer.example", peer.port))
        await until(lambda: own.live_link(peer.node_id) is not None, "a link comes up")
        await until(lambda: own.counters.refusals["dial-gaierror"] >= 2 * len(absent), "two dials of each name")
        assert own.obstacles()[absent[0]] == "dial-gaierror: the name servers do not answer for hangs-0.example"
        await own.stop()
        await peer.stop()

    with hanging_names(monkeypatch) as (_, asked):
        asyncio.run(story())  # it would wait for look-ups in the loop's own threads
    assert asked.count("hangs-0.example") == 1


def test_name_that_resolves_after_its_dial_serves_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(answers: threading.Event) -> None:
        names = NameLookups()
        with pytest.raises(Unresolved):
            await names.resolve("hangs.example", 0)
        answers.set()
        await until(lambda: all(thread.name != "look-up" for thread in threading.enumerate()), "the look-up's end")
        answers.clear()
        assert await names.resolve("hangs.example", 60) == ["127.0.0.1"]
        with pytest.raises(Unresolved):
            await names.resolve("hangs.example", 0)

    with hanging_names(monkeypatch) as (answers, _):
        asyncio.run(story(answers))


def test_look_ups_are_bounded_and_addresses_need_none(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        names = NameLookups()
        for name, reason in (("hangs-1.example", "do not answer"), ("hangs-2.example", "too many")):
            with pytest.raises(Unresolved, match=reason):
                await names.resolve(name, 0)
        assert await names.resolve("::1", 0) == ["::1"]

    monkeypatch.setattr(name_lookups, "LOOKUPS_MAX", 1)
    with hanging_names(monkeypatch):
        asyncio.run(story())
