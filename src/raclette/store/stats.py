"""Per-table statistics and readability checks of a database.

A table is a RocksDB column family. Most figures are parsed from RocksDB's text properties, for `raclette db` and a
running node's reports.
"""

import re
from dataclasses import asdict, dataclass, fields
from itertools import islice
from typing import Any

from raclette.primitives.errors import StoreDamaged
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Store, Table
from raclette.store.counts import TableCounts
from raclette.store.rocks import RocksStore
from raclette.store.tables import Compression, compression_in

# The most rows that are counted by a scan when RocksDB has no estimate of their number.
KEYS_COUNTED_MAX = 1_000
# The most that `live_share` reads of a table.
SAMPLE_ROWS, SAMPLE_BYTES = 50_000, 64 * MEBIBYTE
# RocksDB appends a sequence number of this size to each key, and includes it in the sizes that it reports.
_KEY_SUFFIX_BYTES = 8


@dataclass(frozen=True, slots=True)
class TableStats:
    """The statistics of one table. Sizes are in bytes; unknown values are None.

    `keys` is RocksDB's estimate, `disk_bytes` the size of its files, `raw_bytes` their uncompressed size,
    `memory_bytes` its write buffers (None if read-only with nothing buffered). `compression` applies to new files.
    `counts` are the reads and writes of the process that has, or last had, the database open for writing. `stalls`
    counts RocksDB's write delays and stops since opening (None if read-only).
    """

    table: str
    keys: int | None
    disk_bytes: int
    raw_bytes: int | None
    memory_bytes: int | None
    compression: str | None
    counts: TableCounts | None
    stalls: int | None

    @property
    def compression_ratio(self) -> float | None:
        """Raw bytes per byte on disk; None if nothing is on disk."""
        return self.raw_bytes / self.disk_bytes if self.disk_bytes and self.raw_bytes is not None else None

    def as_json(self) -> dict[str, Any]:
        """Return JSON data, with the ratio rounded to two decimals."""
        data, ratio = asdict(self), self.compression_ratio
        counts = data.pop("counts") or dict.fromkeys(field.name for field in fields(TableCounts))
        return data | counts | {"compression_ratio": None if ratio is None else round(ratio, 2)}


@dataclass(frozen=True, slots=True)
class TableCheck:
    """Outcome of reading every record of a table: how many, their bytes, and the damage met (or None)."""

    table: str
    records: int
    bytes: int
    damage: str | None


def table_stats(store: RocksStore, *, quick: bool = False) -> list[TableStats]:
    """Return the statistics of every table. `quick` omits `raw_bytes`, for which RocksDB opens every file."""
    counted = store.counted()  # the counters of reads and writes; None if unknown
    # A read-only store was not given the writer's options, so it reads them from RocksDB's options file.
    compression = compression_in(store.path) if store.is_read_only else store.options.compression
    return [
        _stats_of(store, table, compression.get(table), None if counted is None else counted.tables.get(table), quick)
        for table in Table
    ]


def bytes_on_disk(store: RocksStore, table: Table) -> int:
    """Return the size of a table's files."""
    return _int_or_zero(store.property(table, "rocksdb.total-sst-files-size"))


def live_share(store: RocksStore, table: Table, *, has_hashed_keys: bool = True) -> float:
    """Estimate the fraction (0 to 1) of the bytes in a table's files that belong to rows that are not deleted.

    A small table is read whole. For a large one, the number of live rows comes from RocksDB's counters. With
    `has_hashed_keys` the first rows are a random sample, which gives their mean size. Otherwise a live row is assumed
    to be as large as the files' mean entry. Raises StoreDamaged.
    """
    properties = store.property(table, "rocksdb.aggregated-table-properties")
    rows = size = 0
    for key, value in store.scan(table):
        rows, size = rows + 1, size + len(key) + _KEY_SUFFIX_BYTES + len(value)
        if rows >= SAMPLE_ROWS or size >= SAMPLE_BYTES:
            entries = _field(properties, r"# entries=(\d+)")
            # Each deletion in a file accounts for two dead entries: its tombstone, and the row that it hides. One that
            # is still in the write buffer accounts only for the row.
            live_rows = entries - 2 * _field(properties, r"# deletions=(\d+)")
            live_rows -= _int_or_zero(store.property(table, "rocksdb.num-deletes-active-mem-table"))
            live_rows = max(live_rows, rows)
            if not has_hashed_keys:
                return live_rows / max(entries, live_rows)
            size = size * live_rows // rows  # extrapolated from the sample to all live rows
            break
    stored_bytes = _raw_bytes(properties)
    return size / stored_bytes if size < stored_bytes else 1.0


def _raw_bytes(properties: str) -> int:
    return _field(properties, r"raw key size=(\d+)") + _field(properties, r"raw value size=(\d+)")


def describe_storage(store: Store) -> dict[str, Any]:
    """Return the storage engine, the counters' start (Unix seconds) and quick table statistics as JSON data."""
    if not isinstance(store, RocksStore):
        return {"engine": "memory", "counted_since": None, "tables": []}
    rows = [row.as_json() for row in table_stats(store, quick=True)]
    return {"engine": "rocksdb", "counted_since": store.counted_since, "tables": rows}


def check_table(store: RocksStore, table: Table) -> TableCheck:
    """Read every record of one table."""
    records = size = 0
    try:
        for key, value in store.scan(table):
            records += 1
            size += len(key) + len(value)
    except StoreDamaged as error:
        return TableCheck(table.value, records, size, error.what)
    return TableCheck(table.value, records, size, None)


def _stats_of(
    store: RocksStore, table: Table, compression: Compression | None, counts: TableCounts | None, quick: bool
) -> TableStats:
    disk_bytes = bytes_on_disk(store, table)
    properties = "" if quick else store.property(table, "rocksdb.aggregated-table-properties")
    cf_stats = "" if store.is_read_only else store.property(table, "rocksdb.cfstats-no-file-histogram")
    return TableStats(
        table=table.value,
        keys=_estimate_keys(store, table, disk_bytes, quick),
        disk_bytes=disk_bytes,
        raw_bytes=None if quick else _raw_bytes(properties),
        memory_bytes=None
        if store.is_read_only and not _has_buffered(store, table)
        else _int_or_zero(store.property(table, "rocksdb.cur-size-all-mem-tables")),
        compression=None if compression is None else compression.value,
        counts=counts,
        stalls=_field(cf_stats, r"total-delays: (\d+)") + _field(cf_stats, r"total-stops: (\d+)") if cf_stats else None,
    )


def _estimate_keys(store: RocksStore, table: Table, disk_bytes: int, quick: bool) -> int | None:
    """Return RocksDB's key estimate. Deletions can reduce it to 0; a small table is then counted unless `quick`."""
    estimate = _int_or_zero(store.property(table, "rocksdb.estimate-num-keys"))
    # An estimate of 0 is trusted only if the table has neither files nor buffered rows.
    if estimate or not (disk_bytes or _has_buffered(store, table)):
        return estimate
    if quick:
        return None
    try:
        counted = sum(1 for _ in islice(store.scan(table), KEYS_COUNTED_MAX + 1))
    except StoreDamaged:
        return None
    return counted if counted <= KEYS_COUNTED_MAX else None


def _has_buffered(store: RocksStore, table: Table) -> bool:
    """Return whether the table has rows in write buffers."""
    counts = ("rocksdb.num-entries-active-mem-table", "rocksdb.num-entries-imm-mem-tables")
    return any(_int_or_zero(store.property(table, name)) for name in counts)


def _int_or_zero(text: str) -> int:
    return int(text) if text.isdigit() else 0


def _field(text: str, pattern: str) -> int:
    match = re.search(pattern, text)
    return int(match.group(1)) if match else 0
