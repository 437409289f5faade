"""Tests of simulated slow processors, whose time follows the work, and of stopped or suspended processes."""

from pathlib import Path

import pytest
from stub import HEARTBEAT, StubNode, transaction

from raclette.lab.mutants import find_mutant
from raclette.lab.scenario import ScenarioFile, read_scenario
from raclette.lab.scenario.resolve import resolve
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.translate import to_config
from raclette.node.host import Delivered, Disconnected, Fired, HostedNode, Lane
from raclette.primitives.units import MICROSECOND, MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, SlowProcessor, Standstill, plan_faults
from raclette.sim.models import Lan
from raclette.sim.simulate import SimReport, simulate
from raclette.sim.topology import full_mesh
from raclette.sim.world import DETECT_NS, World, WorldSetup
from raclette.store.memory import MemoryStore


def make_world(
    faults: list[Fault], *, nodes: int = 2, heartbeat: bool = False, slowness: tuple[int, ...] = ()
) -> World:
    def factory(index: int, store: MemoryStore) -> HostedNode:
        return StubNode(index, store, heartbeat=heartbeat and index == 0)

    setup = WorldSetup(graph=full_mesh(2), fsync=0, model=Lan(latency=MICROSECOND), slowness=slowness)
    world = World(setup, factory)
    plan_faults(world, faults)
    return world


def stub(world: World, index: int) -> StubNode:
    node = world.hosts[index].node
    assert isinstance(node, StubNode)
    return node


def test_work_takes_as_long_as_there_are_bytes_and_as_the_processor_is_slow() -> None:
    def heard_after(raw: bytes, times: int) -> int:
        world = make_world([], slowness=(0, times))
        world.run_until(SECOND)
        world.submit(0, transaction(raw))
        while not stub(world, 1).heard:
            world.run_until(world.kernel.now + MILLISECOND)
        return (world.kernel.now - SECOND) // MILLISECOND

    small, large = b"x", b"x" * 1_000_000
    assert heard_after(small, 1) == 1
    assert 100 <= heard_after(large, 1) <= 130
    assert 1_000 <= heard_after(large, 10) <= 1_200


def test_votes_do_not_wait_for_the_transactions_that_came_before_them() -> None:
    world = make_world([], slowness=(0, 1))
    world.run_until(SECOND)
    for lane, item in ((Lane.TRANSACTIONS, b"t" * 99_999), (Lane.TRANSACTIONS, b"late"), (Lane.CONSENSUS, b"vote")):
        world.network.send(0, [1], lane, item, "item")
    world.run_until(2 * SECOND)
    assert [item[:4] for item in stub(world, 1).heard] == [b"tttt", b"vote", b"late"]


def test_resumed_process_handles_overdue_timers_before_messages() -> None:
    world = make_world([Standstill(SECOND, 0, SECOND)], heartbeat=True)
    world.run_until(SECOND + 1)
    world.submit(1, transaction(b"news"))
    world.run_until(2 * SECOND - 1)
    asleep = len(stub(world, 0).events)
    world.run_until(2 * SECOND + 1)
    woken = stub(world, 0).events[asleep:]
    assert [type(event) for event in woken] == [Fired, Delivered]
    assert woken[0].now - stub(world, 0).events[asleep - 1].now >= 9 * HEARTBEAT


def test_on_a_machine_that_slept_the_clock_has_gone_on_and_the_timers_have_not() -> None:
    def beats_after(*, suspended: bool) -> int:
        world = make_world([Standstill(SECOND + 1, 0, 5 * SECOND, suspended=suspended)], heartbeat=True)
        world.run_until(6 * SECOND + HEARTBEAT // 2)
        last, first = [event.now for event in stub(world, 0).events if isinstance(event, Fired)][-2:]
        assert suspended or first - last >= 5 * SECOND - HEARTBEAT
        return len([event for event in stub(world, 0).events if isinstance(event, Fired)])

    assert beats_after(suspended=False) == beats_after(suspended=True) + 1


def test_peers_drop_stopped_process_and_reconnect() -> None:
    world = make_world([Standstill(SECOND, 0, 2 * DETECT_NS, cut=True)])
    world.run_until(SECOND + DETECT_NS)
    assert (len(stub(world, 0).peers), len(stub(world, 1).peers)) == (1, 0)
    world.run_until(SECOND + 2 * DETECT_NS + SECOND)
    assert (len(stub(world, 0).peers), len(stub(world, 1).peers)) == (1, 1)
    assert any(isinstance(event, Disconnected) for event in stub(world, 0).events)


def test_nothing_leaves_a_process_that_stands_still() -> None:
    setup = WorldSetup(graph=full_mesh(2), fsync=50 * MILLISECOND, model=Lan(latency=MICROSECOND))
    world = World(setup, StubNode)
    plan_faults(world, [Standstill(SECOND + 10 * MILLISECOND, 0, SECOND)])
    world.run_until(SECOND)
    world.submit(0, transaction(b"written"))
    world.run_until(2 * SECOND)
    assert stub(world, 1).heard == []
    world.run_until(2 * SECOND + 20 * MILLISECOND)
    assert stub(world, 1).heard == [b"written"]


def slow_return(seed: int = 1) -> SimReport:
    """Four validators; one is away for a while, comes back slow, and slow it stays."""
    load = Workload(count=60, interval=50 * MILLISECOND)
    faults = (Crash(2 * SECOND, 3, "clean", SECOND), SlowProcessor(SECOND, 3, 5 * SECOND, times=5))
    return simulate(SimConfig(seed=seed, workload=load, faults=faults, duration=5 * SECOND, slowness=(1, 1, 1, 2)))


@pytest.mark.slow
def test_a_world_of_slow_processors_repeats_itself_and_settles() -> None:
    one, again = slow_return(), slow_return()
    assert one == again
    assert one.agreed, one.violations
    assert one.digest != slow_return(2).digest


@pytest.mark.slow
def test_node_that_bans_peers_after_its_own_standstill_is_found() -> None:
    config = SimConfig(
        workload=Workload(count=30), faults=(Standstill(2 * SECOND, 3, 3 * SECOND),), duration=6 * SECOND
    )
    assert simulate(config).agreed
    with find_mutant("pbft", "R2").plant():
        found = simulate(config).violations
    assert {(each["checker"], each["detail"][:15]) for each in found[:3]} == {("no-honest-ban", "rationed by n03")}


def read_config(text: str) -> SimConfig:
    return to_config(resolve(read_scenario(ScenarioFile("mine", "mine.toml", text, Path())), 1))


def test_a_scenario_says_how_slow_its_machines_are() -> None:
    assert read_config("").slowness == ()
    assert read_config("machine.slowness = 3").slowness == (3, 3, 3, 3)
    assert read_config("machine.slowness = [0, 0, 1, 9]").slowness == (0, 0, 1, 9)
    fault = 'faults = [{ kind = "slow-processor", at = "1s", for = "2s", nodes = [1, 2], times = 4 }]'
    assert read_config(fault).faults == tuple(SlowProcessor(SECOND, node, 2 * SECOND, 4) for node in (1, 2))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("machine.slowness = 1.5", r"machine\.slowness: 1\.5; accepted is an integer from 0 to 1,000"),
        ("machine.slowness = [1, 2]", r"machine\.slowness: 2 values; give one integer, or one for each of 4"),
        (
            'faults = [{ kind = "slow-processor", at = "1s", for = "2s", node = 1, times = 0 }]',
            r"faults\[0\]\.times: 0; accepted is an integer from 1",
        ),
    ],
)
def test_invalid_slowness_is_refused(text: str, message: str) -> None:
    with pytest.raises(ScenarioError, match=message):
        read_config(text)
