"""Short-lived cache of state snapshots for worker threads."""

import asyncio
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, Protocol, TypeGuard, TypeVar, runtime_checkable

from raclette.chain.ledger import Executed, StateReader, Transaction
from raclette.chain.state_snapshots import FrozenState, PastState

# Cached snapshots, and their lifetime in seconds: each pins the database contents of its time.
SNAPSHOTS_MAX = 4
SNAPSHOT_S = 10.0

T = TypeVar("T")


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


# By class and protocol: whether one fits the other.
_FITS: dict[tuple[type, Any], bool] = {}


def fits(thing: object, protocol: Any) -> bool:
    """Return `isinstance(thing, protocol)`, cached per class because protocol checks are slow."""
    key = type(thing), protocol
    known = _FITS.get(key)
    if known is None:
        known = _FITS[key] = isinstance(thing, protocol)
    return known


def remembers(view: object) -> TypeGuard[SnapshotView]:
    """Return whether the view implements `SnapshotView`."""
    return fits(view, SnapshotView)


class StateSnapshot(NamedTuple):
    """The chain as contracts see it after a block: the state and the hashes of earlier blocks."""

    state: StateReader
    block_hash: Callable[[int], bytes]


class SnapshotCache(Generic[T]):
    """A small cache by block hash whose entries expire, since they pin database snapshots."""

    def __init__(self) -> None:
        # Each with the timer that ends it. A timer that is not cancelled holds on to its snapshot for `SNAPSHOT_S`, and
        # a store in memory pays for each snapshot with every write.
        self._kept: dict[bytes, tuple[T, asyncio.TimerHandle]] = {}

    def find(self, block_hash: bytes) -> T | None:
        """Return the block's entry, or None."""
        found = self._kept.get(block_hash)
        return None if found is None else found[0]

    def get(self, block_hash: bytes, make: Callable[[bytes], T | None]) -> T | None:
        """Return the block's entry, created by `make` if missing."""
        found = self.find(block_hash)
        if found is None and (found := make(block_hash)) is not None:
            self.put(block_hash, found)
        return found

    def put(self, block_hash: bytes, snapshot: T) -> None:
        """Store or replace the block's entry."""
        self._forget(block_hash)
        if len(self._kept) >= SNAPSHOTS_MAX:
            self._forget(next(iter(self._kept)))
        timer = asyncio.get_running_loop().call_later(SNAPSHOT_S, self._forget, block_hash)
        self._kept[block_hash] = snapshot, timer

    def _forget(self, block_hash: bytes) -> None:
        if (kept := self._kept.pop(block_hash, None)) is not None:
            kept[1].cancel()
