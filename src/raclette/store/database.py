"""Opening a database with a check of its format version and chain identity.

The identity is stored in `Table.META` when a database is first used, so that no node runs on another chain's data.
"""

from dataclasses import dataclass
from pathlib import Path

from raclette.primitives.errors import StoreDamaged, StoreRefused
from raclette.store.contract import FORMAT_FIRST, FORMAT_KEY, FORMAT_PRUNED, Batch, Reader, Store, Table
from raclette.store.rocks import RocksStore
from raclette.store.tables import BUILT_IN, StoreOptions

# The newest format that this version reads.
FORMAT_VERSION = FORMAT_PRUNED

CHAIN_ID_KEY = b"store/chain-id"
GENESIS_KEY = b"store/genesis"


@dataclass(frozen=True, slots=True)
class Identity:
    """What a database holds: its format version, and the id and genesis block hash (32 bytes) of its chain."""

    format: int
    chain_id: int
    genesis_hash: bytes


def open_store(path: str | Path, chain_id: int, genesis_hash: bytes, options: StoreOptions = BUILT_IN) -> RocksStore:
    """Open the database of this chain at `path`, or create it; `options` as for `RocksStore`.

    Raises StoreRefused (another chain, newer format, locked, not ours), StoreDamaged.
    """
    store = RocksStore(path, options=options)  # `options` set compression and cache sizes
    try:
        claim_store(store, path, chain_id, genesis_hash)
    except BaseException:
        store.close()
        raise
    return store


def claim_store(store: Store, path: str | Path, chain_id: int, genesis_hash: bytes) -> None:
    """Mark an empty store as this chain's. Raises StoreRefused if it is another one's, StoreDamaged."""
    stored = read_identity(store, path)
    if stored is None:
        # Begin with the oldest format, so that older versions can read the database. The node raises the number when it
        # first writes something that they would misread, such as the pruning of old blocks (FORMAT_PRUNED).
        _write_identity(store, Identity(FORMAT_FIRST, chain_id, genesis_hash))
    elif stored.chain_id != chain_id:
        raise StoreRefused(
            f"{path}: holds chain {stored.chain_id}, not chain {chain_id} of the genesis file; use "
            "this chain's genesis file, or an empty data folder for the other chain"
        )
    elif stored.genesis_hash != genesis_hash:
        raise StoreRefused(
            f"{path}: holds a chain with genesis {stored.genesis_hash.hex()}, not {genesis_hash.hex()}; use the "
            "chain's original genesis file (writing an account differently can create a different chain)"
        )


def open_existing(
    path: str | Path, *, read_only: bool = True, options: StoreOptions = BUILT_IN
) -> tuple[RocksStore, Identity]:
    """Open an existing database of any chain, and return it with its identity; `options` as for `RocksStore`.

    With `read_only` this works while a node runs on it. Raises StoreRefused (missing, newer format, not a Raclette
    database), StoreDamaged.
    """
    if not (Path(path) / "CURRENT").exists():  # every RocksDB database has this file
        raise StoreRefused(f"{path}: no database here")
    store = RocksStore(path, read_only=read_only, options=options)
    try:
        identity = read_identity(store, path)
        if identity is None:
            raise StoreRefused(f"{path}: the database is empty and holds no chain yet")
    except BaseException:
        store.close()
        raise
    return store, identity


def read_identity(reader: Reader, path: str | Path) -> Identity | None:
    """Return the stored identity, or None for an empty database. Raises StoreRefused, StoreDamaged."""
    version, chain_id, genesis_hash = reader.get_many(Table.META, [FORMAT_KEY, CHAIN_ID_KEY, GENESIS_KEY])
    if version is None:
        if any(next(iter(reader.scan(table)), None) for table in Table):  # any table has a row
            raise StoreRefused(f"{path}: not a Raclette database (no format version in it)")
        return None
    stored_format = int.from_bytes(version, "big")
    if stored_format > FORMAT_VERSION:
        raise StoreRefused(
            f"{path}: format {stored_format} is newer than this version reads ({FORMAT_VERSION}); upgrade Raclette to "
            "open this database"
        )
    if chain_id is None or genesis_hash is None or len(genesis_hash) != 32:
        raise StoreDamaged(f"{path}, table meta: format version without chain id and genesis hash")
    return Identity(stored_format, int.from_bytes(chain_id, "big"), genesis_hash)


def _write_identity(store: Store, identity: Identity) -> None:
    batch = Batch()
    batch.put(Table.META, FORMAT_KEY, identity.format.to_bytes(4, "big"))
    batch.put(Table.META, CHAIN_ID_KEY, identity.chain_id.to_bytes(32, "big"))
    batch.put(Table.META, GENESIS_KEY, identity.genesis_hash)
    store.write(batch)
    store.sync()
