"""Test of HYB-62: a network with the first release's parameters goes on after all nodes were off for a night."""

import pytest

from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

PARAMETERS = {
    "validators": 4,
    "block_interval_s": 1,
    "difficulty_rule": "asert",
    "committee_size": 8,
    "stable_depth": 4,
    "patience": 8,
    "election_interval": 0,
    "ancestor_proofs": False,
}


@pytest.mark.slow
def test_log_goes_on_while_the_snail_chain_makes_up_for_a_pause():
    no_load = Workload(count=1, start=1_000 * HOUR)
    config = SimConfig(protocol="hybrid", network="internet-2019", parameters=PARAMETERS, accounts=4, workload=no_load)
    world = Simulation(config).world

    def wait(duration):
        world.run_until(world.kernel.now + duration)
        return [host.node.engine.status() for host in world.hosts]

    wait(40 * SECOND)
    for node in range(4):
        world.crash(node, "clean")
    world.run_until(world.kernel.now + 12 * HOUR)
    for node in range(4):
        world.restart(node)
        world.run_until(world.kernel.now + 200 * MILLISECOND)
    # Each day ends with a block, so even an idle log grows.
    for before, after in zip(wait(40 * SECOND), wait(30 * SECOND), strict=True):
        assert after["final"] > before["final"]
        assert not after["forked"]
