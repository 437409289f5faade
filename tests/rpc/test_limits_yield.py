"""Tests that every limit of the RPC server has a key, and that a client may exceed its share until another needs it."""

import asyncio
import json
from contextlib import ExitStack, contextmanager
from dataclasses import fields, replace
from functools import partial
from typing import Any

import pytest
from rpc_world import serve
from test_waiting_bytes import make_context
from waiting import PATIENCE_S, elapse, run_steadily
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

from raclette.live.config import RpcSection
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.dispatch import Dispatcher
from raclette.rpc.errors import RpcError
from raclette.rpc.http.clients import Clients, MemoryBudget, Slots
from raclette.rpc.http.files import Files
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.http.site import SiteAdapter
from raclette.rpc.limit_keys import LIMIT_KEYS, limits_of
from raclette.rpc.methods.transactions import SyncSender
from raclette.rpc.reference import reference
from raclette.rpc.table import MethodTable, Reads
from raclette.store.shared_folder import SharedFolder

WITHOUT_KEY = {
    *("nodes_max", "values_max", "arriving_bytes_max"),  # grow with other keys
    "in_flight_max",  # further requests queue
    *("memo_blocks_max", "fee_history_max", "reward_history_max"),  # the answer is shortened and says where it ends
    "header_bytes_max",  # no client of JSON-RPC comes near it
}
SLOTS = [name for name, budget in vars(Clients(RpcConfig())).items() if isinstance(budget, Slots)]


def test_every_limit_has_a_documented_key_with_the_same_default() -> None:
    assert {field.name for field in fields(RpcLimits)} == {*LIMIT_KEYS.values(), *WITHOUT_KEY}
    assert limits_of(RpcSection()) == RpcLimits()
    page = reference()
    for key, name in LIMIT_KEYS.items():
        doubled = RpcSection(**{key: 2 * getattr(RpcSection(), key)})
        assert getattr(limits_of(doubled), name) == 2 * getattr(RpcLimits(), name)
        assert f"`{key}`" in page
    assert limits_of(RpcSection(max_batch=50_000)).nodes_max > 2 * 50_000


@pytest.mark.parametrize("name", SLOTS)
def test_client_exceeds_its_share_of_slots_and_gives_way(name: str) -> None:
    slots: Slots = getattr(Clients(RpcConfig(limits=RpcLimits(websockets_max=32, connections_max=64))), name)
    held: list[Any] = []
    while slot := slots.take("class", partial(lambda number: held[number].close(), len(held))):
        held.append(slot)
    assert len(held) >= 3 * slots.each
    for client in "abc":
        assert all(slots.take(client) for _ in range(slots.each))
    assert list(slots.held["class"]) == held[: slots.each]
    assert (slots.used, slots.take("class"), slots.take("a")) == (slots.total, None, None)


@pytest.mark.parametrize("name", ["arriving", "leaving"])
def test_client_exceeds_its_share_of_memory_and_gives_way(name: str) -> None:
    memory, total, cut = getattr(Clients(RpcConfig()), name), getattr(RpcLimits(), f"{name}_bytes_max"), []
    held = [memory.hold("class", lambda: cut.append("class")) for _ in range(8)]
    assert all(one.add(total // 8) for one in held)
    assert not held[0].add(1)
    assert memory.hold("other", print).add(total // 4)
    assert (cut, memory.used) == (["class"] * 2, total)


def test_requests_wait_until_their_client_has_read() -> None:
    """Together the answers are four times the server's memory, and all requests queue before the first is answered."""

    async def run() -> None:
        context, _ = make_context()
        methods, memory = MethodTable(), MemoryBudget(600_000, 0.25)

        async def long(_: Any) -> str:
            await asyncio.sleep(0)
            return "x" * 60_000

        methods.add("long", Reads.NODE, returns="text")(long)
        dispatcher = Dispatcher(methods, RpcLimits())

        async def ask() -> bool:
            with memory.hold("a", print) as waiting:
                pieces, _ = await dispatcher.respond(b'{"jsonrpc":"2.0","id":1,"method":"long"}', context, waiting)
                for _ in range(50):
                    await asyncio.sleep(0)
            return "result" in json.loads(b"".join(pieces))

        assert await asyncio.gather(*(ask() for _ in range(40))) == [True] * 40

    run_steadily(run())


def test_client_that_fills_the_waits_for_receipts_leaves_others_their_share(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        context, sender, mined = (
            replace(make_context()[0], limits=RpcLimits(waiting_max=32)),
            SyncSender(),
            asyncio.Event(),
        )

        async def submit(_: bytes) -> bytes:
            return bytes(32)

        monkeypatch.setattr(context.backend, "submit", submit, raising=False)
        monkeypatch.setattr(sender, "_wait_for_receipt", lambda *_: mined.wait())
        waits = [asyncio.create_task(sender.send(context, b"", 0)) for _ in range(32)]
        waits.append(asyncio.create_task(sender.send(replace(context, client="other"), b"", 0)))
        await asyncio.sleep(0)
        with pytest.raises(RpcError, match="max_queued_requests"):
            await sender.send(context, b"", 0)
        mined.set()
        assert await asyncio.gather(*waits) == [True] * 33

    run_steadily(run())


def test_download_waits_while_the_queue_moves_and_is_never_cut(tmp_path: Any) -> None:
    async def run() -> None:
        slots = Slots(4, 0.25, least=1)
        site = SiteAdapter(Files(SharedFolder(tmp_path)), LoopTimeBudget(), slots, 20)
        running = [slots.take("class") for _ in range(4)]
        waiting = [asyncio.create_task(site._wait("class", asyncio.Event().wait)) for _ in range(4)]
        await asyncio.sleep(0)
        for slot in running[:3]:
            await elapse(15, step=1)
            site._leave(slot)
        assert slots.take("other")
        await elapse(21, step=1)
        assert [slot is not None for slot in await asyncio.gather(*waiting)] == [True, True, True, False]
        assert slots.used == 5

        async def disconnect() -> dict[str, str]:
            return {"type": "http.disconnect"}

        site._wait_s = 10 * PATIENCE_S
        assert await asyncio.wait_for(site._wait("class", disconnect), PATIENCE_S) is None

    run_steadily(run())


@pytest.mark.slow
def test_websocket_beyond_the_share_is_closed_for_another_client() -> None:
    subscribe = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "eth_subscribe", "params": ["newHeads"]})
    config = RpcConfig(port=0, limits=RpcLimits(websockets_max=10), proxies=("127.0.0.1",))
    with contextmanager(serve)(config) as world, ExitStack() as opened:

        def open_for(client: str) -> Any:
            headers = {"x-forwarded-for": client}
            return opened.enter_context(connect(world.ws_url, proxy=None, additional_headers=headers))

        sockets = [open_for("203.0.113.1") for _ in range(10)]
        for _ in range(40):
            sockets[0].send(subscribe)
            assert "result" in json.loads(sockets[0].recv(PATIENCE_S))
        with pytest.raises(InvalidStatus) as refused:
            open_for("203.0.113.1")
        assert b"rpc.max_websockets" in refused.value.response.body
        sockets.append(open_for("198.51.100.1"))
        with pytest.raises(ConnectionClosed, match=r"1013.*another client"):
            sockets[9].recv(PATIENCE_S)
