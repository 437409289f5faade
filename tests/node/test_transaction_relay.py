"""Tests of transaction relay: what no block can take stays at the first node, and honest clients are still served."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
from cluster import Cluster
from eth_account import Account

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers.coins import Coin, Output, lock_to, sign_spend
from raclette.ledgers.coins.samples import genesis_coin, sign_payment
from raclette.ledgers.coins.transaction import coins_made
from raclette.live.host import TRANSACTION_CREDIT_S, LiveHost
from raclette.node.sync import GetHeaders, serve_headers
from raclette.node.wire import Status, encode_block_transactions, encode_headers, encode_status, encode_transactions
from raclette.primitives.hashing import keccak256
from raclette.primitives.signing import Ed25519Verifier

STRANGER = 4


def pay(cluster: Cluster, nonce: int, fee: int = 1, sender: int = 1) -> bytes:
    to = sample_key(0).address
    return sign_transfer(sample_key(sender), chain_id=cluster.genesis.chain_id, nonce=nonce, to=to, value=1, fee=fee)


def is_included(cluster: Cluster, raw: bytes) -> bool:
    return cluster.node(0).chain.locate(keccak256(raw)) is not None


def stalled(ledger: str = "bank") -> Cluster:
    """Return four validators and an observer that exchange only transactions, so that no block is made."""
    cluster = Cluster(observers=1, accounts=4)
    cluster.genesis = replace(cluster.genesis, ledger=ledger)
    cluster.start()
    cluster.keep = lambda sender, receiver, sent: sent.kind in ("transactions", "ihave", "graft", "prune")
    return cluster


def test_queued_transactions_and_their_replacements_are_neither_relayed_nor_credited() -> None:
    cluster = Cluster(observers=1, accounts=4).start()
    for fee in (1, 2, 3):
        cluster.inject(0, STRANGER, encode_transactions([pay(cluster, nonce, fee) for nonce in (1, 2)]))
    cluster.run(25_000)  # beyond the sweeps that announce waiting transactions
    assert [len(cluster.node(index).mempool) for index in range(4)] == [2, 0, 0, 0]
    assert cluster.node(0).gains()[:2] == (0, 0)
    assert cluster.node(0).penalties.counts() == {}


@pytest.mark.parametrize("by_block", [False, True])
def test_replaced_queued_transaction_is_relayed_when_another_node_fills_the_gap(by_block: bool) -> None:
    cluster = Cluster(accounts=4).start()
    cluster.keep = lambda sender, receiver, sent: (
        not (by_block and receiver == 2 and sent.kind in ("transactions", "ihave"))
    )
    raws = [pay(cluster, 1), pay(cluster, 1, fee=2), pay(cluster, 0)]
    for index, raw in zip((2, 2, 3), raws, strict=True):
        cluster.submit(index, raw)
    cluster.run(200)
    assert [is_included(cluster, raw) for raw in raws] == [False, True, True]


def test_nonces_spread_over_nodes_need_few_hops() -> None:
    cluster = stalled()
    for nonce in reversed(range(120)):
        cluster.submit(nonce % 4, pay(cluster, nonce))
    cluster.run(60)  # about a dozen batches
    assert [cluster.node(index).mempool.stats()["pending"] for index in range(5)] == [120] * 5


def test_sender_earns_the_relay_of_two_queued_transactions_with_each_executable_one() -> None:
    cluster = stalled()
    cluster.inject(0, STRANGER, encode_transactions([pay(cluster, nonce) for nonce in (0, *range(2, 20))]))
    cluster.inject(0, STRANGER, encode_transactions([pay(cluster, 1, sender=2)]))
    cluster.run(25_000)
    assert [transaction.nonce for transaction, _ in cluster.node(1).mempool.waiting()] == [0, 2, 3]
    assert cluster.node(0).gains()[:2] == (3, 0)


def test_repeated_replacements_of_an_executable_transaction_are_relayed_twice_a_second() -> None:
    cluster = stalled()
    raws = [pay(cluster, 0, fee=2**power) for power in range(20)]
    for raw in raws:
        cluster.inject(0, STRANGER, encode_transactions([raw]))
        cluster.run(10)
    assert keccak256(raws[1]) in cluster.node(1).mempool
    cluster.run(1_000)
    assert keccak256(raws[-1]) in cluster.node(1).mempool
    assert cluster.node(1).mempool.stats()["replaced"] == 2
    assert cluster.node(0).gains()[:2] == (1, 0)


@pytest.mark.slow
def test_transactions_behind_one_below_the_base_fee_are_withheld_until_it_is_replaced() -> None:
    cluster = Cluster(observers=1, accounts=4)
    cluster.genesis = replace(cluster.genesis, ledger="evm", base_fee=1_000, ledger_parameters={"movingBaseFee": True})
    cluster.start()
    base_fee = cluster.node(0).mempool.base_fee
    raws = [pay(cluster, 0, base_fee // 100), pay(cluster, 1, 2 * base_fee)]
    for raw in raws:
        cluster.inject(1, STRANGER, encode_transactions([raw]))
    cluster.run(100)
    assert [len(cluster.node(index).mempool) for index in range(4)] == [0, 2, 0, 0]
    cluster.inject(1, STRANGER, encode_transactions([pay(cluster, 0, 2 * base_fee)]))
    cluster.run(100)
    assert is_included(cluster, raws[1])


@pytest.mark.slow
def test_queued_transaction_is_relayed_when_an_authorization_of_another_sender_fills_the_gap() -> None:
    cluster = Cluster(observers=1, accounts=4)
    cluster.genesis = replace(cluster.genesis, ledger="evm")
    cluster.start()
    chain_id, to, queued = cluster.genesis.chain_id, "0x" + "11" * 20, pay(cluster, 1)
    grant = Account.sign_authorization({"chainId": chain_id, "address": to, "nonce": 0}, sample_key(1).secret)
    fields = {"chainId": chain_id, "nonce": 0, "to": to, "gas": 100_000, "maxFeePerGas": 1, "maxPriorityFeePerGas": 1}
    sponsored = Account.sign_transaction({**fields, "authorizationList": [grant]}, sample_key(2).secret)
    cluster.submit(STRANGER, queued)
    cluster.submit(0, bytes(sponsored.raw_transaction))
    cluster.run(200)
    assert is_included(cluster, queued)


@pytest.mark.parametrize("is_chain", [True, False])
def test_executable_payment_earns_the_relay_of_24_descendants(is_chain: bool) -> None:
    cluster, key = stalled("coins"), sample_key(1)

    def spend(coin: Coin | None, amount: int = 1) -> tuple[bytes, Coin | None]:
        assert coin is not None
        return sign_payment(key, cluster.genesis.chain_id, [coin], sample_key(0).address, amount, fee=10**9)

    parent, change = spend(genesis_coin(key.address, cluster.genesis.alloc))
    raws = [parent]
    for amount in range(1, 30):
        raw, rest = spend(change, amount)
        raws.append(raw)
        change = rest if is_chain else change
    cluster.inject(0, STRANGER, encode_transactions(raws))
    cluster.run(25_000)
    assert len(cluster.node(0).mempool) == len(raws)
    assert list(cluster.node(1).mempool.hashes()) == [keccak256(raw) for raw in raws[:25]]


@pytest.mark.slow
def test_relayed_part_of_a_chain_over_many_senders_does_not_grow_with_each_block() -> None:
    cluster = Cluster(observers=1, accounts=4)
    cluster.genesis = replace(cluster.genesis, ledger="coins")
    cluster.start()
    raws, coin = [], genesis_coin(sample_key(1).address, cluster.genesis.alloc)
    for number in range(100):
        outputs = [Output(coin.output.amount - 10**9, lock_to(sample_key(1 + (number + 1) % 2).address))]
        raws.append(sign_spend(cluster.genesis.chain_id, [coin], outputs, [[sample_key(1 + number % 2)]]))
        (coin,) = coins_made(keccak256(raws[-1]), outputs)
    cluster.inject(0, STRANGER, encode_transactions(raws))
    sizes = []
    while cluster.node(1).chain.head.number < 6 and len(sizes) < 1_000:
        cluster.run(1)
        sizes.append(len(cluster.node(1).mempool))
    assert max(sizes) == 1 + cluster.node(1).mempool.limits.held_sender_max


def test_transactions_of_a_replayed_proposal_are_not_credited() -> None:
    cluster = Cluster(observers=2, accounts=4).start()
    cluster.keep = lambda sender, receiver, sent: False
    cluster.submit(0, raw := pay(cluster, 0))
    proposal = next(sent.frame for _, sent in cluster.run(50).sent if sent.kind == "pre-prepare")
    block_hash = cluster.node(5).gate.open(proposal, Ed25519Verifier()).content.message.header.hash
    cluster.inject(5, STRANGER, proposal)
    cluster.run(50).inject(5, STRANGER, encode_block_transactions(block_hash, [(0, raw)]))
    assert not cluster.node(5).bodies.waits
    assert cluster.node(5).gains()[:2] == (0, 0)


def test_live_host_credits_cpu_time_and_a_slot_only_for_relayed_transactions() -> None:
    cluster = stalled()
    node, stranger = cluster.node(1), cluster.signers[STRANGER].public_key
    host = LiveHost(node, Mock(), node.store, decode=node.decode, clock=lambda: cluster.now)
    host._alive, host.apply_effects = True, Mock()  # type: ignore[method-assign]

    def worth(nonce: int, fee: int) -> tuple[float, int]:
        parcel = node.gate.open(encode_transactions([pay(cluster, nonce, fee)]), Ed25519Verifier())
        return host._on_parcel(stranger, parcel), host.usefulness(stranger)

    assert [worth(9, 1), worth(9, 2)] == [(0, 0), (0, 0)]
    assert [worth(0, 1), worth(0, 2)] == [(TRANSACTION_CREDIT_S, 1), (0, 1)]


def test_requested_headers_are_credited_only_if_they_are_new() -> None:
    cluster = Cluster(observers=1, accounts=4).start()
    cluster.keep = lambda sender, receiver, sent: receiver != STRANGER
    cluster.submit(0, pay(cluster, 0))
    cluster.run(100)
    chain = cluster.node(0).chain
    answer = serve_headers(chain, GetHeaders(1, (chain.genesis.hash,), 8, b""))
    for index in (1, STRANGER):
        cluster.inject(index, 0, encode_status(Status(b"h" * 32, 9, 9, 0)))
        assert cluster.node(index).sync.is_owed(cluster.signers[0].public_key)
        cluster.inject(index, 0, encode_headers(answer))
    assert [cluster.node(index).gains().answers for index in (1, STRANGER)] == [0, 1]
