"""Tests of peer selection under Sybil attacks: fake identities get only their share of the outgoing slots."""

import asyncio
from dataclasses import replace
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest
from live_stubs import CHAIN

from raclette.live import wire_pb2 as wire
from raclette.live.peer_exchange import CHANGES_MAX, LINKS_MAX, RECORDS_MAX, REPEAT_SECONDS, PeerExchange
from raclette.live.tracker.client import Membership, TrackerClient
from raclette.live.tracker.messages import encode
from raclette.live.tracker.neighbours import UNREACHABLE_SECONDS, Neighbours, in_random_order
from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.contract import PeerAddress, PeerHello, Role
from raclette.primitives.signing import Ed25519Signer
from raclette.store.memory import MemoryStore

TRACKER = PeerAddress(b"T" * 32, "10.9.9.9", 7044)


class Dialled:
    """A transport that notes which peers it is to dial. Peers in `up` are linked."""

    def __init__(self) -> None:
        self.dialled: dict[bytes, PeerAddress] = {}
        self.up: list[bytes] = []
        self.inbound: list[bytes] = []
        self.hello = PeerHello(b"me" * 16, "", 0, "me", Role.NODE, bytes(8))

    @property
    def wanted(self) -> tuple[PeerAddress, ...]:
        return tuple(self.dialled.values())

    def want(self, address: PeerAddress) -> None:
        self.dialled[address.node_id] = address

    def unwant(self, peer: bytes) -> None:
        self.dialled.pop(peer, None)

    def links(self) -> tuple[Any, ...]:
        def link(peer: bytes) -> Any:
            return SimpleNamespace(hello=PeerHello(peer, "", 0, "x", Role.NODE, bytes(8)), dialled=peer in self.up)

        return tuple(link(peer) for peer in (*self.up, *self.inbound))

    def send(self, *anything: object) -> None:
        pass

    def reachable_at(self) -> tuple[str, int]:
        return "", 0


def addresses(kind: bytes, count: int, host: str = "10.0.{}.1") -> list[PeerAddress]:
    return [PeerAddress(kind + number.to_bytes(31, "big"), host.format(number), 7000) for number in range(count)]


def record(number: int, host: str = "10.0.0.1") -> PeerRecord:
    signer = Ed25519Signer(number.to_bytes(32, "big"))
    return PeerRecord(CHAIN.chain_id, signer.public_key, f"peer-{number}", b"", host, 7000, 1).signed(signer)


def test_order_is_random_and_many_keys_of_one_network_get_few_first_places() -> None:
    fakes, honest = addresses(b"\0", 1000, "1.2.3.4"), addresses(b"\xff", 20)
    order = list(in_random_order(fakes + honest, Random(1)))
    assert sorted(order) == sorted(fakes + honest)
    assert len(set(order[:48]) & set(honest)) >= 18
    names = addresses(b"\0", 1000, "host-{}.attacker.example")
    assert len(set(list(in_random_order(names + honest, Random(1)))[:48]) & set(honest)) >= 18


def test_validators_get_a_place_when_all_are_taken() -> None:
    transport: Any = Dialled()
    neighbours = Neighbours(transport, 8, random=Random(1))
    neighbours.choose(addresses(b"\0", 100))
    assert len(transport.dialled) == 6
    validators = addresses(b"\xff", 5)
    for validator in validators:
        neighbours.reserve(validator)
    assert set(validators) <= set(transport.wanted)
    assert len(transport.dialled) == 8


def test_unreachable_peers_are_replaced_until_all_had_their_turn() -> None:
    now = [0.0]
    transport: Any = Dialled()
    neighbours = Neighbours(transport, 8, clock=lambda: now[0], random=Random(1))
    fakes, honest = addresses(b"\0", 40), addresses(b"\xff", 4)
    known = fakes + honest
    neighbours.choose(fakes)
    for _ in range(40):
        now[0] += UNREACHABLE_SECONDS + 1
        transport.up = [peer.node_id for peer in honest if peer.node_id in transport.dialled]
        neighbours.review(lambda: known)
        assert len(transport.dialled) == 6
    assert set(honest) <= set(transport.wanted)


def test_unreachable_peers_of_a_small_network_are_still_dialled() -> None:
    now = [0.0]
    transport: Any = Dialled()
    neighbours = Neighbours(transport, 8, clock=lambda: now[0], random=Random(1))
    few = addresses(b"\0", 4)
    neighbours.choose(few)
    now[0] = 10 * UNREACHABLE_SECONDS
    neighbours.review(lambda: few)
    assert set(transport.wanted) == set(few)


@pytest.mark.slow
def test_restarted_client_dials_useful_peers_and_random_others() -> None:
    records = [record(number) for number in range(1, 201)]
    ids = sorted(one.node_id for one in records)
    store = MemoryStore()
    useful = ids[-3:]

    def start(transport: Any) -> TrackerClient:
        client = TrackerClient(
            Membership(TRACKER, CHAIN.chain_id, "me", b"", "10.0.0.1", 7000),
            Ed25519Signer(b"m" * 32),
            transport,
            store,
            usefulness=lambda node_id: node_id in useful,
        )
        client.start()
        return client

    async def story() -> None:
        transport: Any = Dialled()
        client = start(transport)
        joined = encode(
            joined=wire.Joined(neighbours=[one.to_wire() for one in sorted(records, key=lambda r: r.node_id)])
        )
        client.on_tracker_frame(TRACKER.node_id, joined)
        assert set(transport.dialled) - {TRACKER.node_id} != set(ids[: len(transport.dialled) - 1])
        transport.up = [*useful, *ids[:10]]
        client.stop()
        transport = Dialled()
        start(transport).stop()
        dialled = set(transport.dialled) - {TRACKER.node_id}
        assert set(useful) <= dialled
        assert 20 <= len(dialled) < 64
        assert len(dialled & set(ids[100:])) > 5  # the lowest ids have no advantage

    asyncio.run(story())


def test_newcomer_links_with_validators_among_many_fake_members() -> None:
    validators = {record(number).node_id for number in range(1, 4)}
    transport: Any = Dialled()
    client = TrackerClient(
        Membership(TRACKER, CHAIN.chain_id, "me", b"", "10.0.0.1", 7000),
        Ed25519Signer(b"m" * 32),
        transport,
        MemoryStore(),
        is_validator=validators.__contains__,
    )

    async def story() -> None:
        for number in range(1, 100):
            announced = wire.Announce(id=bytes(32), record=record(number).to_wire())
            client.on_tracker_frame(TRACKER.node_id, encode(announce=announced))
        assert not transport.dialled
        client.on_tracker_frame(TRACKER.node_id, encode(joined=wire.Joined()))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert set(transport.dialled) == validators
        client.stop()

    asyncio.run(story())


def test_peer_exchange_dials_despite_many_inbound_links_and_forgets_at_random() -> None:
    transport: Any = Dialled()
    transport.inbound = [bytes([number]) * 32 for number in range(LINKS_MAX)]
    exchange = PeerExchange(CHAIN.chain_id, transport, Ed25519Signer(b"m" * 32))
    for number in range(1, RECORDS_MAX + 11):
        announced = encode(announce=wire.Announce(id=bytes(32), record=record(number).to_wire()))
        exchange.on_frame(transport.inbound[number % LINKS_MAX], announced)
    latest = record(RECORDS_MAX + 10).node_id
    assert latest in exchange._records
    assert len(exchange._records) == RECORDS_MAX
    exchange.announce_and_dial()
    assert len(transport.dialled) == 4


def announced(known: PeerRecord) -> bytes:
    return encode(announce=wire.Announce(id=bytes(32), record=known.to_wire()))


def test_peer_exchange_keeps_its_peers_when_the_process_stood_still(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [1_000.0]
    monkeypatch.setattr("raclette.live.peer_exchange.time.monotonic", lambda: now[0])
    transport: Any = Dialled()
    transport.inbound = [record(1).node_id]
    exchange = PeerExchange(CHAIN.chain_id, transport, Ed25519Signer(b"m" * 32))
    exchange.on_frame(transport.inbound[0], announced(record(2)))
    exchange.announce_and_dial()
    now[0] += 3_600
    transport.inbound = []
    exchange.announce_and_dial()
    assert set(transport.dialled) == {record(2).node_id}
    for _ in range(400):
        now[0] += 1
        exchange.announce_and_dial()
    assert not transport.dialled, "it was given up after all"


def test_peer_exchange_bounds_changes_of_a_record_and_repeats_what_it_knows(monkeypatch: pytest.MonkeyPatch) -> None:
    now, sent = [1_000.0], []
    monkeypatch.setattr("raclette.live.peer_exchange.time.monotonic", lambda: now[0])
    transport: Any = Dialled()
    transport.send = lambda peers, *_: sent.extend(peers)
    author, signer = record(1), Ed25519Signer((1).to_bytes(32, "big"))
    transport.inbound = [author.node_id, record(2).node_id]
    exchange = PeerExchange(CHAIN.chain_id, transport, Ed25519Signer(b"m" * 32))
    for sequence in range(1, 100):
        exchange.on_frame(author.node_id, announced(replace(author, sequence=sequence).signed(signer)))
        exchange.announce_and_dial()
    assert len(sent) == 1 + CHANGES_MAX
    assert len(exchange._exchanged[author.node_id]) <= 1
    now[0] += REPEAT_SECONDS
    exchange.announce_and_dial()
    assert len(sent) == 2 + CHANGES_MAX


def test_neighbours_are_not_replaced_after_the_process_stood_still() -> None:
    now = [0.0]
    transport: Any = Dialled()
    neighbours = Neighbours(transport, 8, clock=lambda: now[0], random=Random(1))
    neighbours.choose(addresses(b"\0", 40))
    before = set(transport.dialled)
    now[0] = 10 * UNREACHABLE_SECONDS
    neighbours.reset_timeouts()
    neighbours.review(lambda: addresses(b"\0", 40))
    assert set(transport.dialled) == before


def test_peer_exchange_keeps_no_state_for_discarded_records() -> None:
    """A new identity costs an attacker only one signature."""
    transport: Any = Dialled()
    exchange = PeerExchange(CHAIN.chain_id, transport, Ed25519Signer(bytes(32)))
    transport.up = [record(1).node_id]
    for number in range(2, 20):
        announced = wire.Announce(record=record(number).to_wire())
        exchange.on_frame(record(1).node_id, encode(announce=announced))
    assert len(exchange._changes) == 0


def test_peer_joins_though_another_has_taken_its_name_and_the_one_with_its_id() -> None:
    async def story() -> None:
        signer, transport = Ed25519Signer(b"m" * 32), Dialled()
        membership = Membership(TRACKER, CHAIN.chain_id, "me", b"", "10.0.0.1", 7000)
        client = TrackerClient(membership, signer, transport, MemoryStore())  # type: ignore[arg-type]
        names = [client.name]
        for _ in range(3):
            client.on_tracker_frame(TRACKER.node_id, encode(joined=wire.Joined(refused="name-taken")))
            names.append(client.name)
        assert names[:2] == ["me", f"me-{signer.public_key.hex()[:8]}"]
        assert len(set(names)) == 4
        for answer in (wire.Joined(refused="stale", detail="sequence 1, known is 5"), wire.Joined()):
            client.on_tracker_frame(TRACKER.node_id, encode(joined=answer))
        assert client.joined
        assert client.refusal == "name-taken", "the reason for the name, not of an earlier refusal"

    asyncio.run(story())
