"""Bookkeeping of a development chain's snapshots and restore points. `DevChain` captures and applies them.

A *snapshot* has a number and serves `evm_snapshot` and `evm_revert`; reverting to it drops all later snapshots. A
*restore point* serves `raclette.testing`. It survives reverts, and also brings back the snapshots of its time.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple
from weakref import WeakSet

from raclette.chain.ledger import Transaction
from raclette.chain.state import Changes as Entries


class Settings(NamedTuple):
    """Rules for all blocks from now on."""

    chain_id: int
    gas_limit: int | None
    least_price: int  # minimum gas price in wei
    # Seconds between the timestamps of two blocks; None: follow the clock.
    step: int | None


class Moment(NamedTuple):
    """Snapshot of the chain: its head, and everything that was set for the blocks after it."""

    head: bytes
    edits: Entries  # state changes made by RPC since the head
    waiting: tuple[Transaction, ...]  # the mempool
    now: int  # the chain's clock, in Unix seconds
    fixed: int | None  # the next block's timestamp, if it was set
    coinbase: bytes
    next_fee: int | None = None  # the next block's base fee, if it was set
    # What PREVRANDAO answers in the next block, if that was set.
    random: bytes | None = None
    # None: keep the current settings.
    settings: Settings | None = None


@dataclass(frozen=True, eq=False)
class Point:
    """A restore point: a `Moment`, with the snapshots at that time."""

    moment: Moment
    snapshots: Mapping[int, Moment]


class Snapshots:
    """The numbered snapshots, and the restore points that callers still hold."""

    def __init__(self) -> None:
        self.moments: dict[int, Moment] = {}
        self._last_number = 0
        self._points: WeakSet[Point] = WeakSet()

    def add(self, moment: Moment) -> int:
        """Keep a snapshot and return its number, counted from 1."""
        self._last_number += 1
        self.moments[self._last_number] = moment
        return self._last_number

    def revert(self, number: int) -> Moment | None:
        """Return a snapshot and drop later ones; None if it is unknown."""
        if number in self.moments:
            self.moments = {key: each for key, each in self.moments.items() if key <= number}
        return self.moments.get(number)

    def remember(self, moment: Moment) -> Point:
        """Return a restore point."""
        point = Point(moment, dict(self.moments))
        self._points.add(point)
        return point

    def restore(self, point: Point) -> Moment | None:
        """Restore the snapshots of a point and return its moment; None after `clear`."""
        if point not in self._points:
            return None
        self.moments = dict(point.snapshots)
        return point.moment

    def clear(self) -> None:
        """Drop all snapshots and invalidate all restore points."""
        self.moments.clear()
        self._points.clear()

    def heads(self) -> set[bytes]:
        """Return the hashes of the blocks that a snapshot or a restore point can make the head."""
        held = (each for point in self._points for each in (point.moment, *point.snapshots.values()))
        return {moment.head for moment in (*self.moments.values(), *held)}
