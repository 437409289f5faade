"""Test of `raclette db check`: it must detect one flipped bit and report nothing for an intact database."""

from raclette.exams.ledger.equivalence import MakeSubject, Mismatch
from raclette.primitives.errors import StoreDamaged
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

# Tables of which the chain can confirm each row.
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


def examine_copies(make: MakeSubject, store: MemoryStore, place: int) -> None:
    """Examine a copy of `store`, and one with a changed bit in a row that `place` chooses. Raises Unlike."""
    if found := _problems(make, _copy(store)):
        raise Mismatch("check", f"the check of a sound database reports: {found[0]}")
    copy = _copy(store)
    table = TABLES[place % len(TABLES)]
    rows = [(key, value) for key, value in copy.scan(table) if value]
    if not rows:
        return
    key, value = rows[place // len(TABLES) % len(rows)]
    at = place % len(value)
    batch = Batch()
    batch.put(table, key, value[:at] + bytes((value[at] ^ 1,)) + value[at + 1 :])
    copy.write(batch)
    if not _problems(make, copy):
        raise Mismatch("check", f"the check misses a changed bit in byte {at} of table {table.value}, key {key.hex()}")


def _copy(store: MemoryStore) -> MemoryStore:
    copy, batch = MemoryStore(crash_model=True), Batch()
    for table in Table:
        batch.put_all(table, store.scan(table))
    copy.write(batch)
    return copy


def _problems(make: MakeSubject, store: MemoryStore) -> list[str]:
    try:
        chain = make(store).chain
        return list(chain.verify(chain.reward_of))
    except StoreDamaged as damage:
        return [damage.what]
