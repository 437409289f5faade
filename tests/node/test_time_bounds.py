"""Tests that leaders who hold the chain's time stay within the bound that commands derive."""

import pytest

from raclette.chain.chain import Chain
from raclette.primitives.units import SECOND
from raclette.sim.config import EPOCH_S, SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import Simulation

AHEAD_S = 15  # the default clock drift


@pytest.mark.slow
@pytest.mark.parametrize("delay_ms", [1, 1_800, 60_000])
@pytest.mark.parametrize(
    ("protocol", "nodes"),
    [("pbft", 4), ("pbft", 7), ("hotstuff", 7), ("simplex", 7), ("mysticeti", 4), ("senate", 4)],
)
def test_time_is_held_no_longer_than_the_bound(protocol, nodes, delay_ms, monkeypatch):
    liars = dict.fromkeys(range((nodes - 1) // 3), LiarSpec.of("delay", delay_ms=delay_ms))
    seconds = 60 if protocol == "pbft" else 15
    load = Workload(count=2 * seconds, interval=SECOND // 2)
    world = Simulation(SimConfig(protocol, nodes=nodes, workload=load, duration=seconds * SECOND, liars=liars)).world
    world.run_until(1)
    frozen, build = [world.hosts[index].node.inner.chain for index in liars], Chain.build

    def build_frozen(chain, parent, draft):
        return build(chain, parent, draft._replace(timestamp=parent.timestamp) if chain in frozen else draft)

    monkeypatch.setattr(Chain, "build", build_frozen)
    honest, ages = world.hosts[-1].node, []
    for second in range(1, seconds):
        world.run_until(second * SECOND)
        ages.append(EPOCH_S + second - honest.chain.finalized.timestamp)
    bound = honest.view.consensus()["skippable"]["seconds"] - AHEAD_S
    assert max(ages) <= bound
    assert protocol != "pbft" or delay_ms > 1 or max(ages) > 0.75 * bound  # the liars did hold it


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (SimConfig("pbft", nodes=3), {"seconds": 0, "blocks": 0}),
        (SimConfig("nakamoto"), {"seconds": 0, "blocks": 0}),
        (SimConfig("pbft", parameters={"tenure_ms": 0}), {"seconds": None, "blocks": None}),
        (SimConfig("pbft", ledger="poll"), {"seconds": 20 + 5 + 4 + 15, "blocks": None}),
        (SimConfig("simplex", nodes=7, parameters={"delta_ms": 1_000}), {"seconds": 15 + 6 + 12 + 15, "blocks": 2}),
    ],
)
def test_bound_follows_the_protocol_and_its_parameters(config, expected):
    world = Simulation(config).world
    world.run_until(1)
    assert world.hosts[0].node.view.consensus()["skippable"] == expected
