"""Compiled timers and nonce searches, equivalent to `sim.timers`, and the choice of a run's next event.

The loops of `model` and `reactions` share this code. A *search* is a node's mining of one block: its duration is drawn,
and at its end the block is *sealed*. Times are in ns. A queue entry is (time, code), where the *code* packs the event's
kind, timer and node. Compiled code cannot allocate, so a loop returns to Python for that (`lacking`, `make_room`).

`w` holds the network's arrays (`block_relay`). `m` is any named tuple with these arrays:

- `meta`: the run's scalars, the first `SHARED` of them defined here;
- `seed`: the seed of the draws;
- `nodes`: a row per node attribute, the first five of them `MEAN` to `BEGAN`;
- `timers[t, DUE_AT, node]`: when timer t is due; `timers[t, QUEUED_AT, node]`: the time of its queue entry (0: none);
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

# Indices of `meta`. A loop's own indices begin at SHARED.
# - WANTED, SEALED: the blocks to mine, and those mined. LAST: when a block was last delivered or sealed.
# - FIRED: the number of fired timers and ended searches. NOTED: the rows in use of `trace`.
# - FIRST_END, FIRST_NODE: the search that ends first. TIMERS: the number of timers in use.
WANTED, SEALED, LAST, FIRED, NOTED, FIRST_END, FIRST_NODE, TIMERS, SHARED = range(9)
# Rows of `nodes`: the mean search time, the number of searches drawn, the current search's end, the head block, and the
# search's start. END is only a lower bound until it is computed exactly; BEGAN is then set to KNOWN.
MEAN, DRAWN, END, HEAD, BEGAN, SHARED_ROWS = range(6)
KNOWN = -1
# Second index of `timers`.
DUE_AT, QUEUED_AT = range(2)
# Room in a queue of timers for what one event may add.
QUEUE_RESERVE = 32
# Why a loop returned to Python: the run is over; the message heap or a trace is full; a block has reached all nodes, so
# its row can be freed; a timer queue is full. A loop's own reasons begin at SHARED_REASONS.
FINISHED, GROW, TRACE_FULL, ROW_DONE, QUEUE_FULL, SHARED_REASONS = range(6)


def idle(seed: int, nodes: int, rows: int, timers: int, blocks: int, meta: int) -> dict[str, Ints]:
    """Allocate the shared arrays for idle `nodes`, with `rows` attributes and `meta` scalars, to mine `blocks`."""
    arrays: dict[str, Ints] = {
        "meta": np.zeros(meta, dtype=np.int64),
        "seed": np.array([seed & (1 << 64) - 1], dtype=np.uint64),
        "nodes": np.zeros((rows, nodes), dtype=np.int64),
        "timers": np.zeros((timers, 2, nodes), dtype=np.int64),
        "queues": np.stack([make_heap(nodes + 2 * QUEUE_RESERVE)] * timers),
        "sizes": np.zeros(timers, dtype=np.int64),
        "trace": np.zeros((TRACE_ROWS, 2), dtype=np.int64),
    }
    arrays["nodes"][END] = NEVER
    arrays["nodes"][BEGAN] = KNOWN
    arrays["meta"][WANTED] = blocks
    arrays["meta"][FIRST_END] = NEVER
    arrays["meta"][TIMERS] = timers
    return arrays


def set_timer(m: Pending, timer: Number, node: Number, time: Number) -> None:
    """Set a timer; an earlier queue entry stays and is moved when it is due."""
    m.timers[timer, DUE_AT, node] = time
    queued = m.timers[timer, QUEUED_AT, node]
    if queued == 0 or time < queued:
        m.timers[timer, QUEUED_AT, node] = time
        code = TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS
        m.sizes[timer] = push(m.queues[timer], m.sizes[timer], time, code)


def take_timer(m: Pending, timer: Number) -> Number:
    """Pop the timer's first queue entry; return the node at which the timer fires, or -1 if the entry is outdated."""
    time = m.queues[timer, 0, WHEN]
    code = m.queues[timer, 0, PAYLOAD]
    node = code >> NODE_BITS & NODE_MASK
    m.sizes[timer] = drop_first(m.queues[timer], m.sizes[timer])
    if m.timers[timer, QUEUED_AT, node] != time:  # an earlier entry has replaced this one
        return -1
    due = m.timers[timer, DUE_AT, node]
    m.timers[timer, QUEUED_AT, node] = 0
    if due == time:
        m.timers[timer, DUE_AT, node] = 0
        note_fired(m, time, TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS)
        return node
    if due != 0:  # postponed, not cancelled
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


# Searches. Each block makes all nodes start a new search, and most of these are stopped before they end. So the exact
# end, which costs a logarithm, is computed only if a cheap lower bound leaves open that the search ends first.


def _end(m: Pending, node: Number, began: Number, length: Number) -> Number:
    """Return the end of a search of `length` (in units of 2**-48 of the node's mean)."""
    mean = m.nodes[MEAN, node]  # if negative, in units of 2**LONG_SEARCH_BITS ns (`hash_rates.packed_search`)
    if mean < 0:
        return min(began + 1 + product3(-mean, length, 1, FRACTION - LONG_SEARCH_BITS), NEVER)
    return min(began + 1 + product3(mean, length, 1, FRACTION), NEVER)


def _work_out_end(w: RelayArrays, m: Pending, node: Number) -> Number:
    """Compute the exact end of a search of which only a bound was known."""
    uniform = search_uniform(m.seed[0], node, m.nodes[DRAWN, node])
    end = _end(m, node, m.nodes[BEGAN, node], unit_exponential(uniform, w.tables))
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
    """Stop the search of `node`. If it was to end first, find the search that now does."""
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
    uniform = search_uniform(m.seed[0], node, m.nodes[DRAWN, node])
    m.nodes[BEGAN, node] = time
    m.nodes[END, node] = _end(m, node, time, unit_exponential_least(uniform))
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
    index = m.meta[NOTED]
    m.trace[index, TRACE_TIME] = time
    m.trace[index, TRACE_CODE] = code
    m.meta[NOTED] = index + 1
    m.meta[FIRED] += 1


def end_of_run(w: RelayArrays, m: Pending) -> Number:
    """Return the time after which no timer fires, or NEVER while blocks are mined or relayed (`sim.relay.Relay`)."""
    if m.meta[SEALED] < m.meta[WANTED]:
        return NEVER
    if w.meta[INCOMPLETE] == 0:
        return m.meta[LAST] + LOOKAHEAD_MAX_NS
    return NEVER if w.meta[SIZE] > 0 else w.meta[NOW] + LOOKAHEAD_MAX_NS


# The kinds of event that `coming` returns.
NOTHING, MESSAGE, TIMER_DUE, SEARCH_ENDS = range(4)


def coming(w: RelayArrays, m: Pending) -> tuple[Number, Number, Number]:
    """Return (kind, timer, time) of the next event; the kind is NOTHING if the run is over.

    At equal times messages come first, then timers. A message's time is in its queue, not in the result.
    """
    timer = first_timer(m)
    due = m.queues[timer, 0, WHEN] if m.sizes[timer] > 0 else NEVER
    kind = TIMER_DUE
    if m.meta[SEALED] < m.meta[WANTED] and m.meta[FIRST_END] < due:
        kind, due = SEARCH_ENDS, m.meta[FIRST_END]
    is_over = due > end_of_run(w, m)
    if w.meta[SIZE] > 0 and (is_over or w.heap[0, WHEN] <= due):
        return MESSAGE, timer, due
    if is_over or due == NEVER:
        return NOTHING, timer, due
    return kind, timer, due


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
    # A restored link can add two announcements for each block.
    if w.meta[SIZE] + w.const[RESERVE] + 2 * w.meta[SLOTS] > len(w.heap):
        return GROW
    if w.meta[TRACED] == TRACE_ROWS or m.meta[NOTED] == TRACE_ROWS:
        return TRACE_FULL
    for timer in range(m.meta[TIMERS]):
        if m.sizes[timer] + QUEUE_RESERVE > m.queues.shape[1]:
            return QUEUE_FULL
    return ROW_DONE if w.meta[DONE_ROW] != NO_ROW else FINISHED


class Fired:
    """A rolling hash over the fired timers and ended searches, by which runs are compared."""

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=32)

    def fold(self, m: Pending) -> None:
        """Add the events in `m.trace` to the hash, and empty the trace."""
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
