"""Tests that the unsigned parts of a gossiped block, its list and its certificate, harm only their sender."""

from dataclasses import replace

import pytest
from cluster import Cluster

from raclette.gossip.events import Topic
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node import wire
from raclette.node.consensus.consensus_gossip import ConsensusGossip
from raclette.primitives.signing import Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation

OBSERVER, LIAR = 4, 3


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["senate", "hybrid", "ballot"])
def test_node_gossips_its_stored_certificate_and_not_the_received_one(monkeypatch, protocol):
    forward, forged = ConsensusGossip.forward_accepted, []

    def forge_and_forward(gossip):
        for block_hash, (peer, message) in gossip.judging.items():
            forged.append(block_hash)
            gossip.judging[block_hash] = peer, replace(message, certificate=b"forged")
        forward(gossip)

    monkeypatch.setattr(ConsensusGossip, "forward_accepted", forge_and_forward)
    simulation = Simulation(SimConfig(protocol, nodes=5, observers=1, workload=Workload(count=5), duration=SECOND))
    assert not simulation.run().violations
    assert forged
    assert not any(host.node.penalties.counts() for host in simulation.world.hosts)


@pytest.fixture
def announced():
    """Return a cluster whose observers have missed a final block, and that block's announcement as content."""
    cluster = Cluster(observers=2).start().run(100)
    cluster.keep = lambda sender, receiver, sent: receiver < OBSERVER or sent.kind == "transactions"
    cluster.submit(0, sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20)[0])
    cluster.run(50)
    frame = next(sent.frame for _, sent in cluster.sent if sent.kind == "committed")
    cluster.sent.clear()
    return cluster, cluster.node(OBSERVER).gate.open(frame, Ed25519Verifier()).content


def send(cluster, peer, content, short_ids):
    payload = cluster.node(peer).engine.encode(content.message)
    cluster.inject(OBSERVER, peer, wire.encode_engine(payload, short_ids, public=True))


def test_empty_list_marks_no_block_as_seen(announced):
    cluster, content = announced
    node, block_hash = cluster.node(OBSERVER), content.message.header.hash
    send(cluster, LIAR, content, b"")
    assert node.penalties.counts() == {"body-root": 1}
    assert node.gossip._gossip.unseen(Topic.BLOCKS, [block_hash]) == [block_hash]
    send(cluster, 0, content, content.short_ids)
    assert node.chain.finalized.hash == block_hash


def test_repeated_header_of_an_accepted_block_is_not_gossiped_again(announced):
    cluster, content = announced
    send(cluster, 0, content, content.short_ids)
    for _ in range(5):
        cluster.run(20)
        send(cluster, LIAR, content, None)
    assert sum(index == OBSERVER and sent.kind == "committed" for index, sent in cluster.sent) == 1


@pytest.mark.parametrize("is_passed_on", [False, True])
def test_statement_that_the_engine_has_not_passed_on_is_new_again_after_a_repetition(is_passed_on):
    cluster = Cluster().start()
    cluster.submit(0, sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20)[0])
    sender, sent = next((index, sent) for index, sent in cluster.run(20).sent if sent.kind == "commit")
    node, peer = cluster.node(3), cluster.signers[sender].public_key
    gossip, vote = node.consensus_gossip, node.gate.open(sent.frame, Ed25519Verifier()).content.message
    assert gossip.admits_statement(peer, vote)
    assert not gossip.admits_statement(peer, vote)
    if is_passed_on:
        gossip.publish(vote)
    cluster.run(5_000)
    assert gossip.admits_statement(peer, vote) is not is_passed_on
