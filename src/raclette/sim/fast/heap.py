"""An ordered queue of (time, payload) in one array: a heap with four children a node.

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
    """Insert; the new size. There must be room: size < len(heap)."""
    place = size
    while place > 0:
        above = (place - 1) >> 2
        t = heap[above, WHEN]
        if t < time or (t == time and heap[above, PAYLOAD] <= payload):
            break
        heap[place, WHEN] = t
        heap[place, PAYLOAD] = heap[above, PAYLOAD]
        place = above
    heap[place, WHEN] = time
    heap[place, PAYLOAD] = payload
    return size + 1


def _before(time: Number, payload: Number, other: Number, its_payload: Number) -> Number:
    """Compare two events without a branch, which would be mispredicted half of the time."""
    return (time < other) | ((time == other) & (payload < its_payload))


@compiled
def drop_first(heap: Rows, size: Number) -> Number:
    """Remove the first of `size` > 0 rows; the new size."""
    size -= 1
    time = heap[size, WHEN]
    payload = heap[size, PAYLOAD]
    place = 0
    while 4 * place + 4 < size:
        # Of four children the first: one of two pairs each, and then of those.
        child = 4 * place + 1
        t, p = heap[child, WHEN], heap[child, PAYLOAD]
        u, q = heap[child + 1, WHEN], heap[child + 1, PAYLOAD]
        v, r = heap[child + 2, WHEN], heap[child + 2, PAYLOAD]
        w, s = heap[child + 3, WHEN], heap[child + 3, PAYLOAD]
        second, fourth = _before(u, q, t, p), _before(w, s, v, r)
        t, p = u if second else t, q if second else p
        v, r = w if fourth else v, s if fourth else r
        behind = _before(v, r, t, p)
        t, p = v if behind else t, r if behind else p
        if not _before(t, p, time, payload):
            break
        heap[place, WHEN] = t
        heap[place, PAYLOAD] = p
        place = child + 2 + fourth if behind else child + second
    # The last children may be fewer than four, and have none themselves.
    last, t, p = place, time, payload
    for child in range(4 * place + 1, min(4 * place + 5, size)):
        if _before(heap[child, WHEN], heap[child, PAYLOAD], t, p):
            last, t, p = child, heap[child, WHEN], heap[child, PAYLOAD]
    heap[place, WHEN] = t
    heap[place, PAYLOAD] = p
    heap[last, WHEN] = time
    heap[last, PAYLOAD] = payload
    return size
