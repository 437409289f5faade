"""Tests of the memory budget for answers and notifications that a client has not read, per client and in total."""

import asyncio
import json

from rpc_world import FakeBackend
from waiting import run_steadily

from raclette.rpc.config import RpcLimits
from raclette.rpc.dispatch import Dispatcher
from raclette.rpc.feed import Feed
from raclette.rpc.filters import Filters
from raclette.rpc.http.clients import MemoryBudget, Slots
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.http.session import Session
from raclette.rpc.lookup import Lookup
from raclette.rpc.table import Context, MethodTable, Reads

LIMITS = RpcLimits(request_s=0.05)


def make_context():
    backend = FakeBackend()
    feed = Feed(backend, LoopTimeBudget())
    return Context(backend, LIMITS, Lookup(), Filters(feed), client="a"), feed


def test_dispatcher_refuses_answers_past_the_bytes_of_the_server():
    async def run():
        context, _ = make_context()
        methods = MethodTable()
        methods.add("long", Reads.NODE, returns="text")(lambda _: "x" * 60_000)
        memory = MemoryBudget(100_000, 0.25)
        body = json.dumps([{"jsonrpc": "2.0", "id": number, "method": "long"} for number in range(3)]).encode()
        with memory.hold("a", print) as waiting:
            pieces, _ = await Dispatcher(methods, LIMITS).respond(body, context, waiting)
            answers = json.loads(b"".join(pieces))
            assert [len(answer.get("result", "")) for answer in answers] == [60_000, 0, 0]
            assert "this client has too many unread responses" in answers[2]["error"]["message"]
            with memory.hold("a", print) as second:  # nothing more is begun until the client has read
                late = json.loads(b"".join((await Dispatcher(methods, LIMITS).respond(body, context, second))[0]))
                assert late[0]["error"]["message"] == "request timed out"
        assert memory.used == 0

    run_steadily(run())


def test_websocket_that_does_not_read_is_cut_by_bytes():
    async def run():
        context, feed = make_context()
        wire = type("Wire", (), {"writable": asyncio.Event(), "write": lambda *_: None})()
        memory = MemoryBudget(100_000, 0.25)
        sessions = [Session(asyncio.Event().wait, print, wire, context, feed, memory, Slots(8, 1)) for _ in range(2)]
        for _ in range(2):
            for session in sessions:
                session._offer(b"x" * 40_000)
        assert memory.used == 80_000
        assert [session._overrun.is_set() for session in sessions] == [True, True]

    asyncio.run(run())
