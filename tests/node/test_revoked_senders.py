"""Tests of a revocation on whole nodes: pending transactions, peers that still relay them, and crashes."""

from dataclasses import replace

import pytest
from cluster import Cluster

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.chain.validator_registry import with_nodes
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change, format_subject
from raclette.node.host import Noted
from raclette.node.pool.relayed_transactions import WORTHLESS_MAX
from raclette.node.pool.transactions import OLDER_STATES, PERMISSION_GRACE
from raclette.node.wire import encode_transactions
from raclette.primitives.errors import Refused
from raclette.protocols import find_protocol

ADMIN, SENDER = sample_key(0), sample_key(1)


def signed(cluster, key, nonce, to=bytes(20), data=b""):
    return sign_transaction(key, chain_id=cluster.genesis.chain_id, nonce=nonce, to=to, data=data)


def commit(cluster, raw):
    cluster.submit(0, raw)
    name = cluster.node(0).decode(raw).hash
    cluster.run_until(lambda: all(node.view.locate(name) for node in cluster.nodes if node))


def started(protocol="pbft"):
    cluster = Cluster(protocol=protocol)
    section = {"admin": [format_subject(ADMIN.address)], "send": "alloc"}
    cluster.genesis = replace(cluster.genesis, ledger_parameters={"permissions": section})
    if find_protocol(protocol).enrolls:
        alloc = with_nodes(cluster.genesis.alloc, [signer.public_key for signer in cluster.signers])
        cluster.genesis = replace(cluster.genesis, protocol_parameters={}, alloc=alloc)
    return cluster.start()


def change(cluster, nonce, *, grants):
    return signed(cluster, ADMIN, nonce, PERMISSIONS_ADDRESS, Change(grants, ("send",), (SENDER.address,)).encode())


def revoke(cluster):
    commit(cluster, change(cluster, 0, grants=False))


def notes(cluster, what):
    return [note.detail for note in cluster.seen(Noted) if note.what == what]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "senate"])
def test_revocation_drops_pending_transactions_for_good(protocol):
    cluster = started(protocol)
    commit(cluster, signed(cluster, SENDER, 0))
    for nonce in (2, 3):  # behind a gap, so that they wait
        cluster.submit(1, signed(cluster, SENDER, nonce))
    revoke(cluster)
    assert [len(node.mempool) for node in cluster.nodes] == [0] * 4
    assert {note["reason"] for note in notes(cluster, "transaction-dropped")} == {"not-permitted"}
    with pytest.raises(Refused, match="lacks the permission send"):
        cluster.submit(2, signed(cluster, SENDER, 1))
    commit(cluster, change(cluster, 1, grants=True))
    cluster.run(12_000)  # a sweep would republish transactions that are still promised
    assert [len(node.mempool) for node in cluster.nodes] == [0] * 4


@pytest.mark.slow
def test_peer_that_relays_a_revoked_sender_is_penalised_only_after_the_grace():
    cluster = started()
    revoke(cluster)
    for nonce in range(1, OLDER_STATES + 3):
        commit(cluster, signed(cluster, ADMIN, nonce))
    cluster.run(15_000)  # until the peer's status names the new head
    raws = [signed(cluster, SENDER, nonce) for nonce in range(WORTHLESS_MAX + 100)]

    def relay():
        for start in range(0, len(raws), 100):
            cluster.inject(0, 1, encode_transactions(raws[start : start + 100]))
        return [note["reason"] for note in notes(cluster, "fault")]

    assert relay() == []
    cluster.sleep(PERMISSION_GRACE)
    assert relay() == ["worthless-transactions"]


@pytest.mark.slow
def test_new_grant_restores_nothing_if_the_revoking_block_has_a_transaction_of_the_sender():
    cluster = started()
    commit(cluster, signed(cluster, ADMIN, 0))
    cluster.keep = lambda sender, receiver, sent: not (sender == 1 and sent.kind == "transactions")
    cluster.crash(3)
    cluster.crash(2)  # no quorum, so that one block gets both
    cluster.submit(0, signed(cluster, ADMIN, 1))
    cluster.run(100)
    cluster.submit(0, signed(cluster, SENDER, 0))
    revocation = change(cluster, 2, grants=False)
    cluster.submit(0, revocation)
    waiting = signed(cluster, SENDER, 1)
    cluster.submit(1, waiting)
    cluster.start(2, 3)
    cluster.run_until(lambda: cluster.node(1).view.locate(cluster.node(1).decode(revocation).hash))
    commit(cluster, change(cluster, 3, grants=True))
    cluster.keep = lambda sender, receiver, sent: True
    cluster.run(70_000)
    assert cluster.node(1).view.next_nonce(SENDER.address) == 1


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "senate"])
def test_node_that_was_down_during_a_revocation_drops_what_it_had_acknowledged(protocol):
    cluster = started(protocol)
    cluster.submit(3, signed(cluster, SENDER, 1))  # behind a gap
    cluster.crash(3)
    revoke(cluster)
    cluster.start(3)
    assert len(cluster.node(3).mempool) == 1
    cluster.run_until(lambda: not len(cluster.node(3).mempool))
    cluster.crash(3)
    cluster.start(3)
    commit(cluster, signed(cluster, ADMIN, 1))
    with pytest.raises(Refused, match="lacks the permission send"):
        cluster.submit(3, signed(cluster, SENDER, 0))
    assert [len(node.mempool) for node in cluster.nodes] == [0] * 4
    assert notes(cluster, "fault") == []
