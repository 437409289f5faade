"""Tests of resets in the simulator, and of the checker `terms`."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from violations import found

from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.scenario import ScenarioFile, read_scenario, run_seed
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.terms import TermsEngine
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.simulate import Simulation, view_of
from raclette.sim.validator_changes import ValidatorChange

RESET = ValidatorChange(SECOND, add=(4,), remove=(2, 3), reset=True, lost=(2, 3), late=((4, SECOND // 2),))
SMALL = SimConfig(
    protocol="pbft",
    nodes=5,
    parameters={"validators": 4},
    accounts=4,
    workload=Workload(count=5, start=SECOND // 4, interval=400 * MILLISECOND, patience=SECOND),
    duration=2 * SECOND,
    settle=20 * SECOND,
    changes=(RESET,),
)


def begins_by_reset(simulation: Simulation, node: int) -> list[bool]:
    return [border.is_reset for border in view_of(simulation.world.hosts[node]).terms().borders]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_two_resets_reach_survivor_laggard_and_latecomer_under_all_checkers(protocol):
    changes = RESET, ValidatorChange(SECOND, reset=True), ValidatorChange(SECOND, remove=(0,))
    config = replace(SMALL, protocol=protocol, changes=changes, faults=(Crash(SECOND // 5, 1, lasting=SECOND),))
    names = [checker.name for checker in Simulation(config).checkers]
    simulation = Simulation(replace(config, checkers=(*names, "invariants")))
    assert found(simulation) == {}
    assert [host.index for host in simulation.world.hosts if host.alive] == [0, 1, 4]
    assert [begins_by_reset(simulation, node) for node in (0, 1, 4)] == [[True, True, False]] * 3


@pytest.mark.slow
def test_reset_replaces_a_change_that_is_not_complete():
    stuck = ValidatorChange(SECOND // 2, add=(4,))
    reset = ValidatorChange(SECOND, remove=(4,), reset=True)
    simulation = Simulation(replace(SMALL, changes=(stuck, reset), faults=(Crash(0, 4),)))
    assert found(simulation) == {}
    assert begins_by_reset(simulation, 0) == [True]


@pytest.mark.slow
def test_reset_recovers_a_chain_with_unknown_rules():
    unknown = ValidatorChange(SECOND // 3, rules=2)
    with pytest.raises(
        ConfigError, match=r"version 2 of the rules is unknown and would stop all nodes; .* later .* reset"
    ):
        Simulation(replace(SMALL, changes=(unknown,)))
    simulation = Simulation(replace(SMALL, changes=(unknown, RESET)))
    assert found(simulation) == {}
    assert [term.record.rules for term in view_of(simulation.world.hosts[0]).terms().all] == [1, 2, 1]


@pytest.mark.slow
def test_operators_make_no_reset_below_a_block_that_only_lost_nodes_have():
    reset = ValidatorChange(SECOND, add=(4,), remove=(0, 1, 2, 3), reset=True, lost=(0, 1, 2, 3))
    faults = Crash(0, 4, lasting=2 * SECOND), *(Crash(SECOND, node) for node in range(4))
    simulation = Simulation(replace(SMALL, changes=(reset,), faults=faults, settle=SECOND))
    assert found(simulation) == {"liveness": ["no reset has ended term 0 at node 4"]}


@pytest.mark.slow
def test_terms_checker_reports_a_reset_below_the_last_final_block(monkeypatch):
    monkeypatch.setattr(TermsEngine, "check_reset", lambda *_: None)
    # Otherwise the node would rebuild its engine on the wrong reset, and fail before the checker looks.
    monkeypatch.setattr(Node, "_reset_beyond", lambda *_: None)
    violations = found(Simulation(replace(SMALL, settle=0, checkers=("terms",))))
    assert "a reset below the last final block is accepted" in violations["terms"]


@pytest.mark.slow
def test_scenario_runs_a_reset():
    text = 'nodes = 4\nprotocol = "pbft"\n[workload]\ncount = 4\n[stop]\nseconds = 2\n[[changes]]\nat = "1s"\n'
    file = ScenarioFile("mine", "mine.toml", text + "reset = true\nlost = [2, 3]\nremove = [2, 3]", Path())
    outcome = run_seed(read_scenario(file, {}), 1, record=True)
    assert outcome.agreed
    assert [sorted(term.validators) for term in outcome.record.terms] == [[0, 1, 2, 3], [0, 1]]


def test_replay_file_keeps_a_reset():
    schedule = NodeSchedule(SMALL)
    assert NodeSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "schedule") == schedule
