"""Tests of transaction batching: under load a proposer waits for more transactions, otherwise it does not."""

from types import SimpleNamespace
from typing import Any

import pytest
from cluster import Cluster

from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.consensus.block_batching import MANY, POLL_INTERVAL
from raclette.node.health.health_facts import facts_of
from raclette.primitives.units import MILLISECOND

GATHER = 50 * MILLISECOND


@pytest.mark.slow
def test_while_transactions_keep_coming_there_are_fewer_and_larger_blocks() -> None:
    sizes = {}
    for gather in (0, GATHER):
        cluster = Cluster(gather=gather).start()
        raws = sample_transfers(10 * MANY, 1, cluster.genesis.chain_id, accounts=20)
        for number, raw in enumerate(raws):
            cluster.submit(0, raw)
            if number % (MANY // 2) == 0:
                cluster.run(1)
        cluster.run(100)
        chain = cluster.node(1).chain
        assert len(cluster.heads()) == 1
        sizes[gather] = [len(chain.block(header.hash).transactions) for header in chain.headers_from(1, 1_000)]
        assert sum(sizes[gather]) == len(raws)
    assert len(sizes[GATHER]) < len(sizes[0]) * 3 / 4


@pytest.mark.parametrize("before", [1, MANY + 1])
def test_single_transaction_waits_at_most_two_look_intervals(before: int) -> None:
    cluster = Cluster(gather=GATHER).start()
    *many, last = sample_transfers(before + 2, 1, cluster.genesis.chain_id, accounts=20)
    for raw in many:
        cluster.submit(0, raw)
    cluster.run_until(lambda: not len(cluster.node(0).mempool), ms=1_000)
    cluster.submit(0, last)
    cluster.run((2 * POLL_INTERVAL if before > MANY else 0) // MILLISECOND + 4)
    assert not len(cluster.node(0).mempool)


def test_proposer_waits_longer_only_while_peer_frames_are_queued() -> None:
    cluster = Cluster(gather=GATHER).start()
    *many, last = sample_transfers(MANY + 2, 1, cluster.genesis.chain_id, accounts=20)
    for raw in many:
        cluster.submit(0, raw)
    pool = cluster.node(0).mempool
    cluster.run_until(lambda: not len(pool), ms=1_000)
    cluster.unheard = frozenset({cluster.signers[1].public_key})
    cluster.submit(0, last)
    cluster.run(3 * GATHER // 2 // MILLISECOND)
    assert len(pool)
    cluster.unheard = frozenset()
    cluster.run(POLL_INTERVAL // MILLISECOND + 4)
    assert not len(pool)


def test_look_for_a_large_parent_does_not_delay_the_child_of_a_small_one() -> None:
    cluster = Cluster(gather=GATHER).start()
    node, sizes = cluster.node(0), {b"small": MANY - 1, b"large": MANY}
    chain: Any = SimpleNamespace(
        block=lambda name: SimpleNamespace(transactions=[b""] * sizes[name]), is_canonical=lambda _: True
    )
    parents: list[Any] = [SimpleNamespace(hash=name) for name in (b"large", b"small")]
    node.out.begin(node.out.now + GATHER)
    assert [node.batching.holds(chain, parent) for parent in parents] == [True, False]
    node.links.unheard = frozenset({cluster.signers[1].public_key})
    node.batching.fired("look")
    assert [node.batching.holds(chain, parent) for parent in parents] == [True, False]


def test_block_is_proposed_although_another_caller_has_seen_its_delay_end() -> None:
    cluster = Cluster(gather=GATHER).start()
    *many, last = sample_transfers(MANY + 2, 1, cluster.genesis.chain_id, accounts=20)
    for raw in many:
        cluster.submit(0, raw)
    node = cluster.node(0)
    cluster.run_until(lambda: not len(node.mempool), ms=1_000)
    cluster.keep = lambda sender, receiver, sent: sent.kind != "transactions"
    cluster.submit(0, last)
    assert not node.chain.has_pending(node.chain.head)
    node.out.begin(node.out.now + GATHER)
    assert node.chain.has_pending(node.chain.head)
    cluster.run(2 * GATHER // MILLISECOND)
    assert not len(node.mempool)


def test_health_check_leaves_batching_alone(monkeypatch) -> None:
    """It runs between turns, so that a replay of the node's inputs would differ."""
    cluster = Cluster(gather=GATHER).start()
    cluster.keep = lambda sender, receiver, sent: False
    cluster.submit(1, *sample_transfers(1, 1, cluster.genesis.chain_id, accounts=20))
    monkeypatch.setattr(cluster.node(1).batching, "holds", lambda *_: pytest.fail("batching was asked"))
    assert facts_of(cluster.node(1)).waits
