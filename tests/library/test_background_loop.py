"""Tests of which errors a peer's event loop logs."""

import asyncio
import gc
import socket
from itertools import product

import pytest

from raclette.library.background_loop import Background
from raclette.live.transport.tls import context_for

pytestmark = pytest.mark.slow


def run_and_collect(work):
    Background("test").close(work)
    gc.collect()


async def pass_turns(count):
    for _ in range(count):
        await asyncio.sleep(0)


def test_loop_logs_nothing_if_a_dial_is_reset_and_cancelled_at_any_turn(caplog):
    async def dial_closing_peers():
        loop, context = asyncio.get_running_loop(), context_for(bytes(32), server=False)
        for until_reset, until_cancel in product(range(6), repeat=2):
            with socket.create_server(("127.0.0.1", 0)) as listener:
                dial = loop.create_task(loop.create_connection(asyncio.Protocol, *listener.getsockname(), ssl=context))
                await pass_turns(until_reset)
            await pass_turns(until_cancel)
            dial.cancel()
            await asyncio.gather(dial, return_exceptions=True)

    run_and_collect(dial_closing_peers)
    assert "never retrieved" not in caplog.text


def test_loop_logs_failed_tasks_and_other_errors_of_futures(caplog):
    async def lose_connection():
        raise ConnectionResetError("of a task")

    async def fail():
        asyncio.Future().set_exception(ValueError("of a future"))
        await asyncio.wait([asyncio.create_task(lose_connection())])

    run_and_collect(fail)
    assert "of a task" in caplog.text
    assert "of a future" in caplog.text
