"""Tests of simulated nodes' health conditions: none while healthy, and the same in every protocol under faults."""

from dataclasses import replace

import pytest

from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Partition
from raclette.sim.simulate import Simulation

LOAD = Workload(count=20, interval=2 * SECOND, start=SECOND)


def words(config: SimConfig) -> dict[int, list[str]]:
    """Of each node the conditions that began (+) and ended (-), looked at once a second as its host would."""
    simulation = Simulation(config)
    watched: dict[Node, Conditions] = {}  # a node that restarts is another one
    said: dict[int, list[str]] = {host.index: [] for host in simulation.world.hosts}
    looked = -1
    for _ in simulation.steps():
        now = simulation.world.kernel.now
        if now // SECOND == looked:
            continue
        looked = now // SECOND
        for host in simulation.world.hosts:
            if host.alive and isinstance(host.node, Node):
                facts = replace(host.node.view.facts(), now=now, peers_expected=config.nodes - 1)
                for condition, ended in watched.setdefault(host.node, Conditions(RULES)).look(facts):
                    said[host.index].append(("-" if ended else "+") + condition.name)
    assert simulation.finish().agreed
    return said


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_node_crash_raises_only_missing_links_at_its_peers(protocol: str) -> None:
    """Four that vote or mine, and two that follow; one of the four is down for a while."""
    crash = Crash(10 * SECOND, 3, "lose", lasting=20 * SECOND)
    said = words(SimConfig(protocol, nodes=6, observers=2, workload=LOAD, faults=(crash,)))
    started = ["+joining", "-joining"]
    # Where nobody votes, one miner less is nothing to mend.
    missed = [] if protocol == "nakamoto" else ["+missing-links", "-missing-links"]
    assert {index: lines for index, lines in said.items() if index != 3} == {
        index: started + (missed if index < 3 else []) for index in (0, 1, 2, 4, 5)
    }
    assert said[3][:2] == started


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "nakamoto"])
def test_partitioned_node_is_isolated_until_reconnected(protocol: str) -> None:
    split = Partition(5 * SECOND, ((0, 1, 2), (3,)), 30 * SECOND)
    said = words(SimConfig(protocol, nodes=4, workload=LOAD, faults=(split,)))
    assert said[3] == ["+joining", "-joining", "+isolated", "-isolated"]
