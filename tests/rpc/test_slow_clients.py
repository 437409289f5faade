"""Tests of the RPC server's deadlines: a slow client is served, and a trickling or silent one is given up."""

import asyncio
import json
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from rpc_world import FakeBackend
from slow_link import TICK_S, SlowTransport, at_rate, now, run_without_waiting
from uvicorn.server import ServerState
from waiting import eventually, until
from websockets.client import ClientProtocol
from websockets.frames import Frame, Opcode
from websockets.uri import parse_uri

from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND as SLOWEST
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.app import RpcApp
from raclette.rpc.http.server import _uvicorn_config
from raclette.rpc.methods import method_table
from raclette.system.send_queue import unacknowledged_bytes

pytestmark = pytest.mark.slow

# The long call and the answer each take 80 seconds on the slowest link.
TEXT = "x" * 80 * SLOWEST
ANSWER = json.dumps({"jsonrpc": "2.0", "id": 1, "result": TEXT}).encode()
CALL = b'{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}'
LONG_CALL = CALL + b" " * len(TEXT)


def post(body: bytes) -> bytes:
    head = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
    return head % len(body) + body


@asynccontextmanager
async def connected(rate: int) -> AsyncIterator[SlowTransport]:
    """Connect to a server with the default limits that answers everything with ANSWER, after a second."""

    async def respond(*_):
        await asyncio.sleep(1)
        return (ANSWER,), True

    app = RpcApp(FakeBackend(), RpcConfig(), method_table())
    app._dispatcher.respond = respond
    config = _uvicorn_config(app, RpcConfig().limits, [])
    config.load()
    line = SlowTransport(config.http_protocol_class(config=config, server_state=ServerState(), app_state={}), rate)
    try:
        async with asyncio.timeout(1_000):
            yield line
    finally:
        line.abort()
        await app.close()
        app.end()


async def seconds_until_end(line: SlowTransport) -> float:
    began = now()
    await line.ended.wait()
    return now() - began


class WebSocket:
    """A client that answers pings while `answers_pings`."""

    def __init__(self, line: SlowTransport) -> None:
        self._line, self.protocol = line, ClientProtocol(parse_uri("ws://localhost"), max_size=None)
        self.frames: list[Frame] = []
        self.answers_pings = True

    async def open(self) -> WebSocket:
        self.protocol.send_request(self.protocol.connect())
        while self.protocol.state.name != "OPEN":
            await self.step()
        return self

    async def step(self) -> None:
        self._line.send(b"".join(self.protocol.data_to_send()))
        await asyncio.sleep(TICK_S)
        self.protocol.receive_data(bytes(self._line.taken))
        self._line.taken.clear()
        self.frames += [one for one in self.protocol.events_received() if isinstance(one, Frame)]
        if not self.answers_pings:
            self.protocol.data_to_send()

    async def receive(self) -> bytes:
        """Return the first message, or what has come of it when the connection ends."""
        while True:
            parts = [one for one in self.frames if one.opcode in (Opcode.TEXT, Opcode.CONT)]
            if (parts and parts[-1].fin) or self._line.ended.is_set():
                return b"".join(one.data for one in parts)
            await self.step()


def test_long_request_and_answer_cross_the_slowest_link():
    async def story():
        async with connected(SLOWEST) as line:
            async for piece in at_rate(post(LONG_CALL), SLOWEST):
                line.send(piece)
            await until(lambda: line.taken.endswith(ANSWER) or line.ended.is_set(), "answer", seconds=90, every=1)
            assert line.taken.startswith(b"HTTP/1.1 200")
            assert line.taken.endswith(ANSWER)

    run_without_waiting(story())


@pytest.mark.parametrize(("rate", "seconds"), [(SLOWEST // 2, 30), (10, 15)])
def test_trickling_request_is_given_up(rate, seconds):
    async def story():
        async with connected(SLOWEST) as line:
            began = now()
            line.send(post(LONG_CALL)[: -len(LONG_CALL)])
            async for piece in at_rate(LONG_CALL, rate):
                line.send(piece)
                if line.ended.is_set():
                    break
            assert now() - began == pytest.approx(seconds, abs=1)
            assert line.taken.startswith(b"HTTP/1.1 408")
            assert b"fell 15 s behind 12,500 bytes a second" in line.taken

    run_without_waiting(story())


@pytest.mark.parametrize("is_websocket", [False, True])
@pytest.mark.parametrize(("rate", "seconds"), [(SLOWEST // 2, 60), (SLOWEST // 3, 30), (0, 15)])
def test_trickling_or_silent_reader_is_given_up(is_websocket, rate, seconds):
    async def story():
        async with connected(SLOWEST) as line:
            if is_websocket:
                client = await WebSocket(line).open()
                client.protocol.send_text(CALL)
                await client.step()
            else:
                line.send(post(CALL))
            line.rate = rate
            assert await seconds_until_end(line) == pytest.approx(seconds + 1, abs=2)

    run_without_waiting(story())


def test_websocket_outlasts_a_long_answer_and_answers_pings_meanwhile():
    async def story():
        async with connected(SLOWEST) as line:
            client = await WebSocket(line).open()
            client.protocol.send_text(CALL)
            for _ in range(50):
                await client.step()
            client.protocol.send_ping(b"mine")
            assert await client.receive() == ANSWER
            assert Opcode.PONG in [one.opcode for one in client.frames[:4]]
            for _ in range(1_000):
                await client.step()
            assert not line.is_closing()

    run_without_waiting(story())


def test_websocket_outlasts_a_long_request():
    async def story():
        async with connected(SLOWEST) as line:
            client = await WebSocket(line).open()
            client.protocol.send_text(LONG_CALL)
            async for piece in at_rate(b"".join(client.protocol.data_to_send()), SLOWEST):
                line.send(piece)
            assert await client.receive() == ANSWER

    run_without_waiting(story())


def test_websocket_without_pongs_is_closed():
    async def story():
        async with connected(SLOWEST) as line:
            client, began = await WebSocket(line).open(), now()
            client.answers_pings = False
            await client.receive()
            assert now() - began == pytest.approx(40, abs=1)
            assert client.protocol.close_rcvd.code == 1011

    run_without_waiting(story())


@pytest.mark.skipif(sys.platform != "linux", reason="measured on Linux")
def test_bytes_in_the_kernel_do_not_count_as_taken():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as sender:
        sender.setblocking(False)
        size = sender.send(bytes(1 << 25))
        assert 0 < unacknowledged_bytes(sender) <= size
        with server.accept()[0] as receiver:
            while size:
                size -= len(receiver.recv(size))
            eventually(lambda: unacknowledged_bytes(sender) == 0, "the acknowledgement")
    assert unacknowledged_bytes(sender) == 0
