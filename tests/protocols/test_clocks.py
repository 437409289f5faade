"""Tests that every protocol recovers from clocks that ran ahead, and that a quorum overrides a node's own clock."""

from dataclasses import replace
from typing import Any

import pytest

from raclette.primitives.units import HOUR, MINUTE, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, SkewClock
from raclette.sim.simulate import SimReport, simulate

NODES = 4
ALL = [
    ("pbft", ""),
    ("simplex", ""),
    ("senate", ""),
    ("ballot", ""),
    ("nakamoto", ""),
    ("hybrid", "pbft"),
    ("hybrid", "simplex"),
]


def run(protocol: str, *faults: Any, count: int, duration: int, **parameters: Any) -> SimReport:
    """Four nodes, one transaction a second."""
    workload = Workload(count=count, interval=SECOND)
    return simulate(
        SimConfig(
            protocol=protocol,
            nodes=NODES,
            seed=1,
            workload=workload,
            faults=faults,
            duration=duration,
            parameters=parameters,
        )
    )


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "inner"), ALL)
def test_a_chain_made_by_clocks_that_were_ahead_goes_on_when_they_are_right(protocol: str, inner: str) -> None:
    """An hour ahead, all of them; then set right, and half of them start again. Those that run on date blocks by the
    right clock, too: else `senate` stood still, and `nakamoto` forked, until the true time had caught up."""
    ahead = [SkewClock(at=SECOND // 2, node=node, lasting=6 * SECOND, skew=HOUR) for node in range(NODES)]
    restart = [Crash(at=7 * SECOND, node=node, lasting=SECOND) for node in range(NODES // 2)]
    result = run(protocol, *ahead, *restart, count=20, duration=40 * SECOND, **({"inner": inner} if inner else {}))
    assert result.agreed
    assert result.transactions == 20
    assert not result.violations


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "inner"), ALL)
def test_one_node_whose_clock_was_ahead_goes_on_with_the_others_once_it_is_right(protocol: str, inner: str) -> None:
    ahead = SkewClock(at=4 * SECOND, node=1, lasting=2 * SECOND, skew=10 * MINUTE)
    result = run(protocol, ahead, count=15, duration=30 * SECOND, **({"inner": inner} if inner else {}))
    assert result.agreed
    assert result.transactions == 15


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate", "ballot"])
def test_a_newcomer_whose_clock_is_right_follows_a_quorum_whose_clocks_are_ahead(protocol: str) -> None:
    ahead = [SkewClock(at=1, node=node, lasting=0, skew=HOUR) for node in range(NODES - 1)]
    late = Crash(at=2, node=NODES - 1, lasting=8 * SECOND, wipe=True)
    result = run(protocol, *ahead, late, count=8, duration=30 * SECOND)
    assert result.agreed
    assert result.transactions == 8


@pytest.mark.slow
def test_miners_stopped_one_after_another_take_each_others_last_blocks() -> None:
    """NAK-33: the miner that stopped first lacks future-dated blocks, and receives them with a correct clock."""
    ahead = [SkewClock(at=SECOND // 2, node=node, lasting=39 * SECOND // 2, skew=HOUR) for node in range(NODES)]
    stops = [Crash(at=(15 + node) * SECOND, node=node, lasting=(6 - node) * SECOND) for node in range(NODES)]
    workload = Workload(count=25, interval=SECOND)
    config = SimConfig(protocol="nakamoto", nodes=NODES, seed=3, workload=workload, faults=(*ahead, *stops))
    assert simulate(replace(config, duration=45 * SECOND)).agreed


@pytest.mark.long
def test_hybrid_node_that_mined_cheap_blocks_with_fast_clock_rejoins_heavier_chain() -> None:
    """HYB-7, HYB-9: with its clock an hour ahead it mined many more blocks than the others, and stayed with them."""
    ahead = SkewClock(at=5 * SECOND, node=1, lasting=20 * SECOND, skew=HOUR)
    safe = {"block_interval_s": 1, "committee_size": 128, "stable_depth": 20}
    result = run("hybrid", ahead, count=40, duration=60 * SECOND, **safe)
    assert result.violations == []
    assert result.agreed
