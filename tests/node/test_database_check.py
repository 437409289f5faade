"""Tests of `raclette db check`: it finds a damaged row in each table, and nothing in an intact database."""

import pytest
from cluster import Cluster

from raclette.chain import history
from raclette.chain.block import Block
from raclette.chain.history import history_row
from raclette.chain.indexing import Index
from raclette.chain.limits import HISTORY_ALL
from raclette.lab.mutants import find_mutant
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.database_check import examine, open_subject
from raclette.node.node import Node, NodeConfig
from raclette.primitives.errors import StoreDamaged
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

ACCUSED = b"\x09" * 32


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    """Four nodes that have made some blocks, and have two transactions to deliver."""
    made = Cluster().start()
    raws = sample_transfers(10, 1, made.genesis.chain_id, accounts=20)
    for raw in raws[:8]:
        made.submit(0, raw)
        made.run(100)
    made.run(1_000)
    node = made.node(0)
    node.chain.flush()
    node.penalties.accused(ACCUSED, "double-vote", b"proof", proven=False)
    for raw in raws[8:]:
        made.submit(0, raw)
    index = Index(node.chain, node.ledger, node.store)
    while index.turn():
        pass
    # Build the history by key, as a node does that keeps more than undo records.
    config = NodeConfig(made.genesis, made.signers[0], bytes(20), history=HISTORY_ALL)
    Node(config, node.store)
    assert node.chain.finalized.number >= 8
    return made


def problems(cluster: Cluster) -> list[str]:
    node = cluster.node(0)
    try:
        return list(examine(open_subject(node.store, cluster.genesis, Block(node.chain.genesis))))
    except StoreDamaged as damage:
        return [damage.what]


def replace(store: MemoryStore, table: Table, key: bytes, value: bytes | None) -> None:
    batch = Batch()
    if value is None:
        batch.delete(table, key)
    else:
        batch.put(table, key, value)
    store.write(batch)


@pytest.mark.slow
def test_check_finds_nothing_in_an_intact_database(cluster: Cluster) -> None:
    assert problems(cluster) == []


@pytest.mark.slow
@pytest.mark.parametrize("rows", [1, 7])
def test_check_reads_a_long_history_in_parts(cluster: Cluster, rows: int, monkeypatch: pytest.MonkeyPatch) -> None:
    store = cluster.stores[0]
    whole = list(history.changes_by_block(store, 2))
    monkeypatch.setattr(history, "ROWS_HELD_MAX", rows)
    assert list(history.changes_by_block(store, 2)) == whole
    assert problems(cluster) == []
    _, held = history._highest_changes(store, 2, HISTORY_ALL)
    assert len(held) == 1 or sum(map(len, held.values())) <= rows
    assert len(held) < len(whole)


# No other table can confirm the content of these: see test_check_finds_records_that_cannot_be_read.
UNCONFIRMED = (Table.META, Table.CONSENSUS, Table.PEERS)


@pytest.mark.parametrize("table", [table for table in Table if table not in UNCONFIRMED])
def test_check_finds_one_changed_bit_in_each_table(cluster: Cluster, table: Table) -> None:
    store = cluster.stores[0]
    rows = [(key, value) for key, value in store.scan(table) if value]
    for key, value in (rows[0], rows[len(rows) // 2], rows[-1]):
        place = len(value) - 1 if table is Table.EVIDENCE else len(value) // 2
        replace(store, table, key, value[:place] + bytes((value[place] ^ 1,)) + value[place + 1 :])
        try:
            assert problems(cluster), (table, key.hex())
        finally:
            replace(store, table, key, value)


@pytest.mark.parametrize(
    ("table", "prefix"), [(Table.PEERS, b""), (Table.CONSENSUS, b"vote/"), (Table.META, b"chain/head")]
)
def test_check_finds_records_that_cannot_be_read(cluster: Cluster, table: Table, prefix: bytes) -> None:
    store = cluster.stores[0]
    key, value = next(iter(store.scan(table, prefix)))
    replace(store, table, key, b"\xff")
    try:
        assert table.value in problems(cluster)[0]
    finally:
        replace(store, table, key, value)


def test_check_finds_rows_that_are_missing_in_index_and_history(cluster: Cluster) -> None:
    store, node = cluster.stores[0], cluster.node(0)
    header = node.chain.canonical(5)
    assert header is not None
    block = node.chain.block(header.hash)
    assert block is not None
    mention = next(key for key, value in store.scan(Table.INDEX, b"mention/"))
    changed = next(key for key, _ in store.scan(Table.UNDO, b"history/"))
    assert changed == history_row(changed[8:-8], int.from_bytes(changed[-8:]))
    for table, key in ((Table.INDEX, mention), (Table.UNDO, changed)):
        value = store.get(table, key)
        replace(store, table, key, None)
        try:
            assert any(key.hex() in problem for problem in problems(cluster))
        finally:
            replace(store, table, key, value)


@pytest.mark.parametrize(("table", "prefix"), [(Table.INDEX, b""), (Table.UNDO, b"history/")])
def test_check_finds_surplus_row_that_would_change_an_answer(cluster: Cluster, table: Table, prefix: bytes) -> None:
    """The rows name a transaction that is in no block, and a change that no block made."""
    store = cluster.stores[0]
    key, value = next((key, value) for key, value in store.scan(table, prefix) if len(key) == 32 or prefix)
    other = key[:-1] + bytes((key[-1] ^ 64,))
    replace(store, table, other, value)
    try:
        assert any(other.hex() in problem for problem in problems(cluster))
    finally:
        replace(store, table, other, None)


def test_check_finds_one_changed_bit_in_each_undo_record(cluster: Cluster) -> None:
    """The record can still be decoded, but leads to another state."""
    store = cluster.stores[0]
    records = [(key, value) for key, value in store.scan(Table.UNDO) if not key.startswith(b"history/")]
    for key, value in (records[0], records[-1]):
        replace(store, Table.UNDO, key, value[:-1] + bytes((value[-1] ^ 1,)))
        try:
            assert problems(cluster), key.hex()
        finally:
            replace(store, Table.UNDO, key, value)


def test_planted_bug_r7_of_pbft_fails_its_unit_test(cluster: Cluster) -> None:
    with find_mutant("pbft", "R7").plant(), pytest.raises(AssertionError):
        test_check_finds_one_changed_bit_in_each_undo_record(cluster)
