"""Abusive RPC traffic that `raclette lab bench hostile` sends to its own node while it times an honest client.

Each entry of `LOADS` is awaited with the node as its `Target`, and runs until it is cancelled. Where the system has
several loopback addresses, each hostile client uses its own, so that it shares no rate limit with the honest client.
"""

import asyncio
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

import orjson

from raclette.cli.benchmarks.hostile_peers import READ_BYTES, Target

# Clients that put a load on the node together, and the connections of each.
CLIENTS, CONNECTIONS = 4, 8
# Wait before a connection that the node has closed is opened again (s).
PAUSE_S = 0.05
# A request body as large as nodes accept by default.
BODY_BYTES = 1 << 20
# Requests or WebSocket frames that are sent without waiting for an answer.
PIPELINE_DEPTH = 2_000
# Subscriptions of each WebSocket.
SUBSCRIPTIONS = 16
# An address without code. Each `eth_call` puts code there with a state override.
CALLED_ADDRESS = "0x" + "77" * 20
# Code that jumps to its beginning until the gas is used up, and code that returns 5 MB of zeros.
ENDLESS_CODE, LONG_ANSWER_CODE = "0x5b600056", "0x624c4b405ff3"
# WebSocket opcodes (RFC 6455).
TEXT, PING = 1, 9

UPGRADE = (
    b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
)


def _post(path: str, mime: str, body: bytes) -> bytes:
    head = f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {mime}\r\nContent-Length: {len(body)}\r\n\r\n"
    return head.encode() + body


def _encode_batch(*calls: tuple[str, Sequence[object]]) -> bytes:
    """Encode one batch of JSON-RPC requests."""
    batch = [
        {"jsonrpc": "2.0", "id": index, "method": name, "params": params} for index, (name, params) in enumerate(calls)
    ]
    return _post("/", "application/json", orjson.dumps(batch))


def _frame(opcode: int, payload: bytes = b"") -> bytes:
    """Encode a client WebSocket frame, masked with zeros."""
    # The top bit means "masked" in the size, and "final frame" in the opcode. 0xfe announces a 16-bit size.
    size = bytes([0x80 | len(payload)]) if len(payload) < 126 else b"\xfe" + len(payload).to_bytes(2, "big")
    return bytes([0x80 | opcode]) + size + bytes(4) + payload


def _form(_: Target) -> bytes:
    """Build a form upload with as many empty parts as fit."""
    part = b"--a\r\n\r\n"
    return _post("/explorer/contracts", "multipart/form-data; boundary=a", part * (BODY_BYTES // len(part)) + b"--a--")


def _large_body(_: Target) -> bytes:
    """Build one request with as many values as fit."""
    # Each value takes two bytes ("0,"), and 128 bytes are left for the rest of the JSON.
    return _encode_batch(("eth_chainId", [0] * (BODY_BYTES // 2 - 64)))


def _pipelined(_: Target) -> bytes:
    return b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n" * PIPELINE_DEPTH


def _endless_calls(_: Target) -> bytes:
    return _encode_batch(
        *[("eth_call", [{"to": CALLED_ADDRESS}, "latest", {CALLED_ADDRESS: {"code": ENDLESS_CODE}}])] * 4
    )


def _long_answers(_: Target) -> bytes:
    return _encode_batch(
        *[("eth_call", [{"to": CALLED_ADDRESS}, "latest", {CALLED_ADDRESS: {"code": LONG_ANSWER_CODE}}])] * 2
    )


def _all_logs(_: Target) -> bytes:
    return _encode_batch(*[("eth_getLogs", [{"fromBlock": "earliest", "toBlock": "latest"}])] * 16)


def _messages(_: Target) -> bytes:
    request = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": "eth_chainId", "params": []})
    return (_frame(PING) + _frame(TEXT, request)) * PIPELINE_DEPTH


def _subscriptions(_: Target) -> bytes:
    topics: list[list[object]] = [["newHeads"], ["newPendingTransactions"], ["logs", {}]]
    requests = [
        {"jsonrpc": "2.0", "id": index, "method": "eth_subscribe", "params": topics[index % len(topics)]}
        for index in range(SUBSCRIPTIONS)
    ]
    return b"".join(_frame(TEXT, orjson.dumps(request)) for request in requests)


@dataclass(frozen=True)
class Flood:
    """Load of CLIENTS clients with CONNECTIONS connections each, which are reopened when the node closes them.

    Each connection repeats the bytes from `data` as fast as the node reads them; with `once`, it sends them once and
    stays open. With `upgrades`, it first becomes a WebSocket. If `reads` is false, the node's answers are never read.
    """

    data: Callable[[Target], bytes]
    upgrades: bool = False
    once: bool = False
    reads: bool = True

    async def __call__(self, target: Target) -> None:
        """Put the load on the target until cancelled."""
        data = self.data(target)
        await asyncio.gather(*(self._connect(target, index % CLIENTS, data) for index in range(CLIENTS * CONNECTIONS)))

    async def _connect(self, target: Target, client: int, data: bytes) -> None:
        url = urlsplit(target.rpc_url)
        # Linux has all of 127.0.0.0/8 on loopback. 127.0.0.1 is the honest client.
        source = (f"127.0.0.{2 + client}", 0) if sys.platform == "linux" and url.hostname == "127.0.0.1" else None
        while True:
            with suppress(OSError, EOFError):
                reader, writer = await asyncio.open_connection(url.hostname, url.port, local_addr=source)
                try:
                    await self._send(reader, writer, data)
                finally:
                    writer.close()
            await asyncio.sleep(PAUSE_S)

    async def _send(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, data: bytes) -> None:
        if self.upgrades:
            writer.write(UPGRADE)
            await reader.readuntil(b"\r\n\r\n")
        reading = asyncio.ensure_future(_drain(reader)) if self.reads else None
        while not writer.is_closing() and not (reading is not None and reading.done()):
            writer.write(data)
            await writer.drain()
            while self.once and not writer.is_closing():
                await asyncio.sleep(PAUSE_S)


async def _drain(reader: asyncio.StreamReader) -> None:
    """Drop all answers, until the node closes."""
    with suppress(OSError):
        while await reader.read(READ_BYTES):
            pass


# Name -> load.
LOADS: Mapping[str, Flood] = {
    "forms": Flood(_form),
    "large-bodies": Flood(_large_body),
    "messages": Flood(_messages, upgrades=True),
    "pipelined": Flood(_pipelined),
    "subscriptions": Flood(_subscriptions, upgrades=True, once=True, reads=False),
    "unread-answers": Flood(_long_answers, once=True, reads=False),
    "calls": Flood(_endless_calls),
    "logs": Flood(_all_logs),
}
