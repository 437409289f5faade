"""Tests of the liveness mode, and of the faults `lose-frames` and `skip-time`."""

from dataclasses import replace

import pytest
from test_processors import read_config

from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import HOUR, SECOND
from raclette.sim.config import EPOCH_S, SimConfig, Workload
from raclette.sim.faults import Crash, CutLink, LoseFrames, SkipTime
from raclette.sim.simulate import Simulation, simulate, view_of
from raclette.sim.validator_changes import ValidatorChange

SMALL = SimConfig("pbft", accounts=4, workload=Workload(count=4), duration=2 * SECOND, settle=15 * SECOND)


def violations(config: SimConfig) -> list[str]:
    return [f"{found['checker']}: {found['detail']}" for found in simulate(config).violations]


@pytest.mark.slow
def test_run_with_a_core_judges_only_its_nodes() -> None:
    config = replace(SMALL, faults=(LoseFrames(0, 3),))
    assert violations(replace(config, core=(0, 1, 2, 3))) == ["liveness: 2 different heads"]
    assert violations(replace(config, core=(0, 1, 2))) == []


@pytest.mark.slow
def test_core_without_a_quorum_owes_its_transactions() -> None:
    (found,) = violations(replace(SMALL, faults=(Crash(0, 2), Crash(0, 3)), core=(0, 1)))
    assert found.endswith("is executable, but nodes [0, 1] have not got it executed")


@pytest.mark.slow
def test_clients_of_a_core_resend_nothing_after_the_duration() -> None:
    cuts = tuple(CutLink(0, node, 3, 0) for node in range(3))
    config = replace(SMALL, faults=cuts, workload=Workload(count=4, patience=SECOND), core=(0, 1, 2))
    assert simulate(config).transactions == 3
    assert simulate(replace(config, duration=3 * SECOND)).transactions == 4


def test_core_is_validated_and_survives_the_replay_file() -> None:
    schedule = NodeSchedule(replace(SMALL, faults=(LoseFrames(0, 3),), core=(0, 1, 2)))
    assert NodeSchedule.from_json("pbft", schedule.to_json(), "schedule") == schedule
    with pytest.raises(ConfigError, match=r"core: \[4\]; accepted are nodes from 0 to 3"):
        replace(SMALL, core=(4,)).validate()


@pytest.mark.slow
def test_loss_from_a_border_spares_earlier_frames_and_the_links() -> None:
    loss = LoseFrames(0, 3, 4 * SECOND, from_border=True)
    simulation = Simulation(replace(SMALL, faults=(loss,), changes=(ValidatorChange(2 * SECOND, remove=(3,)),)))
    world = simulation.world
    world.run_until(2 * SECOND)
    assert world.network.traffic.lost["loss"] == 0
    world.run_until(4 * SECOND)
    assert world.network.traffic.lost["loss"] > 0
    assert world.network.is_up(0, 3)


@pytest.mark.slow
def test_skipped_time_shows_in_later_blocks() -> None:
    simulation = Simulation(replace(SMALL, faults=(SkipTime(SECOND // 4, SECOND // 4, 48 * HOUR),)))
    report = simulation.run()
    assert (report.violations, report.crashes) == ([], 4)
    assert view_of(simulation.world.hosts[0]).head.timestamp == EPOCH_S + 48 * 3_600 + 1


@pytest.mark.slow
def test_ballot_votes_cross_a_node_that_has_lost_them() -> None:
    faults = (CutLink(0, 0, 1, 0), LoseFrames(SECOND, 2, 8 * SECOND))
    parameters = {"quorum": "2/3", "block_interval_s": 1, "window_ms": 500, "round_ms": 500, "round_cap_ms": 4_000}
    ballot = replace(SMALL, protocol="ballot", parameters=parameters, nodes=3, observers=1, settle=60 * SECOND)
    config = replace(ballot, faults=faults, core=(0, 1, 2))
    assert violations(config) == []
    with find_mutant("ballot", "R93").plant():
        assert [found.partition(":")[0] for found in violations(config)] == ["liveness"]


def test_scenario_has_lost_frames_and_skipped_time() -> None:
    lose = '{ kind = "lose-frames", at = "1s", node = 1, from_border = true }'
    skip = '{ kind = "skip-time", at = "2s", for = "1s", by = "48h", nodes = [2] }'
    faults = LoseFrames(SECOND, 1, from_border=True), SkipTime(2 * SECOND, SECOND, 48 * HOUR, (2,))
    assert read_config(f"faults = [{lose}, {skip}]").faults == faults
