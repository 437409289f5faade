"""Conformance tests of a store. Every store must pass `check_store`; a failure names the violated property.

A *store* is a node's key-value database (`store.contract`): ordered bytes in named tables, written in atomic batches
that are durable after `sync`. The checks use the tables as arbitrary namespaces, whatever a node keeps in them.

`check_store` tests reads and writes, by giving an empty store to each function in `_CHECKS`; list a new check there.
`check_power_cuts` tests durability. It is separate, and needs a `Disk` that can lose unsynced writes.
"""

from collections.abc import Callable
from typing import Protocol

from raclette.primitives.errors import InvariantBroken
from raclette.primitives.randomness import Random
from raclette.store.contract import Batch, Reader, Store, Table

MakeStore = Callable[[], Store]
# The default number of power cuts, and an exclusive bound on the batches written between two.
POWER_CUTS = 20
BATCHES_BETWEEN_CUTS_MAX = 12


class Disk(Protocol):
    """A storage device that can simulate a power cut."""

    def start(self) -> Store:
        """Open the store from the disk's contents."""

    def cut_power(self, random: Random) -> None:
        """Simulate a power cut; `random` decides which unsynced writes survive."""


def check_store(make_store: MakeStore) -> None:
    """Run every check on fresh, empty stores from `make_store`. Raises InvariantBroken at the first failure."""
    for check in _CHECKS:
        store = make_store()
        try:
            check(store)
        finally:
            store.close()
            store.close()  # a second close must be harmless


def check_power_cuts(disk: Disk, seed: int, cuts: int = POWER_CUTS) -> None:
    """Check that each power cut leaves a prefix of whole batches that includes all synced ones.

    Raises InvariantBroken, or the store's own error if it does not open.
    """
    # Batches are numbered from 0 across all cuts. The store holds `written` of them; the first `synced` must survive.
    random, written = Random(seed), 0
    for _ in range(cuts):
        store = disk.start()
        synced = written
        for _ in range(random.below(BATCHES_BETWEEN_CUTS_MAX)):
            # Mix small values, like votes, with large ones that span many disk pages, like blocks.
            size = random.below(100) if random.chance(1, 2) else random.below(30_000)
            store.write(_numbered_batch(written, size))
            written += 1
            if random.chance(1, 4):
                store.sync()
                synced = written
        disk.cut_power(random)  # the store is not closed first, as in a real crash
        store = disk.start()
        # The numbers of the surviving batches, as each of their two tables has them.
        votes = [int.from_bytes(key) for key, _ in store.scan(Table.CONSENSUS)]
        blocks = [int.from_bytes(key) for key, _ in store.scan(Table.BODIES)]
        store.close()
        _require(votes == list(range(len(votes))), "a power cut takes the last batches, never one before another")
        _require(blocks == votes, "a batch survives a power cut whole or not at all")
        _require(synced <= len(votes) <= written, "what was synced survives a power cut")
        written = len(votes)  # the numbers of lost batches are used again


def _numbered_batch(number: int, size: int) -> Batch:
    """Return a batch that writes the key `number` to two tables, so that a half-written batch can be detected."""
    key = number.to_bytes(4)
    return batch_of((Table.CONSENSUS, key, b"vote"), (Table.BODIES, key, Random(number).bytes(size)))


def batch_of(*operations: tuple[Table, bytes, bytes | None]) -> Batch:
    """Build a batch from (table, key, value) in order; the value None deletes."""
    batch = Batch()
    batch.operations.extend(operations)
    return batch


def _require(holds: bool, claim: str) -> None:
    if not holds:
        raise InvariantBroken(f"store exam: requirement not met: {claim}")


def _a_fresh_store_is_empty(store: Store) -> None:
    for table in Table:
        _require(list(store.scan(table)) == [], f"a fresh store has nothing in {table}")
        _require(store.get(table, b"absent") is None, "an absent key reads as None")


def _a_write_is_visible_at_once(store: Store) -> None:
    store.write(batch_of((Table.META, b"k", b"v"), (Table.META, b"", b"empty key"), (Table.META, b"e", b"")))
    _require(store.get(Table.META, b"k") == b"v", "a written value reads back")
    _require(store.get(Table.META, b"") == b"empty key", "the empty key is a key")
    _require(store.get(Table.META, b"e") == b"", "an empty value is not an absent one")
    _require(
        store.get_many(Table.META, [b"x", b"e", b"k", b"k"]) == [None, b"", b"v", b"v"], "get_many keeps the order"
    )
    _require(store.get_many(Table.META, []) == [], "get_many of nothing is nothing")
    store.sync()
    _require(store.get(Table.META, b"k") == b"v", "sync changes nothing that is read")


def _tables_are_separate(store: Store) -> None:
    store.write(batch_of(*((table, b"key", table.value.encode()) for table in Table)))
    for table in Table:
        _require(store.get(table, b"key") == table.value.encode(), "the same key in two tables is two records")
    store.write(batch_of((Table.STATE, b"key", None)))
    _require(store.get(Table.STATE, b"key") is None, "a deleted key reads as None")
    _require(store.get(Table.TRIE, b"key") == b"trie", "a delete touches its own table only")


def _operations_apply_in_order(store: Store) -> None:
    key = b"k"
    store.write(batch_of((Table.STATE, key, b"1"), (Table.STATE, key, None), (Table.STATE, key, b"2")))
    _require(store.get(Table.STATE, key) == b"2", "the last operation of a batch on a key wins")
    store.write(batch_of((Table.STATE, key, b"3"), (Table.STATE, key, None), (Table.STATE, b"never", None)))
    _require(store.get(Table.STATE, key) is None, "put then delete in one batch leaves nothing")
    store.write(Batch())  # an empty batch must be accepted


def _a_batch_is_all_or_nothing(store: Store) -> None:
    bad = batch_of((Table.STATE, b"good", b"1"), ("no such table", b"k", b"v"))  # type: ignore[arg-type]
    try:
        store.write(bad)
    except Exception:  # a store may refuse with any type of error
        _require(store.get(Table.STATE, b"good") is None, "a batch that fails leaves nothing behind")
    else:
        _require(False, "a batch with an unknown table is refused")


def _scans_are_ordered_and_half_open(store: Store) -> None:
    keys = [b"", b"\x00", b"\x00\x01", b"a", b"a\x00", b"a\xff", b"b", b"\xff", b"\xff\xff"]
    store.write(batch_of(*((Table.STATE, key, b"v" + key) for key in reversed(keys))))
    pairs = [(key, b"v" + key) for key in keys]
    _require(list(store.scan(Table.STATE)) == pairs, "a full scan gives every pair in byte order")
    _require(list(store.scan(Table.STATE, reverse=True)) == pairs[::-1], "a reverse scan gives them backwards")
    # Bounds at, between and beyond the stored keys. None leaves that end open.
    bounds: list[bytes | None] = [*keys, b"\x00\x00", b"a\x01", b"zz", b"\xff\xff\xff", None]
    for start in bounds:
        for stop in bounds:
            low = b"" if start is None else start
            expected = [pair for pair in pairs if low <= pair[0] and (stop is None or pair[0] < stop)]
            where = f"[{low!r}, {stop!r})"
            _require(list(store.scan(Table.STATE, low, stop)) == expected, f"scan of {where} is half open")
            backwards = list(store.scan(Table.STATE, low, stop, reverse=True))
            _require(backwards == expected[::-1], f"reverse scan of {where} has the same pairs")


def _a_scan_is_one_moment(store: Store) -> None:
    store.write(batch_of(*((Table.STATE, bytes((i,)), b"old") for i in range(100))))
    scan = store.scan(Table.STATE)
    first = next(scan)  # starts the scan, in case it is lazy
    # Delete, overwrite and (from 100 on) insert keys while the scan is open.
    store.write(batch_of(*((Table.STATE, bytes((i,)), None if i % 2 else b"new") for i in range(150))))
    expected = [(bytes((i,)), b"old") for i in range(100)]
    _require([first, *scan] == expected, "writes during a scan do not show in it")


def _a_snapshot_is_frozen(store: Store) -> None:
    store.write(batch_of((Table.STATE, b"a", b"1"), (Table.STATE, b"b", b"2"), (Table.META, b"m", b"1")))
    early = store.snapshot()
    store.write(batch_of((Table.STATE, b"a", b"9"), (Table.STATE, b"b", None), (Table.STATE, b"c", b"3")))
    late = store.snapshot()
    store.write(batch_of((Table.STATE, b"a", None), (Table.META, b"m", b"2")))
    _expect_state(early, [(b"a", b"1"), (b"b", b"2")])
    _expect_state(late, [(b"a", b"9"), (b"c", b"3")])
    _expect_state(store, [(b"c", b"3")])
    _require(early.get(Table.META, b"m") == b"1", "a snapshot covers every table")


def _scans_do_not_disturb_each_other(store: Store) -> None:
    pairs = [(bytes((i,)), bytes((i, i))) for i in range(10)]
    store.write(batch_of(*((Table.STATE, key, value) for key, value in pairs)))
    for reader in (store, store.snapshot()):
        forwards, backwards = reader.scan(Table.STATE), reader.scan(Table.STATE, reverse=True)
        _require(
            list(zip(forwards, backwards, strict=True)) == list(zip(pairs, pairs[::-1], strict=True)),
            "two scans at once do not disturb each other",
        )
        _require(next(forwards, None) is None and next(backwards, None) is None, "a scan that ended stays ended")


def _expect_state(reader: Reader, pairs: list[tuple[bytes, bytes]]) -> None:
    """Check each way of reading `Table.STATE` against the sorted `pairs`, whose keys are among a, b, c and d."""
    rows = dict(pairs)
    _require(list(reader.scan(Table.STATE)) == pairs, "a snapshot scans as of its moment")
    _require(list(reader.scan(Table.STATE, reverse=True)) == pairs[::-1], "a snapshot scans backwards, too")
    _require(list(reader.scan(Table.STATE, b"b")) == [p for p in pairs if p[0] >= b"b"], "a snapshot scans ranges")
    for key in (b"a", b"b", b"c", b"d"):
        _require(reader.get(Table.STATE, key) == rows.get(key), "a snapshot reads as of its moment")
    many = reader.get_many(Table.STATE, [b"d", b"c", b"b", b"a"])
    _require(many == [rows.get(k) for k in (b"d", b"c", b"b", b"a")], "a snapshot reads many as of its moment")


def _it_behaves_as_dictionaries(store: Store) -> None:
    """Compare 300 seeded random batches, and snapshots between them, with a dictionary model."""
    random = Random(seed=11)
    tables = (Table.META, Table.STATE, Table.TRIE)
    model: dict[Table, dict[bytes, bytes]] = {table: {} for table in tables}
    snapshots: list[tuple[Reader, dict[Table, dict[bytes, bytes]]]] = []
    for step in range(300):
        batch = Batch()
        for _ in range(random.below(12)):
            # Only the last byte drawn is the key, so that operations often hit the same key.
            table, key = random.choice(tables), random.bytes(1 + random.below(2))[-1:]
            if random.chance(1, 3):
                batch.delete(table, key)
                model[table].pop(key, None)
            else:
                value = random.bytes(random.below(40))
                batch.put(table, key, value)
                model[table][key] = value
        store.write(batch)
        if random.chance(1, 10):
            store.sync()
        if step % 50 == 25:  # six snapshots, which are compared only after all later writes
            snapshots.append((store.snapshot(), {table: dict(rows) for table, rows in model.items()}))
    for reader, rows in [*snapshots, (store, model)]:
        for table in tables:
            _require(dict(reader.scan(table)) == rows[table], "random operations leave what a dictionary would hold")
            _require([k for k, _ in reader.scan(table)] == sorted(rows[table]), "a scan returns the keys in order")
            keys = [bytes((i,)) for i in range(256)]  # every possible key, present or not
            _require(
                reader.get_many(table, keys) == [rows[table].get(k) for k in keys],
                "get_many returns what a dictionary would hold",
            )


_CHECKS: tuple[Callable[[Store], None], ...] = (
    _a_fresh_store_is_empty,
    _a_write_is_visible_at_once,
    _tables_are_separate,
    _operations_apply_in_order,
    _a_batch_is_all_or_nothing,
    _scans_are_ordered_and_half_open,
    _a_scan_is_one_moment,
    _a_snapshot_is_frozen,
    _scans_do_not_disturb_each_other,
    _it_behaves_as_dictionaries,
)
