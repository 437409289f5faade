"""Tests of the limit on long RPC requests of a node under load, on fake clocks."""

import asyncio

import pytest

from raclette.rpc.load_throttle import CHANGES_PER_S, PARTS, WINDOW_S
from raclette.rpc.loop_time_budget import LoopTimeBudget

MS = 0.001


class Machine(asyncio.SelectorEventLoop):
    """A loop whose time passes only by work, which takes `slowdown` times its CPU time, and by skipped waits."""

    def __init__(self, slowdown: float, changes_per_s: float) -> None:
        self.cpu = self.elapsed = 0.0
        super().__init__()
        self.slowdown = slowdown
        self.budget = LoopTimeBudget(lambda: self.cpu, self.time, lambda: int(changes_per_s * self.elapsed))
        self._selector.select = self._skip  # type: ignore[attr-defined]

    def _skip(self, timeout: float) -> list[object]:
        self.elapsed += timeout
        return []

    def time(self) -> float:
        return self.elapsed

    def compute(self, seconds: float) -> None:
        self.cpu += seconds
        self.elapsed += self.slowdown * seconds

    async def request(self, ms: int) -> float:
        """Run a request of `ms` CPU milliseconds and return its elapsed seconds."""

        async def work() -> None:
            for _ in range(ms):
                self.compute(MS)
                self.call_soon(self.compute, MS / 100)  # sockets
                await asyncio.sleep(0)

        began = self.elapsed
        await self.budget.run("client", work())
        return self.elapsed - began

    async def warm_up(self) -> None:
        await self.request(10)
        await asyncio.sleep(WINDOW_S)
        await self.request(10)


@pytest.mark.parametrize(
    ("slowdown", "changes_per_s", "factor"),
    [(2, 2 * CHANGES_PER_S, PARTS), (1, 2 * CHANGES_PER_S, 1), (2, CHANGES_PER_S / 2, 2)],
    ids=["loaded and shared", "own processor", "idle node"],
)
def test_throttle_limits_long_requests_only_under_load_on_a_shared_processor(
    slowdown: float, changes_per_s: float, factor: float
) -> None:
    machine = Machine(slowdown, changes_per_s)

    async def story() -> None:
        await machine.warm_up()
        times = await asyncio.gather(machine.request(50), machine.request(50))
        assert max(times) == pytest.approx(factor * 100 * MS, rel=0.1)
        assert min(times) > 0.8 * max(times), "they take turns"

    with asyncio.Runner(loop_factory=lambda: machine) as runner:
        runner.run(story())


def test_throttle_passes_short_requests_and_survives_cancellation() -> None:
    machine = Machine(2, 2 * CHANGES_PER_S)

    async def story() -> None:
        await machine.warm_up()
        cancelled, kept = (asyncio.ensure_future(machine.request(50)) for _ in range(2))
        for _ in range(5):
            await asyncio.sleep(20 * MS)
            assert await machine.request(1) < 10 * MS
        assert cancelled.cancel()
        assert await kept > PARTS * 45 * MS

    with asyncio.Runner(loop_factory=lambda: machine) as runner:
        runner.run(story())
