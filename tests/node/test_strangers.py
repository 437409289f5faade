"""Tests of a node under hostile peers and crashes: bans, side branches, floods and unsolicited answers."""

from dataclasses import replace
from typing import Any

import pytest
from cluster import START, Cluster

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis, sample_key
from raclette.chain.header import Header
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import sign_transfer
from raclette.engine.contract import Draft
from raclette.node import host
from raclette.node import node as nodes
from raclette.node.consensus.consensus_gossip import PUBLIC_FRAMES_MAX
from raclette.node.gate import NodeGate
from raclette.node.node import Node, NodeConfig
from raclette.node.peers import answer_rate_limit
from raclette.node.peers.answer_rate_limit import QUESTION_BYTES, SERVED_BYTES_BURST, WAITING_MAX
from raclette.node.pool import relayed_transactions as relayed
from raclette.node.pool.relayed_transactions import WORTHLESS_MAX
from raclette.node.sync import Bodies, GetHeaders, Headers
from raclette.node.wire import (
    Frame,
    Status,
    encode_block_transactions,
    encode_bodies,
    encode_get_headers,
    encode_headers,
    encode_status,
    encode_transactions,
)
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Claim, Ed25519Signer, Ed25519Verifier
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.store.memory import MemoryStore


class EverySealHolds:
    """A seal check that accepts every header."""

    def holds(self, header: Header, target: int) -> bool:
        return True


def miner(store: MemoryStore, *, fork_choice: str = "heaviest", limits: ChainLimits | None = None, **more: Any) -> Node:
    parameters = {"difficulty_rule": "fixed", "fork_choice": fork_choice, "initial_difficulty": 1 << 20}
    genesis = Genesis(
        protocol="nakamoto", ledger="bank", protocol_parameters=parameters, timestamp=START // SECOND, **more
    )
    config = NodeConfig(genesis, Ed25519Signer(sha256(b"miner")), bytes(20), False, seal_check=EverySealHolds())
    config = replace(config, limits=limits or ChainLimits())
    return Node(config, store)


def test_a_ban_outlives_a_restart() -> None:
    cluster = Cluster(observers=1).start()
    node, liar = cluster.node(0), cluster.signers[4].public_key
    node.handle(host.Misbehaved(cluster.now, liar, "bad-signature"))
    cluster.stores[0].sync()
    cluster.crash(0)
    cluster.start(0)
    drops = [effect for sender, effect in cluster.effects if sender == 0 and isinstance(effect, host.Drop)]
    assert drops
    assert (drops[-1].peer, drops[-1].reason) == (liar, "banned")
    assert 0 < drops[-1].ban <= cluster.node(0).penalties.banned_for(liar)
    assert liar not in cluster.node(0).links
    cluster.node(0).handle(host.Disconnected(cluster.now, liar))
    later = cluster.now + drops[-1].ban
    assert not [e for e in cluster.node(0).handle(host.Connected(later, liar)) if isinstance(e, host.Drop)]


@pytest.mark.parametrize("fork_choice", ["heaviest", "ghost"])
def test_a_block_that_a_crash_kept_from_being_adopted_counts_after_the_restart(fork_choice: str) -> None:
    store = MemoryStore()
    node = miner(store, fork_choice=fork_choice)
    node.handle(host.NodeStarted(START))
    draft = Draft(START // SECOND + 1, bytes(20), 1 << 20)
    first = node.chain.build(node.chain.genesis, draft)
    node.chain.check(first)
    second = node.chain.build(first.header, draft._replace(timestamp=draft.timestamp + 1))
    node.chain.check(second)
    assert node.chain.head == node.chain.genesis
    again = miner(store, fork_choice=fork_choice)
    effects = again.handle(host.NodeStarted(START + 10 * SECOND))
    assert again.chain.head == second.header
    assert [header.number for e in effects if isinstance(e, host.NewHead) for header in e.added] == [1, 2]


def branch(maker: Node, parent: Header, count: int, salt: bytes) -> list[Block]:
    blocks = []
    for _ in range(count):
        draft = Draft(parent.timestamp + 1, bytes(20), 1 << 20, extra_data=salt)
        blocks.append(maker.chain.build(parent, draft))
        maker.chain.check(blocks[-1])
        parent = blocks[-1].header
    return blocks


@pytest.mark.parametrize("fork_choice", ["heaviest", "ghost"])
def test_a_branch_of_which_the_chain_has_forgotten_a_part_can_still_win(fork_choice: str) -> None:
    maker = miner(MemoryStore(), fork_choice=fork_choice)
    node = miner(MemoryStore(), fork_choice=fork_choice, limits=ChainLimits(side_blocks_max=4))
    ours, theirs = (branch(maker, maker.chain.genesis, count, salt) for count, salt in ((14, b"ours"), (11, b"theirs")))
    for block in (*ours[:8], *theirs):
        node.offer(START + 100 * SECOND, block)
    assert node.chain.head == theirs[-1].header
    assert node.chain.header(ours[7].hash) is None
    for block in ours:
        node.offer(START + 100 * SECOND, block)
    assert node.chain.head == ours[-1].header


def test_a_subtree_wins_though_its_best_leaf_is_forgotten() -> None:
    maker = miner(MemoryStore(), fork_choice="ghost")
    node = miner(MemoryStore(), fork_choice="ghost", limits=ChainLimits(side_blocks_max=3))
    ours, theirs = (branch(maker, maker.chain.genesis, count, salt) for count, salt in ((6, b"ours"), (4, b"theirs")))
    others = [branch(maker, theirs[0].header, 1, b"%d" % number)[0] for number in range(4)]
    for block in (*ours[:5], *theirs, ours[5], *others):
        node.offer(START + 100 * SECOND, block)
    assert node.chain.head == theirs[0].header
    for block in theirs:
        node.offer(START + 100 * SECOND, block)
    assert node.chain.head == theirs[3].header


@pytest.mark.slow
def test_flood_of_unfunded_transactions_penalises_the_relaying_peer() -> None:
    cluster = Cluster(replicas=4, accounts=2).start()
    node, flooder = cluster.node(0), cluster.signers[1].public_key
    to, chain_id = sample_key(0).address, cluster.genesis.chain_id
    poor = sample_key(7)
    raws = [sign_transfer(poor, chain_id=chain_id, nonce=0, to=to, value=n + 1) for n in range(WORTHLESS_MAX + 1)]
    for start in range(0, WORTHLESS_MAX, 500):
        assert node.penalties.score(flooder) == 0
        cluster.inject(0, 1, encode_transactions(raws[start : start + 500]))
    assert node.penalties.score(flooder) == 0
    cluster.inject(0, 1, encode_transactions(raws[WORTHLESS_MAX:]))
    assert node.penalties.score(flooder) < 0
    assert node.penalties.counts() == {"worthless-transactions": 1}
    assert len(node.mempool) == 0


def flood_of(cluster: Cluster, key: int, count: int) -> list[bytes]:
    """Frames with so many payments of an account, one coin each."""
    payer, to, chain_id = sample_key(key), sample_key(0).address, cluster.genesis.chain_id
    raws = [sign_transfer(payer, chain_id=chain_id, nonce=n, to=to, value=1) for n in range(count)]
    return [encode_transactions(raws[start : start + 500]) for start in range(0, count, 500)]


@pytest.mark.parametrize("claims", [False, True])
def test_validator_that_floods_for_seconds_is_rationed_whatever_it_claims(
    claims: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(relayed, "WORTHLESS_MAX", 10)
    cluster = Cluster(replicas=4, accounts=2).start()
    node, flooder = cluster.node(0), cluster.signers[1].public_key
    (frame,) = flood_of(cluster, 7, 20)
    lie = encode_status(Status(sha256(b"nothing"), 10**9, 10**9, 0))
    for second in range(4):
        assert flooder not in node.penalties.rations
        for said in (lie, frame) if claims else (frame,):
            node.handle(host.Delivered(cluster.now + second * SECOND, flooder, node.gate.open(said, Ed25519Verifier())))
    assert (flooder in node.penalties.rations, node.penalties.banned_for(flooder)) == (True, 0)


def test_peer_that_floods_is_banned_though_many_identities_claim_a_better_chain(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A node that is behind blames no peer for transactions: peers without a vote must not make it believe that."""
    monkeypatch.setattr(relayed, "WORTHLESS_MAX", 10)
    cluster = Cluster(replicas=4, accounts=2).start()
    node, identities = cluster.node(0), [bytes([number]) * 32 for number in range(1, 9)]
    (frame,) = flood_of(cluster, 7, 20)
    for identity in identities:
        node.handle(host.Connected(cluster.now, identity))
    drops = []
    for second in range(4):
        now = cluster.now + second * SECOND
        for number, identity in enumerate(identities):
            lie = encode_status(Status(sha256(b"%d" % number), 10**9, 10**9, 0))
            node.handle(host.Delivered(now, identity, node.gate.open(lie, Ed25519Verifier())))
        effects = node.handle(host.Delivered(now, identities[0], node.gate.open(frame, Ed25519Verifier())))
        drops += [effect.reason for effect in effects if isinstance(effect, host.Drop)]
    assert drops == ["worthless-transactions"]


def test_peer_is_not_blamed_for_what_only_a_later_block_made_impossible(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relayed, "WORTHLESS_MAX", 10)
    cluster = Cluster(replicas=4, accounts=2).start()
    payer, chain_id = sample_key(1), cluster.genesis.chain_id
    everything = SAMPLE_BALANCE - 42_000
    cluster.submit(0, sign_transfer(payer, chain_id=chain_id, nonce=0, to=bytes(20), value=everything, fee=2))
    node = cluster.node(0)
    cluster.run_until(lambda: node.chain.head.number == 1)
    (frame,) = flood_of(cluster, 1, 50)
    cluster.inject(0, 1, frame)
    assert node.penalties.counts() == {}


def test_peer_is_cleared_when_the_next_block_makes_its_transactions_possible(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(relayed, "WORTHLESS_MAX", 10)
    cluster = Cluster(replicas=4, accounts=2).start()
    node, peer = cluster.node(0), cluster.signers[1].public_key
    (frame,) = flood_of(cluster, 7, 50)
    cluster.inject(0, 1, frame)
    assert node.penalties.score(peer) < 0
    chain_id = cluster.genesis.chain_id
    funds = sign_transfer(sample_key(1), chain_id=chain_id, nonce=0, to=sample_key(7).address, value=10**18, fee=2)
    cluster.submit(0, funds)
    cluster.run_until(lambda: node.chain.head.number >= 1)
    assert node.penalties.score(peer) == 0


class NeverAsked:
    """A verifier that must not be needed."""

    def holds(self, claim: Claim) -> bool:
        raise AssertionError(claim)


def test_node_reads_no_votes_about_blocks_that_have_long_been_final(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nodes, "STALE_BLOCKS", -100)  # as if 100 more were final
    monkeypatch.setattr(answer_rate_limit, "SERVED_BYTES_BURST", 10 * QUESTION_BYTES)
    cluster = Cluster(replicas=4, observers=1, accounts=2).start()
    cluster.submit(0, sign_transfer(sample_key(0), chain_id=cluster.genesis.chain_id, nonce=0, to=bytes(20), value=1))
    cluster.run_until(lambda: bool(cluster.sent) and "prepare" in {sent.kind for _, sent in cluster.sent})
    old = next(sent.frame for _, sent in cluster.sent if sent.kind == "prepare")
    node = cluster.node(0)
    node.gate = NodeGate(lambda: node.engine, node.decode)  # it remembers no signature
    node.gate.floor = 100
    parcel = node.gate.open(old, NeverAsked())
    validator, observer = cluster.signers[1].public_key, cluster.signers[4].public_key
    for _ in range(12):
        node.handle(host.Delivered(cluster.now, validator, parcel))
    assert node.penalties.counts() == {}, "a validator may have been paused"
    for _ in range(12):
        node.handle(host.Delivered(cluster.now, observer, parcel))
    assert node.penalties.counts() == {"flood": 1}


def test_conflicting_transactions_of_one_account_do_not_penalise_the_relaying_peer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(relayed, "WORTHLESS_MAX", 10)
    cluster = Cluster(accounts=2).start(0)
    node, peer, payer = cluster.node(0), cluster.signers[1].public_key, sample_key(0)
    node.handle(host.Connected(cluster.now, peer))
    ours, theirs = (
        [
            sign_transfer(payer, chain_id=cluster.genesis.chain_id, nonce=n, to=bytes(20), value=value)
            for n in range(100)
        ]
        for value in (1, 2)
    )
    for raw in ours:
        cluster.submit(0, raw)
    cluster.inject(0, 1, encode_transactions(theirs))
    assert node.transactions.refused == {"replacement-underpriced": 100}
    assert node.penalties.score(peer) == 0
    # An honest pool cannot hold more conflicting transactions than that.
    cluster.inject(0, 1, encode_transactions(theirs[:1]))
    assert node.penalties.score(peer) < 0


def test_unrequested_block_transactions_penalise_the_sender() -> None:
    cluster = Cluster(accounts=2).start()
    node, stranger = cluster.node(0), cluster.signers[1].public_key
    cluster.inject(0, 1, encode_block_transactions(bytes(32), ()))
    assert node.penalties.score(stranger) < 0
    assert node.penalties.counts() == {"unasked-answer": 1}


def test_an_old_block_repeated_by_a_stranger_does_not_go_round_again() -> None:
    node = miner(MemoryStore())
    node.handle(host.NodeStarted(START))
    peers = [sha256(b"peer %d" % number) for number in range(3)]
    for peer in peers:
        node.handle(host.Connected(START, peer))
    frames: list[bytes] = []
    relayed = 0
    for number in range(1, PUBLIC_FRAMES_MAX + 2):
        head = node.chain.head
        block = node.chain.build(head, Draft(START // SECOND + number, bytes(20), 1 << 20))
        frames.append(node.intake.frame(BlockAnnouncement(block.header, block), public=True))
        relayed += relay(node, START + number * SECOND, peers[0], frames[-1])
        assert node.chain.head == block.header
    assert relayed == PUBLIC_FRAMES_MAX + 1
    an_hour_later = START + HOUR
    assert relay(node, an_hour_later, peers[1], frames[0]) == 0
    assert relay(node, an_hour_later, peers[1], frames[-1]) == 1
    assert node.penalties.counts() == {}


@pytest.mark.parametrize("has_list", [True, False])
def test_a_mined_block_with_a_false_list_or_none_does_not_hide_the_true_one(has_list: bool) -> None:
    node, other = miner(MemoryStore()), miner(MemoryStore())
    liar, honest = sha256(b"liar"), sha256(b"honest")
    for peer in (liar, honest):
        node.handle(host.Connected(START, peer))
    block = other.chain.build(other.chain.genesis, Draft(START // SECOND + 1, bytes(20), 1 << 20))
    true = other.intake.frame(BlockAnnouncement(block.header, block), public=True)
    false = Frame.FromString(true)
    if has_list:
        false.public_message.body.short_ids = bytes(SHORT_ID_BYTES)
    else:
        false.public_message.ClearField("body")
    relay(node, START + 2 * SECOND, liar, false.SerializeToString())
    relay(node, START + 2 * SECOND, honest, true)
    assert node.chain.head == block.header


def test_proposal_falsely_marked_public_does_not_suppress_the_final_block() -> None:
    cluster = Cluster(observers=1, accounts=2).start()
    told = []

    def tell(sender: int, receiver: int, sent: host.Transmit) -> bool:
        if sent.kind == "pre-prepare" and receiver == 3:
            said = Frame.FromString(sent.frame).engine
            frame = Frame()
            frame.public_message.payload, frame.public_message.body.short_ids = said.payload, said.body.short_ids
            told.append(cluster.inject(4, 3, frame.SerializeToString()))
        return True

    cluster.keep = tell
    cluster.submit(0, sign_transfer(sample_key(0), chain_id=cluster.genesis.chain_id, nonce=0, to=bytes(20), value=1))
    cluster.run(20)
    assert told
    assert cluster.node(4).chain.finalized.number == 1


def relay(node: Node, now: int, peer: bytes, frame: bytes) -> int:
    """Deliver a frame and return the number of block frames that the node sends."""
    parcel = node.gate.open(frame, Ed25519Verifier())
    effects = node.handle(host.Delivered(now, peer, parcel))
    return sum(isinstance(effect, host.Transmit) and effect.kind == "block" for effect in effects)


@pytest.mark.slow
def test_request_flood_is_penalised_and_a_normal_rate_is_not() -> None:
    cluster = Cluster(accounts=2).start()
    node, stranger = cluster.node(0), cluster.signers[1].public_key
    question = encode_get_headers(GetHeaders(1, (node.chain.genesis.hash,), 10, b""))
    parcel = node.gate.open(question, Ed25519Verifier())
    allowed = SERVED_BYTES_BURST // QUESTION_BYTES
    for number in range(allowed):
        node.handle(host.Delivered(cluster.now + number * SECOND // 500, stranger, parcel))
    assert node.penalties.counts() == {}
    last = cluster.now + allowed * SECOND // 500
    for _ in range(allowed + 1):
        assert node.handle(host.Delivered(last, stranger, parcel))
    (timer,) = node.handle(host.Delivered(last, stranger, parcel))
    assert isinstance(timer, host.SetTimer), "the request waits"
    for _ in range(WAITING_MAX - 1):
        assert node.handle(host.Delivered(last, stranger, parcel)) == ()
    assert node.penalties.counts() == {}
    (noted,) = node.handle(host.Delivered(last, stranger, parcel))
    assert isinstance(noted, host.Noted)
    assert node.penalties.counts() == {"flood": 1}
    answers = node.handle(host.Fired(last + SECOND, timer.name))
    assert any(isinstance(effect, host.Transmit) for effect in answers)
    assert node.penalties.counts() == {"flood": 1}


@pytest.mark.slow
def test_node_remembers_what_a_peer_was_sent_when_it_links_again() -> None:
    cluster = Cluster(accounts=2).start()
    node, stranger = cluster.node(0), cluster.signers[1].public_key
    question = encode_get_headers(GetHeaders(1, (node.chain.genesis.hash,), 10, b""))
    parcel = node.gate.open(question, Ed25519Verifier())
    for _ in range(SERVED_BYTES_BURST // QUESTION_BYTES + 1):
        node.handle(host.Delivered(cluster.now, stranger, parcel))
    node.handle(host.Disconnected(cluster.now, stranger))
    node.handle(host.Connected(cluster.now, stranger))
    (effect,) = node.handle(host.Delivered(cluster.now, stranger, parcel))
    assert isinstance(effect, host.SetTimer), "the request waits"


def test_node_refuses_answers_unread_unless_it_has_asked() -> None:
    cluster = Cluster(accounts=2).start()
    node, stranger = cluster.node(0), cluster.signers[1].public_key
    answers = (encode_headers(Headers(1, ())), encode_bodies(Bodies(1, ())), encode_block_transactions(bytes(32), ()))
    assert [node.refuses(stranger, frame) for frame in answers] == ["unasked-answer"] * 3
    higher = encode_status(Status(sha256(b"higher"), 10, 10, 0))
    node.handle(host.Delivered(cluster.now, stranger, node.gate.open(higher, Ed25519Verifier())))
    assert [node.refuses(stranger, frame) for frame in answers] == ["", "", "unasked-answer"]
    # An unknown field before the content must not hide it.
    with pytest.raises(PeerFault, match="frame-order"):
        node.gate.open(b"\xfa\x07\x00" + answers[0], Ed25519Verifier())
    # Nor may an answer hide another content, which would then not be cut into portions.
    with pytest.raises(PeerFault, match="frame-order"):
        node.gate.open(answers[0] + encode_transactions([]), Ed25519Verifier())
