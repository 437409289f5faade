"""Tests of the statistics and table checks behind `raclette db stats` and `raclette db check`."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from raclette.primitives.randomness import Random
from raclette.store.contract import Batch, Table
from raclette.store.counts import FILE_NAME, read_counts
from raclette.store.database import open_store
from raclette.store.recovery import open_to_write
from raclette.store.rocks import RocksStore
from raclette.store.stats import check_table, table_stats


def filled(path: Path) -> RocksStore:
    """1,000 compressible bodies and 2,000 incompressible trie nodes, on disk; reopened."""
    random, batch = Random(seed=9), Batch()
    for _ in range(2000):
        batch.put(Table.TRIE, random.bytes(32), random.bytes(100))
    for number in range(1000):
        batch.put(Table.BODIES, number.to_bytes(4, "big"), b"the same transaction " * 50)
    store = open_store(path, 1, bytes(32))
    store.write(batch)
    store.close()
    return open_store(path, 1, bytes(32))


@pytest.mark.slow
def test_stats_tell_keys_bytes_and_compression_of_each_table(tmp_path: Path) -> None:
    store = filled(tmp_path / "db")
    stats = {entry.table: entry for entry in table_stats(store)}
    assert list(stats) == [table.value for table in Table]
    trie, bodies = stats["trie"], stats["bodies"]
    assert (trie.keys, bodies.keys) == (2000, 1000)
    assert trie.disk_bytes > 2000 * 132
    assert bodies.raw_bytes > 1000 * 1050
    assert bodies.compression == "zstd"
    assert (bodies.compression_ratio or 0) > 10
    assert 0.8 < (trie.compression_ratio or 0) < 1.2
    assert bodies.as_json()["compression_ratio"] == round(bodies.compression_ratio or 0, 2)
    store.close()


def counts_in(path: Path) -> dict[str, dict[str, int | None]]:
    """Return the statistics by table, as another process reads them."""
    reader = RocksStore(path, read_only=True)
    rows = {entry.table: entry.as_json() for entry in table_stats(reader)}
    reader.close()
    return rows


@pytest.mark.slow
def test_stats_count_reads_and_writes_of_each_table(tmp_path: Path) -> None:
    store = filled(tmp_path / "db")
    before = replace(store.counts[Table.BODIES])
    batch = Batch()
    batch.put(Table.BODIES, b"a", b"1" * 100)
    batch.put(Table.BODIES, b"b", b"22")
    batch.put(Table.TRIE, b"t", b"333")
    batch.delete(Table.BODIES, b"a")
    store.write(batch)
    store.get(Table.BODIES, b"a")
    store.get_many(Table.BODIES, [b"a", b"b", b"c", b"b"])
    snapshot = store.snapshot()
    assert [snapshot.get(Table.BODIES, key) for key in (b"a", b"b")] == [None, b"22"]
    assert list(store.scan(Table.BODIES, b"a")) == [(b"b", b"22")]
    now = {entry.table: entry for entry in table_stats(store)}["bodies"].counts
    assert now == store.counts[Table.BODIES]
    assert (now.reads - before.reads, now.misses - before.misses, now.scanned - before.scanned) == (7, 4, 1)
    assert now.read_bytes - before.read_bytes == 2 + 2 + 2 + 3
    assert (now.writes - before.writes, now.deletes - before.deletes) == (2, 1)
    assert 100 + 2 + 3 < now.written_bytes - before.written_bytes < 100 + 2 + 3 + 3 * 8
    assert store.counts[Table.TRIE].writes == 1
    store.close()


@pytest.mark.slow
def test_counts_of_a_running_and_of_a_stopped_program_are_read_from_its_folder(tmp_path: Path) -> None:
    store = filled(tmp_path / "db")
    batch = Batch()
    batch.put(Table.OUTBOX, b"a", b"1")
    store.write(batch)
    store.sync()
    assert counts_in(tmp_path / "db")["outbox"]["writes"] == 1
    store.write(batch)
    store.close()
    kept = counts_in(tmp_path / "db")["outbox"]
    assert (kept["writes"], kept["deletes"], kept["stalls"]) == (2, 0, None)
    shutil.copytree(tmp_path / "db", tmp_path / "copy")
    assert counts_in(tmp_path / "copy")["outbox"] == kept


def test_keys_of_a_table_with_many_deletions_are_counted_or_not_known(tmp_path: Path) -> None:
    """RocksDB's estimate of them is 0."""
    store = open_store(tmp_path / "db", 1, bytes(32))
    batch = Batch()
    for number in range(30):
        batch.put(Table.OUTBOX, bytes((number,)), b"row")
        batch.delete(Table.OUTBOX, b"x" + bytes((number,)))
    store.write(batch)
    rows = {entry.table: entry.keys for entry in table_stats(store, quick=True)}
    assert (rows["outbox"], rows["bodies"], rows["meta"]) == (None, 0, 3)
    store.close()
    reader = RocksStore(tmp_path / "db", read_only=True)
    assert {entry.table: entry.keys for entry in table_stats(reader)}["outbox"] == 30
    reader.close()


@pytest.mark.slow
def test_counts_that_are_not_known_are_none_and_not_zero(tmp_path: Path) -> None:
    db = tmp_path / "db"
    filled(db).close()
    file = db / FILE_NAME
    text = file.read_bytes()
    for wrong in (b"", b"\n", text[:-20], text.replace(b"MANIFEST", b"MANIFES7"), b"00000000 {}\n", b"\xff"):
        file.write_bytes(wrong)
        assert read_counts(db) is None
        row = counts_in(db)["bodies"]
        assert [row[name] for name in ("reads", "misses", "writes", "written_bytes")] == [None] * 4
        assert row["keys"] == 1000
    file.write_bytes(text)
    assert read_counts(db) is not None
    # A version without counters has had the database since.
    native, _ = open_to_write(db)
    native.close()
    assert read_counts(db) is None


@pytest.mark.slow
def test_check_reads_every_record_and_names_the_damaged_table_only(tmp_path: Path) -> None:
    store = filled(tmp_path / "db")
    checks = {table.value: check_table(store, table) for table in Table}
    assert checks["trie"].records == 2000
    assert checks["trie"].bytes == 2000 * 132
    assert all(entry.damage is None for entry in checks.values())
    store.close()
    largest = max((tmp_path / "db").glob("*.sst"), key=lambda path: path.stat().st_size)  # the trie's
    data = bytearray(largest.read_bytes())
    data[len(data) // 2] ^= 1
    largest.write_bytes(data)
    store = open_store(tmp_path / "db", 1, bytes(32))
    checks = {table.value: check_table(store, table) for table in Table}
    assert [entry.table for entry in checks.values() if entry.damage] == ["trie"]
    assert "table trie" in (checks["trie"].damage or "")
    assert 0 < checks["trie"].records < 2000
    assert checks["bodies"].records == 1000
    store.close()
