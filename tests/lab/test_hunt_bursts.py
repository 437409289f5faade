"""Tests of the tactic `bursts`: slow links carry a burst about once, and the invariant notices if they do not."""

import pytest

from raclette.lab.hunt.bursts import BurstSchedule, draw_burst, has_bursts, play_burst
from raclette.lab.hunt.tactics import tactic_of
from raclette.node.peers import gossip_handler
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS
from raclette.sim.network import Network

CERTIFIED = [name for name in PROTOCOLS if has_bursts(name)]


def test_hunt_of_each_protocol_has_bursts():
    assert sorted(CERTIFIED) == ["hotstuff", "mysticeti", "pbft", "simplex"]
    for protocol in PROTOCOLS:
        assert any(tactic_of(protocol, seed).name == "bursts" for seed in range(300))


def test_schedule_survives_json_and_is_checked():
    schedule = draw_burst("pbft", 5)
    assert BurstSchedule.from_json("pbft", schedule.to_json(), "schedule") == schedule
    with pytest.raises(ConfigError, match="kbit_per_s: 0; accepted are 1 to"):
        BurstSchedule.from_json("pbft", schedule.to_json() | {"kbit_per_s": 0}, "schedule")


@pytest.mark.slow
@pytest.mark.parametrize("kbit_per_s", [1_000, 4_000, 10_000])
def test_pbft_finishes_the_burst_of_a_class(kbit_per_s):
    assert play_burst(BurstSchedule("pbft", 1, kbit_per_s=kbit_per_s), "bursts").breaches == ()


@pytest.mark.slow
@pytest.mark.parametrize("protocol", CERTIFIED)
@pytest.mark.parametrize("seed", [3, 5, 12])
def test_drawn_bursts_pass(protocol, seed):
    assert play_burst(draw_burst(protocol, seed), "bursts").breaches == ()


@pytest.mark.slow
def test_nodes_that_push_everything_and_ask_again_break_the_invariant(monkeypatch):
    monkeypatch.setattr(gossip_handler, "_offers", lambda sizes, *limits, **more: [0] * len(sizes))
    monkeypatch.setattr(Network, "busy_peers", lambda network, node: set())
    breaches = play_burst(BurstSchedule("pbft", 1, count=60, kbit_per_s=2_000), "bursts").breaches
    assert [breach.checker for breach in breaches] == ["efficiency", "efficiency"]
