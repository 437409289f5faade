"""Short-lived cache of state snapshots for worker threads.

The node's state changes with each block, so `lookup.Lookup` gives its threads immutable snapshots instead. A *view* is
the read-only interface of a node; those that can make snapshots implement `SnapshotView`.
"""

import asyncio
from collections.abc import Callable
from typing import Any, NamedTuple, Protocol, TypeGuard, runtime_checkable

from raclette.chain.ledger import Executed, StateReader, Transaction
from raclette.chain.state_snapshots import FrozenState, PastState

# Cached snapshots, and their lifetime in seconds: each pins the database contents of its time.
SNAPSHOTS_MAX = 4
SNAPSHOT_S = 10.0


@runtime_checkable
class SnapshotView(Protocol):
    """A view that offers state snapshots and cached decoding."""

    def past(self, block_hash: bytes) -> PastState | None:
        """Return an old state to rebuild in another thread; None if the view has it in memory."""
        ...

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """Return a recent state to read in another thread; None if it is no longer kept."""
        ...

    def in_memory(self, block_hash: bytes) -> Executed | None:
        """Return a recent block's receipts and decoded transactions; None if they would have to be read."""
        ...

    def decode(self, raw: bytes) -> Transaction:
        """Decode a transaction as the ledger does, using the node's cache."""
        ...


# (class, protocol) -> whether the class implements the protocol.
_FITS: dict[tuple[type, Any], bool] = {}


def fits(thing: object, protocol: Any) -> bool:
    """Return `isinstance(thing, protocol)`, cached per class because protocol checks are slow."""
    key = type(thing), protocol
    known = _FITS.get(key)
    if known is None:
        known = _FITS[key] = isinstance(thing, protocol)
    return known


def has_snapshots(view: object) -> TypeGuard[SnapshotView]:
    """Return whether the view implements `SnapshotView`."""
    return fits(view, SnapshotView)


class StateSnapshot(NamedTuple):
    """The chain as contracts see it after a block: the state and the hashes of earlier blocks."""

    state: StateReader
    block_hash: Callable[[int], bytes]


class SnapshotCache[T]:
    """A small cache by block hash whose entries expire, since they pin database snapshots."""

    def __init__(self) -> None:
        # Block hash -> (snapshot, expiry timer), oldest first. Snapshots should be released early, since each open one
        # slows down every write to an in-memory store.
        self._entries: dict[bytes, tuple[T, asyncio.TimerHandle]] = {}

    def find(self, block_hash: bytes) -> T | None:
        """Return the block's entry, or None."""
        entry = self._entries.get(block_hash)
        return None if entry is None else entry[0]

    def get(self, block_hash: bytes, make: Callable[[bytes], T | None]) -> T | None:
        """Return the block's entry, created by `make` if missing."""
        snapshot = self.find(block_hash)
        if snapshot is None and (snapshot := make(block_hash)) is not None:
            self.put(block_hash, snapshot)
        return snapshot

    def put(self, block_hash: bytes, snapshot: T) -> None:
        """Store or replace the block's entry."""
        self._evict(block_hash)
        if len(self._entries) >= SNAPSHOTS_MAX:
            self._evict(next(iter(self._entries)))
        timer = asyncio.get_running_loop().call_later(SNAPSHOT_S, self._evict, block_hash)
        self._entries[block_hash] = snapshot, timer

    def _evict(self, block_hash: bytes) -> None:
        if (entry := self._entries.pop(block_hash, None)) is not None:
            _, timer = entry
            timer.cancel()
