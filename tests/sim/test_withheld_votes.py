"""Tests that a vote which a liar withholds completes no quorum at the honest nodes."""

import pytest

from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import Simulation, simulate

pytestmark = pytest.mark.slow
WITHHOLDS = LiarSpec("withhold-votes")


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff"])
def test_two_voters_of_four_decide_nothing(protocol):
    liars = {0: WITHHOLDS, 3: LiarSpec("silent")}
    report = simulate(SimConfig(protocol, liars=liars, workload=Workload(count=5), settle=20 * SECOND))
    assert report.height == 0


@pytest.mark.parametrize("seed", [1, 3])
def test_hybrid_committee_orders_nothing_without_the_votes_of_most_seats(seed):
    config = SimConfig(
        "hybrid",
        seed=seed,
        parameters={"block_interval_s": 1, "committee_size": 6, "stable_depth": 3, "patience": 8},
        liars={3: WITHHOLDS},
        hash_shares=(1, 1, 1, 12),
        workload=Workload(count=5),
        duration=30 * SECOND,
        settle=SECOND,
    )
    simulation = Simulation(config, record=True)
    simulation.run()
    captured = [day for day in simulation.record.days if day.seats[3] > 3]
    assert captured
    assert not any(day.ordered for day in captured)
