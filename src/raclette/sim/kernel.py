"""The reference kernel: virtual time, an ordered event queue, and a digest of all events.

Every `World` of the simulator has one. Events are ordered by `(time, where, counter)`, never by insertion, so another
implementation can agree bit by bit. `where` packs the kind, receiver and sender (see `place`), and the caller's
`counter` orders events with equal `where`. The digest hashes each event as four 64-bit integers: time, where, counter,
content. Equal digests mean equal runs.
"""

from array import array
from collections.abc import Callable
from enum import IntEnum
from hashlib import blake2b
from heapq import heappop, heappush
from sys import byteorder
from typing import Any

# Nodes are numbered in 24 bits inside `where`: 16 million is far above the largest world (100,000).
_NODE_BITS = 24
NODES_MAX = 1 << _NODE_BITS
# Integers kept before they are hashed: large enough that hashing is not felt, small enough to stay in the cache.
_ROW_INTEGERS = 4 * 4096


class Kind(IntEnum):
    """Kind of an event; at one instant lower kinds come first."""

    START = 0
    FAULT = 1
    LINK = 2  # a link connects or disconnects
    SYNCED = 3  # an fsync ends
    ARRIVAL = 4
    UPLINK = 5  # a sender can transmit its next queued frame
    WAKE = 6  # a busy or paused node continues
    TIMER = 7
    SEALED = 8  # a miner finds a nonce
    CLIENT = 9
    WATCH = 10  # nothing schedules this kind


# Names one scheduled event, so that it can be cancelled: where, counter.
type Ticket = tuple[int, int]
type Action = Callable[[Any], None]


def place(kind: Kind, receiver: int, sender: int = 0) -> int:
    """Pack kind, receiver and sender into an event's `where`, an integer below 2**56."""
    return kind << 2 * _NODE_BITS | receiver << _NODE_BITS | sender


class Kernel:
    """Event queue; `now` is virtual time in nanoseconds from 0."""

    __slots__ = ("_cancelled", "_hash", "_hashed", "_heap", "_limit", "_rows", "now")

    def __init__(self) -> None:
        self.now = 0
        self._hashed = 0
        # Entries are (time, where, counter, content, action, argument).
        self._heap: list[tuple[int, int, int, int, Action, Any]] = []
        self._cancelled: set[tuple[int, int]] = set()
        # Four integers for each event that has run and is not hashed yet; `_hashed` counts the integers before these.
        self._rows: list[int] = []
        self._hash = blake2b(digest_size=32)
        # The horizon of `run_until`; -1 after `halt`.
        self._limit = 0

    def schedule(self, time: int, where: int, counter: int, content: int, action: Action, argument: Any) -> Ticket:
        """Schedule `action(argument)` at `time`, or now if that is past.

        (time, where, counter) must be unique; `content` (64 bits) represents the argument in the trace.
        """
        if time < self.now:
            time = self.now
        heappush(self._heap, (time, where, counter, content, action, argument))
        return where, counter

    def cancel(self, ticket: Ticket) -> None:
        """Cancel an event that has not run yet; it leaves no trace."""
        self._cancelled.add(ticket)

    def halt(self) -> None:
        """End `run_until` after the current event."""
        self._limit = -1

    @property
    def events(self) -> int:
        """The number of events run."""
        return (self._hashed + len(self._rows)) // 4

    @property
    def pending(self) -> int:
        """The number of queued events, including cancelled ones until their time."""
        return len(self._heap)

    def run_until(self, horizon: int) -> bool:
        """Run all events up to and including `horizon`; return False if halted before."""
        self._limit = horizon
        heap, rows, cancelled = self._heap, self._rows, self._cancelled
        while heap:
            event = heappop(heap)
            time, where, counter, content, action, argument = event
            if time > self._limit:
                heappush(heap, event)
                break
            if cancelled and (where, counter) in cancelled:
                cancelled.remove((where, counter))
                continue
            self.now = time
            rows += (time, where, counter, content)
            if len(rows) >= _ROW_INTEGERS:
                self._fold()
            action(argument)
        if self._limit < 0:
            return False
        self.now = max(self.now, horizon)
        return True

    def _fold(self) -> None:
        """Hash the buffered integers, little-endian on every machine, and empty the buffer."""
        packed = array("Q", self._rows)
        if byteorder == "big":
            packed.byteswap()
        self._hash.update(packed)
        self._hashed += len(packed)
        self._rows.clear()

    def digest(self) -> str:
        """Return the hex digest of all events so far."""
        self._fold()
        return self._hash.copy().hexdigest()
