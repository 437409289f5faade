"""Tests of the tactic `routines`, and of the fault `restore` with its renewal."""

from dataclasses import replace

import pytest
from findings import catches, drawn, run

from raclette.lab.hunt.nodes.schedule import NodeSchedule, is_valid
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Restore
from raclette.sim.simulate import Simulation
from raclette.sim.validator_changes import ValidatorChange

RESTORED = SimConfig(faults=(Restore(2 * SECOND, 3, SECOND),), changes=(ValidatorChange(4 * SECOND, renew=(3,)),))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "mutant", "checker"), [("pbft", "V70", "agreement"), ("hotstuff", "V71", "liveness")]
)
def test_hunt_finds_the_fork_after_a_restore_and_the_halt_after_a_wrong_clock(protocol, mutant, checker, finding):
    def check(replay):
        catches(mutant)(replay)
        assert checker in run(replay, mutant).checkers

    finding(check, drawn(protocol, range(200), ["routines"]))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "senate", "ballot", "hybrid"])
def test_only_the_restored_node_stops_signing_although_others_lose_power(protocol):
    cuts = tuple(Crash(SECOND + node * SECOND // 3, node, "tear", SECOND // 4) for node in range(3))
    load = Workload(count=20, interval=SECOND // 4)
    simulation = Simulation(SimConfig(protocol, nodes=7, workload=load, faults=(*cuts, Restore(3 * SECOND, 6, SECOND))))
    assert simulation.run().violations == []
    nodes = [host.node for host in simulation.world.hosts]
    assert [bool(node.record.salt) for node in nodes] == [False] * 6 + [True]
    assert nodes[6].votes_cast == 0


def test_config_refuses_a_renewal_before_its_loss_and_a_backup_of_no_node():
    with pytest.raises(ConfigError, match=r"changes\[0\].renew: node 3 has its record"):
        replace(RESTORED, changes=(ValidatorChange(SECOND, renew=(3,)),)).validate()
    with pytest.raises(ConfigError, match="source 4; accepted are 0 to 3"):
        replace(RESTORED, faults=(Restore(SECOND, 3, SECOND, source=4),)).validate()


def test_shrinking_removes_a_renewal_with_its_restore():
    assert is_valid(NodeSchedule(RESTORED).with_parts([]).config)
