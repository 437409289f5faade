"""Test of `raclette db check`: it must detect one flipped bit and report nothing for an intact database.

This is a step of the reorganisation scenarios in `branches`. `make` opens a chain on a store, and `Chain.verify` is the
check that the command runs.
"""

from raclette.exams.ledger.equivalence import MakeSubject, Mismatch
from raclette.primitives.errors import StoreDamaged
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

# The tables in which the check can verify every row, so that any flipped bit must be reported.
TABLES = (
    Table.CANONICAL,
    Table.HEADERS,
    Table.BODIES,
    Table.RECEIPTS,
    Table.INDEX,
    Table.STATE,
    Table.TRIE,
    Table.UNDO,
)


def examine_copies(make: MakeSubject, store: MemoryStore, selector: int) -> None:
    """Check an intact copy of `store`, and a copy with one flipped bit. Raises Mismatch.

    `selector` is an arbitrary integer, from which the table, the row and the byte are derived.
    """
    if problems := _problems(make, _copy(store)):
        raise Mismatch("check", f"the check of a sound database reports: {problems[0]}")
    copy = _copy(store)
    table = TABLES[selector % len(TABLES)]
    rows = [(key, value) for key, value in copy.scan(table) if value]
    if not rows:
        return
    key, value = rows[selector // len(TABLES) % len(rows)]
    offset = selector % len(value)
    batch = Batch()
    batch.put(table, key, value[:offset] + bytes((value[offset] ^ 1,)) + value[offset + 1 :])
    copy.write(batch)
    if not _problems(make, copy):
        raise Mismatch(
            "check", f"the check misses a changed bit in byte {offset} of table {table.value}, key {key.hex()}"
        )


def _copy(store: MemoryStore) -> MemoryStore:
    copy, batch = MemoryStore(crash_model=True), Batch()
    for table in Table:
        batch.put_all(table, store.scan(table))
    copy.write(batch)
    return copy


def _problems(make: MakeSubject, store: MemoryStore) -> list[str]:
    """Return what the check reports, including damage that prevents the chain from opening."""
    try:
        chain = make(store).chain
        return list(chain.verify(chain.reward_of))
    except StoreDamaged as damage:
        return [damage.what]
