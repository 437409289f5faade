"""Tests that a healthy network waits for no repair timer, and that the hunt notices one that does."""

import pytest

from raclette.lab.hunt.healthy.schedule import Episode, HealthySchedule, Site, draw_healthy
from raclette.lab.hunt.tactics import TACTICS
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.node.pool.early_transactions import EarlyTransactions
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS

TACTIC = TACTICS["bursts"]
ONE_DISTANT = (Site(), Site(), Site(), Site(position_ms=40))
CASES = {
    "change overtakes its parent": HealthySchedule(
        "pbft", 1, (Site(),) * 4, (Episode(2, nodes=(2,), first_size=4_000),), "coins", latency_ms=20
    ),
    "block is decided before the request arrives": HealthySchedule(
        "pbft", 1, ONE_DISTANT, (Episode(first_size=4_000),)
    ),
    "offers exceed the window": HealthySchedule(
        "pbft", 1, (Site(mbit_per_s=20),) * 4, (Episode(9_000, 30, senders=100, nodes=(2,)),), latency_ms=25
    ),
    "leader lacks the block with the money": HealthySchedule(
        "simplex", 1, ONE_DISTANT, (Episode(2, first_size=4_000, passes_on=True), Episode()) * 4
    ),
}


def test_healthy_schedule_survives_json_and_is_checked():
    schedule = draw_healthy("pbft", 5)
    assert TACTIC.read("pbft", schedule.to_json(), "schedule") == schedule
    with pytest.raises(ConfigError, match=r"episodes.0.nodes: \[99\]; accepted are 0 to"):
        TACTIC.read("pbft", schedule.to_json() | {"episodes": [{"nodes": [99]}]}, "schedule")


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_relay_needs_no_repair_timer(case):
    outcome = TACTIC.run(CASES[case])
    assert outcome.happened["healthy-payments"] > 0
    assert outcome.breaches == ()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("case", "bug"),
    [
        ("change overtakes its parent", (EarlyTransactions, "keep", lambda *_: None)),
        ("leader lacks the block with the money", (EarlyTransactions, "keep", lambda *_: None)),
        ("block is decided before the request arrives", (GossipHandler, "_answer", GossipHandler._send_whole)),
    ],
)
def test_bound_notices_a_wait_for_a_repair_timer(monkeypatch, case, bug):
    monkeypatch.setattr(*bug)
    assert "distances and links allow" in TACTIC.run(CASES[case]).breaches[0].detail


# The three chosen seeds need a resumed sync, a chain of early change, and an unpruned link.
# Seed 355 needs a leader's unpruned announcement.
SEEDS = dict.fromkeys(PROTOCOLS, 7) | {"simplex": 21, "hotstuff": 59, "nakamoto": 80}


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "seed"), [*SEEDS.items(), ("hotstuff", 355)])
def test_drawn_healthy_network_keeps_the_bound(protocol, seed):
    assert TACTIC.run(draw_healthy(protocol, seed)).breaches == ()
