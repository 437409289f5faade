"""State of a block as an overlay on the last persisted state.

A node must read the state after each recent block, on any branch, but stores only one state. The others are kept in
memory as differences from it. A read falls through three classes:

- `StateJournal` has the writes of the block being executed. Its `changes()` can then be passed to `StateLayer.child`.
- `StateLayer` has the differences between the state after one block and the stored state.
- `FlatState` reads the stored state, a plain key-value table. It is the state after the *base* block.

The base *moves* when the chain stores another block's state, and every layer must still give the same answers. Say k is
1 in the base, block A sets it to 2, and A's sibling B leaves it alone. When the base moves to A, B's layer *preserves*
the overwritten k = 1 (`preserve_base_values`), and A's descendants can forget k = 2 (`drop_persisted_segments`).

A layer's changes are in *segments*, each a dictionary for consecutive blocks, which layers share and never modify.
Segments merge like a binary counter: seven blocks give segments of 1, 2 and 4, so a read needs only three look-ups.

The `candidates` methods search values (*records*) by content. A *term* is an integer that an `Indexer` derives from a
record, like a word in an inverted index. The keys found may repeat or be outdated, so the caller must check each.
`Indexes` builds an index at its first search, from the rows that the function in its last argument returns.
"""

from collections.abc import Collection, Iterable, Iterator
from enum import Enum
from functools import partial
from typing import Final

from raclette.chain.ledger import StateReader
from raclette.chain.state_index import Indexer, Indexes, candidates_in
from raclette.store.contract import Reader, Table

# State values by key. None means that the key is deleted or absent.
Changes = dict[bytes, bytes | None]

# The most cached entries of the flat state, at about 250 bytes each. A full cache is emptied.
CACHED_ENTRIES_MAX = 100_000


class _Missing(Enum):
    """Stands for "not in this dictionary", where None stands for "removed"."""

    MISSING = 0


_MISSING: Final = _Missing.MISSING


class FlatState:
    """The base state in the store, with a cache of what was read and written."""

    __slots__ = ("_cache", "_indexes", "_reader")

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._cache: Changes = {}
        self._indexes = Indexes()

    def get(self, key: bytes) -> bytes | None:
        """Return the value, or None."""
        value = self._cache.get(key, _MISSING)
        if value is _MISSING:
            value = self._reader.get(Table.STATE, key)
            self._add_to_cache(((key, value),))
        return value

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the keys with this prefix, sorted."""
        return [key for key, _ in self._reader.scan(Table.STATE, prefix, end_of(prefix))]

    def candidates(self, indexer: Indexer, term: int) -> Iterator[bytes]:
        """Iterate over the keys whose records may have the term."""
        rows = partial(self._reader.scan, Table.STATE, indexer.prefix, end_of(indexer.prefix))
        return self._indexes.candidates(indexer, term, rows)

    def get_many(self, keys: Collection[bytes]) -> Changes:
        """Return the values of distinct keys, with one store read for all cache misses."""
        cache = self._cache
        values = {key: cache[key] for key in keys if key in cache}
        if len(values) < len(keys):
            misses = [key for key in keys if key not in values]
            read = dict(zip(misses, self._reader.get_many(Table.STATE, misses), strict=True))
            self._add_to_cache(read.items())
            values |= read
        return values

    def update_caches(self, changes: Changes) -> None:
        """Update the cache and the indexes with changes that were written to the store."""
        self._add_to_cache(changes.items())
        self._indexes.add(changes)

    def _add_to_cache(self, entries: Iterable[tuple[bytes, bytes | None]]) -> None:
        if len(self._cache) >= CACHED_ENTRIES_MAX:
            self._cache.clear()
        self._cache.update(entries)


def end_of(prefix: bytes) -> bytes:
    """Return the first key after all that start with `prefix`, whose first byte is not 255."""
    return (int.from_bytes(prefix) + 1).to_bytes(len(prefix))


def keys_over(below: Iterable[bytes], changes: Changes, prefix: bytes) -> list[bytes]:
    """Return the sorted keys with this prefix after `changes`; `below` are the keys before them."""
    exists = dict.fromkeys(below, True)
    exists |= {key: value is not None for key, value in changes.items() if key.startswith(prefix)}
    return sorted(key for key, is_there in exists.items() if is_there)


# (number of the newest block in it, how many blocks it holds, values, their indexes).
type _Segment = tuple[int, int, Changes, Indexes]


# A memo for one move of the base, so that layers that shared their preserved values still share them afterwards:
# id(old values) -> (old values, merged values). Holding the old dictionary keeps its id from being reused.
type MergeMemo = dict[int, tuple[Changes, Changes]]


class StateLayer:
    """The read-only state after one block. Valid until the chain drops the block."""

    __slots__ = ("_base", "_maps", "_preserved", "_preserved_indexes", "_segments")

    def __init__(self, base: FlatState, segments: tuple[_Segment, ...] = (), preserved: Changes | None = None) -> None:
        """Create a layer whose reads try `segments` (newest first), then `preserved`, then `base`.

        `preserved` holds the values that moves of the base have overwritten. None and {} both mean that there are none.
        """
        self._base = base
        self._segments = segments
        self._preserved = preserved
        self._preserved_indexes = Indexes()
        self._maps = self._list_maps()

    def _list_maps(self) -> tuple[Changes, ...]:
        """Return the dictionaries that a read checks before the base, in that order."""
        maps = tuple(values for _, _, values, _ in self._segments)
        return (*maps, self._preserved) if self._preserved else maps

    def get(self, key: bytes) -> bytes | None:
        for values in self._maps:
            value = values.get(key, _MISSING)
            if value is not _MISSING:
                return value
        return self._base.get(key)

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the existing keys with this prefix, sorted. Scans all changes over the base."""
        return keys_over(self._base.keys(prefix), self.difference(), prefix)

    def candidates(self, indexer: Indexer, term: int) -> Iterator[bytes]:
        """Iterate over the keys whose records may have the term."""
        for _, _, values, indexes in self._segments:
            yield from indexes.candidates(indexer, term, values.items)
        if self._preserved:
            yield from self._preserved_indexes.candidates(indexer, term, self._preserved.items)
        yield from self._base.candidates(indexer, term)

    def child(self, number: int, changes: Changes) -> StateLayer:
        """Return the layer of the child block `number`, which made `changes`. Do not modify those afterwards."""
        segments: list[_Segment] = [(number, 1, changes, Indexes()), *self._segments]
        # Merge the two newest segments while the newer one holds at least as many blocks (item 1 of a segment).
        while len(segments) > 1 and segments[0][1] >= segments[1][1]:
            (newest, newer_blocks, newer_values, _), (_, older_blocks, older_values, _) = segments[0], segments[1]
            segments[:2] = [(newest, newer_blocks + older_blocks, {**older_values, **newer_values}, Indexes())]
        child = StateLayer(self._base, tuple(segments), self._preserved)
        child._preserved_indexes = self._preserved_indexes
        return child

    @property
    def preserved_count(self) -> int:
        """The number of former base values held; 0 while the base only moves towards this block."""
        return len(self._preserved or ())

    def preserve_base_values(self, overwritten: Changes, memo: MergeMemo) -> None:
        """Hide a move of the base from this layer. Pass the same `memo` to all layers for one move.

        `overwritten` maps each key that the move wrote to its value before, or to None if it was absent.
        """
        old = self._preserved
        # Values preserved earlier win: for their keys, the base already differed from what this layer was built on.
        if old and id(old) not in memo:
            memo[id(old)] = old, {**overwritten, **old}
        self._preserved_indexes = Indexes()
        self._preserved = memo[id(old)][1] if old else overwritten
        self._maps = self._list_maps()

    def drop_persisted_segments(self, base_number: int, overwritten: Changes, memo: MergeMemo) -> None:
        """Drop the segments that are on disk now that the base has advanced to this block's ancestor `base_number`.

        A layer that already holds values of former bases drops nothing, since a dropped segment could uncover an
        outdated value among them. It adds `overwritten` to them, as `preserve_base_values` describes.
        """
        if self._preserved:
            self.preserve_base_values(overwritten, memo)
            return
        # Item 0 is the segment's newest block. A segment that straddles the base stays whole; its older values merely
        # repeat what is now on disk.
        self._segments = tuple(segment for segment in self._segments if segment[0] > base_number)
        self._maps = self._list_maps()

    def on_snapshot(self, snapshot: Reader) -> StateLayer:
        """Return the same state over a store snapshot, which stays valid while the chain changes."""
        return StateLayer(FlatState(snapshot), self._segments, self._preserved)

    def difference(self) -> Changes:
        """Return the changes that turn the base state into this state."""
        merged: Changes = {}
        for values in reversed(self._maps):
            merged.update(values)
        return merged


class StateJournal:
    """A state in which a block is being executed: writes stay here, and can be taken back to a checkpoint."""

    __slots__ = ("_indexed_to", "_indexes", "_journal", "_parent", "_read", "_written")

    def __init__(self, parent: StateReader) -> None:
        self._parent = parent
        self._read: Changes = {}  # a cache of the parent's values, which `revert` leaves alone
        self._written: Changes = {}
        # The undo log: (key, what `_written` held before) for each `set`, oldest first.
        self._journal: list[tuple[bytes, bytes | _Missing | None]] = []
        # The indexes cover the writes up to the checkpoint `_indexed_to`.
        self._indexes, self._indexed_to = Indexes(), 0

    def get(self, key: bytes) -> bytes | None:
        value = self._written.get(key, _MISSING)
        if value is _MISSING:
            value = self._read.get(key, _MISSING)
            if value is _MISSING:
                value = self._read[key] = self._parent.get(key)
        return value

    def has_read(self, key: bytes) -> bool:
        """Return whether the key has been read from the parent state."""
        return key in self._read

    def keys(self, prefix: bytes) -> list[bytes]:
        return keys_over(self._parent.keys(prefix), self._written, prefix)

    def candidates(self, indexer: Indexer, term: int) -> Iterator[bytes]:
        """Iterate over the keys whose records may have the term."""
        self._indexes.add(self.changes_since(self._indexed_to))
        self._indexed_to = self.checkpoint()
        yield from self._indexes.candidates(indexer, term, self._written.items)
        yield from candidates_in(self._parent, indexer, term)

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write a value. None or empty bytes remove the key, since a trie holds no empty values."""
        self._journal.append((key, self._written.get(key, _MISSING)))
        self._written[key] = value or None

    def checkpoint(self) -> int:
        """Return the position in the undo log, as a `mark` for `revert` or `changes_since`."""
        return len(self._journal)

    def revert(self, mark: int) -> None:
        """Undo the writes since the checkpoint `mark`. Later checkpoints become invalid."""
        # If indexed writes are reverted, discard the indexes. The next search rebuilds them.
        if mark < self._indexed_to:
            self._indexes, self._indexed_to = Indexes(), 0
        for key, before in reversed(self._journal[mark:]):
            if before is _MISSING:
                del self._written[key]
            else:
                self._written[key] = before
        del self._journal[mark:]

    def changes(self) -> Changes:
        """Return the current values of the written keys, in order of first write. The result is not a copy."""
        return self._written

    def changes_since(self, mark: int) -> Changes:
        """Return the current values of the keys written since a `checkpoint`."""
        return {key: self._written[key] for key, _ in self._journal[mark:]}
