"""Tests of how RPC requests share the event loop with consensus, on a fake CPU clock."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from raclette.rpc.http.loop_time_budget import CLASS_LIMITS_S, OTHERS_SHARE, SLICE_S, LoopTimeBudget

MS = 0.001


class Clock:
    """Processor time, in seconds."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now

    async def work(self, ms: int) -> int:
        """A request that can be interrupted every millisecond."""
        for _ in range(ms):
            self.now += MS
            await asyncio.sleep(0)
        return ms


def run(story: Callable[[Clock, LoopTimeBudget], Awaitable[None]]) -> None:
    clock = Clock()
    asyncio.run(asyncio.wait_for(story(clock, LoopTimeBudget(clock)), 20))


def test_consensus_never_waits_longer_than_a_slice_however_many_ask() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        requests = [asyncio.ensure_future(turns.run(f"client {i % 7}", clock.work(20))) for i in range(50)]
        await asyncio.sleep(0)
        waits, worked = [], 0.0
        while not all(request.done() for request in requests):
            asked = clock.now
            await asyncio.sleep(0)
            waits.append(clock.now - asked)
            clock.now += MS  # consensus has work in every round
            worked += MS
        assert SLICE_S < max(waits) + MS < SLICE_S + 3 * MS  # an interruptible piece more
        assert worked >= OTHERS_SHARE * 0.9 * 50 * 20 * MS
        assert [request.result() for request in requests] == [20] * 50

    run(story)


def test_while_consensus_is_idle_requests_have_the_loop_for_themselves() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        rounds = 0

        async def count() -> None:
            nonlocal rounds
            while True:
                rounds += 1
                await asyncio.sleep(0)

        counting = asyncio.create_task(count())
        await turns.run("client", clock.work(300))
        counting.cancel()
        assert rounds < 300 * MS / SLICE_S * 5

    run(story)


def test_a_short_request_does_not_queue_behind_long_ones() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        long = [asyncio.ensure_future(turns.run("indexer", clock.work(1_000))) for _ in range(30)]
        await asyncio.sleep(0)
        while clock.now < 200 * MS:
            await asyncio.sleep(0)
        asked = clock.now
        await turns.run("indexer", clock.work(1))
        assert clock.now - asked < 4 * SLICE_S
        assert not any(request.done() for request in long)
        for request in long:
            request.cancel()
        await asyncio.gather(*long, return_exceptions=True)

    run(story)


@pytest.mark.slow
def test_short_request_does_not_queue_behind_hundreds_of_new_batches() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        async def steps(count: int) -> None:
            for _ in range(count):
                clock.now += MS / 10
                await asyncio.sleep(0)

        batches = [asyncio.ensure_future(turns.run("indexer", steps(1_000))) for _ in range(300)]
        await asyncio.sleep(0)
        await turns.run("indexer", steps(3))
        assert clock.now < 4 * 300 * CLASS_LIMITS_S[0], (
            "each batch looks like a question at first; other kinds had as much"
        )
        more = [asyncio.ensure_future(turns.run("indexer", steps(1_000), is_large=True)) for _ in range(300)]
        await asyncio.sleep(0)
        asked = clock.now
        await turns.run("indexer", steps(3))
        assert clock.now - asked < 4 * SLICE_S, "these do not"
        for request in batches + more:
            request.cancel()
        await asyncio.gather(*batches, *more, return_exceptions=True)

    run(story)


def test_callers_take_turns_however_many_requests_each_has() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        greedy = [asyncio.ensure_future(turns.run("greedy", clock.work(50))) for _ in range(40)]
        await asyncio.sleep(0)
        modest = asyncio.ensure_future(turns.run("modest", clock.work(50)))
        await modest
        assert sum(request.done() for request in greedy) < 10
        await asyncio.gather(*greedy)

    run(story)


def test_a_time_limit_ends_a_request_that_only_computes() -> None:
    async def story(clock: Clock, turns: LoopTimeBudget) -> None:
        async def limited() -> str:
            try:
                async with asyncio.timeout(0.02):
                    await clock.work(10**9)
            except TimeoutError:
                return "given up"
            return "done"

        assert await turns.run("client", limited()) == "given up"
        with pytest.raises(ZeroDivisionError):
            await turns.run("client", _fail())

    run(story)


async def _fail() -> None:
    await asyncio.sleep(0)
    raise ZeroDivisionError
