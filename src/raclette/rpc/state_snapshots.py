"""What the chain was after a block, for other threads, and for as long as somebody asks about it."""

import asyncio
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, Protocol, TypeGuard, TypeVar, runtime_checkable

from raclette.chain.ledger import StateReader, Transaction
from raclette.chain.past import FrozenState, PastState

# States for other threads at hand, and the seconds that each stays so: it holds on to everything that the database had
# then.
MOMENTS_MAX = 4
MOMENT_S = 10.0

T = TypeVar("T")


@runtime_checkable
class LongMemory(Protocol):
    """A view that saves others work."""

    def past(self, block_hash: bytes) -> PastState | None:
        """An old state, to be made in another thread. None where the view has it at hand."""
        ...

    def frozen(self, block_hash: bytes) -> FrozenState | None:
        """A state that is at hand, to be read in another thread. None if it is no longer kept."""
        ...

    def decode(self, raw: bytes) -> Transaction:
        """As the ledger's, but what the node has decoded lately is not decoded again."""
        ...


# By class and protocol: whether one fits the other.
_FITS: dict[tuple[type, Any], bool] = {}


def fits(thing: object, protocol: Any) -> bool:
    """As `isinstance`, which looks at every member of a protocol each time; here once for each class."""
    key = type(thing), protocol
    known = _FITS.get(key)
    if known is None:
        known = _FITS[key] = isinstance(thing, protocol)
    return known


def remembers(view: object) -> TypeGuard[LongMemory]:
    """Is it such a view?"""
    return fits(view, LongMemory)


class Moment(NamedTuple):
    """What contracts can see of the chain after a block: its state, and the hash of any block before."""

    state: StateReader
    block_hash: Callable[[int], bytes]


class Moments(Generic[T]):
    """What holds on to a moment of the database, by block, and not for long."""

    def __init__(self) -> None:
        # Each with the timer that ends it. A timer that is not cancelled holds on to its snapshot for `MOMENT_S`, and
        # a store in memory pays for each snapshot with every write.
        self._kept: dict[bytes, tuple[T, asyncio.TimerHandle]] = {}

    def find(self, block_hash: bytes) -> T | None:
        """Return what is kept of the block, or None."""
        found = self._kept.get(block_hash)
        return None if found is None else found[0]

    def get(self, block_hash: bytes, make: Callable[[bytes], T | None]) -> T | None:
        """Return what is kept of the block, or else keep and return what `make` makes."""
        found = self.find(block_hash)
        if found is None and (found := make(block_hash)) is not None:
            self.put(block_hash, found)
        return found

    def put(self, block_hash: bytes, moment: T) -> None:
        """Keep this of the block, in place of what was kept of it."""
        self._forget(block_hash)
        if len(self._kept) >= MOMENTS_MAX:
            self._forget(next(iter(self._kept)))
        timer = asyncio.get_running_loop().call_later(MOMENT_S, self._forget, block_hash)
        self._kept[block_hash] = moment, timer

    def _forget(self, block_hash: bytes) -> None:
        if (kept := self._kept.pop(block_hash, None)) is not None:
            kept[1].cancel()
