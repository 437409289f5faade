"""The key-value store interface and the table names.

A store has ordered byte keys in named tables. A batch is atomic across tables. After `write` the batch is visible and
survives a process crash (kill -9); after `sync` it also survives a power loss. A node therefore syncs before it
sends a vote, so that it cannot forget a vote that a peer has seen.

`store.rocks` implements the interface on disk, and `store.memory` in memory. Both raise StoreRefused if they are intact
but unusable, for example on a full disk. StoreDamaged means corrupt data, and a read can raise it too.

Below, the *engine* is the node's consensus protocol, and the *ledger* is the application that executes transactions.
RLP is Ethereum's serialisation.
"""

from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Protocol

# Key in `Table.META` of the database's format number (4 bytes, big-endian). A version of Raclette refuses a number
# above the highest that it knows (`database.FORMAT_VERSION`). So code that writes something that older versions would
# misread raises the number in the same batch. The number never falls, and each format allows all that lower ones do.
FORMAT_KEY = b"store/format"
# FIRST: a new database, which every version can open.
# WITH_ARCHIVE: the engine has records that it reads on demand, not at the start. Older versions would miss them.
# WITH_TERMS: a change of validators (a new *term*) was approved. Older versions would follow the wrong validators.
FORMAT_FIRST, FORMAT_WITH_ARCHIVE, FORMAT_WITH_TERMS = 1, 2, 3
# Old blocks were deleted. Older versions would report damage, or answer without those blocks.
FORMAT_PRUNED = 4


class Table(StrEnum):
    """The tables. RocksDB gives each its own column family, with the options in `store.tables`.

    Older versions cannot open a database with a table that they do not know. A new kind of record therefore goes into
    an existing table, under a key prefix of its own.

    The ledger's state is on disk for one block, the *base*. A *certificate* is the engine's proof for a block.
    """

    META = "meta"  # format version, chain id, genesis hash, head, last finalised block, base
    HEADERS = "headers"  # block hash -> header RLP
    BODIES = "bodies"  # block hash -> RLP list of raw transactions
    RECEIPTS = "receipts"  # block hash -> RLP list of receipts
    CANONICAL = "canonical"  # block number (8 bytes, big-endian) -> block hash on the head's branch
    CERTIFICATES = "certificates"  # block hash -> certificate bytes
    STATE = "state"  # the state after the base: ledger key -> value
    TRIE = "trie"  # the nodes of the Merkle tree over `STATE`
    UNDO = "undo"  # block hash -> the state values that it overwrote; also those by state key (`chain.history`)
    INDEX = "index"  # transaction hash -> block hash + position in it (4 bytes); also transactions by address
    CONSENSUS = "consensus"  # the engine's own records (votes, view, locks), under keys that it chooses
    # A node's transactions to send again until a block has them, and its lists of lost or reverted transactions.
    # The tracker (the peer discovery server) keeps its undelivered announcements here.
    OUTBOX = "outbox"
    PEERS = "peers"  # known peers: signed records, scores, bans
    EVIDENCE = "evidence"  # proofs of misbehaviour


class Batch:
    """Puts and deletes, in order, to be applied all or not at all."""

    __slots__ = ("operations",)

    def __init__(self, *operations: tuple[Table, bytes, bytes | None]) -> None:
        """Begin with these (table, key, value); a value of None deletes."""
        self.operations = list(operations)

    def put(self, table: Table, key: bytes, value: bytes) -> None:
        """Set `key` to `value`."""
        self.operations.append((table, key, value))

    def put_all(self, table: Table, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        """Set each (key, value) of `pairs`."""
        self.operations += [(table, key, value) for key, value in pairs]

    def delete(self, table: Table, key: bytes) -> None:
        """Remove `key` (no error if absent)."""
        self.operations.append((table, key, None))

    def delete_all(self, table: Table, keys: Iterable[bytes]) -> None:
        """Remove each of `keys`."""
        self.operations += [(table, key, None) for key in keys]

    def __len__(self) -> int:
        return len(self.operations)


class Reader(Protocol):
    """The read operations of a store or snapshot."""

    def get(self, table: Table, key: bytes) -> bytes | None:
        """Return the value, or None."""

    def get_many(self, table: Table, keys: list[bytes]) -> list[bytes | None]:
        """Return the values in the order of `keys`, with None for each missing key."""

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over (key, value) with start <= key < stop in key order; a `stop` of None means no upper bound.

        `reverse` gives the same pairs from the highest key down. Writes during the iteration do not affect it.
        """


class Store(Reader, Protocol):
    """Ordered byte keys in named tables. Used from one thread, but `sync` may run in another."""

    def write(self, batch: Batch) -> None:
        """Apply `batch` atomically; visible to reads at once. Raises StoreDamaged, StoreRefused."""

    def sync(self) -> None:
        """Return when every earlier write would survive a power loss. Thread-safe."""

    def snapshot(self) -> Reader:
        """Return a read-only view that later writes do not affect. It needs no release; use it only until `close`."""

    def close(self) -> None:
        """Flush and release. Idempotent."""
