"""Tests of empty blocks on an idle chain: at the interval that genesis sets, or else only while an election or a moving
fee needs them."""

from dataclasses import replace
from typing import Any

import pytest

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.mempool import Mempool
from raclette.engine.nesting import StandaloneFrame
from raclette.node.consensus.idle import IdleHandler
from raclette.node.node import Node
from raclette.primitives.units import HOUR, SECOND
from raclette.sim import config, simulate
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Fault
from raclette.sim.faults.clock import SkewClock
from raclette.sim.faults.network import Partition
from raclette.sim.faults.processes import Crash
from raclette.sim.simulate import Simulation

BOARD = {"id": "board", "question": "Who?", "choices": ["Ann", "Bo"], "voters": "alloc"}


def network(protocol: str, *faults: Fault, seconds: int, clients: int = 0, **values: Any) -> Simulation:
    """Return a simulation of four nodes."""
    load = Workload(count=clients)
    lasting: dict[str, Any] = {"duration": seconds * SECOND, "settle": 0}
    return Simulation(SimConfig(protocol=protocol, accounts=4, workload=load, faults=faults, **lasting, **values))


def idle(protocol: str, fault: Fault, seconds: int, **values: Any) -> Simulation:
    """A network without clients, after its run."""
    simulation = network(protocol, fault, seconds=seconds, **values)
    simulation.run()
    return simulation


def heights(simulation: Simulation) -> set[int]:
    """Return the heights of the live nodes."""
    return {host.node.chain.head.number for host in simulation.world.hosts if host.alive}


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate", "hybrid"])
def test_an_election_closes_on_an_idle_chain_without_the_first_validator(
    protocol: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """PBFT's first primary is suspected, though there is no transaction that it could have left out."""
    monkeypatch.setattr(config, "sample_parameters", lambda *_: {"elections": [BOARD | {"closes": 3}]})
    assert heights(idle(protocol, Crash(SECOND // 2, 0), 20, ledger="poll")) == {2}


def test_a_validator_that_was_cut_off_for_a_moment_votes_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config, "sample_parameters", lambda *_: {"elections": [BOARD | {"closes": 12}]})
    apart = idle("pbft", Partition(2 * SECOND, ((0, 1, 3), (2,)), 4 * SECOND), 14, ledger="poll")
    assert heights(apart) == {11}
    assert apart.world.hosts[2].node.engine.status()["active"]


def test_an_idle_chain_that_waits_for_nothing_makes_no_blocks() -> None:
    assert heights(idle("pbft", Crash(SECOND // 2, 0), 3, ledger="poll")) == {0}


def test_a_moving_fee_falls_on_an_idle_chain_until_it_can_fall_no_further(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a sender that cannot pay it would wait for ever."""

    def begin(*arguments: Any) -> Genesis:
        return replace(config.make_genesis(*arguments), base_fee=10, ledger_parameters={"movingBaseFee": True})

    monkeypatch.setattr(simulate, "make_genesis", begin)
    resting = idle("pbft", Crash(SECOND // 2, 3), 8, ledger="evm")
    assert {host.node.chain.head.base_fee for host in resting.world.hosts if host.alive} == {8}
    assert heights(resting) == {2}, "the next one asks for 7, of which an eighth is nothing"


def every(seconds: float, **others: Any) -> dict[str, Any]:
    """Return parameters that ask for an idle block at this interval."""
    return {"idle_interval_ms": int(1_000 * seconds), **others}


def times(simulation: Simulation) -> list[int]:
    """Return the timestamps of the blocks after genesis, in seconds since genesis."""
    view = simulate.view_of(simulation.world.hosts[1])
    headers = [view.canonical(number) for number in range(1, view.head.number + 1)]
    return [header.timestamp - config.EPOCH_S for header in headers if header is not None]


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hybrid", "senate"])
def test_idle_blocks_follow_the_interval_without_leader_changes(protocol: str) -> None:
    # The short days of this `hybrid` would end a tenure within the run.
    calm = network(protocol, seconds=11, parameters=every(2, **({"tenure_ms": 0} if protocol == "hybrid" else {})))
    report = calm.run()
    assert times(calm) == ([2, 4, 7, 9] if protocol == "senate" else [2, 4, 6, 8, 10])
    assert not {"view-change", "timeout"} & report.messages.keys()


@pytest.mark.parametrize("protocol", ["nakamoto", "ballot"])
def test_miners_that_wait_for_transactions_begin_after_the_interval(protocol: str) -> None:
    calm = network(protocol, seconds=60, parameters=every(5, mine_empty=False, block_interval_s=1))
    calm.run()
    found = times(calm)
    assert len(found) > 4
    assert all(later - earlier >= 4 for earlier, later in zip([0, *found], found, strict=False))


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hybrid"])
def test_leader_that_omits_a_due_idle_block_is_replaced(protocol: str) -> None:
    assert times(idle(protocol, Crash(SECOND // 2, 0), 20, parameters=every(2)))[0] <= 8


@pytest.mark.slow
def test_validator_cut_off_for_many_intervals_starts_no_view_change() -> None:
    """PBFT-57"""
    no_tenure = every(1, tenure_ms=0)
    apart = idle("pbft", Partition(2 * SECOND, ((0, 1, 3), (2,)), 15 * SECOND), 21, parameters=no_tenure)
    assert heights(apart) == {20}
    assert all(host.node.engine.status()["view"] == 0 for host in apart.world.hosts)
    assert apart.world.hosts[2].node.engine.status()["active"]


@pytest.mark.slow
def test_a_network_that_was_down_soon_makes_the_block_that_was_due_meanwhile() -> None:
    down = [Crash(SECOND, node, "clean", 30 * SECOND) for node in range(4)]
    back = network("pbft", *down, seconds=54, parameters=every(20))
    back.run()
    assert times(back) == [32, 52]


def test_blocks_keep_coming_when_clocks_that_were_ahead_are_set_right() -> None:
    faults = [SkewClock(SECOND, node, 4 * SECOND, HOUR) for node in range(4)]
    ahead = network("pbft", *faults, seconds=13, parameters=every(2))
    ahead.run()
    assert heights(ahead) == {6}
    assert times(ahead)[-1] in range(3_600, 3_606)


class Hasty(StandaloneFrame):
    """Wants blocks all the time."""

    def worth(self, block: Block) -> bool:
        return True

    def wanted(self, parent: Any) -> bool:
        return True


@pytest.mark.slow
@pytest.mark.parametrize("interval", [0.5, 1])
def test_a_primary_that_hurries_makes_no_more_than_two_empty_blocks_an_interval(interval: float) -> None:
    """PBFT-58"""
    flood = network("pbft", seconds=10, parameters=every(interval))
    primary: Node = flood.world.hosts[0].node
    primary.engine.core.frame = Hasty()
    flood.run()
    assert 8 / interval <= len(times(flood)) <= 20 / interval


@pytest.mark.slow
def test_a_primary_that_makes_nothing_but_empty_blocks_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    """PBFT-59"""
    honest = Mempool.candidates
    monkeypatch.setattr(Mempool, "candidates", lambda pool, skip: () if pool is primary.mempool else honest(pool, skip))
    censored = network("pbft", seconds=6, clients=5, parameters=every(0.5))
    primary: Node = censored.world.hosts[0].node
    report = censored.run()
    assert (report.transactions, report.violations) == (5, [])
    assert censored.world.hosts[1].node.engine.status()["view"] == 1


def test_a_checker_notices_when_the_blocks_do_not_come(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(IdleHandler, "fired", lambda desk, name: None)
    report = network("pbft", seconds=8, parameters=every(2)).run()
    assert {
        "checker": "idle-blocks",
        "time_ms": 5_100,
        "node": -1,
        "detail": "no block for 5100 ms",
    } in report.violations
