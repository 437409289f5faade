"""Tests of `community`'s limit per sender on whole nodes: pending transactions, and peers that relay them."""

from dataclasses import replace

import pytest
from cluster import Cluster

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.community.sender_limit import DAY_S, GAS_PER_DAY
from raclette.node.host import Noted
from raclette.node.pool.relayed_transactions import WORTHLESS_MAX
from raclette.node.pool.transactions import OLDER_STATES
from raclette.node.wire import encode_transactions
from raclette.primitives.units import SECOND

pytestmark = pytest.mark.slow

SENDER = sample_key(0)


def signed(cluster, nonce, key=SENDER):
    return sign_transaction(key, chain_id=cluster.genesis.chain_id, nonce=nonce, to=bytes(20))


def started(protocol="pbft"):
    """Return nodes on which one payment makes its sender wait for some minutes."""
    cluster = Cluster(protocol=protocol)
    cluster.genesis = replace(cluster.genesis, ledger="community", ledger_parameters={GAS_PER_DAY: 20_950})
    return cluster.start()


def await_nonce(cluster, key, nonce, ms=60_000):
    nodes = cluster.nodes
    cluster.run_until(
        lambda: all(
            one.ledger.query("nonce", [key.address], one.chain.state(one.chain.head.hash)) == nonce for one in nodes
        ),
        ms,
    )


def notes(cluster, what):
    return [note.detail["reason"] for note in cluster.seen(Noted) if note.what == what]


@pytest.mark.parametrize("protocol", ["pbft", "mysticeti"])
def test_accepted_transactions_outlast_the_wait(protocol):
    cluster = started(protocol).run(100)
    cluster.submit(0, signed(cluster, 0))
    cluster.run(1)
    for nonce in (1, 2):  # a leader skips these on the first one's block, before that is adopted
        cluster.submit(0, signed(cluster, nonce))
    cluster.run(25_000)
    assert notes(cluster, "transaction-dropped") == []
    cluster.sleep(DAY_S * SECOND)
    await_nonce(cluster, SENDER, 3, 120_000)


def test_peer_is_not_penalised_for_what_its_own_clock_may_allow():
    cluster = started()
    for key in map(sample_key, range(OLDER_STATES + 3)):
        cluster.submit(0, signed(cluster, 0, key))
        await_nonce(cluster, key, 1)
    cluster.run(15_000)  # until the peer's status names the new head
    raws = [signed(cluster, nonce) for nonce in range(1, WORTHLESS_MAX + 100)]
    for start in range(0, len(raws), 100):
        cluster.inject(0, 1, encode_transactions(raws[start : start + 100]))
    assert (len(cluster.node(0).mempool), notes(cluster, "fault")) == (0, [])
