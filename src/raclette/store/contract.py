"""The key-value store interface and the table names.

A store has ordered byte keys in named tables. A batch is atomic across tables. After `write` the batch is visible and
survives a process crash (kill -9); after `sync` it also survives a power loss. A node therefore syncs before it
sends a vote, so that it cannot forget a vote that a peer has seen.

`store.rocks` implements the interface on disk, and `store.memory` in memory. Below, the *engine* is the node's
consensus protocol, and the *ledger* is the application that executes transactions. RLP is Ethereum's serialisation.
"""

from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Protocol

# Key in `Table.META` of the database's format number (4 bytes). The number rises when the node first writes something
# that older versions of Raclette would misread:
# - WITH_ARCHIVE: a record in an engine's archive (its records that are read on demand). Older versions would miss it.
# - WITH_TERMS: the approval of a new validator set (a term). Older versions would follow the wrong validators.
# - PRUNED: the deletion of old blocks. Older versions would report damage, or answer without those blocks.
FORMAT_KEY = b"store/format"
FORMAT_FIRST, FORMAT_WITH_ARCHIVE, FORMAT_WITH_TERMS = 1, 2, 3
FORMAT_PRUNED = 4


class Table(StrEnum):
    """The tables, one per kind of record. RocksDB gives each its own column family and options.

    The *flat state* is the ledger's state as plain keys and values; the *trie* is the Merkle tree over it. A
    *certificate* is the engine's proof that a block is final.
    """

    META = "meta"  # format version, chain id, genesis hash, head, last finalised block, block of the flat state
    HEADERS = "headers"  # block hash -> header RLP
    BODIES = "bodies"  # block hash -> RLP list of raw transactions
    RECEIPTS = "receipts"  # block hash -> RLP list of receipts
    CANONICAL = "canonical"  # block number (8 bytes, big-endian) -> block hash
    CERTIFICATES = "certificates"  # block hash -> certificate bytes
    STATE = "state"  # flat finalised state: ledger key -> value
    TRIE = "trie"  # nodes of the finalised state trie
    UNDO = "undo"  # block hash -> data to revert the block; also each state key's old values (`chain.history`)
    INDEX = "index"  # transaction hash -> block hash + position (4 bytes); also transactions by address
    CONSENSUS = "consensus"  # the engine's own records (votes, view, prepared certificates) and its archive
    OUTBOX = "outbox"  # transactions and announcements to send again, and lists of those lost or reverted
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
        """Return the values in the order of the keys."""

    def scan(
        self, table: Table, start: bytes = b"", stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over the pairs with start <= key < stop in key order, or in reverse."""


class Store(Reader, Protocol):
    """Ordered byte keys in named tables. Used from one thread, but `sync` may run in another."""

    def write(self, batch: Batch) -> None:
        """Apply `batch` atomically; visible to reads at once. Raises StoreDamaged, StoreRefused."""

    def sync(self) -> None:
        """Return when every earlier write would survive a power loss. Thread-safe."""

    def snapshot(self) -> Reader:
        """Return a read-only view that later writes do not affect."""

    def close(self) -> None:
        """Flush and release. Idempotent."""
