"""The event queue of the compiled simulator: a min-heap of (time, payload) rows with four children per node.

The payload is the tie-break: at one time the lower payload comes first. Equal sets of rows therefore leave in the same
order, in whatever order they came. Four children instead of two make the heap half as deep, and the four lie in one
cache line.

    heap = make_heap(1024)              # int64, one row an event; grow it with `grown` when `size` comes near
    size = push(heap, size, time, payload)
    time, payload = heap[0]             # the first, if size > 0
    size = drop_first(heap, size)
"""

from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled

Rows = npt.NDArray[Any]
# Columns of a heap.
WHEN, PAYLOAD = range(2)


def make_heap(capacity: int) -> Rows:
    """Allocate a heap for `capacity` events."""
    return np.empty((capacity, 2), dtype=np.int64)


def grown(rows: Rows, capacity: int) -> Rows:
    """Return a copy of `rows` (of any width) with room for `capacity`."""
    larger = np.empty((capacity, *rows.shape[1:]), dtype=rows.dtype)
    larger[: len(rows)] = rows
    return larger


@compiled
def push(heap: Rows, size: Number, time: Number, payload: Number) -> Number:
    """Insert an event and return the new size. There must be room: size < len(heap)."""
    hole = size
    while hole > 0:
        parent = (hole - 1) >> 2
        parent_time = heap[parent, WHEN]
        if parent_time < time or (parent_time == time and heap[parent, PAYLOAD] <= payload):
            break
        heap[hole, WHEN] = parent_time
        heap[hole, PAYLOAD] = heap[parent, PAYLOAD]
        hole = parent
    heap[hole, WHEN] = time
    heap[hole, PAYLOAD] = payload
    return size + 1


def _before(time: Number, payload: Number, other_time: Number, other_payload: Number) -> Number:
    """Return whether the first event precedes the other. A branch here would be mispredicted half of the time."""
    return (time < other_time) | ((time == other_time) & (payload < other_payload))


@compiled
def drop_first(heap: Rows, size: Number) -> Number:
    """Remove the earliest of `size` > 0 rows and return the new size. The last row sifts down from the root."""
    size -= 1
    time = heap[size, WHEN]
    payload = heap[size, PAYLOAD]
    hole = 0
    while 4 * hole + 4 < size:
        # A tournament of the four children's (time, payload): 1 against 2, 3 against 4, then the left winner against
        # the right one. The earliest ends up in (t1, p1).
        child = 4 * hole + 1
        t1, p1 = heap[child, WHEN], heap[child, PAYLOAD]
        t2, p2 = heap[child + 1, WHEN], heap[child + 1, PAYLOAD]
        t3, p3 = heap[child + 2, WHEN], heap[child + 2, PAYLOAD]
        t4, p4 = heap[child + 3, WHEN], heap[child + 3, PAYLOAD]
        second_wins, fourth_wins = _before(t2, p2, t1, p1), _before(t4, p4, t3, p3)
        t1, p1 = t2 if second_wins else t1, p2 if second_wins else p1
        t3, p3 = t4 if fourth_wins else t3, p4 if fourth_wins else p3
        right_wins = _before(t3, p3, t1, p1)
        t1, p1 = t3 if right_wins else t1, p3 if right_wins else p1
        if not _before(t1, p1, time, payload):
            break
        heap[hole, WHEN] = t1
        heap[hole, PAYLOAD] = p1
        hole = child + 2 + fourth_wins if right_wins else child + second_wins
    # The last children may be fewer than four, and have none themselves.
    destination, t1, p1 = hole, time, payload
    for child in range(4 * hole + 1, min(4 * hole + 5, size)):
        if _before(heap[child, WHEN], heap[child, PAYLOAD], t1, p1):
            destination, t1, p1 = child, heap[child, WHEN], heap[child, PAYLOAD]
    # The earliest row fills the hole. If that is the sifted row, `destination` is the hole, and both writes are equal.
    heap[hole, WHEN] = t1
    heap[hole, PAYLOAD] = p1
    heap[destination, WHEN] = time
    heap[destination, PAYLOAD] = payload
    return size
