"""Tests that a validator that returns to much slower processors catches up with the running chain, and that no peer is
penalised for lateness."""

import pytest

from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault, Impair, SlowProcessor, Standstill
from raclette.sim.simulate import Simulation

LEFT, BACK, END = 1 * SECOND, 4 * SECOND, 7 * SECOND
RATE = 20
# Two blocks are under way at any time.
NEAR = 2

KILLED = Crash(LEFT, 3, "clean", BACK - LEFT)
STOPPED = Standstill(LEFT, 3, BACK - LEFT, cut=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "absence", "trouble"),
    [
        ("pbft", KILLED, [Standstill(BACK + SECOND // 2, 3, SECOND // 2)]),
        ("simplex", STOPPED, [Impair(BACK, END - BACK, loss_ppm=10_000)]),
    ],
)
def test_validator_that_returns_to_slow_processors_catches_up(
    protocol: str, absence: Fault, trouble: list[Fault]
) -> None:
    slow = [SlowProcessor(BACK, node, END - BACK, times=5) for node in range(4)]
    config = SimConfig(
        protocol=protocol,
        workload=Workload(count=RATE * (END // SECOND - 1), interval=SECOND // RATE),
        faults=(absence, *slow, *trouble),
        duration=END,
        slowness=(1, 1, 1, 1),
    )
    simulation = Simulation(config)
    while simulation.world.kernel.now < END:
        simulation.world.run_until(simulation.world.kernel.now + SECOND)
    nodes = [host.node for host in simulation.world.hosts if isinstance(host.node, Node)]
    heights = [node.chain.head.number for node in nodes]
    assert max(heights) - heights[3] <= NEAR
    assert len(nodes[3].links.all()) == 3
    assert [fault for node in nodes for fault in node.penalties.counts() if fault != "stalled"] == []
