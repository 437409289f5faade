"""Tests of the relay among many validators (REP-10 to REP-12)."""

import pytest
from term_cluster import TermCluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.consensus.bridge_routes import OVERDUE_AFTER
from raclette.node.health.health_facts import evidence_of
from raclette.node.wire import encode_transactions
from raclette.primitives.units import MILLISECOND

pytestmark = pytest.mark.slow

SIZE = 10


def started(nodes: int = SIZE, flood_max: int = 0, protocol: str = "pbft") -> TermCluster:
    return TermCluster(protocol, SIZE, nodes, flood_max=flood_max).start().run(10)


def receivers(cluster: TermCluster, sender: int, kind: str) -> set[int]:
    sent = (sent for index, sent in cluster.sent if index == sender and sent.kind == kind)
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


@pytest.mark.parametrize("kind", ["transactions", "committed", "status"])
def test_validator_passes_news_to_followers_leaders_and_observers_only(kind: str) -> None:
    cluster = started(SIZE + 1)
    publisher, *others = backups(cluster)
    cluster.sent.clear()
    cluster.pay(publisher)
    cluster.run(400)
    assert cluster.is_settled()
    assert receivers(cluster, publisher, "transactions") == set(range(SIZE + 1)) - {publisher}
    origin = {"transactions": {publisher}, "committed": {leaders(cluster)[0]}, "status": set()}[kind]
    for index in others:
        assert receivers(cluster, index, kind) == {*followers(cluster, index), *leaders(cluster), SIZE} - origin


@pytest.mark.parametrize(("flood_max", "protocol", "is_thin"), [(9, "pbft", 1), (10, "pbft", 0), (0, "simplex", 0)])
def test_relay_is_thin_only_above_the_threshold_and_if_the_engine_allows(flood_max, protocol, is_thin) -> None:
    cluster = started(flood_max=flood_max, protocol=protocol)
    hand_over(cluster, 4, 5)
    assert (len(receivers(cluster, 5, "transactions")) < SIZE - 2) == is_thin


def test_news_of_a_non_validator_goes_to_all() -> None:
    cluster = started(SIZE + 1)
    hand_over(cluster, SIZE, 5)
    assert receivers(cluster, 5, "transactions") == set(range(SIZE)) - {5}


@pytest.mark.parametrize("is_absent", [False, True])
def test_missing_link_ends_the_thin_relay_but_an_absent_validator_does_not(is_absent: bool) -> None:
    cluster = started()
    cluster.crash(9) if is_absent else cluster.unlink(8, 9)
    cluster.run(2 * OVERDUE_AFTER // MILLISECOND)
    hand_over(cluster, 4, 5)
    assert (len(receivers(cluster, 5, "transactions")) < SIZE - 3) == is_absent


def test_liars_who_follow_a_backup_cannot_make_it_give_up_the_primary() -> None:
    cluster = started()
    victim = next(index for index in backups(cluster) if followers(cluster, index).isdisjoint(leaders(cluster)))
    liars = followers(cluster, victim)
    cluster.keep = lambda sender, receiver, sent: sender not in liars
    item = hand_over(cluster, min(liars), victim)
    cluster.run(100)
    assert cluster.node(victim).view.locate(item) is not None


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
