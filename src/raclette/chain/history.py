"""Per-key history of the state, for reading states that are older than the undo records.

The store holds one complete state, as a plain key-value table (the *flat* state). It belongs to the block called the
*base*, which moves up as the chain grows and down when blocks are reverted. For each recent block, an *undo record*
holds all values that the block overwrote. The history keeps the same values for longer, in one row each:

    "history/" | state key | block number (8 bytes)  ->  value before that block; empty if the key did not exist

A key's value after block N is in the key's first row with a number above N. If there is none, the key has not changed
since, and its value is in the flat state. A read thus takes one seek at any age, whereas undo records take one step per
block. Old trie nodes are not kept, since they would take ten times the space; a Merkle proof is computed from the
base's trie and the changes since. Example: if blocks 5 and 9 wrote a key, its row 9 answers for N = 5 to 8.

The rows share the table of undo records, because RocksDB cannot open a database with unknown tables and older versions
must still open it. Those versions read that table by hash only.
"""

from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from itertools import islice

from raclette.chain.archive import HISTORY_KEY, Archive, number_key
from raclette.chain.header import Header
from raclette.chain.ledger import StateReader
from raclette.chain.limits import HISTORY_ALL, ChainLimits
from raclette.chain.state import Changes, FlatState, end_of
from raclette.store.contract import Batch, Reader, Table

# The key prefix of all rows.
ROW = b"history/"
_ROWS_END = end_of(ROW)  # the first key after all that have this prefix
NUMBER_BYTES = 8
# In place of a block number, this sorts after all rows of a key.
_LAST_SUFFIX = b"\xff" * NUMBER_BYTES
# Blocks per batch when a history is first built.
BLOCKS_AT_ONCE = 256
# Each move of the base *sweeps*: it scans some rows and deletes the expired ones. It scans this many rows for each
# operation in its batch.
ROWS_SWEPT_PER_WRITE = 4
# Minimum of rows scanned, so that pruning finishes on a node that no longer adds rows.
ROWS_SWEPT_MIN = 1_000
# How many rows `changes_by_block` holds in memory at once, at about 250 bytes each.
ROWS_HELD_MAX = 1_000_000


class OldState(StateReader):
    """The state after block `number`, read from the history in `reader` and the base state `flat`."""

    def __init__(self, reader: Reader, flat: FlatState, number: int) -> None:
        self._reader, self._flat = reader, flat
        self._next_number_key = number_key(number + 1)

    def on_snapshot(self, snapshot: Reader) -> OldState:
        """Return the same state over a store snapshot."""
        return OldState(snapshot, FlatState(snapshot), int.from_bytes(self._next_number_key) - 1)

    def get(self, key: bytes) -> bytes | None:
        first = ROW + key + self._next_number_key
        for row, old_value in self._reader.scan(Table.UNDO, first, ROW + key + _LAST_SUFFIX):
            if len(row) == len(first):  # skip the rows of longer state keys that begin with `key`
                return old_value or None
        return self._flat.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the existing keys with this prefix, sorted. Scans their whole history."""
        rows = self._reader.scan(Table.UNDO, ROW + prefix, end_of(ROW + prefix))
        known = {_key_of(row) for row, _ in rows}
        return [key for key in sorted(known.union(self._flat.keys(prefix))) if self.get(key) is not None]


def changed_since(reader: Reader, number: int) -> Changes:
    """Return the values after block `number` of all keys changed since. Scans the whole history."""
    # In reverse, so that the first row after the block wins.
    rows = reader.scan(Table.UNDO, ROW, _ROWS_END, reverse=True)
    return {_key_of(row): old_value or None for row, old_value in rows if _number_of(row) > number}


def changes_by_block(reader: Reader, first: int) -> Iterator[tuple[int, Changes]]:
    """Yield the number and the overwritten values of each block from `first` on that has any, highest first.

    The rows are ordered by key, so this scans the whole history once for every `ROWS_HELD_MAX` of them.
    """
    end = 1 << (8 * NUMBER_BYTES)  # above every block number; each scan lowers it
    while end > first:
        end, by_block = _highest_changes(reader, first, end)
        for number in sorted(by_block, reverse=True):
            yield number, by_block.pop(number)


def _highest_changes(reader: Reader, start: int, end: int) -> tuple[int, dict[int, Changes]]:
    """Return (lowest block covered, overwritten values by block) for the highest blocks in [start, end) that fit.

    Drops the lowest block whenever more than `ROWS_HELD_MAX` rows are in memory, but keeps at least one.
    """
    by_block: dict[int, Changes] = {}
    number_heap: list[int] = []
    row_count = 0
    for row, old_value in reader.scan(Table.UNDO, ROW, _ROWS_END):
        number = _number_of(row)
        if not start <= number < end:
            continue
        if number not in by_block:
            heappush(number_heap, number)
        by_block.setdefault(number, {})[_key_of(row)] = old_value or None
        row_count += 1
        if row_count > ROWS_HELD_MAX and len(by_block) > 1:
            lowest = heappop(number_heap)
            row_count -= len(by_block.pop(lowest))
            start = lowest + 1
    return start, by_block


def history_row(key: bytes, number: int) -> bytes:
    """Return the key of the row that holds the value of `key` before block `number`."""
    return ROW + key + number_key(number)


def _key_of(row: bytes) -> bytes:
    return row[len(ROW) : -NUMBER_BYTES]


def _number_of(row: bytes) -> int:
    return int.from_bytes(row[-NUMBER_BYTES:])


class History:
    """Writer and pruner of the rows.

    For each move of the base, the owner calls `add` or `revert_block` for each block, then `on_base_moved`. All three
    fill the owner's batch, so that the rows change atomically with the flat state.

    The rows are complete from block `first` up to the base, so the oldest state that they give is that after block
    `first - 1`. `first` is None without a usable history. This range, the *extent*, is stored under HISTORY_KEY.
    """

    def __init__(self, archive: Archive, base: Header, limits: ChainLimits) -> None:
        self._archive, self._limits = archive, limits
        self.first, end_hash = self._read_extent()
        # A history that does not end at the base is unusable until `begin` completes it.
        if end_hash != base.hash:
            self.first = None
        # States must be readable down to `history_depth` blocks below the base. Undo records serve `undo_depth` blocks,
        # so new rows are written only if that is too few.
        self._is_enabled = limits.history_depth > limits.undo_depth
        # Whether each move of the base deletes expired rows, and the key at which that scan continues.
        self._needs_sweep, self._sweep_cursor = False, ROW

    def _read_extent(self) -> tuple[int | None, bytes]:
        """Return the stored history's first block number and last block hash; (None, b"") without a history."""
        record = self._archive.store.get(Table.META, HISTORY_KEY) or b""
        return int.from_bytes(record[:NUMBER_BYTES]) if record else None, record[NUMBER_BYTES:]

    def begin(self, base: Header, undo_from: int, undo_of: Callable[[Header], Changes]) -> None:
        """Fill in missing rows from the undo records from block `undo_from` on. Call once, before the base moves.

        Rows are missing if the history was just enabled, or if an older release has moved the base. `undo_of` reads a
        block's undo record. Raises StoreDamaged if the archive lacks one of these blocks.
        """
        if not self._is_enabled:
            # Rows that are left from an earlier setting are deleted gradually.
            self._needs_sweep = not self.has_fewer_rows(1)
            return
        self._needs_sweep = self._limits.history_depth < HISTORY_ALL  # with HISTORY_ALL, no row expires
        first, end_hash = self._read_extent()
        header = self._archive.header(end_hash) if end_hash else None
        # Start over unless the stored history ends at a canonical block from which the undo records continue.
        if header is None or header.number < undo_from - 1 or self._archive.canonical(header.number) != end_hash:
            self._delete_all()
            missing, first = [*range(undo_from, base.number + 1)], undo_from
        else:
            first = base.number + 1 if first is None else first
            # Extend the stored history at both ends: down to the oldest undo record, and up to the base.
            missing = [*range(undo_from, first), *range(header.number + 1, base.number + 1)]
        for offset in range(0, len(missing), BLOCKS_AT_ONCE):
            batch = Batch()
            for number in missing[offset : offset + BLOCKS_AT_ONCE]:
                block_hash = self._archive.need_hash(Table.CANONICAL, number_key(number))
                self.add(batch, number, undo_of(self._archive.need_header(block_hash)))
            self._archive.store.write(batch)
        # Store the extent last, so that after a crash it does not cover rows that were never written.
        self.first = min(first, undo_from)
        batch = Batch()
        self.on_base_moved(batch, base)
        self._archive.store.write(batch)

    def add(self, batch: Batch, number: int, overwritten: Changes) -> None:
        """Record the values that block `number` overwrote; None stands for a key that the block created."""
        if self._is_enabled:
            suffix = number_key(number)
            for key, value in overwritten.items():
                batch.put(Table.UNDO, ROW + key + suffix, value or b"")

    def revert_block(self, batch: Batch, number: int, overwritten: Changes) -> None:
        """Delete the rows of a reverted block."""
        if self.first is not None:
            suffix = number_key(number)
            for key in overwritten:
                batch.delete(Table.UNDO, ROW + key + suffix)
            self.first = min(self.first, number)  # if no block is left, the history restarts at this number

    def on_base_moved(self, batch: Batch, base: Header) -> None:
        """Add to `batch` the extent that ends at the new base, and the deletion of some expired rows."""
        # Rows of blocks below `oldest` have expired. If the history is disabled, that is all of them.
        oldest = base.number + 1 - (self._limits.history_depth if self._is_enabled else 0)
        if self._needs_sweep and oldest > 0:
            # Expired blocks leave the extent at once: the sweep goes by key, so any of them may lose rows now.
            self.first = max(self.first or 0, oldest) if self._is_enabled else None
            self._sweep(batch, oldest)
            batch.delete(Table.META, HISTORY_KEY)  # written again below, unless the history is disabled
        if self._is_enabled and self.first is not None:
            batch.put(Table.META, HISTORY_KEY, number_key(self.first) + base.hash)

    def _sweep(self, batch: Batch, oldest: int) -> None:
        """Scan the next portion of the rows, and delete those of blocks below `oldest`."""
        count = max(ROWS_SWEPT_MIN, ROWS_SWEPT_PER_WRITE * len(batch))
        rows = [row for row, _ in islice(self._archive.store.scan(Table.UNDO, self._sweep_cursor, _ROWS_END), count)]
        for row in rows:
            if _number_of(row) < oldest:
                batch.delete(Table.UNDO, row)
        # Continue just after the last scanned key, or start over if the scan has reached the end.
        self._sweep_cursor = rows[-1] + b"\0" if len(rows) == count else ROW
        # A disabled history needs only one pass through the table.
        self._needs_sweep = self._is_enabled or self._sweep_cursor != ROW

    def _delete_all(self) -> None:
        while rows := list(self._row_keys(10 * ROWS_SWEPT_MIN)):
            batch = Batch()
            for row in rows:
                batch.delete(Table.UNDO, row)
            self._archive.store.write(batch)

    def _row_keys(self, limit: int) -> Iterator[bytes]:
        return (row for row, _ in islice(self._archive.store.scan(Table.UNDO, ROW, _ROWS_END), limit))

    def has_fewer_rows(self, rows: int) -> bool:
        """Return whether the history has fewer than `rows` rows."""
        return sum(1 for _ in self._row_keys(rows)) < rows
