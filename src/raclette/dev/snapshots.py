"""Snapshots and restore points of a development chain."""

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
    least_price: int
    # Seconds between the timestamps of two blocks; None: as the clock has them.
    step: int | None


class Moment(NamedTuple):
    """Snapshot of the chain: its head, and everything that was set for the blocks after it."""

    head: bytes
    edits: Entries
    waiting: tuple[Transaction, ...]
    now: int
    fixed: int | None
    coinbase: bytes
    next_fee: int | None = None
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
        self._taken = 0
        self._points: WeakSet[Point] = WeakSet()

    def add(self, moment: Moment) -> int:
        """Keep a snapshot and return its number, counted from 1."""
        self._taken += 1
        self.moments[self._taken] = moment
        return self._taken

    def revert(self, number: int) -> Moment | None:
        """Return a snapshot and drop later ones; None if it is unknown."""
        if number in self.moments:
            self.moments = {taken: each for taken, each in self.moments.items() if taken <= number}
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
