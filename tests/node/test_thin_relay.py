"""Tests of the thin relay and its repair (REP-10 to REP-12, REP-21 and REP-22)."""

import pytest
from term_cluster import TermCluster

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.gossip.events import Topic, Verb
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.consensus.bridge_routes import OVERDUE_AFTER
from raclette.node.health.health_facts import evidence_of
from raclette.node.wire import encode_announcement, encode_transactions, parse
from raclette.primitives.units import MILLISECOND

pytestmark = pytest.mark.slow

SIZE = 10


def started(nodes: int = SIZE, flood_max: int = 0, protocol: str = "pbft") -> TermCluster:
    return TermCluster(protocol, SIZE, nodes, flood_max=flood_max).start().run(10)


def receivers(cluster: TermCluster, sender: int, kind: str) -> set[int]:
    sent = (sent for index, sent in cluster.sent if index == sender and sent.kind == kind)
    if kind == "status":  # the engine has a message of this name too
        sent = (one for one in sent if parse(one.frame).HasField("status"))
    return {cluster.ids.index(peer) for one in sent for peer in one.peers}


def followers(cluster: TermCluster, index: int) -> set[int]:
    ring = sorted(range(SIZE), key=cluster.ids.__getitem__)
    return {ring[(ring.index(index) + step) % SIZE] for step in (1, 4)}


def leaders(cluster: TermCluster) -> list[int]:
    return [cluster.ids.index(one) for one in cluster.node(0).engine.awaited_leaders()]


def backups(cluster: TermCluster) -> list[int]:
    return [index for index in range(SIZE) if index not in leaders(cluster)]


def hand_over(cluster: TermCluster, sender: int, receiver: int) -> bytes:
    """Let `sender` give a transaction to one node only; return its hash."""
    (raw,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20)
    cluster.inject(receiver, sender, encode_transactions([raw]))
    return cluster.node(0).decode(raw).hash


@pytest.mark.parametrize("flood_max", [0, 15])
@pytest.mark.parametrize("publisher", [3, SIZE])
def test_payment_crosses_one_link_to_each_node(publisher: int, flood_max: int) -> None:
    cluster = started(SIZE + 1, flood_max).run(300)  # until the non-validator has reported its links
    cluster.sent.clear()
    cluster.pay(publisher)
    cluster.run(2_000)
    assert cluster.is_settled()
    senders = [index for index, sent in cluster.sent if sent.kind == "transactions" for _ in sent.peers]
    assert senders == [publisher] * SIZE


def test_validator_passes_a_decision_to_observers_and_its_status_along_the_ring() -> None:
    cluster = started(SIZE + 1).run(300)
    cluster.sent.clear()
    cluster.pay(leaders(cluster)[0])
    cluster.run(400)
    for index in backups(cluster):
        assert receivers(cluster, index, "committed") == {SIZE}
        assert receivers(cluster, index, "status") == {*followers(cluster, index), SIZE}


@pytest.mark.parametrize(("flood_max", "is_thin"), [(9, True), (10, False)])
def test_ring_is_used_only_above_the_threshold(flood_max: int, is_thin: bool) -> None:
    cluster = started(flood_max=flood_max)
    cluster.sent.clear()
    cluster.pay(0)
    cluster.run(400)
    assert len(receivers(cluster, 5, "status")) == (2 if is_thin else SIZE - 1)


@pytest.mark.parametrize("is_busy", [True, False])
def test_repeated_status_takes_three_turns_only_while_the_chain_moves(is_busy: bool) -> None:
    cluster, turns = started(), []
    for _ in range(3):
        if is_busy:
            cluster.pay(0)
        cluster.run(1_000).sent.clear()
        turns.append(receivers(cluster.run(4_000), 5, "status"))
    assert set().union(*turns) == set(range(SIZE)) - {5}
    assert all(len(turn) <= 5 if is_busy else len(turn) == SIZE - 1 for turn in turns)


def test_payment_from_a_peer_without_a_link_report_goes_to_all() -> None:
    cluster = started(SIZE + 1)
    hand_over(cluster, SIZE, 5)
    assert receivers(cluster, 5, "transactions") == set(range(SIZE)) - {5}


def test_reported_gap_is_bridged_at_once() -> None:
    cluster = started()
    cluster.unlink(8, 9)
    cluster.run(2 * OVERDUE_AFTER // MILLISECOND)
    hand_over(cluster, 8, 5)
    assert receivers(cluster, 5, "transactions") == {9}


def leaders_given_up(cluster: TermCluster) -> set[str]:
    return {sent.kind for _, sent in cluster.sent} & {"view-change", "dummy", "timeout"}


@pytest.mark.parametrize("withholds", [False, True])
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff"])
def test_liar_deposes_no_leader_by_a_payment_that_only_others_get(protocol: str, withholds: bool) -> None:
    cluster = started(protocol=protocol)
    liar, *victims = backups(cluster)
    cluster.keep = lambda sender, receiver, sent: sender != liar or sent.kind not in ("transactions", "ihave", "gone")
    for victim in victims:
        item = hand_over(cluster, liar, victim)
    for leader in leaders(cluster) if withholds else ():
        cluster.inject(leader, liar, encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, [item]))
    cluster.run(600)
    assert cluster.node(victims[0]).view.locate(item) is not None
    assert not leaders_given_up(cluster.run(5_000))


@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff"])
def test_liar_deposes_no_leader_by_a_payment_that_becomes_executable_later(protocol: str) -> None:
    cluster = started(protocol=protocol)
    liar, *others = backups(cluster)
    cluster.keep = lambda sender, receiver, sent: sender != liar or sent.kind not in ("transactions", "ihave", "gone")
    fields = {"chain_id": cluster.genesis.chain_id, "to": bytes(20), "value": 1}
    first, second, third = (sign_transfer(sample_key(0), nonce=nonce, **fields) for nonce in range(3))
    cluster.inject(others[-1], liar, encode_transactions([first, third]))
    cluster.run(3_000)
    for index in set(range(SIZE)) - {liar}:
        cluster.inject(index, liar, encode_transactions([second]))
    assert not leaders_given_up(cluster.run(5_000))
    assert not len(cluster.node(others[-1]).mempool)


def test_repair_is_in_time_for_a_short_timeout() -> None:
    cluster = started()
    cluster.change(range(SIZE), parameters={"view_timeout_ms": 200})
    cluster.run(1_000).sent.clear()
    liar, victim, *_ = backups(cluster)
    cluster.keep = lambda sender, receiver, sent: sender != liar or sent.kind not in ("transactions", "ihave")
    item = hand_over(cluster, liar, victim)
    assert not leaders_given_up(cluster.run(1_000))
    assert cluster.node(victim).view.locate(item) is not None


def test_leader_behind_an_unreported_gap_gets_the_backlog_and_then_each_payment_at_once() -> None:
    cluster = started()
    leader, origin = leaders(cluster)[0], backups(cluster)[0]
    cluster.keep = lambda sender, receiver, sent: (sender, receiver) != (origin, leader)
    *backlog, last = sample_transfers(301, 1, cluster.genesis.chain_id, accounts=20)
    for raw in backlog:
        cluster.submit(origin, raw)
    assert not len(cluster.run(1_500).node(origin).mempool)
    cluster.submit(origin, last)
    assert not len(cluster.run(20).node(origin).mempool)


@pytest.mark.parametrize(("protocol", "overdue_ms"), [("pbft", 1_000), ("mysticeti", 2_500)])
def test_requests_make_a_node_name_its_backlog_once_to_each_leader(protocol: str, overdue_ms: int) -> None:
    cluster = started(SIZE + 1, flood_max=15, protocol=protocol)
    cluster.keep = lambda sender, receiver, sent: False
    raws = sample_transfers(400, 1, cluster.genesis.chain_id, accounts=20)
    for raw in raws:
        cluster.submit(5, raw)
    request = encode_announcement(Verb.GRAFT, Topic.TRANSACTIONS, [cluster.node(5).decode(raws[0]).hash])
    cluster.run(overdue_ms).sent.clear()
    for _ in range(10):
        for requester in (0, 1, SIZE):
            cluster.inject(5, requester, request)
        cluster.run(50)
    lists = [sent.peers for _, sent in cluster.sent if sent.kind == "ihave" and len(sent.frame) > 5_000]
    assert lists == [(cluster.ids[0],), (cluster.ids[1],)]


def test_halt_costs_the_same_repair_for_any_backlog() -> None:
    def repair_bytes(count: int) -> int:
        cluster = started()
        cluster.keep = lambda sender, receiver, sent: sent.kind in ("transactions", "ihave", "graft")
        for raw in sample_transfers(count, 1, cluster.genesis.chain_id, accounts=20):
            cluster.submit(3, raw)
        cluster.run(100).sent.clear()
        repair = (sent for _, sent in cluster.run(9_000).sent if sent.kind in ("ihave", "transactions"))
        return sum(len(sent.frame) * len(sent.peers) for sent in repair)

    assert repair_bytes(400) == pytest.approx(repair_bytes(20), rel=0.02)  # the sizes of payments differ slightly


def test_transaction_that_followers_withhold_reaches_all_by_repetition() -> None:
    cluster = started()
    victim = backups(cluster)[0]
    swallowed = {*followers(cluster, victim), *leaders(cluster)}
    gossip = ("transactions", "ihave")
    cluster.keep = lambda sender, receiver, sent: sent.kind in gossip and receiver not in swallowed
    item = hand_over(cluster, leaders(cluster)[0], victim)
    honest = [index for index in range(SIZE) if index not in swallowed]
    cluster.run(5_000)
    assert [index for index in honest if item in cluster.node(index).mempool] == [victim]
    cluster.keep = lambda sender, receiver, sent: sent.kind in (*gossip, "graft") and receiver not in swallowed
    cluster.run(16_000)
    assert all(item in cluster.node(index).mempool for index in honest)


def test_validator_that_missed_a_block_knows_it_before_the_repetition_and_then_tells_all() -> None:
    cluster = started()
    late = backups(cluster)[0]
    heard = {"status", "headers"}
    cluster.keep = lambda sender, receiver, sent: receiver != late or sent.kind in heard
    cluster.pay(leaders(cluster)[0])
    cluster.run(400)
    assert (cluster.node(late).chain.head.number, evidence_of(cluster.node(late)).known) == (0, 1)
    assert cluster.node(late).sync.is_behind()
    heard.add("bodies")
    cluster.run_until(cluster.is_settled, 4_000)
    cluster.run(300)
    assert {cluster.node(index).links.status(cluster.ids[late]).height for index in range(SIZE) if index != late} == {1}


def test_all_validators_hear_of_a_border_before_the_repetition() -> None:
    cluster = started(SIZE + 1)
    cluster.settle()
    begun = cluster.now
    cluster.change(range(SIZE + 1))
    cluster.run(300)
    assert cluster.now - begun < 4_000 * MILLISECOND
    assert all(len(cluster.node(index).terms.peers()) == SIZE for index in range(SIZE + 1))
    cluster.audit()
