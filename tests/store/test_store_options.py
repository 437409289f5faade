"""Tests of table options: they change how a database is stored, never its content."""

from pathlib import Path

import pytest

from raclette.store import tables
from raclette.store.contract import Batch, Table
from raclette.store.database import open_store
from raclette.store.rocks import RocksStore
from raclette.store.stats import table_stats
from raclette.store.tables import TABLE_OPTIONS, Compression, StoreOptions, TableOptions

GENESIS = bytes(32)
ROWS = 300


def chosen(options: TableOptions) -> StoreOptions:
    """Return store options with these for the bodies table."""
    return StoreOptions({**TABLE_OPTIONS, Table.BODIES: options})


@pytest.mark.slow
def test_a_database_is_read_and_continued_under_every_other_setting(tmp_path: Path) -> None:
    expected: dict[bytes, bytes] = {}
    for number, compression in enumerate([*Compression, Compression.NONE]):
        options = chosen(TableOptions(compression, 2**20 * (number + 1), 2**20 * number, bloom_bits=5 * number))
        store = open_store(tmp_path / "db", 1, GENESIS, options)
        assert dict(store.scan(Table.BODIES)) == expected
        batch = Batch()
        for row in range(ROWS):
            batch.put(Table.BODIES, bytes((number,)) + row.to_bytes(2, "big"), b"the same transaction " * 10)
        store.write(batch)
        expected |= {key: value or b"" for _, key, value in batch.operations}
        store.close()
        reader = RocksStore(tmp_path / "db", read_only=True)
        bodies = {row.table: row for row in table_stats(reader)}["bodies"]
        keys = list(expected)
        assert reader.get_many(Table.BODIES, [*keys, b"absent"]) == [*expected.values(), None]
        reader.close()
        assert (bodies.keys, bodies.compression) == (len(expected), compression.value)


@pytest.mark.parametrize("compression", Compression)
def test_each_accepted_compression_makes_files_smaller(tmp_path: Path, compression: Compression) -> None:
    """RocksDB silently stores blocks uncompressed if a compression library does not work."""
    store = RocksStore(tmp_path, options=chosen(TableOptions(compression)))
    batch = Batch()
    for row in range(ROWS):
        batch.put(Table.BODIES, row.to_bytes(2, "big"), b"the same transaction " * 10)
    store.write(batch)
    store.close()
    reader = RocksStore(tmp_path, read_only=True)
    ratio = {row.table: row for row in table_stats(reader)}["bodies"].compression_ratio or 0
    reader.close()
    assert ratio < 1.1 if compression is Compression.NONE else ratio > 4


def test_buffers_beyond_the_built_in_ones_raise_the_limits_for_all_tables(tmp_path: Path) -> None:
    """Else a large buffer would become a file long before it is full."""
    RocksStore(tmp_path, options=chosen(TableOptions(Compression.ZSTD, write_buffer_bytes=100 * 2**20))).close()
    noted = max(tmp_path.glob("OPTIONS-*")).read_text()
    more = 100 * 2**20 - tables.WRITE_BUFFER_BYTES_LARGE
    assert f"max_total_wal_size={tables.LOG_BYTES_MAX + more}\n" in noted
    assert f"db_write_buffer_size={tables.WRITE_BUFFERS_BYTES_MAX + more}\n" in noted
