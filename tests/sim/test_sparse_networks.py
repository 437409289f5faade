"""Tests of validators without a full mesh, whose messages are relayed by the nodes between them."""

import json
from pathlib import Path
from typing import Any

import pytest

from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import SimReport, Simulation, simulate

Edges = list[tuple[int, int]]
SHORT = Workload(count=6, interval=SECOND // 3, start=SECOND)


def boot_node(nodes: int) -> Edges:
    """Return a star: every node is linked only to node 0."""
    return [(0, node) for node in range(1, nodes)]


def ring(nodes: int) -> Edges:
    return [(node, (node + 1) % nodes) for node in range(nodes)]


def two_clusters() -> Edges:
    """Three and three, with one link in between."""
    halves = (range(3), range(3, 6))
    return [(a, b) for half in halves for a in half for b in half if a < b] + [(2, 3)]


def config(folder: Path, edges: Edges, protocol: str = "pbft", **changes: Any) -> SimConfig:
    graph = folder / "edges.json"
    graph.write_text(json.dumps(edges))
    nodes = 1 + max(max(edge) for edge in edges)
    shape: dict[str, Any] = {"protocol": protocol, "nodes": nodes, "topology": str(graph), "accounts": 20}
    return SimConfig(**(shape | {"workload": SHORT, "duration": 4 * SECOND, "settle": 30 * SECOND} | changes))


def run(folder: Path, edges: Edges, protocol: str = "pbft", **changes: Any) -> SimReport:
    return simulate(config(folder, edges, protocol, **changes))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "senate", "hybrid"])
@pytest.mark.parametrize("edges", [boot_node(4), two_clusters()], ids=["boot-node", "two-clusters"])
def test_a_connected_network_commits_everything(tmp_path: Path, protocol: str, edges: Edges) -> None:
    report = run(tmp_path, edges, protocol)
    assert report.agreed, report.violations
    assert report.transactions == SHORT.count
    assert report.misbehaved == {}


@pytest.mark.slow
def test_a_ring_with_one_crash_is_a_chain_and_goes_on(tmp_path: Path) -> None:
    crash = Crash(at=2 * SECOND, node=2, mode="lose", lasting=5 * SECOND)
    report = run(tmp_path, ring(5), faults=(crash,))
    assert report.agreed, report.violations


@pytest.mark.slow
@pytest.mark.parametrize("lie", ["silent", "mutate", "forge"])
def test_lying_relay_stops_no_node_with_an_honest_path(tmp_path: Path, lie: str) -> None:
    """It relays nothing, or garbage; the ring routes around it, and no honest node is penalised for its messages."""
    simulation = Simulation(config(tmp_path, ring(7), liars={3: LiarSpec(lie)}))
    report = simulation.run()
    assert report.agreed, report.violations
    honest = [host for host in simulation.world.hosts if host.honest]
    for host in honest:
        assert isinstance(host.node, Node)
        assert all(host.node.penalties.score(other.node_id) == 0 for other in honest)


def test_honest_nodes_do_not_bridge_between_twins(tmp_path: Path) -> None:
    """Each twin lacks links with the other one's peers. If honest nodes helped them out, the twins would not lie."""
    nodes = 4
    full = [(a, b) for a in range(nodes) for b in range(a)]
    simulation = Simulation(config(tmp_path, full, liars={0: LiarSpec("twins")}))
    assert simulation.run().agreed
    honest = [host for host in simulation.world.hosts if host.honest]
    ids = [host.node_id for host in simulation.world.hosts]
    assert not any(host.node.routes.receivers(author) for host in honest for author in ids)  # type: ignore[attr-defined]


def test_full_mesh_sends_no_vote_twice(tmp_path: Path) -> None:
    nodes = 4
    report = run(tmp_path, [(a, b) for a in range(nodes) for b in range(a)])
    assert report.messages["commit"] == report.height * nodes * (nodes - 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    "edges", [boot_node(7), ring(7), two_clusters(), [*ring(10), *((a, (a + 3) % 10) for a in range(10))]], ids=len
)
def test_a_vote_goes_over_each_link_once_in_each_direction_at_most(tmp_path: Path, edges: Edges) -> None:
    report = run(tmp_path, edges)
    assert report.agreed, report.violations
    assert report.messages["commit"] <= report.height * report.nodes * 2 * len(edges)


def views(simulation: Simulation) -> list[HostedNode]:
    return [host.node for host in simulation.world.hosts]


def test_a_validator_knows_how_many_links_it_lacks(tmp_path: Path) -> None:
    simulation = Simulation(config(tmp_path, boot_node(4)))
    simulation.run()
    assert [len(node.routes.missing()) for node in views(simulation) if isinstance(node, Node)] == [0, 2, 2, 2]
