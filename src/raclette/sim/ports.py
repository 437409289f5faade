"""Receiving ports: the download bandwidth of a node, shared by all its senders.

A frame occupies the sender's port for size / upload and the receiver's port for size / download. The two overlap
(cut-through), so an idle path costs size / min(upload, download) once. A frame reaches the receiving port one port time
before the moment at which it would arrive on an idle path.

A *frame* is one message. There are two models. `FairPort` decides a frame's arrival as time passes; `network.py` and
the testbed of real processes use it. `Calendar` fixes the arrival when the frame is sent, as the large simulations of
`engines/links.py` require. All times are in nanoseconds.
"""

from bisect import bisect_left
from heapq import heapify, heappop, heappush
from typing import Generic, TypeVar

from raclette.primitives.units import MILLISECOND

T = TypeVar("T")

# For callers of `Calendar`: after a link has booked it for this long without a pause, the link leaves 1/128 of that
# time (a right shift by `PAUSE_SHIFT`) to other links.
BURST_NS = 10 * MILLISECOND
PAUSE_SHIFT = 7


class Transfer(Generic[T]):
    """One frame at a `FairPort`: `left` is the port time that it still needs, `due` its arrival on an idle path."""

    __slots__ = ("due", "item", "left", "sender")

    def __init__(self, sender: int, length: int, due: int, item: T) -> None:
        self.sender = sender
        self.left = length
        self.due = due
        self.item = item


class FairPort(Generic[T]):
    """A receiving port with preemptive, self-clocked fair queueing between senders.

    A transfer gets a finish tag when it reaches the port: its length, plus its sender's last tag or the port's virtual
    time, whichever is later. The port serves the lowest tag. Backlogged senders therefore get equal shares, a small
    frame interrupts another sender's large one, and one sender's frames finish in the order in which they came.
    """

    __slots__ = ("_active", "_clock", "_coming", "_count", "_tags", "_virtual")

    def __init__(self) -> None:
        # Heaps of (begin, sequence number, transfer) before the port, and of (finish tag, ...) at the port.
        self._coming: list[tuple[int, int, Transfer[T]]] = []
        self._active: list[tuple[int, int, Transfer[T]]] = []
        # Each sender's last finish tag.
        self._tags: dict[int, int] = {}
        # The time up to which the port has served, its virtual time (on the scale of tags), and the sequence number.
        self._clock = self._virtual = self._count = 0

    def add(self, begin: int, transfer: Transfer[T]) -> None:
        """Let `transfer` reach the port at `begin`, which is not before the time of the last `advance`."""
        self._count += 1
        heappush(self._coming, (begin, self._count, transfer))

    def advance(self, now: int) -> list[Transfer[T]]:
        """Serve transfers up to `now`; return those that finished, in order."""
        coming, active, clock, virtual = self._coming, self._active, self._clock, self._virtual
        finished = []
        while True:
            # Serve until the next transfer reaches the port, then admit that one and repeat.
            admits = coming and coming[0][0] <= now
            until = coming[0][0] if admits else now
            while active and clock < until:
                tag, _, transfer = active[0]
                clock += transfer.left
                if clock <= until:
                    transfer.left = 0
                    heappop(active)
                    finished.append(transfer)
                else:
                    transfer.left, clock = clock - until, until
                if tag - transfer.left > virtual:
                    virtual = tag - transfer.left
            if clock < until:
                clock = until
            if not admits:
                self._clock, self._virtual = clock, virtual
                return finished
            _, count, transfer = heappop(coming)
            last = self._tags.get(transfer.sender, 0)
            tag = self._tags[transfer.sender] = (last if last > virtual else virtual) + transfer.left
            heappush(active, (tag, count, transfer))

    def late_finish(self, now: int) -> int | None:
        """Return when the transfer in service finishes if it is not interrupted; None unless it was due by `now`."""
        if self._active and self._active[0][2].due <= now:
            return self._clock + self._active[0][2].left
        return None

    def drop(self, sender: int) -> list[Transfer[T]]:
        """Remove and return the unfinished transfers of `sender`."""
        dropped = []
        for queue in (self._active, self._coming):
            dropped += [entry[2] for entry in sorted(queue) if entry[2].sender == sender]
            queue[:] = [entry for entry in queue if entry[2].sender != sender]
            heapify(queue)
        self._tags.pop(sender, None)
        return dropped


class Calendar:
    """A receiving port as booked spans of time. A frame fills the earliest free time, in pieces if necessary."""

    __slots__ = ("_edges",)

    def __init__(self) -> None:
        # Begin and end of each span, ascending; spans neither touch nor overlap.
        self._edges: list[int] = []

    def book(self, now: int, begin: int, length: int) -> int:
        """Book `length` of free time from `begin` (not before `now`) on; return the end of the last piece."""
        edges = self._edges
        # Forget the spans that have ended; `& ~1` keeps the pairs whole.
        if edges and edges[1] < now:
            del edges[: bisect_left(edges, now) & ~1]
        # The new pieces and the spans in edges[first:after] will merge into one span from `low` to `high`.
        first = after = bisect_left(edges, begin)
        low = time = begin
        if first & 1:  # an odd index: `begin` lies in a booked span
            low, time = edges[first - 1], edges[first]
            first, after = first - 1, first + 1
        # Fill each gap that is too short for the rest.
        while after < len(edges) and edges[after] - time < length:
            length -= edges[after] - time
            time = edges[after + 1]
            after += 2
        end = high = time + length
        if after < len(edges) and edges[after] == end:
            high = edges[after + 1]
            after += 2
        edges[first:after] = low, high
        return end
