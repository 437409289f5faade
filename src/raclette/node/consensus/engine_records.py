"""Storage of the consensus engine's *records*: the keys and values that it persists, such as its last vote.

The engine gets its records back at each start, except those with the key prefix `ARCHIVE`, which may grow with the
chain. Records with the prefix `TERMS` concern changes of the validator set.
"""

from raclette.chain.state import end_of
from raclette.engine.effects import ARCHIVE, TERMS, Persist
from raclette.store.contract import FORMAT_KEY, FORMAT_WITH_ARCHIVE, FORMAT_WITH_TERMS, Batch, Reader, Store, Table


def load_records(store: Reader) -> dict[bytes, bytes]:
    """Return the engine's records without reading those of its archive."""
    # Scan the keys before the prefix ARCHIVE, and then those after it.
    return dict((*store.scan(Table.CONSENSUS, stop=ARCHIVE), *store.scan(Table.CONSENSUS, end_of(ARCHIVE))))


def write_record(store: Store, effect: Persist) -> None:
    """Write a record, or delete it if its value is None.

    A key under `ARCHIVE` or `TERMS` raises the database's format version in the same batch, so that releases which do
    not know such records refuse the database. A database without a stored version gets none.
    """
    batch = Batch((Table.CONSENSUS, effect.key, effect.value))
    if effect.key.startswith((ARCHIVE, TERMS)):
        version = (FORMAT_WITH_TERMS if effect.key.startswith(TERMS) else FORMAT_WITH_ARCHIVE).to_bytes(4, "big")
        if (store.get(Table.META, FORMAT_KEY) or version) < version:
            batch.put(Table.META, FORMAT_KEY, version)
    store.write(batch)
