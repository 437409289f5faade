"""Tests of shutdown signals: a second SIGTERM or SIGINT does not kill a node that is already shutting down."""

import asyncio
import os
import signal

import pytest

from raclette.cli.output import ended_like_ctrl_c
from raclette.live.shutdown import call_on_shutdown


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_second_signal_does_not_kill_a_node_that_is_ending(number: signal.Signals) -> None:
    async def run() -> None:
        told = asyncio.Event()
        call_on_shutdown(told.set)
        os.kill(os.getpid(), number)
        await told.wait()

    before = {each: signal.getsignal(each) for each in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
    try:
        with ended_like_ctrl_c():
            asyncio.run(run())
            os.kill(os.getpid(), number)
        os.kill(os.getpid(), number)
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
