"""Tests that transactions which go unexecuted keep no payment out of a block or a pool, and depose no leader.

A *voided* transaction was pooled while its sender had money, which has then left without a transaction of that sender.
"""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from cluster import Cluster

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.engine.contract import Draft
from raclette.node import wire
from raclette.primitives.hashing import keccak256
from raclette.protocols.mysticeti import contents
from raclette.protocols.mysticeti.contents import ROUNDS_PER_TURN
from raclette.protocols.mysticeti.messages import Ref

FUNDED, TIP = 2, 10**12


def transfer(cluster, account, nonce=0, value=1, **more):
    key, chain_id = sample_key(account), cluster.genesis.chain_id
    return sign_transfer(key, chain_id=chain_id, nonce=nonce, to=bytes(20), value=value, **more)


def pool_voided(cluster, indexes, senders, count, size=0):
    """Put well-paying transactions of accounts without money into these nodes' pools."""
    rich = Cluster(accounts=FUNDED + senders).start(0).node(0).chain
    for account in range(FUNDED, FUNDED + senders):
        for nonce in range(count):
            raw = transfer(cluster, account, nonce, fee=TIP, data=bytes(size))
            for node in map(cluster.node, indexes):
                node.mempool.add(node.decode(raw), rich.state(rich.head.hash))


def build(node):
    return node.chain.build(node.chain.head, Draft(node.chain.head.timestamp + 1))


@pytest.mark.parametrize(("limit", "size"), [({"transactions_max": 4}, 0), ({"bytes_max": 4_000}, 1_000)])
def test_voided_transactions_take_no_room_in_a_block(limit, size):
    cluster = Cluster(accounts=FUNDED)
    cluster.more["limits"] = ChainLimits(**limit)
    node, payment = cluster.start(0).node(0), transfer(cluster, 0)
    pool_voided(cluster, [0], senders=3, count=6, size=size)
    node.mempool.add(node.decode(payment), node.chain.state(node.chain.head.hash))
    assert build(node).transactions == (payment,)


def evm_node(**limits):
    cluster = Cluster()
    parameters = cluster.genesis.protocol_parameters
    cluster.genesis = Genesis("pbft", "evm", protocol_parameters=parameters, alloc=even_alloc(FUNDED, SAMPLE_BALANCE))
    cluster.more["limits"] = ChainLimits(**limits)
    return cluster, cluster.start(0).node(0)


@pytest.mark.slow
def test_block_is_built_again_only_until_a_blocks_gas_is_used():
    cluster, node = evm_node(transactions_max=4)
    gas = node.chain.head.gas_limit // 4
    burner = sign_transaction(
        sample_key(0),
        chain_id=node.chain.chain_id,
        nonce=0,
        to=None,
        gas=gas,
        max_fee=2 * TIP,
        max_priority_fee=2 * TIP,
        data=b"\xfe",  # an invalid instruction uses all gas
    )
    node.mempool.add(node.decode(burner), node.chain.state(node.chain.head.hash))
    pool_voided(cluster, [0], senders=10, count=4)
    execute, rounds = node.ledger.execute, []
    node.ledger.execute = lambda *arguments, strict: rounds.append(1) or execute(*arguments, strict=strict)
    assert build(node).transactions == (burner,)
    assert len(rounds) == 4


def test_voided_transactions_depose_no_leader_and_leave_the_pools_at_once():
    cluster = Cluster(accounts=FUNDED)
    cluster.more["mempool"] = MempoolLimits(count_max=100)
    cluster.start().run(100)
    pool_voided(cluster, range(4), senders=1, count=100)
    for index in range(4):
        cluster.inject(index, (index + 1) % 4, wire.encode_status(cluster.node(index).sync.own_status()))
    cluster.run(0)
    assert [len(cluster.node(index).mempool) for index in range(4)] == [0] * 4
    assert not any(sent.kind == "view-change" for _, sent in cluster.run(9_000).sent)


@pytest.mark.parametrize("planted", ["later nonce that reserves all funds", "same nonce below the base fee"])
def test_transaction_that_only_the_leader_holds_does_not_make_it_refuse_the_next_payment(planted):
    cluster = Cluster(accounts=FUNDED)
    cluster.genesis = replace(cluster.genesis, ledger="evm", base_fee=1_000, ledger_parameters={"movingBaseFee": True})
    fee = cluster.start().run(100).node(0).mempool._base_fee
    payment = transfer(cluster, 0, value=SAMPLE_BALANCE // 2, fee=fee)
    details = {"nonce": 5, "value": SAMPLE_BALANCE * 3 // 4, "fee": fee} if "later" in planted else {"fee": fee - 1}
    cluster.inject(0, 3, wire.encode_transactions([transfer(cluster, 0, **details)]))
    assert len(cluster.node(0).mempool) == 1
    cluster.submit(1, payment)
    cluster.run(100)
    assert cluster.node(1).chain.locate(keccak256(payment)) is not None


def test_mysticeti_payment_is_proposed_although_a_liar_lists_it_in_a_late_vertex_of_every_round():
    cluster = Cluster(protocol="mysticeti").start().run(100)
    payment, proposers = transfer(cluster, 0), set()
    late = SimpleNamespace(block=Block(cluster.node(0).chain.head, (payment,)))
    for node in map(cluster.node, range(3)):
        engine = node.engine.inner
        node.mempool.add(node.decode(payment), node.chain.state(node.chain.head.hash))
        liar = engine.committee.numbers[cluster.node(3).node_id]
        engine.pending_vertices = {Ref(round, liar, bytes(32)): late for round in range(5 * ROUNDS_PER_TURN)}
        if any(contents.transactions(engine, turn * ROUNDS_PER_TURN) for turn in range(1, 5)):
            proposers.add(engine.me)
    assert proposers == set(range(4)) - {liar, (liar + 1) % 4}
