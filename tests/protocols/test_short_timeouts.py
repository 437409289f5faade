"""Tests of timeouts that were meant as seconds: they get a warning, and slow validators still make blocks (REP-9)."""

import pytest

from raclette.primitives.units import SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim.config import SimConfig, Workload, cautions
from raclette.sim.simulate import Simulation

TIMED = [name for name in PROTOCOLS if name != "nakamoto"]


def shortest(protocol):
    """Return the least accepted values of the protocol's timeouts, and of its interval of repetition."""
    model = PROTOCOLS[protocol].parameters
    names = [name for name in (*model.timeout_names, "repeat_ms") if name in model.model_fields]
    found = {name: model.model_json_schema()["properties"][name]["minimum"] for name in names}
    return found | ({"entry_window_ms": 5} if protocol == "senate" else {})


@pytest.mark.parametrize("protocol", TIMED)
def test_timeout_that_looks_like_seconds_gets_a_warning(protocol):
    def warns(parameters):
        return any("milliseconds" in line for line in cautions(SimConfig(protocol=protocol, parameters=parameters)))

    assert (warns({}), warns(shortest(protocol))) == (False, True)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", TIMED)
def test_slow_validators_make_blocks_with_the_shortest_timeouts(protocol):
    load, slow = Workload(count=90, interval=SECOND), {"slowness": (20,) * 4, "fsync_us": 5_000}
    config = SimConfig(protocol=protocol, parameters=shortest(protocol), workload=load, duration=90 * SECOND, **slow)
    world = Simulation(config).world
    for _ in range(90):
        world.run_until(world.kernel.now + SECOND)
        if world.hosts[0].node.chain.head.number >= 5:
            return
    pytest.fail(f"{world.hosts[0].node.chain.head.number} blocks in 90 s")
