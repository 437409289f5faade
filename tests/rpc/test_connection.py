"""Tests of RPC connection handling without sockets: input splitting, back-pressure, quotas and eviction."""

import asyncio

import pytest
from rpc_world import FakeBackend

from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.http.clients import Clients, Connections, MemoryBudget, Quota
from raclette.rpc.http.connection import LINES_MAX, PIECE_BYTES, Connection
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.http.proxies import client_of
from raclette.rpc.lookup import Lookup
from raclette.rpc.methods.raclette import node_info, status
from raclette.rpc.table import Context

PING = b"\x89\x80\0\0\0\0"


class Transport:
    """A fake asyncio transport."""

    def __init__(self, peer="192.0.2.1"):
        self._peer, self.is_reading, self.is_over = peer, True, False
        self.write = self.writelines = self.close = lambda *_: None
        self.idle_since = 0.0

    def get_extra_info(self, name):
        return (self._peer, 1) if name == "peername" else None

    def is_closing(self):
        return self.is_over

    def abort(self):
        self.is_over = True

    def pause_reading(self):
        self.is_reading = False

    def resume_reading(self):
        self.is_reading = True


class Inner(asyncio.Protocol):
    """A stand-in for uvicorn's protocol that records what it receives."""

    def __init__(self):
        self.got = []

    def data_received(self, data):
        self.got.append(data)


def connect(clients=None, turns=None, **fields):
    connection = Connection(Inner, clients or Clients(RpcConfig()), turns or LoopTimeBudget())
    transport = Transport(**fields)
    connection.connection_made(transport)
    return connection, transport


async def settle():
    for _ in range(1_000):
        await asyncio.sleep(0)


def test_connection_cuts_many_small_requests_and_keeps_bodies_whole():
    async def run():
        connection, transport = connect()
        connection.data_received(b"x" * 100_000)
        assert list(map(len, connection._inner.got)) == [100_000]
        connection.data_received(b"GET / HTTP/1.1\r\n\r\n" * LINES_MAX)
        assert (len(connection._inner.got), transport.is_reading) == (1, False)
        await settle()
        assert max(map(len, connection._inner.got[1:])) == PIECE_BYTES
        assert b"".join(connection._inner.got[1:]) == b"GET / HTTP/1.1\r\n\r\n" * LINES_MAX
        assert transport.is_reading

    asyncio.run(run())


def test_connection_hands_on_no_frames_while_the_client_does_not_read():
    async def run():
        connection, transport = connect()
        connection.set_protocol(connection._inner)
        connection.pause_writing()
        connection.data_received(PING)
        await settle()
        assert (connection._inner.got, transport.is_reading) == ([], False)
        connection.resume_writing()
        connection.data_received(PING * 1_000)
        await settle()
        assert b"".join(connection._inner.got) == PING * 1_001
        assert max(map(len, connection._inner.got)) == PIECE_BYTES

    asyncio.run(run())


def test_connections_of_one_client_share_one_time_slice():
    async def run():
        now = [0.0]
        turns, clients = (
            LoopTimeBudget(lambda: 0.0, lambda: now.__setitem__(0, now[0] + 0.0006) or now[0]),
            Clients(RpcConfig()),
        )
        first, second, other = (
            connect(clients, turns, peer=peer)[0] for peer in ("192.0.2.1", "192.0.2.9", "198.51.100.1")
        )
        for one in (first, second, first, other):
            one.data_received(b"x")
        assert [one._inner.got for one in (first, second, other)] == [[b"x"], [b"x"], [b"x"]]
        await settle()
        assert first._inner.got == [b"x", b"x"]

    asyncio.run(run())


def test_client_is_a_network():
    assert client_of("192.0.2.1") == client_of("192.0.2.255") == client_of("::ffff:192.0.2.7") != client_of("192.0.3.1")
    assert client_of("2001:db8::1") == client_of("2001:db8::ffff:1") != client_of("2001:db8:0:1::1")
    assert client_of("127.0.0.1") != client_of("127.0.0.2")


def test_quota_bounds_each_client_and_all():
    quota = Quota(100, 0.25)
    assert quota.take("a", 25)
    assert not quota.take("a")
    assert all(quota.take(client, 25) for client in "bcd")
    assert not quota.take("e")
    quota.give_back("a", 25)
    assert quota.take("e", 25)
    assert dict(quota.held) == dict.fromkeys("bcde", 25)
    assert Quota(4, 0.25).each == 4


def test_memory_cuts_the_largest_of_the_client_that_holds_most():
    memory, cut = MemoryBudget(100, 0.5), []
    small, large, other = (
        memory.hold(client, lambda name=name: cut.append(name))
        for client, name in (("a", "small"), ("a", "large"), ("b", "other"))
    )
    assert small.add(10)
    assert large.add(39)
    assert memory.tight == {"a"}
    assert other.add(45)
    assert not small.add(7)
    assert memory.hold("c", print).add(30)
    assert (cut, memory.used) == (["large"], 85)
    large.close()
    other.close()
    assert memory.used == 40


@pytest.mark.parametrize("is_idle", [True, False])
def test_connections_make_room_at_the_cost_of_the_largest_client(is_idle):
    connections, held = Connections(12, 0.5), []
    for number in range(12):
        held.append(Transport())
        held[-1].close = held[-1].abort
        assert connections.admit("ab"[number % 2], held[-1]) is (number < 12)
    if is_idle:
        held[5].idle_since = 1.0
    assert connections.admit("c", Transport())
    assert [number for number, one in enumerate(held) if one.is_over] == [5 if is_idle else 0]


@pytest.mark.parametrize(("client", "is_told"), [("127.0.0.1", True), ("192.0.2.0/24", False)])
def test_only_clients_of_this_machine_learn_the_addresses_of_peers(client, is_told):
    link = {"node_id": "aa", "name": "b", "address": "192.0.2.1:7045"}
    backend = FakeBackend()
    backend.host_info = lambda: {"links": [dict(link)]}
    context = Context(backend, RpcLimits(), Lookup(), None, client=client)
    for method in (status, node_info):
        assert ("address" in method(context)["host"]["links"][0]) is is_told
