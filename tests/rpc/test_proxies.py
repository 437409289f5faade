"""Tests of clients behind reverse proxies: the address that a request counts for, and quotas of proxy connections."""

import socket
from contextlib import ExitStack
from typing import Any

import httpx
import pytest
from rpc_world import FakeBackend, serve

from raclette.live.addresses import is_local, parse_proxy
from raclette.primitives.errors import ConfigError
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.http.clients import Clients, Quota
from raclette.rpc.http.proxies import PROXIES, Proxies

FUND = {"jsonrpc": "2.0", "id": 1, "method": "raclette_faucet", "params": ["0x" + "11" * 20, "0x1"]}


@pytest.mark.parametrize(
    ("trusted", "peer", "header", "client"),
    [
        # No proxy is trusted: what a client writes changes nothing, except that it is not local.
        ([], "192.0.2.1", b"198.51.100.7", "192.0.2.0/24"),
        ([], "127.0.0.1", b"198.51.100.7", "127.0.0.1 (proxy)"),
        (["10.0.0.5"], "10.0.0.6", b"198.51.100.7", "10.0.0.0/24"),
        # The proxy's own entry is the last one.
        (["10.0.0.5"], "10.0.0.5", b"198.51.100.7", "198.51.100.0/24"),
        (["10.0.0.5"], "::ffff:10.0.0.5", b"198.51.100.7", "198.51.100.0/24"),
        (["127.0.0.1"], "127.0.0.1", b"127.0.0.1, 203.0.113.9", "203.0.113.0/24"),
        (["127.0.0.1"], "127.0.0.1", b"127.0.0.1,203.0.113.9:443", "203.0.113.0/24"),
        (["10.0.0.0/29"], "10.0.0.5", b"127.0.0.1, 2001:db8::7, 10.0.0.6", "2001:db8::/64"),
        (["127.0.0.1"], "127.0.0.1", b"127.0.0.1", "127.0.0.1"),
        # A forwarded loopback address belongs to another machine, or was written by a trusted client itself.
        (["10.0.0.0/8"], "10.1.1.1", b"127.0.0.1", "10.1.1.0/24"),
        (["10.0.0.0/8", "127.0.0.1"], "127.0.0.1", b"127.0.0.1, 10.2.2.2", "127.0.0.1 (proxy)"),
        (["127.0.0.1"], "127.0.0.1", b"::ffff:127.0.0.1", "127.0.0.1"),
        # What is no address counts for the proxy, and is not local.
        (["127.0.0.1"], "127.0.0.1", b"", "127.0.0.1 (proxy)"),
        (["127.0.0.1"], "127.0.0.1", b"unknown", "127.0.0.1 (proxy)"),
        (["10.0.0.5"], "10.0.0.5", b"1.2.3.4, _hidden", "10.0.0.0/24"),
    ],
)
def test_forwarded_request_counts_for_the_address_that_the_proxy_saw(trusted, peer, header, client):
    proxies = Proxies(trusted)
    assert proxies.client_of(peer, {b"x-forwarded-for": header}) == client
    assert is_local(client) is (client == "127.0.0.1")
    assert proxies.client_of(peer, {}) == proxies.client_of(peer, {b"host": b"localhost"})


def test_request_through_an_unknown_proxy_is_not_local():
    assert not is_local(Proxies().client_of("127.0.0.1", {b"forwarded": b"for=127.0.0.1"}))


def test_connections_of_trusted_proxies_have_no_share():
    proxies, quota = Proxies(["10.0.0.5"]), Quota(100, 0.25)
    assert proxies.holder_of("10.0.0.5") == PROXIES != proxies.holder_of("10.0.0.6")
    assert quota.take(PROXIES, 90)
    assert not quota.take("a", 11)


@pytest.mark.parametrize("text", ["*", "0.0.0.0/0", "::/0", "proxy.example", "10.0.0.5/24"])
def test_proxy_is_an_address_or_a_network(text):
    with pytest.raises(ConfigError, match="give the IP address or network"):
        parse_proxy(text)


def test_server_tells_clients_of_a_proxy_apart():
    asked: list[str] = []

    class Backend(FakeBackend):
        async def fund(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
            asked.append(client)
            return {}

    limits = RpcLimits(websockets_max=8)
    for world in serve(RpcConfig(port=0, limits=limits, proxies=("127.0.0.1",)), Backend()):
        with httpx.Client() as proxy:
            for client in ("203.0.113.1", "203.0.113.1", "198.51.100.1", "203.0.113.1"):  # the second: see `express`
                proxy.post(world.url, json=FUND, headers={"x-forwarded-for": f"127.0.0.1, {client}"})
            proxy.post(world.url, json=FUND)
    assert asked == ["203.0.113.0/24", "203.0.113.0/24", "198.51.100.0/24", "203.0.113.0/24", "127.0.0.1"]


UPGRADE = (
    "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nX-Forwarded-For: {client}\r\n\r\n"
)


def test_websockets_through_a_proxy_are_counted_for_their_clients():
    limits = RpcLimits(websockets_max=12)
    with ExitStack() as lines:

        def connect(world: Any, client: str) -> str:
            line = lines.enter_context(socket.create_connection((world.host, world.port), timeout=10))
            line.sendall(UPGRADE.format(client=client).encode())
            return line.recv(4_096).split()[1].decode()

        for world in serve(RpcConfig(port=0, limits=limits, proxies=("127.0.0.1",))):
            assert [connect(world, "203.0.113.1") for _ in range(13)] == ["101"] * 12 + ["503"]
            assert connect(world, "198.51.100.1") == "101"
            clients = world.server._app.clients
            # Their frames count for the clients, too.
            assert {line.client for line in clients.connections._open[PROXIES]} == {"203.0.113.0/24", "198.51.100.0/24"}


def test_client_behind_a_proxy_cannot_hold_all_its_connections():
    clients = Clients(RpcConfig(limits=RpcLimits(connections_max=12), proxies=("10.0.0.5",)))
    with ExitStack() as requests:
        held = [requests.enter_context(clients.proxy_slot("10.0.0.5", "a")) for _ in range(9)]
        assert held == [True] * 8 + [False]
        assert requests.enter_context(clients.proxy_slot("10.0.0.5", "b"))
        assert requests.enter_context(clients.proxy_slot("192.0.2.1", "a"))
    assert not clients.forwarded.held


def test_refused_browser_gets_a_page_that_asks_again():
    for world in serve(RpcConfig(port=0, limits=RpcLimits(connections_max=12), proxies=("127.0.0.1",))):
        with ExitStack() as requests:
            for _ in range(8):
                requests.enter_context(world.server._app.clients.proxy_slot("127.0.0.1", "203.0.113.0/24"))
            headers = {"accept": "text/html", "x-forwarded-for": "203.0.113.1"}
            answer = httpx.get(f"http://{world.host}:{world.port}/", headers=headers, trust_env=False)
        assert (answer.status_code, answer.headers["content-type"]) == (503, "text/html; charset=utf-8")
        assert "location.reload()" in answer.text
