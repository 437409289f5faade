"""Tests of Byzantine members of hybrid's committees: one of four does no harm, and evidence against it is kept."""

from dataclasses import replace

import pytest

from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Impair
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.forge import Forge
from raclette.sim.simulate import Simulation, simulate, view_of

pytestmark = pytest.mark.slow

# Long enough for two rotations; node 2 mines next to nothing, and has a seat on the first committee alone.
QUICK = SimConfig(
    protocol="hybrid",
    nodes=4,
    accounts=20,
    workload=Workload(count=40, interval=400 * MILLISECOND, start=200 * MILLISECOND),
    parameters={
        "timeout_ms": 500,
        "block_interval_s": 1,
        "committee_size": 5,
        "stable_depth": 6,
        "patience": 10,
    },
    duration=20 * SECOND,
    settle=120 * SECOND,
    hash_shares=(100, 100, 4, 100),
)
STORM = (Impair(SECOND // 2, SECOND, loss_ppm=300_000),)


@pytest.mark.parametrize(
    ("kind", "inner"),
    [("equivocate", "pbft"), ("withhold-votes", "simplex"), ("forge", "pbft"), ("mutate", "simplex"), ("spam", "pbft")],
)
def test_one_liar_of_four_on_the_committee_changes_nothing_that_matters(kind: str, inner: str) -> None:
    parameters = {**QUICK.parameters, "inner": inner}
    report = simulate(replace(QUICK, seed=2, parameters=parameters, faults=STORM, liars={2: LiarSpec(kind)}))
    assert report.violations == []
    assert report.transactions == 40


def test_signer_of_conflicting_entries_is_alone_accused() -> None:
    liar = LiarSpec.of("equivocate", lie_percent=100, open_percent=100)
    simulation = Simulation(replace(QUICK, liars={2: liar}))
    assert simulation.run().violations == []
    guilty = "0x" + simulation.world.hosts[2].node_id.hex()
    records = [record for host in simulation.world.hosts if host.honest for record in view_of(host).evidence()]
    assert {record["accused"] for record in records} == {guilty}


def test_forge_tells_only_refusable_lies_at_refused_percent_100() -> None:
    simulation = Simulation(replace(QUICK, liars={2: LiarSpec.of("forge", refused_percent=100)}, duration=8 * SECOND))
    simulation.run()
    liar = simulation.world.hosts[2].node
    assert isinstance(liar, Forge)
    assert set(liar.told) == {"entry-in-anothers-name", "false-signature"}
