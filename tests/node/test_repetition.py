"""Tests of spec/repetition.md: no progress depends on a message that is sent once."""

import pytest
from cluster import Cluster
from term_cluster import TermCluster
from test_strangers import miner

from raclette.chain.genesis import even_alloc, sample_key
from raclette.chain.header import Header
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import sign_transfer
from raclette.engine.contract import Draft
from raclette.node.host import Fired, Noted
from raclette.node.pool.transactions import SWEEP_INTERVAL
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import SECOND
from raclette.store.memory import MemoryStore


def count_sent(cluster: Cluster, kind: str, sender: int, receiver: int) -> int:
    peer = cluster.signers[receiver].public_key
    return sum(index == sender and sent.kind == kind and peer in sent.peers for index, sent in cluster.sent)


def test_idle_node_sends_one_status_every_five_seconds_and_nothing_else() -> None:
    cluster = Cluster(1, observers=1).start().run(1_000)
    cluster.sent.clear()
    cluster.run(60_000)
    assert count_sent(cluster, "status", 0, 1) == count_sent(cluster, "status", 1, 0) == 12
    assert len(cluster.sent) == 24
    assert cluster.seen(Noted) == []


def test_follower_gets_the_last_block_of_an_idle_chain_after_losing_it() -> None:
    cluster = TermCluster("pbft", 1, 2).start()
    cluster.keep = lambda sender, receiver, sent: receiver != 1
    cluster.pay(0)
    cluster.run(1_000)
    assert [cluster.node(index).chain.head.number for index in (0, 1)] == [1, 0]
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run_until(cluster.is_settled, ms=5_000)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])
def test_newcomer_that_loses_the_border_reaches_the_new_term(protocol: str) -> None:
    cluster = TermCluster(protocol, 1, 2).start()
    cluster.keep = lambda sender, receiver, sent: cluster.term(0).number == 0
    cluster.approve(cluster.record([0, 1]), 0)
    cluster.run_until(lambda: cluster.term(0).number == 1)
    cluster.run(500)
    assert cluster.term(1).number == 0
    cluster.keep = lambda sender, receiver, sent: True
    cluster.await_term(1, ms=5_000)
    cluster.settle()
    cluster.audit()


@pytest.mark.slow
def test_validator_of_earlier_term_gets_the_handover_again() -> None:
    cluster = TermCluster("pbft", 4, 4).start()
    cluster.settle()
    old = next(sent.frame for index, sent in cluster.sent if index == 3 and sent.kind == "commit")
    cluster.change([0, 1, 2])
    answers = []
    for pause_ms in (0, 2_100, 1_900, 100):
        cluster.run(pause_ms).sent.clear()
        cluster.inject(0, 3, old)
        answers.append(count_sent(cluster, "handover", 0, 3))
    assert answers == [0, 1, 0, 1]
    cluster.run(100)
    cluster.audit()


@pytest.mark.slow
def test_bridge_gets_link_reports_that_it_has_lost() -> None:
    cluster = Cluster().start(0, 1, 2)
    cluster.keep = lambda sender, receiver, sent: False
    cluster.unlink(0, 2)
    cluster.run(41_000)
    assert cluster.node(1).routes.reports == {}
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run(5_000)
    assert cluster.node(1).routes.receivers(cluster.node(0).node_id) == (cluster.node(2).node_id,)


def test_accepted_transaction_returns_when_its_funding_is_mined_again() -> None:
    node = miner(MemoryStore(), alloc=even_alloc(1, SAMPLE_BALANCE))
    rich, poor = sample_key(0), sample_key(1)
    common = {"chain_id": node.config.genesis.chain_id, "nonce": 0}
    wages = sign_transfer(rich, to=poor.address, value=10**18, **common)
    rent = node.decode(sign_transfer(poor, to=rich.address, value=1, **common))

    def extend(parent: Header, *raws: bytes) -> Header:
        time = parent.timestamp + 1 + len(raws)
        block = node.chain.build(parent, Draft(time, bytes(20), 1 << 20, transactions=raws))
        node.offer(time * SECOND, block)
        return block.header

    now = extend(node.chain.genesis, wages).timestamp * SECOND
    node.submit(now, rent)
    won = extend(extend(node.chain.genesis))
    assert keccak256(wages) in node.mempool
    node.transactions.doubt([(rent, "insufficient-funds")])
    node.handle(Fired(now + SECOND, "transactions/doubts"))
    assert rent.hash not in node.mempool
    extend(won, wages)
    node.handle(Fired(now + 2 * SWEEP_INTERVAL, "transactions/sweep"))
    assert rent.hash in node.mempool
