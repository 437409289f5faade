"""Per-table statistics and readability checks of a database."""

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

# Rows read where RocksDB has no estimate of their number.
KEYS_COUNTED_MAX = 1_000
# The most that `live_share` reads of a table.
SAMPLE_ROWS, SAMPLE_BYTES = 50_000, 64 * MEBIBYTE
# RocksDB's sizes count a sequence number with each key.
_KEY_SUFFIX_BYTES = 8


@dataclass(frozen=True, slots=True)
class TableStats:
    """The statistics of one table. Sizes are in bytes; unknown values are None.

    `keys` is RocksDB's estimate, `disk_bytes` the size of its files, `raw_bytes` their uncompressed size,
    `memory_bytes` its write buffers (None if read-only with nothing buffered). `compression` applies to new files.
    `counts` come from the current or last writer. `stalls` counts RocksDB's write delays and stops since opening (None
    if read-only).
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
        found, ratio = asdict(self), self.compression_ratio
        counts = found.pop("counts") or dict.fromkeys(field.name for field in fields(TableCounts))
        return found | counts | {"compression_ratio": None if ratio is None else round(ratio, 2)}


@dataclass(frozen=True, slots=True)
class TableCheck:
    """Outcome of reading every record of a table: how many, their bytes, and the damage met (or None)."""

    table: str
    records: int
    bytes: int
    damage: str | None


def table_stats(store: RocksStore, *, quick: bool = False) -> list[TableStats]:
    """Return the statistics of every table. `quick` omits `raw_bytes`, for which RocksDB opens every file."""
    counted = store.counted()
    compression = compression_in(store.path) if store.is_read_only else store.options.compression
    return [
        _stats_of(store, table, compression.get(table), None if counted is None else counted.tables.get(table), quick)
        for table in Table
    ]


def bytes_on_disk(store: RocksStore, table: Table) -> int:
    """Return the size of a table's files."""
    return _number(store.property(table, "rocksdb.total-sst-files-size"))


def live_share(store: RocksStore, table: Table, *, has_hashed_keys: bool = True) -> float:
    """Estimate which part of a table's files holds rows that are not deleted, by their bytes: 0 to 1.

    A small table is read whole. Of a large one the first rows are a sample if its keys are mostly hashes. Otherwise
    they are not typical, and each row counts with the mean size of the files' entries. Raises StoreDamaged.
    """
    contents = store.property(table, "rocksdb.aggregated-table-properties")
    rows = size = 0
    for key, value in store.scan(table):
        rows, size = rows + 1, size + len(key) + _KEY_SUFFIX_BYTES + len(value)
        if rows >= SAMPLE_ROWS or size >= SAMPLE_BYTES:
            entries = _field(contents, r"# entries=(\d+)")
            # A deletion in a file is an entry itself, and hides another.
            kept = entries - 2 * _field(contents, r"# deletions=(\d+)")
            kept -= _number(store.property(table, "rocksdb.num-deletes-active-mem-table"))
            kept = max(kept, rows)
            if not has_hashed_keys:
                return kept / max(entries, kept)
            size = size * kept // rows
            break
    stored = _raw_bytes(contents)
    return size / stored if size < stored else 1.0


def _raw_bytes(contents: str) -> int:
    return _field(contents, r"raw key size=(\d+)") + _field(contents, r"raw value size=(\d+)")


def describe_storage(store: Store) -> dict[str, Any]:
    """Return the engine, the counters' start (Unix seconds) and quick table statistics as JSON data."""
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
    contents = "" if quick else store.property(table, "rocksdb.aggregated-table-properties")
    events = "" if store.is_read_only else store.property(table, "rocksdb.cfstats-no-file-histogram")
    return TableStats(
        table=table.value,
        keys=_keys_of(store, table, disk_bytes, quick),
        disk_bytes=disk_bytes,
        raw_bytes=None if quick else _raw_bytes(contents),
        memory_bytes=None
        if store.is_read_only and not _has_buffered(store, table)
        else _number(store.property(table, "rocksdb.cur-size-all-mem-tables")),
        compression=None if compression is None else compression.value,
        counts=counts,
        stalls=_field(events, r"total-delays: (\d+)") + _field(events, r"total-stops: (\d+)") if events else None,
    )


def _keys_of(store: RocksStore, table: Table, disk_bytes: int, quick: bool) -> int | None:
    """Return RocksDB's key estimate. Deletions can reduce it to 0; a small table is then counted unless `quick`."""
    estimate = _number(store.property(table, "rocksdb.estimate-num-keys"))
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
    return any(_number(store.property(table, name)) for name in counts)


def _number(text: str) -> int:
    return int(text) if text.isdigit() else 0


def _field(text: str, pattern: str) -> int:
    found = re.search(pattern, text)
    return int(found.group(1)) if found else 0
