"""Compiled timers and nonce searches, equivalent to `sim.timers`.

The functions take any named tuple with these arrays:

- `meta`: the run's scalars, the first `SHARED` of them defined here;
- `seed`: the seed of the draws;
- `nodes`: a row per node attribute, the first five of them `MEAN` to `BEGAN`;
- `timers[t, 0, node]`: when timer t is due, and `timers[t, 1, node]` the time of its queue entry (0: none);
- `queues[t]`, `sizes[t]`: the entries of timer t, and how many;
- `trace`: fired events that are not hashed yet.
"""

from hashlib import blake2b
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number
from raclette.sim.fast.arithmetic import (
    FRACTION,
    product3,
    search_uniform,
    unit_exponential,
    unit_exponential_least,
)
from raclette.sim.fast.block_relay import (
    DONE_ROW,
    INCOMPLETE,
    NO_ROW,
    NOW,
    OUT,
    RESERVE,
    SIZE,
    SLOTS,
    TRACE_CODE,
    TRACE_ROWS,
    TRACE_TIME,
    TRACED,
    RelayArrays,
    step,
)
from raclette.sim.fast.heap import PAYLOAD, WHEN, drop_first, make_heap, push
from raclette.sim.fast.relay import Rows
from raclette.sim.hash_rates import LONG_SEARCH_BITS
from raclette.sim.relay_network import KIND_SHIFT, LOOKAHEAD_MAX_NS, NEVER, NODE_BITS, NODE_MASK, SLOT_SHIFT
from raclette.sim.timers import SEAL, TIMER

Ints = npt.NDArray[Any]
# The arrays of a run, see above.
Pending = Any
Arrays = TypeVar("Arrays", bound=Any)

# Places in `meta`: blocks wanted and sealed, the last time that something was delivered or sealed, how much fired, how
# much of that is noted, the search that ends first (`FIRST_END`, `FIRST_NODE`), and how many timers are in use.
WANTED, SEALED, LAST, FIRED, NOTED, FIRST_END, FIRST_NODE, TIMERS, SHARED = range(9)
# Rows of `nodes`: mean search, searches drawn, end of the search, head, and when the search began if `END` is only a
# moment before which it does not end (KNOWN: it is the end itself).
MEAN, DRAWN, END, HEAD, BEGAN, SHARED_ROWS = range(6)
KNOWN = -1
# Second index of `timers`.
DUE_AT, QUEUED_AT = range(2)
# Room in a queue of timers for what one event may add.
QUEUE_RESERVE = 32
# Why a loop returned to Python: the run is over, or an array needs room.
FINISHED, GROW, TRACE_FULL, ROW_DONE, QUEUE_FULL, SHARED_REASONS = range(6)


def idle(seed: int, nodes: int, rows: int, timers: int, blocks: int, meta: int) -> dict[str, Ints]:
    """Allocate the shared arrays for idle `nodes`, with `rows` attributes and `meta` scalars, to mine `blocks`."""
    made: dict[str, Ints] = {
        "meta": np.zeros(meta, dtype=np.int64),
        "seed": np.array([seed & (1 << 64) - 1], dtype=np.uint64),
        "nodes": np.zeros((rows, nodes), dtype=np.int64),
        "timers": np.zeros((timers, 2, nodes), dtype=np.int64),
        "queues": np.stack([make_heap(nodes + 2 * QUEUE_RESERVE)] * timers),
        "sizes": np.zeros(timers, dtype=np.int64),
        "trace": np.zeros((TRACE_ROWS, 2), dtype=np.int64),
    }
    made["nodes"][END] = NEVER
    made["nodes"][BEGAN] = KNOWN
    made["meta"][WANTED] = blocks
    made["meta"][FIRST_END] = NEVER
    made["meta"][TIMERS] = timers
    return made


def set_timer(m: Pending, timer: Number, node: Number, time: Number) -> None:
    """Set a timer; an earlier queue entry stays and is moved when it is due."""
    m.timers[timer, DUE_AT, node] = time
    queued = m.timers[timer, QUEUED_AT, node]
    if queued == 0 or time < queued:
        m.timers[timer, QUEUED_AT, node] = time
        code = TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS
        m.sizes[timer] = push(m.queues[timer], m.sizes[timer], time, code)


def take_timer(m: Pending, timer: Number) -> Number:
    """Remove the first entry; the node whose timer is due with it, or -1."""
    time = m.queues[timer, 0, WHEN]
    code = m.queues[timer, 0, PAYLOAD]
    node = code >> NODE_BITS & NODE_MASK
    m.sizes[timer] = drop_first(m.queues[timer], m.sizes[timer])
    if m.timers[timer, QUEUED_AT, node] != time:
        return -1
    due = m.timers[timer, DUE_AT, node]
    m.timers[timer, QUEUED_AT, node] = 0
    if due == time:
        m.timers[timer, DUE_AT, node] = 0
        note_fired(m, time, TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS)
        return node
    if due != 0:
        m.timers[timer, QUEUED_AT, node] = due
        m.sizes[timer] = push(m.queues[timer], m.sizes[timer], due, code)
    return -1


def first_timer(m: Pending) -> Number:
    """Return the timer with the earliest entry; of equals the lower."""
    first, soonest = 0, NEVER
    for timer in range(m.meta[TIMERS]):
        if m.sizes[timer] > 0 and m.queues[timer, 0, WHEN] < soonest:
            first, soonest = timer, m.queues[timer, 0, WHEN]
    return first


# Searches. A block ends those of all nodes and begins as many new ones, of which one is the first to end and counts. So
# the logarithm behind a search's end is worked out only where a cheap bound does not rule out that it is the first.


def _end(m: Pending, node: Number, began: Number, length: Number) -> Number:
    """Return the end of a search of `length` (in units of 2**-48 of the node's mean)."""
    mean = m.nodes[MEAN, node]  # see `hash_rates.packed_search`
    if mean < 0:
        return min(began + 1 + product3(-mean, length, 1, FRACTION - LONG_SEARCH_BITS), NEVER)
    return min(began + 1 + product3(mean, length, 1, FRACTION), NEVER)


def _work_out_end(w: RelayArrays, m: Pending, node: Number) -> Number:
    """Compute the exact end of a search of which only a bound was known."""
    u = search_uniform(m.seed[0], node, m.nodes[DRAWN, node])
    end = _end(m, node, m.nodes[BEGAN, node], unit_exponential(u, w.tables))
    m.nodes[END, node] = end
    m.nodes[BEGAN, node] = KNOWN
    return end


def _first_end(m: Pending) -> Number:
    """Return the node with the earliest end or bound; of equals the lowest."""
    ends = m.nodes[END]
    soonest = NEVER
    for node in range(len(ends)):
        soonest = min(soonest, ends[node])
    node = 0
    while ends[node] != soonest:
        node += 1
    return node


def stop_search(w: RelayArrays, m: Pending, node: Number) -> None:
    """Stop the search of `node`."""
    m.nodes[END, node] = NEVER
    m.nodes[BEGAN, node] = KNOWN
    if m.meta[FIRST_NODE] == node:
        first = _first_end(m)
        while m.nodes[BEGAN, first] != KNOWN:
            _work_out_end(w, m, first)
            first = _first_end(m)
        m.meta[FIRST_NODE] = first
        m.meta[FIRST_END] = m.nodes[END, first]


def start_search(w: RelayArrays, m: Pending, time: Number, node: Number) -> None:
    """Start a new search and draw its end."""
    stop_search(w, m, node)
    m.nodes[DRAWN, node] += 1
    u = search_uniform(m.seed[0], node, m.nodes[DRAWN, node])
    m.nodes[BEGAN, node] = time
    m.nodes[END, node] = _end(m, node, time, unit_exponential_least(u))
    if m.nodes[END, node] > m.meta[FIRST_END]:
        return
    end = _work_out_end(w, m, node)
    if end < m.meta[FIRST_END] or (end == m.meta[FIRST_END] and node < m.meta[FIRST_NODE]):
        m.meta[FIRST_END] = end
        m.meta[FIRST_NODE] = node


def end_search(w: RelayArrays, m: Pending) -> Number:
    """End the first search; return its node."""
    time, node = m.meta[FIRST_END], m.meta[FIRST_NODE]
    note_fired(m, time, SEAL << KIND_SHIFT | node << NODE_BITS)
    stop_search(w, m, node)
    m.meta[SEALED] += 1
    m.meta[LAST] = time
    return node


def note_fired(m: Pending, time: Number, code: Number) -> None:
    """Add an event to the trace."""
    place = m.meta[NOTED]
    m.trace[place, TRACE_TIME] = time
    m.trace[place, TRACE_CODE] = code
    m.meta[NOTED] = place + 1
    m.meta[FIRED] += 1


def end_of_run(w: RelayArrays, m: Pending) -> Number:
    """Compute `Relay._end`."""
    if m.meta[SEALED] < m.meta[WANTED]:
        return NEVER
    if w.meta[INCOMPLETE] == 0:
        return m.meta[LAST] + LOOKAHEAD_MAX_NS
    return NEVER if w.meta[SIZE] > 0 else w.meta[NOW] + LOOKAHEAD_MAX_NS


# What comes next, see `coming`.
NOTHING, MESSAGE, TIMER_DUE, SEARCH_ENDS = range(4)


def coming(w: RelayArrays, m: Pending) -> tuple[Number, Number, Number]:
    """Return (kind, timer, time) of the next event; the kind is NOTHING if the run is over.

    At equal times messages come first, then timers. A message's time is in its queue, not in the result.
    """
    timer = first_timer(m)
    due = m.queues[timer, 0, WHEN] if m.sizes[timer] > 0 else NEVER
    what = TIMER_DUE
    if m.meta[SEALED] < m.meta[WANTED] and m.meta[FIRST_END] < due:
        what, due = SEARCH_ENDS, m.meta[FIRST_END]
    is_over = due > end_of_run(w, m)
    if w.meta[SIZE] > 0 and (is_over or w.heap[0, WHEN] <= due):
        return MESSAGE, timer, due
    if is_over or due == NEVER:
        return NOTHING, timer, due
    return what, timer, due


def deliver(w: RelayArrays, m: Pending) -> Number:
    """Handle the first message; return True if it delivered a block, which is then in `RelayArrays.out[0]`."""
    time, code = w.heap[0, WHEN], w.heap[0, PAYLOAD]
    w.meta[SIZE] = drop_first(w.heap, w.meta[SIZE])
    step(w, time, code)
    if w.meta[OUT] == 0:
        return False
    w.meta[OUT] = 0
    m.meta[LAST] = time
    return True


def lacking(w: RelayArrays, m: Pending) -> Number:
    """Return which array needs room before the next event, or FINISHED if none does."""
    if w.meta[SIZE] + w.const[RESERVE] + 2 * w.meta[SLOTS] > len(w.heap):
        return GROW
    if w.meta[TRACED] == TRACE_ROWS or m.meta[NOTED] == TRACE_ROWS:
        return TRACE_FULL
    for timer in range(m.meta[TIMERS]):
        if m.sizes[timer] + QUEUE_RESERVE > m.queues.shape[1]:
            return QUEUE_FULL
    return ROW_DONE if w.meta[DONE_ROW] != NO_ROW else FINISHED


class Fired:
    """A rolling hash over what fired."""

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=32)

    def fold(self, m: Pending) -> None:
        """Hash what was noted since the last time."""
        self._hash.update(m.trace[: m.meta[NOTED]].astype("<i8", copy=False).data)
        m.meta[NOTED] = 0

    def hexdigest(self) -> str:
        """Return the hex digest of the folded events."""
        return self._hash.hexdigest()


def make_room(why: int, rows: Rows, m: Arrays, fired: Fired) -> Arrays:
    """Handle a loop's reason for returning; return the arrays to continue with."""
    if why == GROW:
        rows.grow()
    elif why == TRACE_FULL:
        rows.fold()
        fired.fold(m)
    elif why == ROW_DONE:
        rows.close()
    elif why == QUEUE_FULL:
        m = m._replace(queues=np.concatenate((m.queues, np.empty_like(m.queues)), axis=1))
    return m
