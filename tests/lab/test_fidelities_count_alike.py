"""Tests that whole nodes and engines count stale blocks and bytes by the same definitions."""

import pytest

from raclette.lab.compare import Comparison
from raclette.lab.compare.choice import Place, Trial
from raclette.lab.scenario import run_seed, scenario_from
from raclette.sim.engines import run_engines


@pytest.mark.slow
def test_stale_blocks_include_those_that_a_pool_never_published():
    liars = [{"kind": "withhold", "nodes": [0], "power": 0.3}]
    raw = {"protocol": "nakamoto", "nodes": 3, "liars": liars, "stop": {"blocks": 40, "warm_up": 0}}
    outcome = run_seed(scenario_from(raw), 1, record=True)
    hidden = sum(block.miner == 0 and not block.canonical for block in outcome.record.blocks)
    assert hidden == outcome.report["attack"]["groups"]["withhold"]["stale"] > 0
    assert outcome.metrics["stale-blocks"] >= hidden - 1  # the last may lie above the tip


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
@pytest.mark.parametrize("observers", [0, 2])
def test_engines_announce_a_body_only_to_observers(protocol, observers):
    blocks, body_bytes = 4, 100_000
    report = run_engines(
        protocol=protocol, nodes=4 + observers, observers=observers, blocks=blocks, item_bytes=body_bytes
    )
    announced = sum(report.bytes.get(kind, 0) for kind in ("committed", "finalized", "settled"))
    copies = announced // (blocks * body_bytes)
    # Two leaders of `hotstuff` announce each block to the observers.
    assert bool(observers) <= copies <= observers * (2 if protocol == "hotstuff" else 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "delay_ms", "mbit_s", "limit"),
    [
        ("pbft", 20, 2, "the links (2 Mbit/s)"),
        ("pbft", 80, 100, "the block size (1,428 transactions) and a timer (batch_delay_ms = 100)"),
        ("hotstuff", 80, 100, "the block size (1,428 transactions) and the delay (80 ms)"),
    ],
)
def test_comparison_names_what_limits_the_throughput(protocol, delay_ms, mbit_s, limit):
    trial = Trial(Comparison(protocols=(protocol,)), protocol, Place("here", 4, delay_ms, mbit_s))
    assert trial.measure().limited_by == limit


@pytest.mark.slow
def test_whole_nodes_carry_two_thirds_of_the_advised_rate():
    comparison, place = Comparison(protocols=("pbft",)), Place("here", 7, 20, 2)
    advised = Trial(comparison, "pbft", place).measure()
    asked = Trial(comparison, "pbft", place, rate=round(advised.peak_rate * 2 / 3)).measure().asked
    assert asked.whole_nodes
    assert asked.latency_ms < 1_000
