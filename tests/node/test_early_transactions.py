"""Tests of REP-13 and REP-14: early transactions are retried within bounds, and every request is answered."""

from types import SimpleNamespace

import pytest
from cluster import Cluster
from test_transaction_relay import STRANGER, pay, stalled

from raclette.chain.mempool import MempoolLimits
from raclette.gossip.events import Topic, Verb
from raclette.node.pool import early_transactions as limits
from raclette.node.pool.early_transactions import EarlyTransactions
from raclette.node.wire import (
    GetBlockTransactions,
    encode_announcement,
    encode_get_block_transactions,
    encode_gone,
    encode_transactions,
)
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import SECOND


def stand_in(name, size=100):
    return SimpleNamespace(hash=b"hash of " + name, sender=name, nonce=0, size=size)


def flooded(peers, count, size=100):
    early = EarlyTransactions(lambda: [b"validator"])
    for peer in range(peers):
        for number in range(count):
            junk = stand_in(b"%d %d" % (peer, number), size)
            early.keep(b"%d" % peer, junk, junk.sender)
    return early


def fail_retries(early, arrived=()):
    """Return the transactions that a new head tries; all of them stay early."""
    tried = []
    early.retry(arrived, lambda peer, one: (tried.append(one) or one.sender, True), is_new_head=True)
    return tried


def test_flood_neither_evicts_nor_delays_an_honest_transaction():
    early, honest = flooded(peers=10, count=30, size=2**17), stand_in(b"honest")
    early.keep(b"honest", honest, honest.sender)
    assert len(early) == limits.BYTES_MAX // 2**17
    tried = fail_retries(early)
    assert (tried[0], len(tried)) == (honest, limits.COSTLY_MAX)


def test_small_shares_of_strangers_do_not_use_up_the_retries_of_a_validator():
    early, honest = flooded(peers=10, count=8), stand_in(b"honest", size=2**17)
    early.keep(b"validator", honest, honest.sender)
    assert fail_retries(early)[0] is honest


def test_replacement_takes_the_place_of_an_early_transaction():
    early, first = EarlyTransactions(), stand_in(b"ann")
    second = SimpleNamespace(**vars(first) | {"hash": b"replacement"})
    for transaction in (first, second):
        early.keep(b"peer", transaction, b"ann")
    assert (len(early), fail_retries(early)) == (1, [second])


def test_one_turn_verifies_the_proofs_of_few_early_transactions():
    cluster = Cluster(observers=1, accounts=4)
    cluster.more = {"mempool": MempoolLimits(gap_max=0)}
    node = cluster.start().node(0)
    node.transactions._slow_check = lambda transaction, state: print
    cluster.inject(0, STRANGER, encode_transactions([pay(cluster, nonce) for nonce in range(1, 30)]))
    cluster.inject(0, STRANGER, encode_transactions([pay(cluster, 0)]))
    assert len(node.mempool) == 1 + limits.PEER_COSTLY_MAX
    cluster.run_until(lambda: node.chain.locate(keccak256(pay(cluster, 29))) is not None, ms=1_000)


def test_worthless_transaction_costs_a_bounded_number_of_retries_and_is_forgotten():
    early = flooded(peers=1, count=20)
    tries = [len(fail_retries(early)) for _ in range(100)]
    assert (max(tries), sum(tries)) == (limits.PEER_COSTLY_MAX, 20 * limits.QUEUE_FAILURES_MAX)
    assert len(fail_retries(early, arrived=[stand_in(b"0 7")])) == 1
    early.sweep()
    assert len(early) == 20
    early.sweep()
    assert len(early) == 0


def test_nonces_beyond_the_gap_enter_the_pool_with_their_predecessor():
    cluster = Cluster(observers=1, accounts=4)
    cluster.more = {"mempool": MempoolLimits(gap_max=2)}
    cluster.start().keep = lambda sender, receiver, sent: False
    cluster.inject(0, STRANGER, encode_transactions([pay(cluster, nonce) for nonce in (6, 4, 2, 1)]))
    cluster.inject(0, 1, encode_transactions([pay(cluster, nonce) for nonce in (3, 5, 8)]))
    assert len(cluster.node(0).mempool) == 2
    cluster.inject(0, 2, encode_transactions([pay(cluster, 0)]))
    assert (len(cluster.node(0).mempool), len(cluster.node(0).transactions.early)) == (8, 0)


def sent_after(cluster, peer, frame):
    frames = []
    cluster.keep = lambda sender, receiver, sent: frames.append((receiver, sent.frame))
    cluster.inject(0, peer, frame)
    return frames


def test_requests_for_unknown_items_are_refused():
    cluster, item = stalled(), keccak256(b"unknown")
    graft = encode_announcement(Verb.GRAFT, Topic.TRANSACTIONS, [item])
    assert sent_after(cluster, 1, graft) == [(1, encode_gone(Topic.TRANSACTIONS, [item]))]
    request = encode_get_block_transactions(GetBlockTransactions(item, (0,)))
    assert sent_after(cluster, 1, request) == [(1, encode_gone(Topic.BLOCKS, [item]))]


def test_refusal_moves_the_request_to_another_holder_at_once():
    cluster, item = stalled(), keccak256(b"large")
    offer = encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, [item], [4_000])
    graft = encode_announcement(Verb.GRAFT, Topic.TRANSACTIONS, [item])
    assert [sent_after(cluster, peer, offer) for peer in (1, STRANGER)] == [[(1, graft)], []]
    assert sent_after(cluster, 2, encode_gone(Topic.TRANSACTIONS, [item])) == []
    assert sent_after(cluster, 1, encode_gone(Topic.TRANSACTIONS, [item])) == [(STRANGER, graft)]


@pytest.mark.slow
def test_expired_transaction_is_requested_when_it_is_offered_again():
    cluster = Cluster(accounts=4)
    cluster.more = {"mempool": MempoolLimits(age_max=SECOND)}
    raw = pay(cluster.start(), nonce=1)
    cluster.inject(0, 1, encode_transactions([raw]))
    cluster.run_until(lambda: not len(cluster.node(0).mempool))
    offer = encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, [keccak256(raw)], [len(raw)])
    assert sent_after(cluster, 1, offer) == [(1, encode_announcement(Verb.GRAFT, Topic.TRANSACTIONS, [keccak256(raw)]))]
