"""The engine's records in the table `consensus`: those that it gets at each start, and its archive."""

from raclette.chain.state import end_of
from raclette.engine.effects import ARCHIVE, TERMS, Persist
from raclette.store.contract import FORMAT_KEY, FORMAT_WITH_ARCHIVE, FORMAT_WITH_TERMS, Batch, Reader, Store, Table


def load_records(store: Reader) -> dict[bytes, bytes]:
    """Return the engine's records without reading those of its archive."""
    return dict((*store.scan(Table.CONSENSUS, stop=ARCHIVE), *store.scan(Table.CONSENSUS, end_of(ARCHIVE))))


def write_record(store: Store, effect: Persist) -> None:
    """Write or delete a record. The first one of the archive, or of terms, raises the database's format with it."""
    batch = Batch((Table.CONSENSUS, effect.key, effect.value))
    if effect.key.startswith((ARCHIVE, TERMS)):
        needed = (FORMAT_WITH_TERMS if effect.key.startswith(TERMS) else FORMAT_WITH_ARCHIVE).to_bytes(4, "big")
        if (store.get(Table.META, FORMAT_KEY) or needed) < needed:
            batch.put(Table.META, FORMAT_KEY, needed)
    store.write(batch)
