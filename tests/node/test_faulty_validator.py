"""Tests that a Byzantine validator cannot turn a node's guards against an honest one, and that its floods stay cheap.

SECURITY.md lists the guards.
"""

from collections import Counter
from dataclasses import replace

import pytest
from cluster import Cluster
from term_cluster import TermCluster

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.chain.validator_registry import with_nodes
from raclette.gossip.events import Topic, Verb
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node import wire
from raclette.node.consensus import relayed_votes
from raclette.node.consensus.consensus_relay import GRANTS_PER_BLOCK
from raclette.node.consensus.relayed_blocks import BLOCKS_PER_AUTHOR_MAX
from raclette.node.host import Connected, Drop, Misbehaved, Noted
from raclette.node.peers import answer_rate_limit
from raclette.node.peers.answer_rate_limit import QUESTION_BYTES, TRANSACTION_BYTES
from raclette.node.peers.rations import BUDGET_DIVISOR
from raclette.node.peers.scores import PENALTIES, ScoreLimits
from raclette.node.sync import Bodies, GetHeaders
from raclette.primitives.errors import DecodeError
from raclette.primitives.signing import Ed25519Verifier
from raclette.primitives.units import MILLISECOND
from raclette.protocols.pbft.messages import PrePrepare

LIAR = 3


def key(cluster, index):
    return cluster.signers[index].public_key


def payments(cluster, count):
    return sample_transfers(count, 1, cluster.genesis.chain_id, accounts=20)


def blame(cluster, peer, reason, times=100):
    """Report faults of a peer to node 0."""
    for _ in range(times):
        cluster._do(0, cluster.node(0).handle(Misbehaved(cluster.now, key(cluster, peer), reason)))


def sent_by(cluster, sender, kind):
    return [sent for index, sent in cluster.sent if index == sender and sent.kind == kind]


def claim_cut(cluster, bridges, unlinked):
    """Let the liar tell `bridges` that it has no link to `unlinked`."""
    links = wire.Neighbours(frozenset(key(cluster, index) for index in unlinked), all_but=True)
    for bridge in bridges:
        status = cluster.node(LIAR).sync.own_status()._replace(neighbours=links)
        cluster.inject(bridge, LIAR, wire.encode_status(status))


def far_proposal(cluster, author, model, salt, turn=0):
    """Return the frame of a proposal that engines ignore: the body of `model`, in a far view that `author` leads."""
    node = cluster.node(author)
    core, header = node.engine.inner.core, replace(model.header, number=10**6, timestamp=salt)
    vote = core.own_prepare((10**6 + turn) * 4 + core.me, header.number, header.hash, core.me)
    return header.hash, node.blocks.frame(PrePrepare.of(vote, header, Block(header, model.transactions)), public=False)


@pytest.fixture
def small_budget(monkeypatch):
    monkeypatch.setattr(answer_rate_limit, "SERVED_BYTES_BURST", 10 * QUESTION_BYTES)


@pytest.mark.parametrize("reason", ["block-too-large", *(reason for reason, points in PENALTIES.items() if points)])
def test_faults_without_evidence_ration_a_validator_and_ban_an_observer(reason):
    cluster = Cluster(observers=1).start()
    penalties = cluster.node(0).penalties
    for peer in (1, 2, 3, 4):
        blame(cluster, peer, reason)
    assert {drop.peer for drop in cluster.seen(Drop)} == {key(cluster, 4)}
    assert [key(cluster, peer) in penalties.rations for peer in (1, 2, 3, 4)] == [True, True, True, False]
    assert sum(note.what == "validator-rationed" for note in cluster.seen(Noted)) == 3
    assert penalties.counts() == {reason: 400}


def test_two_conflicting_signatures_ban_a_validator():
    cluster = Cluster().start()
    liar = cluster.node(LIAR)
    for block_hash in (bytes(32), bytes([1]) * 32):
        assert not cluster.seen(Drop)
        vote = liar.engine.inner.core.own_commit(0, 1, block_hash, liar.engine.inner.core.me)
        cluster.inject(0, LIAR, liar.blocks.frame(vote, public=False))
    assert [drop.peer for drop in cluster.seen(Drop)] == [key(cluster, LIAR)]


@pytest.mark.parametrize("reason", ["flood", "wrong-body"])
def test_each_ration_ends_in_time_although_the_faults_went_on(reason):
    cluster = Cluster().start()
    for _ in range(3):
        blame(cluster, 1, reason)
        assert cluster.node(0).penalties.rations.reasons == {key(cluster, 1): reason}
        cluster.sleep(ScoreLimits().ban_first)
        blame(cluster, 1, reason, times=1)
        assert key(cluster, 1) not in cluster.node(0).penalties.rations


def fail_at_gate(cluster, frame):
    """Report to node 0 that the liar's frame has failed at the gate, as a host does."""
    event = Misbehaved(cluster.now, key(cluster, LIAR), "bad-transaction", frame[:1], len(frame))
    cluster._do(0, cluster.node(0).handle(event))


@pytest.mark.parametrize("asker", ["reassembly", "sync"])
def test_answer_that_fails_at_the_gate_uses_up_its_request(asker):
    cluster = Cluster().start().run(100)
    cluster.keep = lambda sender, receiver, sent: False
    node, liar = cluster.node(0), cluster.node(LIAR)
    if asker == "sync":
        answer = wire.encode_bodies(Bodies(1, ((bytes(32), (b"junk",)),)))
        status = liar.sync.own_status()._replace(head_hash=bytes(32), height=100, weight=100, finalized=100)
        cluster.inject(0, LIAR, wire.encode_status(status))
    else:
        answer = wire.encode_block_transactions(bytes(32), [(0, b"junk")])
        cluster.inject(0, LIAR, far_proposal(cluster, LIAR, Block(liar.chain.head, (b"junk",)), salt=0)[1])
    cluster.run_until(lambda: not node.refuses(liar.node_id, answer))
    fail_at_gate(cluster, answer)
    assert node.refuses(liar.node_id, answer) == "unasked-answer"


@pytest.mark.usefixtures("small_budget")
def test_transactions_that_fail_at_the_gate_use_up_a_ration():
    cluster = Cluster().start()
    blame(cluster, LIAR, "flood")
    frame = wire.encode_transactions([*payments(cluster, 20), b"junk"])
    assert not cluster.node(0).refuses(key(cluster, LIAR), frame)
    fail_at_gate(cluster, frame)
    assert cluster.node(0).refuses(key(cluster, LIAR), frame) == "over-ration"


@pytest.mark.usefixtures("small_budget")
def test_validator_over_its_ration_is_heard_and_gets_current_proposals(monkeypatch):
    monkeypatch.setattr(answer_rate_limit, "SERVED_BYTES_PER_SECOND", 1)
    cluster = Cluster().start()
    cluster.crash(LIAR)
    for _ in range(100):
        cluster.inject(0, 1, wire.encode_get_headers(GetHeaders(1, (bytes(32),), 1)))
    assert cluster.node(0).refuses(key(cluster, 1), wire.encode_transactions([b"raw"])) == "over-ration"
    # Node 1 is needed for the quorum, and can get the transactions only by asking the primary, node 0.
    cluster.keep = lambda sender, receiver, sent: receiver != 1 or sent.kind not in ("transactions", "ihave")
    for raw in payments(cluster, 3):
        cluster.submit(0, raw)
        cluster.run(100)
    assert [cluster.node(index).chain.finalized.number for index in range(3)] == [3, 3, 3]
    # That is no way around the budget: a block is granted only so often, and an older one not at all.
    cluster.sent.clear()
    for number in (1, 2, 3) * 5:
        request = wire.GetBlockTransactions(cluster.node(0).chain.canonical(number).hash, ())
        cluster.inject(0, 1, wire.encode_get_block_transactions(request))
    assert len(sent_by(cluster, 0, "block-transactions")) == GRANTS_PER_BLOCK - 1


@pytest.mark.slow
@pytest.mark.usefixtures("small_budget")
@pytest.mark.parametrize(("protocol", "flooders"), [("pbft", 1), ("senate", 50)])
@pytest.mark.parametrize("flood", ["requests", "announcements", "transactions", "answers"])
def test_floods_of_rationed_validators_share_one_budget(protocol, flooders, flood):
    """Count the frames that cause work in two seconds, after every flooder's first burst."""
    cluster = Cluster(replicas=4) if protocol == "pbft" else senate_with_tiny_holders(flooders)
    node = cluster.start(0).node(0)
    peers = range(1, 1 + flooders)
    for peer in peers:
        cluster._do(0, node.handle(Connected(cluster.now, key(cluster, peer))))
        blame(cluster, peer, "flood", times=10)
    unfunded = [
        sign_transfer(sample_key(99), chain_id=node.chain.chain_id, nonce=n, to=bytes(20), value=1) for n in range(8)
    ]
    frame = {
        "requests": wire.encode_get_headers(GetHeaders(1, (node.chain.genesis.hash,), 512)),
        "announcements": wire.encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, (bytes(32),)),
        "transactions": wire.encode_transactions(unfunded),
        "answers": wire.encode_block_transactions(bytes(32), list(enumerate(unfunded))),
    }[flood]
    assert len(unfunded) * TRANSACTION_BYTES >= QUESTION_BYTES
    decoded = Counter()
    for step in range(300):
        if step == 100:
            decoded.clear()
            cluster.sent.clear()
        for peer in peers:
            if reason := node.refuses(key(cluster, peer), frame):
                blame(cluster, peer, reason, times=1)
            else:
                decoded[peer] += 1
                cluster.inject(0, peer, frame)
        cluster.run(10)
    work = len(sent_by(cluster, 0, "headers")) if flood == "requests" else decoded.total()
    allowed = 2 * answer_rate_limit.SERVED_BYTES_PER_SECOND // BUDGET_DIVISOR // QUESTION_BYTES
    assert work == 0 if flood == "answers" else allowed // 2 <= work <= allowed + flooders
    assert not cluster.seen(Drop)


def senate_with_tiny_holders(count):
    cluster = Cluster(replicas=count + 1)
    alloc = with_nodes(even_alloc(count + 1, 1), [signer.public_key for signer in cluster.signers])
    cluster.genesis = Genesis("senate", "bank", alloc=alloc)
    return cluster


def test_gate_refuses_transactions_behind_another_field():
    """They would pass `refuses`, which reads only the first byte."""
    cluster = Cluster().start(0)
    frame = wire.encode_status(cluster.node(0).sync.own_status()) + wire.encode_transactions(payments(cluster, 1))
    with pytest.raises(DecodeError, match="behind another field"):
        cluster.node(0).gate.open(frame, Ed25519Verifier())


def test_bridge_relays_only_proposals_that_it_can_serve_and_a_liar_takes_no_room_of_others():
    cluster = Cluster().start()
    (raw,) = payments(cluster, 1)
    cluster.submit(0, raw)
    cluster.run(100)
    model = cluster.node(0).chain.block(cluster.node(0).chain.head.hash)
    cluster.keep = lambda sender, receiver, sent: False
    claim_cut(cluster, bridges=[0], unlinked=[2])
    links = wire.Neighbours(frozenset({key(cluster, 2)}), all_but=True)
    cluster.inject(0, 1, wire.encode_status(cluster.node(1).sync.own_status()._replace(neighbours=links)))
    cluster.sent.clear()
    hashes = []
    for author, salt in [*((LIAR, salt) for salt in range(40)), (1, 40)]:
        block_hash, frame = far_proposal(cluster, author, model, salt)
        hashes.append(block_hash)
        cluster.inject(0, author, frame)
        cluster.run(20)
        cluster.inject(0, author, wire.encode_block_transactions(block_hash, [(0, raw)]))
    relayed = [cluster.node(2).gate.open(sent.frame, Ed25519Verifier()) for sent in sent_by(cluster, 0, "pre-prepare")]
    relayed = [parcel.content.message.header.hash for parcel in relayed]
    assert relayed == [*hashes[:BLOCKS_PER_AUTHOR_MAX], hashes[-1]]
    for block_hash in relayed:
        cluster.inject(0, 2, wire.encode_get_block_transactions(wire.GetBlockTransactions(block_hash, ())))
    assert (len(sent_by(cluster, 0, "block-transactions")), sent_by(cluster, 0, "gone")) == (len(relayed), [])


def test_one_block_proposed_in_many_views_takes_room_each_time():
    """Each relayed copy makes the receiver ask for the body again, for which the bridge would finally ration it."""
    cluster = Cluster().start()
    (raw,) = payments(cluster, 1)
    cluster.submit(0, raw)
    cluster.run(100)
    model = cluster.node(0).chain.block(cluster.node(0).chain.head.hash)
    cluster.keep = lambda sender, receiver, sent: False
    claim_cut(cluster, bridges=[0], unlinked=[2])
    cluster.sent.clear()
    for turn in range(40):
        block_hash, frame = far_proposal(cluster, LIAR, model, 0, turn)
        cluster.inject(0, LIAR, frame)
        cluster.run(20)
        cluster.inject(0, LIAR, wire.encode_block_transactions(block_hash, [(0, raw)]))
    assert len(sent_by(cluster, 0, "pre-prepare")) == BLOCKS_PER_AUTHOR_MAX


def test_liars_messages_that_a_validator_relays_do_not_keep_its_own_from_being_relayed(monkeypatch):
    """Nodes 0 and 2 have no link, so node 1 is their only honest bridge. Node 0 relays the liar's flood to it."""
    monkeypatch.setattr(relayed_votes, "WORDS_PER_SOURCE_MAX", 50)
    cluster = Cluster().start()
    cluster.unlink(0, 2)
    cluster.keep = lambda sender, receiver, sent: {sender, receiver} != {0, 2} and sender != LIAR
    cluster.run(40_000)
    claim_cut(cluster, bridges=[0, 1], unlinked=[1])
    liar = cluster.node(LIAR)
    for number in range(60):
        vote = liar.engine.inner.core.own_commit(0, 10**6 + number, bytes(32), LIAR)
        cluster.inject(0, LIAR, liar.blocks.frame(vote, public=False))
    cluster.run(10)
    assert len(sent_by(cluster, 0, "commit")) == 50
    started = cluster.now
    cluster.submit(0, payments(cluster, 1)[0])
    cluster.run_until(lambda: cluster.node(2).chain.finalized.number == 1)
    assert cluster.now - started < 100 * MILLISECOND


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_honest_bridge_carries_a_cut_link_beside_a_liar_that_claims_all_links_and_relays_nothing(protocol):
    cluster = Cluster(protocol=protocol).start()
    cluster.unlink(0, 2)
    cluster.keep = lambda sender, receiver, sent: {sender, receiver} != {0, 2} and sender != LIAR
    claim_cut(cluster, bridges=[0, 1, 2], unlinked=[])
    cluster.run(40_000)
    for raw in payments(cluster, 6):
        cluster.submit(0, raw)
        sent = cluster.node(0).decode(raw).hash
        cluster.run_until(lambda sent=sent: cluster.node(2).chain.locate(sent) is not None, ms=15_000)
    assert not cluster.seen(Drop)


def test_bytes_of_a_header_in_place_of_a_message_do_not_hide_its_block_from_an_observer():
    cluster = TermCluster("pbft", 4, 5).start().run(100)
    cluster.change([0, 1, 2, 3])
    cluster.run(1_000)
    height, hidden = cluster.node(4).chain.finalized.number, []

    def hide(sender, receiver, sent):
        if sent.kind == "pre-prepare" and receiver == LIAR:
            hidden.append(cluster.node(LIAR).gate.open(sent.frame, Ed25519Verifier()).content.message.header)
            cluster.inject(4, LIAR, wire.encode_engine(hidden[-1].encoded, None, public=True))
        return sent.kind != "status"  # which would start a sync

    cluster.keep = hide
    cluster.submit(0, payments(cluster, 1)[0])
    cluster.run(50)
    assert hidden
    assert cluster.node(4).chain.finalized.number == height + 1
