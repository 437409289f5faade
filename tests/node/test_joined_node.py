"""Tests of a node that began at a snapshot: it restarts, votes, prunes, and gives a snapshot and a backup itself."""

import io

import pytest
from short_windows import shorten
from term_cluster import TermCluster

from raclette.chain.archive import decode_receipts, encode_receipts
from raclette.chain.receipt import Move
from raclette.exams.store import batch_of
from raclette.live.backup import belongs
from raclette.node.snapshot import KIND, Moment
from raclette.node.snapshot_install import install_snapshot, read_known
from raclette.node.snapshot_verification import verify_snapshot
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore
from raclette.store.row_file import RowReader, write_rows

PROTOCOLS = ("pbft", "hotstuff", "simplex", "mysticeti")


@pytest.fixture(autouse=True)
def short_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    shorten(monkeypatch, snapshot_headers=6, snapshot_blocks=2, keep_min=6, round_blocks=1, headers_below=2)


def join(cluster: TermCluster, index: int, source: int) -> None:
    """Give a stopped node the snapshot of a running one, and start it."""
    node, file, old = cluster.node(source), io.BytesIO(), cluster.stores[index]
    moment = Moment(node.chain, node.store, node.view.terms())
    write_rows(file, moment.manifest, moment.rows())
    file.seek(0)
    known = read_known(old, cluster.genesis, node.chain.block(node.chain.genesis.hash), (), None)
    cluster.stores[index] = new = MemoryStore(crash_model=True)
    install_snapshot(old, new, verify_snapshot(RowReader(file, "", KIND), known, 1 << 30), known)
    new.sync()
    cluster.start(index)


def stop(cluster: TermCluster, index: int) -> None:
    cluster.stores[index].sync()
    cluster.crash(index)


@pytest.mark.slow
@pytest.mark.parametrize("depth", [0, 1])
def test_snapshot_ends_with_a_block_whose_moves_it_lacks(depth: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Histories warn of the first block only."""
    shorten(monkeypatch, snapshot_blocks=4)
    cluster = TermCluster("pbft", 1, 1).start().run(100)
    for _ in range(4):
        cluster.paid.clear()
        cluster.settle()
    node = cluster.node(0)
    key = node.chain.canonical(node.chain.finalized.number - depth).hash
    moves = (Move(0, bytes(20), bytes(20), 1),)
    receipts = [one._replace(moves=moves) for one in decode_receipts(node.store.get(Table.RECEIPTS, key))]
    node.store.write(batch_of((Table.RECEIPTS, key, encode_receipts(receipts))))
    bodies = [row[1] for row in Moment(node.chain, node.store, node.view.terms()).rows() if row[0] is Table.BODIES]
    assert bodies[depth:] == [key]


@pytest.mark.long
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_joined_node_becomes_validator_prunes_and_is_a_source(protocol: str) -> None:
    cluster = TermCluster(protocol, 2, 4, history=1).start().run(100)

    def grow(blocks: int) -> None:
        for _ in range(blocks):
            cluster.paid.clear()
            cluster.settle()
        cluster.run(1_000)

    stop(cluster, 2)
    stop(cluster, 3)
    grow(1)
    cluster.change({0: 1, 1: 2})
    grow(10)
    cluster.more |= {"keep_blocks": 6}
    join(cluster, 2, 0)
    stop(cluster, 2)
    cluster.start(2).run(100)
    cluster.audit()
    cluster.change((0, 2))
    stop(cluster, 1)
    joined_at = cluster.node(2).chain.finalized.number
    grow(14)
    chain = cluster.node(2).chain
    chain.flush()
    grow(2)
    assert chain.kept.header > joined_at
    cluster.audit()
    join(cluster, 3, 2)
    rows = [(table, *row) for table in Table for row in cluster.node(3).store.scan(table) if belongs(table, row[0])]
    cluster.stores[1] = MemoryStore(crash_model=True)
    cluster.stores[1].write(batch_of(*rows))
    cluster.start(1)
    cluster.change((1, 3))
    grow(2)
    cluster.audit()


@pytest.mark.long
@pytest.mark.parametrize("ms", [1, 2, 3, 4, 6])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_validator_with_open_votes_takes_a_snapshot_just_ahead(protocol: str, ms: int) -> None:
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    cluster.settle()
    for _ in range(6):
        cluster.pay()
        cluster.run(ms)
    final = cluster.node(3).chain.finalized.number
    stop(cluster, 3)
    node = cluster.node(0)
    while Moment(node.chain, node.store, node.view.terms()).header.number <= final:
        cluster.pay()
        cluster.run(2 if len(cluster.paid) < 40 else 500)
    join(cluster, 3, 0)
    stop(cluster, 1)
    cluster.settle(120_000)
    cluster.settle(120_000)
    cluster.audit()
