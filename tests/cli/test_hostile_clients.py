"""Tests that each RPC load of `raclette lab bench hostile` sends requests that a node answers."""

import asyncio
from collections.abc import Iterator
from dataclasses import replace

import pytest
import uvloop
from dev_world import World

from raclette.cli.benchmarks import hostile_clients
from raclette.cli.benchmarks.hostile_clients import LOADS
from raclette.cli.benchmarks.hostile_peers import Target
from raclette.live.transport.contract import ChainIdentity


@pytest.fixture(scope="module")
def server() -> Iterator[World]:
    world = World()
    yield world
    world.close()


ANSWERS = {
    "forms": b"400 Bad Request",
    "large-bodies": b"too many arguments",
    "messages": b'"result":"0x',
    "pipelined": b"200 OK",
    "subscriptions": b'"id":2,"result":"0x',
    "unread-answers": b"0000000000",
    "calls": b'"result":"0x"',
    "logs": b'"result":[]',
}


@pytest.mark.slow
@pytest.mark.parametrize("name", LOADS)
def test_hostile_clients_send_what_a_node_answers(name: str, server: World, monkeypatch: pytest.MonkeyPatch) -> None:
    small = {"CLIENTS": 1, "CONNECTIONS": 1, "BODY_BYTES": 2_000, "PIPELINE_DEPTH": 2}
    codes = {"ENDLESS_CODE": "0x00", "LONG_ANSWER_CODE": "0x60405ff3"}  # stop at once; return 64 zeros
    for constant, value in (small | codes).items():
        monkeypatch.setattr(hostile_clients, constant, value)

    async def story() -> None:
        found, answers = asyncio.Event(), bytearray()

        async def drain(reader: asyncio.StreamReader) -> None:
            while ANSWERS[name] not in answers:
                answers.extend(await reader.read(4_096))
            found.set()

        monkeypatch.setattr(hostile_clients, "_drain", drain)
        target = Target("127.0.0.1", 0, server.url, ChainIdentity(1, b"g" * 32), ())
        load = asyncio.ensure_future(replace(LOADS[name], reads=True)(target))
        async with asyncio.timeout(20):
            await found.wait()
        load.cancel()

    uvloop.run(story())
