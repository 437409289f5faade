"""Tests of the health checks on complete nodes in one process: links, quorum and claimed chain heights."""

from dataclasses import replace

import pytest
from cluster import START, Cluster

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.validator_registry import with_nodes
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions
from raclette.node.host import Disconnected, NodeStarted
from raclette.node.node import Node, NodeConfig
from raclette.node.wire import Status, encode_status
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.simulate import Simulation
from raclette.sim.wrapped_engine import bare_engine
from raclette.store.memory import MemoryStore


class Watched:
    """A node of a cluster whose health is checked once a second, as its host would do."""

    def __init__(self, cluster: Cluster, index: int) -> None:
        self.cluster, self.index = cluster, index
        self.conditions = Conditions(RULES)

    def run(self, seconds: int) -> str:
        """Run for `seconds` and return the node's health state."""
        for _ in range(seconds):
            self.cluster.run(1_000)
            facts = self.cluster.node(self.index).view.facts()
            others = facts.peers + len(facts.unlinked)
            self.conditions.look(replace(facts, now=self.cluster.now, peers_expected=others))
        return self.conditions.word


def make_blocks(cluster: Cluster, count: int) -> None:
    for raw in sample_transfers(count, 1, cluster.genesis.chain_id, accounts=20):
        height = cluster.node(0).chain.finalized.number
        cluster.submit(0, raw)
        cluster.run_until(lambda height=height: cluster.node(0).chain.finalized.number > height)


def test_health_reports_validators_that_leave_and_return() -> None:
    cluster = Cluster().start()
    watched = Watched(cluster, 0)
    assert watched.run(2) == "level"
    cluster.crash(3)
    assert watched.run(12) == "missing-links"
    cluster.crash(2)
    assert watched.run(12) == "no-quorum"
    cluster.start(2, 3)
    assert watched.run(2) == "level"


def test_node_view_reports_cautions_of_genesis_parameters() -> None:
    assert Cluster(replicas=4).start().node(0).view.cautions() == []
    (caution,) = Cluster(replicas=3).start().node(0).view.cautions()
    assert caution.startswith("validators 3: ")


@pytest.mark.slow
def test_health_stays_behind_after_the_node_is_isolated() -> None:
    """The node remembers the height that its peers reported after they disconnect."""
    cluster = Cluster().start()
    watched = Watched(cluster, 3)
    watched.run(1)
    cluster.keep = lambda sender, receiver, sent: receiver != 3 or sent.kind == "status"
    make_blocks(cluster, 15)
    assert watched.run(4) == "behind"
    node = cluster.node(3)
    for other in range(3):
        node.handle(Disconnected(cluster.now, cluster.signers[other].public_key))
    progress = node.view.syncing()
    assert progress is not None
    assert (progress.current, progress.highest) == (0, 15)
    assert watched.run(12) == "isolated"
    assert [condition.name for condition in watched.conditions.standing] == ["isolated", "behind"]


def test_one_of_three_peers_can_lie_about_the_length_of_the_chain_and_change_nothing() -> None:
    cluster = Cluster().start()
    watched = Watched(cluster, 0)
    make_blocks(cluster, 1)
    lie = Status(b"\x07" * 32, 2**40, 2**40, 0)
    cluster.inject(0, 1, encode_status(lie))
    assert watched.run(5) == "level"
    cluster.inject(0, 1, encode_status(lie))
    assert cluster.node(0).view.facts().highest == 1
    cluster.inject(0, 2, encode_status(lie))
    assert cluster.node(0).view.facts().highest == 2**40


def test_one_of_two_linked_validators_cannot_make_a_node_report_that_it_is_behind() -> None:
    cluster = Cluster().start()
    make_blocks(cluster, 1)
    cluster.crash(3)
    cluster.inject(0, 1, encode_status(Status(b"\x07" * 32, 2**40, 2**40, 0)))
    assert cluster.node(0).view.facts().highest == 1
    assert cluster.node(0).view.syncing() is None


@pytest.mark.slow
def test_second_late_peer_does_not_make_a_lagging_node_ready() -> None:
    cluster = Cluster(replicas=1, observers=2).start()
    cluster.keep = lambda sender, receiver, sent: sent.kind == "status"
    make_blocks(cluster, 15)
    watched = Watched(cluster, 1)
    watched.run(6)
    assert (cluster.node(1).view.facts().highest, watched.conditions.is_ready) == (15, False)


def test_only_validators_determine_the_highest_known_block() -> None:
    cluster = Cluster(observers=5).start()
    make_blocks(cluster, 1)
    for observer in range(4, 9):
        cluster.inject(0, observer, encode_status(Status(b"\x07" * 32, 2**40, 2**40, 0)))
    assert cluster.node(0).view.facts().highest == 1
    assert cluster.node(0).view.syncing() is None


@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_single_node_is_healthy_with_every_protocol(protocol: str) -> None:
    signer = Ed25519Signer(sha256(b"alone"))
    alloc = even_alloc(3, SAMPLE_BALANCE)
    fixed = "validators" in find_protocol(protocol).parameters.model_fields
    genesis = Genesis(
        protocol=protocol,
        ledger="bank",
        protocol_parameters={"validators": ["0x" + signer.public_key.hex()]} if fixed else {},
        alloc=with_nodes(alloc, [signer.public_key]),
    )
    node = Node(NodeConfig(genesis, signer, bytes(20)), MemoryStore())
    node.handle(NodeStarted(START))
    conditions = Conditions(RULES)
    for second in range(60):
        conditions.look(replace(node.view.facts(), now=START + second * SECOND))
    assert [condition.name for condition in conditions.standing] == []


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "senate", "hybrid"])
def test_health_report_and_status_keys_each_give_the_same_facts(protocol: str, monkeypatch: pytest.MonkeyPatch) -> None:
    load = Workload(count=8, interval=SECOND, start=SECOND)
    simulation = Simulation(SimConfig(protocol, nodes=5, observers=1, workload=load, faults=(Crash(SECOND, 0),)))
    simulation.run()
    for host in simulation.world.hosts[1:]:
        engine = type(bare_engine(host.node).engine)
        with monkeypatch.context() as patch:
            patch.setattr(engine, "status", None)
            reported = host.node.view.facts()
        with monkeypatch.context() as patch:
            patch.setattr(engine, "health_report", None)
            assert host.node.view.facts() == replace(reported, patience=0)


@pytest.mark.parametrize(("active", "patience"), [(True, None), (False, 150 * SECOND)])
def test_node_that_mines_on_request_expects_no_block(active: bool, patience: int | None) -> None:
    genesis, signer = Genesis(protocol="nakamoto", ledger="bank"), Ed25519Signer(sha256(b"alone"))
    node = Node(NodeConfig(genesis, signer, bytes(20), active=active, mines_on_request=True), MemoryStore())
    node.handle(NodeStarted(START))
    assert node.view.facts().patience == patience


def staked_cluster(protocol: str, **parameters: object) -> Cluster:
    """Return four nodes of equal weight, not yet started."""
    cluster = Cluster()
    ids = [signer.public_key for signer in cluster.signers]
    if "validators" in find_protocol(protocol).parameters.model_fields:
        parameters["validators"] = ["0x" + node_id.hex() for node_id in ids]
    alloc = with_nodes(even_alloc(4, SAMPLE_BALANCE), ids)
    cluster.genesis = Genesis(protocol=protocol, ledger="bank", protocol_parameters=parameters, alloc=alloc)
    return cluster


@pytest.mark.parametrize("protocol", [name for name in PROTOCOLS if name != "nakamoto"])
def test_killed_voters_are_reported_under_every_protocol(protocol: str) -> None:
    cluster = staked_cluster(protocol, **({"quorum": "2/3"} if protocol == "ballot" else {})).start()
    watched = Watched(cluster, 0)
    assert watched.run(2) == "level"
    # Nobody mines here, so `hybrid` has no committee yet, and thus no quorum to miss.
    for killed, state in ((3, "missing-links"), (2, "missing-links" if protocol == "hybrid" else "no-quorum")):
        cluster.crash(killed)
        assert watched.run(12) == state
        assert cluster.signers[killed].public_key.hex()[:16] in watched.conditions.standing[0].detail
    cluster.start(2, 3)
    assert watched.run(2) == "level"


@pytest.mark.parametrize("version", [1, 2])
def test_ballot_reports_a_partition_but_no_holder_without_a_node(version: int) -> None:
    cluster = staked_cluster("ballot", voting_version=version)
    cluster.more = {"active": False}  # a node that mines waits an hour for its first blocks
    watched = Watched(cluster.start(0, 1, 2), 0)
    assert watched.run(15) == "level"
    cluster.unlink(0, 2)
    assert watched.run(12) == "missing-links"
    assert watched.run(200) == "no-quorum"
    assert cluster.signers[3].public_key.hex()[:16] in watched.conditions.standing[0].detail
