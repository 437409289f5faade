"""Tests of the topology `fanout`, in the simulator and in the testbed's plan."""

from dataclasses import replace

import pytest

from raclette.cli.laboratory.scenarios import ScenarioRequest, fan_out_keys
from raclette.lab.scenario import resolve, to_config
from raclette.lab.testbed.skipped import applied, not_done, tracker_policy
from raclette.sim.config import SimConfig
from raclette.sim.graph_of_run import graph_of, size_notes
from raclette.sim.topology import fanned_out, full_mesh
from raclette.sim.validator_changes import ValidatorChange


def config_of(name: str, *put: str) -> SimConfig:
    return to_config(resolve(ScenarioRequest(name, put=put, beyond=False, seed=None, seeds=0).scenario, 1))


@pytest.mark.parametrize(("nodes", "degree"), [(5, 2), (7, 3), (21, 10), (41, 5), (60, 10)])
def test_fanout_graph_is_symmetric_and_connected_and_limits_other_nodes(nodes: int, degree: int) -> None:
    graph = fanned_out(nodes, degree, 1, {0, 1, 2})
    assert all(node != peer and node in graph[peer] for node, row in enumerate(graph) for peer in row)
    assert all({0, 1, 2} <= {node, *graph[node]} for node in range(3))
    assert {len(row) for row in graph[3:]} <= {degree, degree - nodes * degree % 2}
    reached = {0}
    for _ in range(nodes):
        reached = reached.union(*(graph[node] for node in reached))
    assert len(reached) == nodes


def test_design_d_links_its_holders_and_gives_other_nodes_ten_links() -> None:
    graph = graph_of(config_of("tx-n-outputs", "nodes=60"))
    assert all(set(range(40)) <= {node, *graph[node]} for node in range(40))
    assert {len(row) for row in graph[40:]} == {10}
    assert graph_of(config_of("tx-rate", "nodes=30")) == full_mesh(30)


def test_design_d_still_takes_other_topologies() -> None:
    assert graph_of(config_of("tx-n-outputs", "nodes=50", "topology.kind=full")) == full_mesh(50)
    assert {len(row) for row in graph_of(config_of("tx-rate", "topology.kind=regular"))} == {8}


def test_future_validators_are_linked_and_miners_are_not() -> None:
    config = SimConfig("pbft", nodes=12, topology="fanout", degree=2, parameters={"validators": 4})
    assert len(graph_of(config)[11]) == 2
    assert set(range(4)) <= set(graph_of(replace(config, changes=(ValidatorChange(1, add=(11,)),)))[11])
    assert {len(row) for row in graph_of(replace(config, protocol="nakamoto", parameters={}))} == {2}


def test_fan_out_option_gives_simulator_and_tracker_the_same_number() -> None:
    config = config_of("quiet-pbft", *fan_out_keys(3))
    assert (config.topology, config.degree, tracker_policy(config)) == ("fanout", 3, "fanout:3")
    assert applied(config, emulates=True) != applied(replace(config, degree=4), emulates=True)
    assert not_done(config) == not_done(config, "fanout:3") == []
    assert [skipped.what for skipped in not_done(config, "all")] == ["topology fanout"]


def test_large_ballot_in_a_full_mesh_names_the_topology_that_helps() -> None:
    large = SimConfig("ballot", nodes=40)
    assert "--set topology.kind=regular" in size_notes(large)[0]
    for other in ({"nodes": 8}, {"topology": "regular"}, {"protocol": "senate"}, {"protocol": "nakamoto"}):
        assert size_notes(replace(large, **other)) == []
