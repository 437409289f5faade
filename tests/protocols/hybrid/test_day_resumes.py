"""Tests that a hybrid member that paused because its snail chain was stale resumes the same day where it stopped."""

import pytest

from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.hybrid import HybridEngine
from raclette.protocols.hybrid.day import CERTIFIED, record_prefix
from raclette.sim.config import SimConfig, Workload
from raclette.sim.host import Host
from raclette.sim.simulate import Simulation

# Patience is one block's interval, so that each third pause between two snail blocks is too long to sign in.
PARAMETERS = {"block_interval_s": 2, "committee_size": 60, "stable_depth": 2, "patience": 1}


def engine_of(host: Host) -> HybridEngine:
    assert isinstance(host.node, Node)
    engine = host.node.engine
    assert isinstance(engine, HybridEngine)
    return engine


@pytest.mark.slow
def test_hybrid_pause_within_a_day_keeps_inner_state_and_view() -> None:
    """HYB-37."""
    workload = Workload(count=100, interval=200 * MILLISECOND)
    run = Simulation(SimConfig(protocol="hybrid", parameters=PARAMETERS, workload=workload, duration=25 * SECOND))
    paused, resumed = set(), 0
    for _ in run.steps():
        for host in run.world.hosts:
            engine = engine_of(host)
            if engine.run is None:
                paused.add(host.index)
            elif host.index in paused:
                paused.discard(host.index)
                resumed += 1
                kept = engine.run.records()
                if engine.log.tip.number:
                    assert kept[record_prefix(engine.run.day) + CERTIFIED][:32] in (
                        engine.log.tip.hash,
                        engine.log.final.hash,
                    )
    report = run.finish()
    assert report.agreed
    assert report.transactions == 100
    assert resumed >= 4  # otherwise the test proves nothing
    assert {engine_of(host).status()["day"] for host in run.world.hosts} == {1}
    # Views change when a leader fails, not when all members pause.
    assert {engine_of(host).status()["inner"]["view"] for host in run.world.hosts if engine_of(host).run} <= {0, 1}
