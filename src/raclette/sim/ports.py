"""Receiving ports: the download bandwidth of a node, shared by all its senders.

A frame occupies the sender's port for size / upload and the receiver's port for size / download. The two overlap
(cut-through), so an idle path costs size / min(upload, download) once. A frame therefore reaches the receiving port
size / download earlier than it would finish arriving on an idle path.

A *frame* is one message. There are two models. `FairPort` decides a frame's arrival as time passes; `network.py` and
the testbed of real processes use it. `Calendar` fixes the arrival when the frame is sent, as the large simulations of
`engines/links.py` require. All times are in nanoseconds.
"""

from bisect import bisect_left
from heapq import heapify, heappop, heappush

from raclette.primitives.units import MILLISECOND

# For callers of `Calendar`: after a link has booked it for this long without a pause, the link leaves 1/128 of that
# time (a right shift by `PAUSE_SHIFT`) to other links.
BURST_NS = 10 * MILLISECOND
PAUSE_SHIFT = 7


class Transfer[T]:
    """One frame at a `FairPort`: `left` is the port time that it still needs, `due` its arrival on an idle path."""

    __slots__ = ("due", "handicap", "item", "left", "sender")

    def __init__(self, sender: int, length: int, due: int, item: T, handicap: int = 1) -> None:
        self.handicap = handicap  # beside other senders, it gets 1 / handicap of a fair share
        self.sender = sender
        self.left = length
        self.due = due
        self.item = item


class FairPort[T]:
    """A receiving port with preemptive, self-clocked fair queueing between senders.

    A transfer gets a finish tag when it reaches the port: the port time that it needs, plus its sender's last tag or
    the port's virtual time, whichever is later. The port serves the lowest tag. Backlogged senders therefore get equal
    shares, a small frame interrupts another sender's large one, and one sender's frames finish in their order.
    """

    __slots__ = ("_approaching", "_at_port", "_last_tag_by_sender", "_sequence", "_served_until", "_virtual_time")

    def __init__(self) -> None:
        # Heaps of (begin, sequence number, transfer) before the port, and of (finish tag, ...) at the port.
        self._approaching: list[tuple[int, int, Transfer[T]]] = []
        self._at_port: list[tuple[int, int, Transfer[T]]] = []
        self._last_tag_by_sender: dict[int, int] = {}
        # `_virtual_time` is the clock of fair queueing, on the scale of finish tags; it is not the simulator's time.
        self._served_until = self._virtual_time = self._sequence = 0

    def add(self, begin: int, transfer: Transfer[T]) -> None:
        """Let `transfer` reach the port at `begin`, which is not before the time of the last `advance`."""
        self._sequence += 1
        heappush(self._approaching, (begin, self._sequence, transfer))

    def advance(self, now: int) -> list[Transfer[T]]:
        """Serve transfers up to `now`; return those that finished, in order."""
        approaching, at_port, clock, virtual_time = (
            self._approaching,
            self._at_port,
            self._served_until,
            self._virtual_time,
        )
        finished = []
        while True:
            # Serve until the next transfer reaches the port, then admit that one and repeat.
            has_arrival = approaching and approaching[0][0] <= now
            until = approaching[0][0] if has_arrival else now
            while at_port and clock < until:
                tag, _, transfer = at_port[0]
                clock += transfer.left
                if clock <= until:
                    transfer.left = 0
                    heappop(at_port)
                    finished.append(transfer)
                else:
                    transfer.left, clock = clock - until, until
                # Virtual time follows the transfer in service, and reaches its tag when it finishes.
                if (reached := tag - transfer.left * transfer.handicap) > virtual_time:
                    virtual_time = reached
            if clock < until:
                clock = until
            if not has_arrival:
                self._served_until, self._virtual_time = clock, virtual_time
                return finished
            _, sequence, transfer = heappop(approaching)
            last_tag = self._last_tag_by_sender.get(transfer.sender, 0)
            tag = self._last_tag_by_sender[transfer.sender] = (
                last_tag if last_tag > virtual_time else virtual_time
            ) + transfer.left * transfer.handicap
            heappush(at_port, (tag, sequence, transfer))

    def late_finish(self, now: int) -> int | None:
        """Return when the transfer in service finishes if it is not interrupted; None unless it was due by `now`."""
        if self._at_port:
            _, _, in_service = self._at_port[0]
            if in_service.due <= now:
                return self._served_until + in_service.left
        return None

    def drop(self, sender: int) -> list[Transfer[T]]:
        """Remove and return the unfinished transfers of `sender`."""
        dropped = []
        for queue in (self._at_port, self._approaching):
            dropped += [transfer for _, _, transfer in sorted(queue) if transfer.sender == sender]
            queue[:] = [(key, sequence, transfer) for key, sequence, transfer in queue if transfer.sender != sender]
            heapify(queue)
        self._last_tag_by_sender.pop(sender, None)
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
