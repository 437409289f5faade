"""Tests that a future-dated block is requested at most once per mention, not once per network round trip."""

import pytest

from raclette.engine.effects import Fetch
from raclette.engine.events import BlockReceived
from raclette.primitives.units import SECOND
from raclette.protocols.ballot.lab.adapter import INITIAL_DIFFICULTY, Ballot
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import SkewClock
from raclette.sim.harness.world import EngineWorld
from raclette.sim.simulate import simulate

VOTERS = 5
# Beyond ballot's `future_limit_ms`, and nakamoto's.
AHEAD = 40 * SECOND
PARAMETERS = {
    "initial_difficulty": INITIAL_DIFFICULTY,
    "block_interval_s": 1,
    "window_ms": 300,
    "claim_bound_ms": 200,
    "time_refresh_ms": 200,
    "round_ms": 200,
    "round_cap_ms": 400,
    "faults": "0/1",
}


@pytest.mark.slow
@pytest.mark.parametrize("quorum", ["1/3", "2/3"])
def test_engine_fetches_future_candidate_at_most_once_per_mention(quorum: str) -> None:
    """All clocks but one are ahead. That one is shown candidates whose time has not come, until they are elected."""
    adapter, ids = Ballot(), [bytes((0x10 + place,)) * 32 for place in range(VOTERS)]
    parameters = adapter.parameters({**PARAMETERS, "quorum": quorum}, ids)
    world = EngineWorld(adapter.factory(), parameters, ids, power=adapter.power(parameters, VOTERS))
    world.trace = []
    for replica in world.instances[1:]:
        replica.skew = AHEAD
    world.start()
    world.run_for(15_000)
    late = [(event, effects) for place, event, effects in world.trace if place == 0]
    asked = sum(isinstance(effect, Fetch) for _, effects in late for effect in effects)
    heard = sum(not isinstance(event, BlockReceived) for event, _ in late)
    assert world[0].engine.status()["refused"]["time-too-new"] > 10
    assert 20 < asked <= heard
    assert world[0].chain.head.number > 10, "what the others elect is not early"


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["ballot", "nakamoto"])
def test_node_with_slow_clock_fetches_at_most_once_per_mention(protocol: str) -> None:
    config = SimConfig(
        protocol=protocol,
        nodes=4,
        seed=3,
        network="wan",
        workload=Workload(count=20, interval=SECOND),
        faults=tuple(SkewClock(at=SECOND, node=node, lasting=0, skew=AHEAD) for node in (1, 2, 3)),
        duration=30 * SECOND,
        settle=0,
    )
    said = simulate(config).messages
    # A round trip takes some 45 ms, so three neighbours could be asked 2,000 times in this time.
    heard = sum(said.get(kind, 0) for kind in ("block", "candidate", "elected", "vote", "status", "ihave"))
    assert 0 < said["get-headers"] < heard / 2
