"""Tests of the tactic `routines`, and of the faults `restore` and `old-machine` with their renewals."""

from dataclasses import replace
from itertools import pairwise, product

import pytest
from findings import catches, drawn, run

from raclette.lab.hunt.nodes.lost_seats import CALM_NS, survives_losses
from raclette.lab.hunt.nodes.schedule import NodeSchedule, is_valid
from raclette.lab.hunt.operations.seats import with_sequence
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, OldMachine, Restore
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
@pytest.mark.parametrize(("mutant", "checker"), [("V72", "agreement"), ("V72", "one-machine"), ("V73", "liveness")])
def test_hunt_finds_the_fork_by_an_old_machine_and_the_halt_by_a_silent_seat(mutant, checker, finding):
    def check(replay):
        catches(mutant)(replay)
        assert checker in run(replay, mutant).checkers

    finding(check, (one for one in drawn("pbft", tactics=["routines"]) if one.schedule.config.restores))


@pytest.mark.slow
def test_sequences_of_three_validators_have_each_step_after_each_and_can_be_shrunk():
    pairs, lost_nodes = set(), set()
    for seed in range(100):
        config = with_sequence(SimConfig(nodes=3), Random(seed, 0))
        steps = [(fault.at, fault.kind) for fault in config.faults if fault.kind != "crash"]
        steps += [(change.at, "renewal" if change.renew else "change") for change in config.changes]
        pairs.update(pairwise(kind for _, kind in sorted(steps)))
        lost_nodes.add((len(config.restores), len({loss.node for loss in config.restores})))
        assert survives_losses(config), seed
        for loss in config.restores:
            shrunk = NodeSchedule(config).with_parts([fault for fault in config.faults if fault != loss]).config
            assert is_valid(shrunk), seed
            assert survives_losses(shrunk), seed
    # Two renewals in a row need two silent seats.
    assert pairs >= set(product(("restore", "old-machine", "renewal", "change"), repeat=2)) - {("renewal", "renewal")}
    assert {(2, 1), (2, 2)} <= lost_nodes


@pytest.mark.slow
def test_old_machine_signs_until_the_renewal_and_then_gives_way_to_its_successor():
    returns = OldMachine(4 * SECOND, 3, SECOND), OldMachine(9 * SECOND, 3, 2 * SECOND)
    renewal = ValidatorChange(6 * SECOND, renew=(3,))
    world = Simulation(SimConfig(faults=(*RESTORED.faults, *returns), changes=(renewal,))).world
    states = []
    for second in (3, 4, 5, 8, 10, 11):
        world.run_until(second * SECOND + SECOND // 2)
        silence = world.hosts[3].node.record.silence
        states.append("lost" if silence.salt else "replaced" if silence.is_replaced else "signs")
    assert states == ["lost", "signs", "lost", "signs", "replaced", "signs"]


@pytest.mark.parametrize(("second", "node", "machine"), [(1, 3, 0), (5, 2, 0), (5, 3, 1), (5, 3, -1)])
def test_config_refuses_an_old_machine_that_is_not_lost(second, node, machine):
    with pytest.raises(ConfigError, match=f"node {node} has no old machine {machine}"):
        replace(RESTORED, faults=(*RESTORED.faults, OldMachine(second * SECOND, node, SECOND, machine))).validate()


def test_second_loss_needs_a_complete_renewal_which_shrinking_keeps():
    early, late = (
        replace(RESTORED, faults=(*RESTORED.faults, Restore(at, 2, SECOND))) for at in (CALM_NS, 2 * CALM_NS)
    )
    assert not survives_losses(early)
    assert survives_losses(late)
    assert {len(schedule.config.changes) for schedule in NodeSchedule(late).simpler()} == {1}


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
    with pytest.raises(ConfigError, match=r"changes\[0\].renew: node 3 has not lost its voting record"):
        replace(RESTORED, changes=(ValidatorChange(SECOND, renew=(3,)),)).validate()
    with pytest.raises(ConfigError, match="source 4, which is not a node of this run; accepted are 0 to 3"):
        replace(RESTORED, faults=(Restore(SECOND, 3, SECOND, source=4),)).validate()


def test_shrinking_removes_a_renewal_with_its_restore():
    assert is_valid(NodeSchedule(RESTORED).with_parts([]).config)
