"""Tests of the per-peer rate limit on answers: excess requests are queued, and only a flood is penalised."""

import pytest
from cluster import Cluster

from raclette.gossip.events import Topic, Verb
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.peers import answer_rate_limit
from raclette.node.peers.answer_rate_limit import (
    ANSWERS_PER_TICK,
    QUESTION_BYTES,
    SERVED_BYTES_BURST,
    WAITING_ITEMS_MAX,
    WAITING_MAX,
    AnswerRateLimit,
)
from raclette.node.sync import GetHeaders
from raclette.node.wire import (
    GetBlockTransactions,
    encode_announcement,
    encode_get_block_transactions,
    encode_get_headers,
)
from raclette.primitives.units import SECOND


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """A cluster in which observer 4 has used up its burst allowance, which refills at two answers a second."""
    monkeypatch.setattr(answer_rate_limit, "SERVED_BYTES_BURST", 10 * QUESTION_BYTES)
    monkeypatch.setattr(answer_rate_limit, "SERVED_BYTES_PER_SECOND", 2 * QUESTION_BYTES)
    cluster = Cluster(observers=1).start()
    cluster.submit(0, sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20)[0])
    cluster.run(1_000)
    ask(cluster, 12)
    cluster.sent.clear()
    return cluster


def ask(cluster: Cluster, count: int) -> None:
    request = encode_get_headers(GetHeaders(1, (cluster.node(0).chain.genesis.hash,), 1))
    for _ in range(count):
        cluster.inject(0, 4, request)


def answers(cluster: Cluster) -> int:
    return sum(sent.kind == "headers" for sender, sent in cluster.sent if sender == 0)


def test_requests_beyond_the_limit_wait_and_are_answered_later(cluster: Cluster) -> None:
    ask(cluster, 4)
    assert answers(cluster) == 0
    cluster.run(10_000)
    assert answers(cluster) >= 4
    assert cluster.node(0).penalties.counts() == {}


def test_request_queue_overflow_is_a_flood_and_disconnect_clears_the_queue(cluster: Cluster) -> None:
    ask(cluster, WAITING_MAX + 1)
    assert cluster.node(0).penalties.counts()["flood"] > 0
    cluster.crash(4)
    cluster.run(60_000)
    assert answers(cluster) == 0


def test_announcements_do_not_wait_with_the_requests_of_a_peer_that_catches_up(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(answer_rate_limit, "WAITING_MAX", 3)  # one waits already
    ask(cluster, 2)
    for verb in (Verb.IHAVE, Verb.PRUNE) * 3:
        cluster.inject(0, 4, encode_announcement(verb, Topic.TRANSACTIONS, (bytes(32),)))
    assert cluster.node(0).penalties.counts() == {}
    for _ in range(10):
        cluster.inject(0, 4, encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, (bytes(32),)))
    assert cluster.node(0).penalties.counts()["flood"] > 0


def test_request_queue_limits_the_total_of_requested_items(cluster: Cluster) -> None:
    """Queued indexes would otherwise fill the memory."""
    request = encode_get_block_transactions(GetBlockTransactions(bytes(32), tuple(range(WAITING_ITEMS_MAX // 2))))
    cluster.inject(0, 4, request)
    assert cluster.node(0).penalties.counts() == {}
    cluster.inject(0, 4, request)
    assert cluster.node(0).penalties.counts() == {"flood": 1}


def test_postponed_requests_of_many_peers_are_answered_a_few_per_tick_in_turn() -> None:
    limit, peers = AnswerRateLimit(), [b"peer %d" % number for number in range(2 * ANSWERS_PER_TICK)]
    for peer in peers:
        limit.admit(0, peer)
        limit.charge(peer, SERVED_BYTES_BURST + QUESTION_BYTES)
        assert all(limit.postpones(0, peer, (number,)) for number in range(2))
    ticks = [[peer for peer, _ in limit.take_due(SECOND)] for _ in range(4)]
    assert ticks == [peers[:ANSWERS_PER_TICK], peers[ANSWERS_PER_TICK:]] * 2
