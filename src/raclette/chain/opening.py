"""Initialisation of an empty store from genesis, and reopening of an existing one.

`begin` initialises the store, or checks that it holds the expected chain. Only then can `reopen` read the four blocks
that the store names: genesis, the head, the last final block, and the *base*, whose state is on disk. In a new store
all four are genesis. `Chain.open` uses both functions.

The state is stored twice: as key-value rows (STATE), and as the nodes of the Merkle trie over them (TRIE). An
`Archive` reads blocks from the store, and `records` is its module, which defines the keys.
"""

from collections.abc import Mapping, Sequence
from itertools import chain, islice
from operator import itemgetter

from raclette.chain import archive as records
from raclette.chain.archive import Archive, number_key
from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.trie.bulk import nodes_of_state, root_of_nodes
from raclette.primitives.errors import Misuse, StoreRefused
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import int_to_bytes
from raclette.store.contract import Batch, Store, Table

# Most state and trie rows in one batch. A larger state takes several, and only the last one records the genesis. After
# a crash in between, the next start deletes the partial state, since that start may use a different genesis.
ROWS_AT_ONCE_MAX = 20_000


def begin(
    archive: Archive,
    genesis: Block,
    state: Mapping[bytes, bytes],
    chain_id: int,
    nodes: Sequence[tuple[bytes, bytes]] | None = None,
) -> None:
    """Write the first block and its state, unless the store has them.

    `genesis` is block 0, or the block of another chain that this one continues (forks). `nodes` may supply the result
    of `nodes_of_state(state)`; only its root is then checked, and the caller vouches that it belongs to `state`.
    Raises StoreRefused if the store has another chain or an unknown format, Misuse if `genesis` does not match `state`.
    """
    store = archive.store
    stored_hash = store.get(Table.META, records.GENESIS_KEY)
    if stored_hash is None:
        nodes = nodes_of_state(state) if nodes is None else nodes
        if genesis.transactions or root_of_nodes(nodes) != genesis.header.state_root:
            raise Misuse("the genesis block must have no transactions, and its state root must match the given state")
        # No chain is lost here: `GENESIS_KEY` is written atomically with the last rows, so without it none has begun.
        _delete_partial_state(store)
        batch = write_state(store, state, nodes)
        put_genesis(batch, genesis, chain_id)
        store.write(batch)
        return
    version = int.from_bytes(store.get(Table.META, records.FORMAT_KEY) or b"", "big")
    # These are the oldest and the newest format; the newest adds internal transfers ("moves") to receipts.
    # A missing row reads as format 0, and is refused too.
    if not records.FORMAT <= version <= records.FORMAT_WITH_MOVES:
        newest = records.FORMAT_WITH_MOVES
        raise StoreRefused(f"the chain is stored in format {version}, but this Raclette reads formats 1 to {newest}")
    if stored_hash != genesis.hash:
        raise StoreRefused(
            f"the database was made from genesis {stored_hash.hex()}, not {genesis.hash.hex()}; use the original "
            "genesis file, or another data folder"
        )
    stored_id = int.from_bytes(store.get(Table.META, records.CHAIN_ID_KEY) or b"", "big")
    if stored_id != chain_id:
        raise StoreRefused(f"the database belongs to chain {stored_id}, not {chain_id}; use another data folder")


def _delete_partial_state(store: Store) -> None:
    """Delete the state and trie rows that an interrupted initialisation has left."""
    for table in (Table.STATE, Table.TRIE):
        rows = store.scan(table)  # a running scan is unaffected by writes, so deleting during it is safe
        while chunk := list(islice(rows, ROWS_AT_ONCE_MAX)):
            batch = Batch()
            for key, _ in chunk:
                batch.delete(table, key)
            store.write(batch)


def write_state(store: Store, state: Mapping[bytes, bytes], nodes: Sequence[tuple[bytes, bytes]]) -> Batch:
    """Write the state and its trie `nodes` (path, encoding) in batches. Return the last batch unwritten.

    The caller adds the rows that declare the state complete, and writes it. An empty value means absent: it has no row.
    """
    # Write in key order, so that RocksDB's files do not overlap and need no compaction.
    rows = chain(
        ((Table.STATE, key, value) for key, value in sorted(state.items(), key=itemgetter(0)) if value),
        ((Table.TRIE, path, encoded) for path, encoded in nodes),
    )
    batch = Batch()
    while chunk := list(islice(rows, ROWS_AT_ONCE_MAX)):
        # Write a chunk only once another is known to follow.
        if batch.operations:
            store.write(batch)
        batch = Batch()
        batch.operations += chunk
    return batch


def put_genesis(batch: Batch, genesis: Block, chain_id: int) -> None:
    """Add the rows of a chain that has only its first block."""
    batch.put(Table.HEADERS, genesis.hash, genesis.header.encoded)
    batch.put(Table.BODIES, genesis.hash, genesis.encoded_body)
    batch.put(Table.RECEIPTS, genesis.hash, records.encode_receipts(()))
    batch.put(Table.CANONICAL, number_key(genesis.number), genesis.hash)
    batch.put(Table.META, records.FORMAT_KEY, int_to_bytes(records.FORMAT))
    batch.put(Table.META, records.CHAIN_ID_KEY, int_to_bytes(chain_id))
    if (local_hash := keccak256(genesis.header.encoded)) != genesis.hash:
        # A block from a forked chain keeps its original hash, although its header is encoded differently here. Record
        # the hash of our encoding, so that readers do not take the mismatch for damage.
        batch.put(Table.META, records.BORROWED_KEY, local_hash)
    if genesis.number:
        # Undo records hold the values that a block overwrote. Only later blocks will have them, so no state before this
        # block's can be rebuilt.
        batch.put(Table.META, records.UNDO_FROM_KEY, number_key(genesis.number + 1))
    for key in (records.GENESIS_KEY, records.HEAD_KEY, records.FINALIZED_KEY, records.BASE_KEY):
        batch.put(Table.META, key, genesis.hash)


def reopen(archive: Archive) -> tuple[Header, Header, Header, Header]:
    """Return the stored genesis, head, finalized and base headers. Raises StoreDamaged if one is missing."""
    keys = (records.GENESIS_KEY, records.HEAD_KEY, records.FINALIZED_KEY, records.BASE_KEY)
    genesis, head, finalized, base = (archive.need_header(archive.need_hash(Table.META, key)) for key in keys)
    return genesis, head, finalized, base
