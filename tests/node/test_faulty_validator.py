"""Tests that a Byzantine validator cannot turn a node's guards against an honest one, and that its floods stay cheap.

spec/relay.md has the rules.
"""

from collections import Counter
from dataclasses import replace

import pytest
from cluster import Cluster
from term_cluster import TermCluster

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.roots import ordered_root
from raclette.chain.transaction import sign_transfer
from raclette.chain.validator_registry import with_nodes
from raclette.gossip.events import Topic, Verb
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node import wire
from raclette.node.consensus import body_fetcher, bridge, relayed_votes
from raclette.node.consensus.body_server import GRANTS_PER_BLOCK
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
    for index in bridges:
        status = cluster.node(LIAR).sync.own_status()._replace(neighbours=links)
        cluster.inject(index, LIAR, wire.encode_status(status))


def far_proposal(cluster, author, model, salt, turn=0):
    """Return the frame of a proposal that engines ignore: the body of `model`, in a far view that `author` leads."""
    node = cluster.node(author)
    core, header = node.engine.inner.core, replace(model.header, number=10**6, timestamp=salt)
    vote = core.own_prepare((10**6 + turn) * 4 + core.me, header.number, header.hash, core.me)
    return header.hash, node.intake.frame(PrePrepare.of(vote, header, Block(header, model.transactions)), public=False)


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
        cluster.inject(0, LIAR, liar.intake.frame(vote, public=False))
    assert [drop.peer for drop in cluster.seen(Drop)] == [key(cluster, LIAR)]


@pytest.mark.parametrize("reason", ["flood", "wrong-body"])
def test_each_ration_ends_in_time_although_the_faults_went_on(reason):
    cluster = Cluster().start()
    for _ in range(3):
        blame(cluster, 1, reason)
        assert key(cluster, 1) in cluster.node(0).penalties.rations
        assert cluster.node(0).view.facts().wrongdoers == ({} if reason == "flood" else {key(cluster, 1): reason})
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


def bridge_for_the_liar():
    """Return a silent cluster in which node 0 relays the liar's messages to node 2, and its final block."""
    cluster = Cluster().start()
    for raw in payments(cluster, 20):
        cluster.submit(1, raw)
    cluster.run(100)
    cluster.keep = lambda sender, receiver, sent: False
    claim_cut(cluster, bridges=[0], unlinked=[2])
    cluster.sent.clear()
    return cluster, cluster.node(0).chain.block(cluster.node(0).chain.head.hash)


def test_bridge_relays_no_proposal_that_its_engine_has_ignored():
    cluster, model = bridge_for_the_liar()
    for salt in range(20):
        block_hash, frame = far_proposal(cluster, LIAR, model, salt)
        cluster.inject(0, LIAR, frame)
        cluster.run(20)
        cluster.inject(0, LIAR, wire.encode_block_transactions(block_hash, list(enumerate(model.transactions))))
        assert block_hash in cluster.node(0).bodies.assembled
    assert not sent_by(cluster, 0, "pre-prepare")
    assert sum(map(len, cluster.node(0).bridge._early.values())) == bridge.EARLY_MAX


@pytest.mark.parametrize("kind", ["commit", "pre-prepare"])
def test_bridge_relays_a_flood_only_within_its_budget(monkeypatch, kind):
    """The proposals are bare headers of a final block, to which the bridge adds the list of its transactions."""
    monkeypatch.setattr(bridge, "BURST_BYTES", 0)
    monkeypatch.setattr(bridge, "BURST_BYTES_PER_VALIDATOR", 1_000)
    cluster, model = bridge_for_the_liar()
    liar = cluster.node(LIAR)
    core = liar.engine.inner.core
    for turn in range(200):
        where = (10**6 + turn) * 4 + core.me, model.number, model.hash, core.me
        message = core.own_commit(*where) if kind == "commit" else PrePrepare.of(core.own_prepare(*where), model.header)
        cluster.inject(0, LIAR, liar.intake.frame(message, public=False))
        cluster.run(5)
    allowed = 4 * 1_000 + bridge.BYTES_PER_SECOND
    assert 0.8 * allowed < sum(len(sent.frame) for sent in sent_by(cluster, 0, kind)) <= allowed


def test_bridge_relays_an_early_proposal_once_its_engine_has_accepted_it():
    """Node 1 is the primary's bridge to node 2, and gets the second proposal before the first."""
    cluster = Cluster().start().run(100)
    cluster.keep = lambda sender, receiver, sent: False
    links = wire.Neighbours(frozenset({key(cluster, 2)}), all_but=True)
    cluster.inject(1, 0, wire.encode_status(cluster.node(0).sync.own_status()._replace(neighbours=links)))
    for raw in payments(cluster, 2):
        cluster.submit(1, raw)
        cluster.submit(0, raw)
        cluster.run(100)
    first, second = (sent.frame for sent in sent_by(cluster, 0, "pre-prepare"))
    cluster.inject(1, 0, second)
    assert not sent_by(cluster, 1, "pre-prepare")
    cluster.inject(1, 0, first)
    assert [(sent.peers, sent.frame) for sent in sent_by(cluster, 1, "pre-prepare")] == [
        ((key(cluster, 2),), frame) for frame in (first, second)
    ]


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_proposal_without_its_body_does_not_keep_the_whole_one_from_the_engine(protocol):
    cluster = Cluster(protocol=protocol).start()

    def strip(sender, receiver, sent):
        content = cluster.node(LIAR).gate.open(sent.frame, Ed25519Verifier()).content
        if isinstance(content, wire.ConsensusMessage) and content.short_ids is not None and sender != LIAR != receiver:
            payload = cluster.node(LIAR).engine.encode(content.message)
            cluster._frames.append((cluster.now, LIAR, receiver, wire.encode_engine(payload, None, public=False)))
        return sender != LIAR

    cluster.keep = strip
    (raw,) = payments(cluster, 1)
    cluster.submit(0, raw)
    cluster.run_until(lambda: cluster.node(2).chain.locate(cluster.node(0).decode(raw).hash) is not None, ms=10_000)


def test_author_beyond_its_budget_must_send_what_it_lists_until_the_chain_has_grown(monkeypatch):
    cluster = Cluster().start().run(100)
    node, chain_id = cluster.node(0), cluster.genesis.chain_id
    planted = sign_transfer(sample_key(0), chain_id=chain_id, nonce=9, to=bytes(20), value=1, data=bytes(1_000))
    monkeypatch.setattr(body_fetcher, "LISTED_BYTES_BURST", 3 * len(planted) - 1)
    monkeypatch.setattr(body_fetcher, "LISTED_BYTES_PER_SECOND", 0)
    cluster.inject(0, LIAR, wire.encode_transactions([planted]))
    model = Block(replace(node.chain.head, transactions_root=ordered_root([planted])), (planted,))

    def is_filled_from_pool(author, salt):
        block_hash, frame = far_proposal(cluster, author, model, salt)
        cluster.inject(0, author, frame)
        return block_hash in node.bodies.assembled

    assert [is_filled_from_pool(LIAR, salt) for salt in range(5)] == [True] * 3 + [False] * 2
    assert is_filled_from_pool(1, salt=5), "each author has its own budget"
    cluster.submit(0, payments(cluster, 2)[1])
    cluster.run(100)
    assert is_filled_from_pool(LIAR, salt=6)


def test_large_transaction_that_an_author_lists_again_is_not_fetched_again():
    cluster = Cluster().start().run(100)
    node, chain_id = cluster.node(0), cluster.genesis.chain_id
    large = sign_transfer(sample_key(0), chain_id=chain_id, nonce=9, to=bytes(20), value=1, data=bytes(100_000))
    model = Block(replace(node.chain.head, transactions_root=ordered_root([large])), (large,))
    cluster.keep = lambda sender, receiver, sent: False
    (first_hash, first), (second_hash, second) = (far_proposal(cluster, LIAR, model, salt) for salt in range(2))
    cluster.inject(0, LIAR, first)
    cluster.run(20)
    cluster.inject(0, LIAR, wire.encode_block_transactions(first_hash, [(0, large)]))
    cluster.inject(0, LIAR, second)
    assert second_hash in node.bodies.assembled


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
        cluster.inject(0, LIAR, liar.intake.frame(vote, public=False))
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


def test_ration_for_a_suspicion_does_not_hide_a_proven_fault():
    cluster = Cluster().start()
    blame(cluster, 1, "flood")
    blame(cluster, 1, "bad-signature", times=1)
    assert cluster.node(0).view.facts().wrongdoers == {key(cluster, 1): "bad-signature"}
