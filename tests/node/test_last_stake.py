"""Tests that no transaction of an honest node's client ends a stake-weighted chain."""

from dataclasses import replace

import pytest
from cluster import Cluster

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.chain.validator_registry import ROLL_ADDRESS, with_nodes
from raclette.engine.contract import Draft
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Output, sign_spend
from raclette.ledgers.coins.wallet import read_coin
from raclette.node.wire import encode_transactions
from raclette.primitives.errors import Refused
from raclette.protocols import PROTOCOLS

pytestmark = pytest.mark.slow

STAKE, STRANGER = 1_000, b"s" * 20
WEIGHTED = [name for name in PROTOCOLS if PROTOCOLS[name].enrolls]


def started(holders, protocol="senate", ledger="bank"):
    """Return a cluster without fees whose first nodes have equal stakes; the last one has none."""
    cluster = Cluster(holders, 1)
    alloc = with_nodes(even_alloc(4, STAKE), [signer.public_key for signer in cluster.signers[:holders]])
    cluster.genesis = replace(Genesis(protocol, ledger, alloc=alloc), base_fee=0)
    return cluster.start().run(100)


def payment(cluster, sender, value, nonce=0, to=STRANGER):
    chain_id = cluster.genesis.chain_id
    return sign_transaction(sample_key(sender), chain_id=chain_id, nonce=nonce, to=to, value=value, gas=100_000)


def stakes(node):
    return sorted(member.stake for member in node.chain.members(node.chain.head.hash))


@pytest.mark.parametrize("protocol", WEIGHTED)
def test_node_refuses_to_take_the_last_stake_and_says_why(protocol):
    cluster = started(1, protocol)
    for raw in (payment(cluster, 0, STAKE), payment(cluster, 0, 0, to=ROLL_ADDRESS)):
        with pytest.raises(Refused, match="no stake that can vote"):
            cluster.submit(1, raw)
    cluster.submit(1, payment(cluster, 0, STAKE - 1))
    with pytest.raises(Refused, match="no stake that can vote"):
        cluster.submit(1, payment(cluster, 0, 1, nonce=1))
    cluster.submit(1, payment(cluster, 1, STAKE))


def test_one_of_two_holders_keeps_its_stake_if_both_pay_all_at_once():
    cluster = started(2)
    for sender in (0, 1, 2):
        cluster.submit(2, payment(cluster, sender, STAKE))
    cluster.run(3_000)
    assert [(stakes(node), len(node.mempool)) for node in cluster.nodes] == [([0, STAKE], 0)] * 3
    assert not cluster.node(0).view.facts().lacks_stake


def test_relayed_transaction_that_takes_the_last_stake_is_dropped_without_a_penalty():
    cluster = started(1)
    cluster.inject(0, 1, encode_transactions([payment(cluster, 0, STAKE)]))
    node = cluster.run(11_000).node(0)
    assert (stakes(node), len(node.mempool), node.penalties.counts()) == ([STAKE], 0, {})


@pytest.mark.parametrize("protocol", WEIGHTED)
def test_block_without_any_stake_stays_valid_and_the_status_names_it(protocol):
    cluster = started(1, protocol)
    maker, node = cluster.nodes
    block = maker.chain.build(maker.chain.head, Draft(1, STRANGER, transactions=(payment(cluster, 0, STAKE),)))
    node.chain.check(block)
    node.chain.adopt(block.hash)
    assert (stakes(node), node.view.facts().lacks_stake) == ([0], True)


def test_joint_spend_of_the_last_stake_is_refused_from_a_client_and_dropped_from_a_peer():
    cluster, keys = started(1, ledger="coins"), [sample_key(1), sample_key(0)]
    chain = cluster.node(0).chain
    coins = [read_coin(chain.ledger.query("outputs", [key.address], chain.state(chain.head.hash))[0]) for key in keys]
    raw = sign_spend(cluster.genesis.chain_id, coins, [Output(2 * STAKE, lock_to(STRANGER))], [[key] for key in keys])
    with pytest.raises(Refused, match="no stake that can vote"):
        cluster.submit(1, raw)
    cluster.inject(0, 1, encode_transactions([raw]))
    assert len(cluster.node(0).mempool) == 1
    node = cluster.run(3_000).node(0)
    assert (stakes(node), len(node.mempool)) == ([STAKE], 0)
