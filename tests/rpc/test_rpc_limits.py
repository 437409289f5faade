"""Tests of the RPC server's limits and guards: sizes, timeouts, connections, origins and host names."""

import asyncio
import json
import select
import socket
from collections import Counter
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from rpc_world import CHAIN_ID, FakeBackend, World, serve
from waiting import PATIENCE_S, elapse, run_steadily, stand_still, until

from raclette.chain.header import Header
from raclette.primitives.errors import ConfigError
from raclette.rpc import logs
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.errors import RpcError
from raclette.rpc.feed import NEW_HEADS, Feed
from raclette.rpc.filters import BlockFilter, Filters, LogFilter
from raclette.rpc.http.app import Upload
from raclette.rpc.http.clients import Clients
from raclette.rpc.http.guard import Guard
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.http.server import RpcServer
from raclette.rpc.logs import LogCriteria, Search
from raclette.rpc.table import Context, MethodTable, Reads

JSON = {"content-type": "application/json"}
CHAIN_ID_CALL = {"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}
# The timeouts pass only when a test advances the server's clock.
TIGHT = RpcLimits(
    body_bytes_max=2_000,
    nodes_max=40,
    batch_max=5,
    response_bytes_max=3_000,
    in_flight_max=1,
    waiting_max=1,
    request_s=20,
    delivery_s=60,
    header_bytes_max=4_000,
    connections_max=4,
    memo_blocks_max=2,
)


@pytest.fixture
def tight() -> Iterator[World]:
    config = RpcConfig(port=0, limits=TIGHT, origins=("https://good.example",), vhosts=("node.example",))
    yield from serve(config, steady=True)


def is_alive(world: World) -> bool:
    answer: dict[str, Any] = httpx.post(world.url, json=CHAIN_ID_CALL).json()
    return bool(answer["result"] == hex(CHAIN_ID))


def outlast_delivery(world: World, *clients: socket.socket) -> None:
    """Advance the server's clock past `delivery_s`, and assert that it leaves the clients alone for half that time."""
    assert is_alive(world)  # so it has accepted the earlier connections
    for _ in range(2):
        assert select.select(clients, [], [], 0)[0] == []
        half = elapse(TIGHT.delivery_s / 2 + 1, step=0.25)
        asyncio.run_coroutine_threadsafe(half, world.loop).result(PATIENCE_S)


def error_of(world: World, body: Any) -> Any:
    return httpx.post(world.url, json=body).json()["error"]


@pytest.mark.slow
def test_a_large_body_is_refused_by_its_length_and_by_its_bytes(tight: World) -> None:
    big = json.dumps({**CHAIN_ID_CALL, "params": ["x" * 3_000]}).encode()
    told = httpx.post(tight.url, content=big, headers=JSON)
    assert told.status_code == 413
    assert told.text == f"content length too large ({len(big)}>2000)\n"
    chunked = httpx.post(tight.url, content=iter([big[:1500], big[1500:]]), headers=JSON)
    assert chunked.status_code == 413
    assert is_alive(tight)


def test_wide_bodies_and_batches_are_refused_before_they_cost(tight: World) -> None:
    assert "objects and arrays, but the limit is 40" in error_of(tight, [[]] * 45)["message"]
    assert error_of(tight, [CHAIN_ID_CALL] * 6) == {"code": -32600, "message": "batch too large"}


def test_an_answer_is_cut_where_it_grows_too_large(tight: World) -> None:
    block = {"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x0"]}
    answers = httpx.post(tight.url, json=[block] * 5).json()
    assert "result" in answers[0]
    assert answers[-1]["error"] == {"code": -32003, "message": "response too large"}


async def forever(raw: bytes) -> bytes:
    stand_still(TIGHT.request_s)
    await asyncio.Event().wait()
    return raw


@pytest.mark.slow
def test_a_request_that_takes_too_long_is_answered_under_its_id_and_what_is_ready_is_kept(tight: World) -> None:
    tight.backend.submit = forever  # type: ignore[method-assign]
    slow = {"jsonrpc": "2.0", "id": "mine", "method": "eth_sendRawTransaction", "params": ["0x01"]}
    error = {"code": -32002, "message": "request timed out"}
    assert httpx.post(tight.url, json=slow).json() == {"jsonrpc": "2.0", "id": "mine", "error": error}
    told = {key: value for key, value in CHAIN_ID_CALL.items() if key != "id"}
    answers = httpx.post(tight.url, json=[CHAIN_ID_CALL, slow, told, {**CHAIN_ID_CALL, "id": 3}]).json()
    assert [answer["id"] for answer in answers] == [1, "mine", 3]
    assert answers[0]["result"] == hex(CHAIN_ID)
    assert answers[1]["error"] == answers[2]["error"] == error


def test_more_requests_than_can_wait_are_turned_away(tight: World) -> None:
    call = {"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": ["0x01"]}

    async def storm() -> list[httpx.Response]:
        release = asyncio.Event()

        async def slow(raw: bytes) -> bytes:
            await release.wait()
            return raw * 32

        tight.backend.submit = slow  # type: ignore[method-assign]
        async with httpx.AsyncClient(timeout=PATIENCE_S) as client:
            tasks = [asyncio.create_task(client.post(tight.url, json=call)) for _ in range(4)]
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            while len(done) < 2:
                more, _ = await asyncio.wait(set(tasks) - done, return_when=asyncio.FIRST_COMPLETED)
                done |= more
            tight.loop.call_soon_threadsafe(release.set)
            return list(await asyncio.gather(*tasks))

    responses = asyncio.run(storm())
    assert sorted(response.status_code for response in responses) == [200, 200, 503, 503]
    refused = next(response for response in responses if response.status_code == 503)
    assert (refused.json()["id"], refused.json()["error"]["code"]) == (1, -32005)


@pytest.mark.slow
def test_request_from_a_foreign_origin_is_refused(tight: World) -> None:
    for origin, status in (
        ("https://evil.example", 403),
        ("null", 403),
        ("https://good.example", 200),
        ("http://localhost:3000", 200),
        ("http://127.0.0.1:8080", 200),
        ("https://localhost.evil.example", 403),
    ):
        response = httpx.post(tight.url, json=CHAIN_ID_CALL, headers={"origin": origin})
        assert response.status_code == status
        if status == 200:
            assert response.headers["access-control-allow-origin"] == origin


def test_a_browser_wallet_connects_without_an_option(world: World) -> None:
    """Extensions send an origin of their own, which no web page can."""
    asked = {"access-control-request-method": "POST", "access-control-request-headers": "content-type,x-wallet"}
    with httpx.Client() as browser:
        for origin in ("chrome-extension://nkbi", "moz-extension://0b7c", "safari-web-extension://A1"):
            allowed = browser.options(world.url, headers={"origin": origin, **asked})
            assert allowed.status_code == 200
            assert allowed.headers["access-control-allow-headers"] == "content-type,x-wallet"
            answer = browser.post(world.url, json=CHAIN_ID_CALL, headers={"origin": origin})
            assert answer.json()["result"] == hex(CHAIN_ID)
            assert answer.headers["access-control-allow-origin"] == origin
    assert not Guard(origins=(), vhosts=()).allows_origin("chrome-extension://")
    assert not Guard(origins=(), vhosts=()).allows_origin("extension://x")


@pytest.mark.slow
def test_unknown_host_name_is_refused_against_dns_rebinding(tight: World) -> None:
    for host, status in (("evil.example", 403), ("node.example:8545", 200), ("localhost", 200), ("192.168.1.7", 200)):
        response = httpx.post(tight.url, json=CHAIN_ID_CALL, headers={"host": host})
        assert response.status_code == status


@pytest.mark.slow
def test_a_preflight_is_answered_for_allowed_pages_only(tight: World) -> None:
    good = httpx.options(tight.url, headers={"origin": "https://good.example"})
    assert (good.status_code, good.headers["access-control-allow-methods"]) == (200, "POST")
    assert httpx.options(tight.url, headers={"origin": "https://evil.example"}).status_code == 403


def test_a_load_balancer_sees_that_the_node_lives(tight: World) -> None:
    """It sends an empty GET."""
    assert httpx.get(tight.url).status_code == 200
    assert httpx.get(tight.url, params={"method": "eth_chainId"}).status_code == 405


@pytest.mark.slow
def test_rpc_port_answers_unknown_paths_with_404(tight: World) -> None:
    for path in ("/metrics", "/healthz", "/ready/x", "/explorer", "/files/" + "ab" * 32):
        assert [httpx.request(method, tight.url + path).status_code for method in ("GET", "HEAD")] == [404, 404], path
    assert "/live and /ready" in httpx.get(f"{tight.url}/healthz").text


@pytest.mark.slow
def test_ready_endpoint_names_the_blocking_condition(tight: World, monkeypatch: pytest.MonkeyPatch) -> None:
    assert httpx.get(f"{tight.url}/ready").status_code == 200
    low = {"name": "disk-low", "detail": "9 MiB free", "ready": True}
    behind = {"name": "behind", "detail": "12 blocks behind: at 3 of 15", "ready": False}
    told = {"condition": "disk-low", "conditions": [low, behind], "ready": False}
    monkeypatch.setattr(tight.backend, "host_info", lambda: told)
    answer = httpx.get(f"{tight.url}/ready")
    assert (answer.status_code, answer.text) == (503, "behind: 12 blocks behind: at 3 of 15\n")
    assert httpx.get(f"{tight.url}/live").status_code == 200


def test_client_that_sends_an_oversized_body_before_reading_gets_413(tight: World) -> None:
    body = b" " * 4_000_000
    head = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
    with socket.create_connection((tight.host, tight.port), 10) as stubborn:
        stubborn.sendall(head % len(body) + body)
        assert stubborn.recv(100).startswith(b"HTTP/1.1 413")


def test_an_answer_comes_in_one_piece(tight: World) -> None:
    """Also one of which only the head is wanted, and several that were asked for at once."""
    with socket.create_connection((tight.host, tight.port), 10) as client:
        client.sendall(
            b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n[]"
        )
        assert client.recv(10_000).endswith(b'"empty batch"}}')
        client.sendall(
            b"HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n" * 2 + b"HEAD / HTTP/1.0\r\nHost: localhost\r\n\r\n"
        )
        heads = b"".join(iter(lambda: client.recv(10_000), b""))
        assert heads.count(b"HTTP/1.1 200") == 3


@pytest.mark.slow
def test_what_is_not_json_by_post_is_refused(tight: World) -> None:
    assert httpx.put(tight.url).status_code == 405
    form = httpx.post(tight.url, data={"a": "b"})
    assert form.status_code == 415
    assert "only application/json is supported" in form.text
    packed = httpx.post(tight.url, content=b"\x1f\x8b", headers={**JSON, "content-encoding": "gzip"})
    assert packed.status_code == 415
    assert "gzip is not supported" in packed.text


def test_guards_do_not_stumble_over_malformed_names() -> None:
    guard = Guard(origins=(), vhosts=())
    assert not guard.allows_host("[::1")
    assert guard.allows_host("[::1]:8545")
    assert not guard.allows_host("")
    assert not guard.allows_origin("http://[::1")
    assert not guard.allows_origin("")
    assert guard.allows_origin("http://[::1]:1")
    assert Guard(origins=("*",), vhosts=("*",)).allows_host("any.example")


@pytest.mark.slow
def test_endless_or_slow_headers_are_cut(tight: World) -> None:
    with socket.create_connection((tight.host, tight.port), 10) as endless:
        endless.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\n")
        with pytest.raises(ConnectionError):  # noqa: PT012
            for i in range(10_000):
                endless.sendall(b"X-%d: " % i + b"y" * 1_000 + b"\r\n")
            raise AssertionError("10 MB of headers were taken")
    with (
        socket.create_connection((tight.host, tight.port), 10) as slow,
        socket.create_connection((tight.host, tight.port), 10) as silent,
    ):
        slow.sendall(b"POST / HTTP/1.1\r\nHost: ")
        outlast_delivery(tight, slow, silent)
        assert slow.recv(100) == silent.recv(100) == b""
    assert is_alive(tight)


@pytest.mark.slow
def test_many_headers_and_long_queries_are_refused(tight: World) -> None:
    assert httpx.get(f"{tight.url}/ready", headers={f"x-{i}": "y" for i in range(90)}).status_code == 200
    assert httpx.get(f"{tight.url}/ready", headers={f"x-{i}": "y" for i in range(100)}).status_code == 400
    for path, header in (("%41" * 1_500, "x"), ("", "x" * 4_500)):  # at once, and not in pieces
        assert httpx.get(f"{tight.url}/{path}", headers={"x": header}).status_code == 400


@pytest.mark.parametrize("target", ["GET /ready", "POST /"])
def test_endless_trailers_are_cut(tight: World, target: str) -> None:
    head = f"{target} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n"
    with socket.create_connection((tight.host, tight.port), 10) as endless:
        endless.sendall(head.encode() + b"\r\n1\r\n \r\n0\r\n")
        with pytest.raises(ConnectionError):  # noqa: PT012
            for _ in range(10_000):
                endless.sendall(b"X: y\r\n" * 1_000)
            raise AssertionError("60 MB of trailers were taken")


def test_log_says_nothing_of_what_clients_do_wrong(tight: World, caplog: pytest.LogCaptureFixture) -> None:
    upgrade = (
        "GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: {}\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    )
    for request, frame in (
        (b"\0\r\n\r\n", b""),
        (upgrade.format("h2c").encode(), b""),
        (upgrade.format("websocket").replace("localhost", "evil.example").encode(), b""),
        (upgrade.format("websocket").encode(), b"\x81\x82\0\0\0\0\xff\xfe"),
        (upgrade.format("websocket").encode(), b"\x8f\x80\0\0\0\0"),
    ):
        with socket.create_connection((tight.host, tight.port), 10) as line:
            line.sendall(request)
            if b"403" in line.recv(4_096)[:12]:
                assert line.recv(4_096) == b""
            if frame:
                line.sendall(frame)
                assert line.recv(4_096)[:1] == b"\x88"  # closed
    assert not caplog.records


def test_body_that_came_while_the_process_stood_still_is_read() -> None:
    async def run() -> bytearray:
        arrived, clients = asyncio.Event(), Clients(RpcConfig())

        async def receive() -> dict[str, Any]:
            await arrived.wait()
            return {"type": "http.request", "body": b"[]"}

        def pause() -> None:
            stand_still(3)
            asyncio.get_running_loop().call_later(0.01, arrived.set)

        asyncio.get_running_loop().call_soon(pause)
        with clients.arriving.hold("a", print) as waiting:
            return await Upload(receive, RpcLimits(delivery_s=0.1), LoopTimeBudget(), waiting).read()

    assert run_steadily(run()) == b"[]"


def test_a_body_that_does_not_arrive_is_given_up(tight: World) -> None:
    head = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{"
    with socket.create_connection((tight.host, tight.port), 10) as slow:
        slow.sendall(head)
        outlast_delivery(tight, slow)
        assert slow.recv(100).startswith(b"HTTP/1.1 408")


def test_too_many_connections_are_cut_at_once(tight: World) -> None:
    held = [socket.create_connection((tight.host, tight.port), 10) for _ in range(TIGHT.connections_max)]
    try:
        with socket.create_connection((tight.host, tight.port), 10) as extra:
            try:
                assert extra.recv(10) == b""
            except ConnectionResetError:
                extra.close()
    finally:
        for connection in held:
            connection.close()


@pytest.mark.slow
def test_an_idle_connection_makes_room_for_a_new_one(tight: World) -> None:
    """An idle connection may otherwise stay for minutes, longer than clients keep theirs."""
    with httpx.Client() as idle:
        assert idle.post(tight.url, json=CHAIN_ID_CALL).status_code == 200
        held = [socket.create_connection((tight.host, tight.port), 10) for _ in range(TIGHT.connections_max - 1)]
        assert is_alive(tight)
        assert idle.get(tight.url).status_code == 200
    for connection in held:
        connection.close()


@pytest.mark.slow
def test_memos_are_searched_a_bounded_number_of_blocks_at_a_time(tight: World, monkeypatch) -> None:
    monkeypatch.setattr(tight.backend, "index", None)
    for _ in range(4):
        tight.mine()
    pages, start = 0, "0x0"
    while start is not None:
        call = {"jsonrpc": "2.0", "id": 1, "method": "raclette_memos", "params": ["0x" + "11" * 20, start]}
        start = httpx.post(tight.url, json=call).json()["result"]["nextBlock"]
        pages += 1
    assert pages == 3


def test_a_port_in_use_is_one_clear_line(tight: World) -> None:
    server = RpcServer(FakeBackend(), RpcConfig(port=tight.port))
    with pytest.raises(
        ConfigError, match=rf"^rpc\.listen: cannot listen on 127\.0\.0\.1:{tight.port}: Address already in use$"
    ):
        asyncio.run(server.start())
    with pytest.raises(ConfigError, match=r"^rpc\.port is 70000; accepted: 0 \(any free port\) to 65535$"):
        RpcConfig(port=70000)


@pytest.mark.slow
def test_stopping_twice_or_before_starting_is_nothing() -> None:
    async def run() -> None:
        server = RpcServer(FakeBackend(), RpcConfig(port=0))
        await server.stop()
        await server.start()
        await server.stop()
        await server.stop()

    asyncio.run(run())


def test_what_is_in_progress_is_finished_when_the_server_stops() -> None:
    async def run() -> bytes:
        asked, may_go_on = asyncio.Event(), asyncio.Event()
        methods = MethodTable()

        async def think(context: Context) -> str:
            asked.set()
            await may_go_on.wait()
            return await context.lookup.run_in_helper(lambda: "thought")

        methods.add("think", Reads.NODE, returns="text")(think)
        server = RpcServer(FakeBackend(), RpcConfig(port=0), methods)
        reader, writer = await asyncio.open_connection(*await server.start())
        body = b'{"jsonrpc":"2.0","id":1,"method":"think"}'
        head = f"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {len(body)}"
        writer.write(head.encode() + b"\r\n\r\n" + body)
        await asked.wait()
        stopping = asyncio.create_task(server.stop())
        for _ in range(9):
            await asyncio.sleep(0)
        may_go_on.set()
        answer = await reader.read()
        writer.close()
        await stopping
        return answer

    assert asyncio.run(run()).endswith(b'{"jsonrpc":"2.0","id":1,"result":"thought"}')


def test_all_filters_together_keep_a_bounded_number_of_addresses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logs, "CHOICES_KEPT_MAX", 3)

    async def run() -> None:
        backend = FakeBackend()
        feed = Feed(backend, LoopTimeBudget())
        filters, two = Filters(feed), LogCriteria(frozenset((b"a" * 20, b"b" * 20)))
        first = filters.add(LogFilter(backend, Search(two)))
        with pytest.raises(RpcError, match="3 addresses and topics in all"):
            filters.add(LogFilter(backend, Search(two)))
        assert filters.remove(first)
        filters.add(LogFilter(backend, Search(two)))
        feed.add_logs(two, "one", print)
        with pytest.raises(RpcError, match="3 addresses and topics in all"):
            feed.add_logs(two, "two", print)
        filters.close()
        await feed.close()

    asyncio.run(run())


def test_full_filters_make_room_at_the_cost_of_the_client_with_most(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        backend = FakeBackend()
        filters = Filters(Feed(backend, LoopTimeBudget()), 8)
        first, second, *_ = (filters.add(BlockFilter(backend), "a") for _ in range(8))
        with pytest.raises(RpcError, match="limit exceeded"):
            filters.add(BlockFilter(backend), "a")
        filters.get(first)
        filters.add(BlockFilter(backend), "b")
        with pytest.raises(RpcError, match="filter not found"):
            filters.get(second)
        monkeypatch.setattr("raclette.rpc.filters.FORGOTTEN_S", 0)
        filters.add(BlockFilter(backend), "a")
        assert Counter(filters._clients.values()) == {"a": 7, "b": 1}
        assert filters.get(first)
        filters.close()

    asyncio.run(run())


def test_failing_notification_does_not_affect_later_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    def show(header: Header) -> int:
        return {2: header.number}[header.number]

    monkeypatch.setattr("raclette.rpc.feed.header_json", show)

    async def run() -> list[bytes]:
        backend, told = FakeBackend(), list[bytes]()
        feed = Feed(backend, LoopTimeBudget())
        feed.add(NEW_HEADS, "one", told.append)
        backend.mine()
        backend.mine()
        await until(lambda: told, "a notification")
        await feed.close()
        return told

    assert asyncio.run(run()) == [b"2"]


def test_guard_allows_its_own_origin_but_no_rebound_name() -> None:
    guard = Guard(origins=(), vhosts=("*", "node.example"))
    assert guard.allows_origin("http://192.0.2.7:8545", "192.0.2.7:8545")
    assert guard.allows_origin("https://Node.example", "node.example")
    assert not guard.allows_origin("http://192.0.2.8:8545", "192.0.2.7:8545")
    assert not guard.allows_origin("http://192.0.2.7", "192.0.2.7:8545")
    assert not guard.allows_origin("http://evil.example", "evil.example")
    assert not guard.allows_origin("null", "null")


@pytest.mark.parametrize("is_repeated", [False, True])
def test_half_closed_request_is_answered(tight: World, is_repeated: bool) -> None:
    may_answer = True

    async def submit(raw: bytes) -> bytes:
        while not may_answer:
            await asyncio.sleep(0.01)
        for _ in range(3):  # turns of the loop, in which the server sees the end of the input
            await asyncio.sleep(0)
        return bytes(32)

    tight.backend.submit = submit  # type: ignore[method-assign]
    body = json.dumps({**CHAIN_ID_CALL, "method": "eth_sendRawTransaction", "params": ["0x01"]}).encode()
    head = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
    with socket.create_connection((tight.host, tight.port), PATIENCE_S) as line:
        if is_repeated:
            line.sendall(head % len(body) + body)
            assert b'"result"' in line.recv(4_096)
        may_answer = False
        line.sendall(head % len(body) + body)
        line.shutdown(socket.SHUT_WR)
        may_answer = True
        assert b'"result"' in line.recv(4_096)
        assert line.recv(4_096) == b""
