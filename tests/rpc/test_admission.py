"""Tests of RPC admission control: no client takes all request slots, and slow requests release theirs."""

import asyncio

import pytest
from waiting import PATIENCE_S

from raclette.rpc.config import RpcLimits
from raclette.rpc.http.admission import Admission, QueueFull, release_request_slot


async def hold(admission, caller, until, *, is_slow=False):
    async with admission.slot(caller, 0):
        if is_slow:
            release_request_slot()
        await until.wait()


def test_admission_keeps_places_for_other_clients():
    async def run():
        admission, done = Admission(RpcLimits(in_flight_max=32, waiting_max=12)), asyncio.Event()
        busy = [asyncio.create_task(hold(admission, "a", done)) for _ in range(20)]
        await asyncio.sleep(0)
        async with asyncio.timeout(PATIENCE_S), admission.slot("b", 0):
            with pytest.raises(QueueFull):  # 8 are in flight (a quarter) and 12 wait: both limits are reached
                async with admission.slot("a", 0):
                    pass
        done.set()
        await asyncio.gather(*busy)
        async with asyncio.timeout(PATIENCE_S), admission.slot("a", 0):
            pass

    asyncio.run(run())


def test_admission_evicts_the_client_with_most_requests_from_a_full_queue():
    async def run():
        admission, done = Admission(RpcLimits(in_flight_max=8, waiting_max=12)), asyncio.Event()
        busy = [asyncio.create_task(hold(admission, "a", done)) for _ in range(20)]
        await asyncio.sleep(0)
        other = [asyncio.create_task(hold(admission, "b", done)) for _ in range(6)]
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert dict(admission._waiting.held) == {"a": 6, "b": 6}
        with pytest.raises(QueueFull):
            await hold(admission, "b", done)
        done.set()
        await asyncio.gather(*other)
        refused = [type(outcome) for outcome in await asyncio.gather(*busy, return_exceptions=True)]
        assert refused == [type(None)] * 14 + [QueueFull] * 6
        assert not admission._waiting.held
        assert not admission._places.held
        assert (len(admission._small), admission.turned_away) == (0, 7)

    asyncio.run(run())


def test_admission_frees_the_slot_of_a_slow_request():
    async def run():
        admission, done = Admission(RpcLimits(in_flight_max=1)), asyncio.Event()
        slow = [asyncio.create_task(hold(admission, "a", done, is_slow=True)) for _ in range(3)]
        await asyncio.sleep(0)
        async with asyncio.timeout(PATIENCE_S), admission.slot("a", 0):
            done.set()
            await asyncio.gather(*slow)
            assert not admission.take("b", is_large=False)

    asyncio.run(run())
