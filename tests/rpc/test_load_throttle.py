"""Tests of the limit on long RPC requests of a node under load, on fake clocks."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from raclette.live.notices import NoticeHub
from raclette.node.host import Accepted
from raclette.rpc.config import RpcConfig
from raclette.rpc.feed import PENDING_HASHES, Feed
from raclette.rpc.http import app
from raclette.rpc.http.load_throttle import CHANGES_PER_S, PARTS, PAUSE_MAX_S, WINDOW_S
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.methods import method_table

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


@pytest.fixture
def loaded() -> Iterator[Machine]:
    """A machine on which the throttle applies."""
    machine = Machine(2, 2 * CHANGES_PER_S)
    with asyncio.Runner(loop_factory=lambda: machine) as runner:
        runner.run(machine.warm_up())
        yield machine


def test_requests_that_never_queue_do_not_stop_the_queue(loaded: Machine) -> None:
    async def one_step() -> None:
        loaded.compute(3 * MS)

    async def story() -> None:
        waiting = asyncio.ensure_future(loaded.request(20))
        for _ in range(100):
            await loaded.budget.run("other", one_step())
            await asyncio.sleep(10 * MS)
        assert await waiting < 2 * PARTS * 20 * MS

    loaded.run_until_complete(story())


def test_short_steps_get_the_same_share_as_long_ones(loaded: Machine) -> None:
    async def short_steps() -> None:
        for _ in range(500):
            loaded.compute(MS / 25)
            await asyncio.sleep(MS / 100)  # a worker thread

    began = loaded.elapsed
    loaded.run_until_complete(loaded.budget.run("client", short_steps()))
    assert loaded.elapsed - began < 2 * PARTS * 20 * MS


def test_one_very_long_step_stops_the_queue_only_briefly(loaded: Machine) -> None:
    async def collect_garbage() -> None:
        loaded.compute(1)
        await asyncio.sleep(0)

    loaded.run_until_complete(loaded.budget.run("other", collect_garbage()))
    assert PAUSE_MAX_S < loaded.run_until_complete(loaded.request(10)) < 2 * PAUSE_MAX_S


def test_timed_out_requests_respond_without_another_turn(loaded: Machine) -> None:
    async def time_out(deadline: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while True:
                    loaded.compute(MS)
                    await asyncio.sleep(0)
        loaded.compute(3 * MS)  # the error responses of a batch
        await asyncio.sleep(0)

    async def story() -> None:
        deadline = loaded.elapsed + 1
        await asyncio.gather(*(loaded.budget.run("client", time_out(deadline)) for _ in range(8)))
        assert loaded.elapsed < deadline + 100 * MS

    loaded.run_until_complete(story())


def test_notifications_are_not_throttled(loaded: Machine) -> None:
    async def story() -> None:
        hub, delivered = NoticeHub(), asyncio.Queue[bytes]()
        feed, began = Feed(hub, loaded.budget), loaded.elapsed  # type: ignore[arg-type]

        def deliver(text: bytes) -> None:
            loaded.compute(MS / 50)
            delivered.put_nowait(text)

        for number in range(1_000):
            feed.add(PENDING_HASHES, str(number), deliver)
        for _ in range(3):
            hub.publish(Accepted(Mock(hash=b"")))
        for _ in range(3_000):
            await delivered.get()
        assert loaded.elapsed - began < 3 * 60 * MS
        await feed.close()

    loaded.run_until_complete(story())


@pytest.mark.parametrize(("peers", "changes"), [((), 0), (("peer",), 7)])
def test_only_a_node_with_peers_counts_as_loaded(
    peers: tuple[str, ...], changes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(app, "LoopTimeBudget", budget := Mock())
    view = SimpleNamespace(pool=SimpleNamespace(version=7), peers=lambda: peers)
    app.RpcApp(Mock(view=view), RpcConfig(), method_table())
    assert budget.call_args.kwargs["changes"]() == changes
