"""Tests of transaction delivery: what a node has accepted reaches its peers, however long they were offline."""

from functools import partial

import pytest
from cluster import Cluster
from test_strangers import miner

from raclette.chain.genesis import even_alloc, sample_key
from raclette.chain.header import Header
from raclette.chain.mempool import MempoolLimits
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import sign_transfer
from raclette.engine.contract import Draft
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.host import Connected, Fired, Noted
from raclette.node.pool.promised_transactions import TIME_BYTES
from raclette.node.pool.transactions import SWEEP_INTERVAL
from raclette.node.wire import encode_transactions
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import HOUR, MILLISECOND, MINUTE, SECOND
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore


@pytest.mark.parametrize("minutes", [1, 11, 40])
def test_accepted_transaction_is_sent_as_soon_as_peers_connect(minutes: int) -> None:
    cluster = Cluster(accounts=3).start(0)
    (raw,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=3)
    cluster.submit(0, raw)
    cluster.run(minutes * MINUTE // MILLISECOND)
    cluster.start(1, 2, 3)
    cluster.run_until(lambda: cluster.node(1).view.locate(keccak256(raw)) is not None, ms=5_000)


@pytest.mark.parametrize("evicted", [False, True])
def test_relay_offers_again_what_a_full_mempool_had_no_room_for(evicted: bool) -> None:
    cluster = Cluster(accounts=4).start(0, 1)  # too few for a block
    relay, receiver = cluster.node(0), cluster.node(1)
    relay.handle(Connected(cluster.now, cluster.signers[2].public_key))
    receiver.mempool.limits = MempoolLimits(count_max=2)
    fees = (5, 5, 1)
    raws = [
        sign_transfer(sample_key(index), chain_id=cluster.genesis.chain_id, nonce=0, to=bytes(20), value=1, fee=fee)
        for index, fee in enumerate(fees)
    ]
    first, last = (raws[2:], raws[:2]) if evicted else (raws[:2], raws[2:])
    for some in (first, last):
        cluster.inject(0, 2, encode_transactions(some))  # the relay has promised nothing
        cluster.run(1_000)
    lost = keccak256(raws[2])
    assert (lost in relay.mempool, lost in receiver.mempool) == (True, False)
    cluster.sent.clear()
    cluster.run(30_000)
    assert lost not in receiver.mempool
    assert "graft" not in {sent.kind for _, sent in cluster.sent}, "a full pool asks for nothing"
    pushed = {sent.frame for _, sent in cluster.sent if sent.kind == "transactions"}
    assert pushed <= {encode_transactions([raw]) for raw in raws[:2]}, "only the best one is repeated whole"
    receiver.mempool.limits = MempoolLimits()
    cluster.run(31_000)
    assert lost in receiver.mempool


@pytest.mark.parametrize("hours", [1, 4, 100])
def test_accepted_transaction_survives_a_long_suspend(hours: int) -> None:
    cluster = Cluster(accounts=3).start(0, 1)
    (raw,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=3)
    (later,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=3, first_nonce=1)
    cluster.submit(0, raw)
    cluster.run(2 * SWEEP_INTERVAL // MILLISECOND)
    cluster.sleep(hours * HOUR)
    cluster.submit(0, later)
    cluster.run(4 * SWEEP_INTERVAL // MILLISECOND)
    assert keccak256(raw) in cluster.node(0).mempool
    cluster.start(2, 3)
    cluster.run_until(lambda: cluster.node(3).view.locate(keccak256(later)) is not None, ms=60_000)


def test_expired_promise_is_dropped_and_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.node.pool.promised_transactions.AGE_MAX", MINUTE)
    cluster = Cluster(accounts=3).start(0, 1)
    (early,) = sample_transfers(1, 1, cluster.genesis.chain_id, accounts=3, first_nonce=1)
    cluster.submit(0, early)
    cluster.run((MINUTE + 2 * SWEEP_INTERVAL) // MILLISECOND)
    notes = [effect.detail for effect in cluster.seen(Noted) if isinstance(effect, Noted)]
    assert {"hash": keccak256(early).hex(), "reason": "too-old"} in notes


def test_transaction_stays_pooled_when_its_funding_is_reorganised_out() -> None:
    node = miner(MemoryStore(), alloc=even_alloc(1, SAMPLE_BALANCE))
    rich, poor = sample_key(0), sample_key(1)
    common = {"chain_id": node.config.genesis.chain_id, "nonce": 0}
    wages = sign_transfer(rich, to=poor.address, value=10**18, **common)
    rent = sign_transfer(poor, to=rich.address, value=1, **common)

    def extend(parent: Header, *raws: bytes) -> Header:
        time = parent.timestamp + 1 + len(raws)
        block = node.chain.build(parent, Draft(time, bytes(20), 1 << 20, transactions=raws))
        assert block.transactions == raws
        node.offer(time * SECOND, block)
        return block.header

    genesis = node.chain.genesis
    lost = extend(extend(genesis, wages), rent)
    assert node.chain.head == lost
    won = extend(extend(extend(genesis)))
    assert node.chain.head == won
    extend(won, wages)
    node.handle(Fired(won.timestamp * SECOND + 2 * SWEEP_INTERVAL, "transactions/sweep"))
    assert keccak256(rent) in node.mempool


def test_promise_passes_to_the_replacement_transaction() -> None:
    cluster = Cluster(accounts=1).start(0, 1)
    first, second, third = (
        sign_transfer(sample_key(0), chain_id=cluster.genesis.chain_id, nonce=0, to=bytes(20), value=1, fee=fee)
        for fee in (10**9, 2 * 10**9, 4 * 10**9)
    )
    promised = partial(cluster.stores[0].scan, Table.OUTBOX)
    cluster.submit(0, first)
    cluster.submit(0, second)
    assert [value[TIME_BYTES:] for _, value in promised()] == [second]
    # The same holds if the replacement is submitted to another node.
    cluster.keep = lambda sender, receiver, sent: sent.kind == "transactions"
    cluster.submit(1, third)
    cluster.run(5)
    assert [value[TIME_BYTES:] for _, value in promised()] == [third]


def test_idle_node_without_peers_takes_back_an_evicted_transaction() -> None:
    cluster = Cluster(replicas=1, accounts=4)
    cluster.more = {"mempool": MempoolLimits(count_max=1)}
    node, chain_id = cluster.start().node(0), cluster.genesis.chain_id
    first, second = (sign_transfer(sample_key(0), chain_id=chain_id, nonce=n, to=bytes(20), value=1) for n in (0, 1))
    cluster.submit(0, second)
    cluster.submit(0, first)
    assert keccak256(second) not in node.mempool
    cluster.run(2 * SWEEP_INTERVAL // MILLISECOND)
    assert node.view.locate(keccak256(second)) is not None
