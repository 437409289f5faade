"""Compiled timers and nonce searches, equivalent to `sim.timers`, and the choice of a run's next event.

The event loops in `model.py` and `reactions.py` simulate many miners in machine code, so all state is in integer
arrays. A loop asks `peek_next_event` which of three sources is due first, and consumes that event:

- `handle_message`: a message of the block relay.
- `take_timer`: a timer. Timers are numbered by purpose, and every node has one of each number.
- `end_search`: the success of a *search*, a node's mining of one block. Its duration is drawn; nothing is hashed.

Compiled code cannot allocate, so when `room_needed` says so, the loop returns to Python, which calls `make_room`.
Times are in ns, and NEVER is later than all. An event is (time, code): the *code* packs kind (TIMER, or SEAL for a
search), timer and node in the layout of a message's code, with the timer as block slot and the node as receiver.

`net` holds the relay's arrays (`block_relay`): `heap` has the messages in flight, `const` its settings, and `meta` its
variables, whose indices are imported. `miners` is any named tuple with these arrays:

- `meta`: the run's scalars, the first `SHARED_META` of them defined here;
- `seed`: the seed of the draws;
- `nodes[attribute, node]`: the first `SHARED_ROWS` attributes are defined here;
- `timers[t, DUE_AT, node]`: when timer t is due (0: not set; a loop cancels a timer by writing 0);
- `timers[t, QUEUED_AT, node]`: the time of its valid queue entry (0: none), earlier than DUE_AT if it was postponed;
- `queues[t]`, `sizes[t]`: a min-heap of all nodes' events of timer t (columns WHEN and PAYLOAD), and its length;
- `trace`: fired events that `FiredDigest` has not hashed yet.
"""

from hashlib import blake2b
from typing import Any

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
    HEAP_RESERVE,
    HEAP_SIZE,
    INCOMPLETE,
    NO_ROW,
    NOW,
    OUT_COUNT,
    SLOT_COUNT,
    TRACE_CODE,
    TRACE_ROWS,
    TRACE_TIME,
    TRACED,
    RelayArrays,
    step,
)
from raclette.sim.fast.heap import PAYLOAD, WHEN, drop_first, make_heap, push
from raclette.sim.fast.relay import RelayStorage
from raclette.sim.hash_rates import LONG_SEARCH_BITS
from raclette.sim.relay_network import KIND_SHIFT, LOOKAHEAD_MAX_NS, NEVER, NODE_BITS, NODE_MASK, SLOT_SHIFT
from raclette.sim.timers import SEAL, TIMER

Ints = npt.NDArray[Any]
# The arrays of a run, see above.
MinerArrays = Any

# Indices of `meta`. A loop's own indices begin at SHARED_META.
# - BLOCKS_WANTED, BLOCKS_MINED: how many to mine, and how many are mined.
# - LAST_BLOCK_AT: when a block was last delivered or sealed.
# - FIRED: the number of fired timers and ended searches. TRACE_USED: the rows in use of `trace`.
# - FIRST_END, FIRST_NODE: the search that ends first (NEVER: none runs). TIMER_COUNT: the timer numbers in use.
BLOCKS_WANTED, BLOCKS_MINED, LAST_BLOCK_AT, FIRED, TRACE_USED, FIRST_END, FIRST_NODE, TIMER_COUNT, SHARED_META = range(
    9
)
# Attributes in `nodes`.
# - MEAN_SEARCH: the mean duration of a search. HEAD: the node's head block, which only the loops use.
# - SEARCHES_DRAWN: how many searches it has started. This selects the current one's random number.
# - SEARCH_END: when the current search ends (NEVER: none runs). At first it is only a lower bound.
# - SEARCH_START: when that search began, or END_IS_EXACT once SEARCH_END is no longer a bound.
MEAN_SEARCH, SEARCHES_DRAWN, SEARCH_END, HEAD, SEARCH_START, SHARED_ROWS = range(6)
END_IS_EXACT = -1
# Second index of `timers`.
DUE_AT, QUEUED_AT = range(2)
# Room in a queue of timers for what one event may add.
QUEUE_RESERVE = 32
# Why a loop returned to Python. FINISHED: the run is over. *_FULL: the message heap, a trace or a timer queue is full.
# ROW_DONE: all nodes have a block, so the relay can reuse its row of state. Further reasons begin at SHARED_REASONS.
FINISHED, HEAP_FULL, TRACE_FULL, ROW_DONE, QUEUE_FULL, SHARED_REASONS = range(6)


def allocate_shared(
    seed: int, nodes: int, node_rows: int, timers: int, blocks: int, meta_length: int
) -> dict[str, Ints]:
    """Allocate the arrays that all loops share, with no timer set and no search running, to mine `blocks`."""
    arrays: dict[str, Ints] = {
        "meta": np.zeros(meta_length, dtype=np.int64),
        "seed": np.array([seed & (1 << 64) - 1], dtype=np.uint64),
        "nodes": np.zeros((node_rows, nodes), dtype=np.int64),
        "timers": np.zeros((timers, 2, nodes), dtype=np.int64),
        "queues": np.stack([make_heap(nodes + 2 * QUEUE_RESERVE)] * timers),
        "sizes": np.zeros(timers, dtype=np.int64),
        "trace": np.zeros((TRACE_ROWS, 2), dtype=np.int64),
    }
    arrays["nodes"][SEARCH_END] = NEVER
    arrays["nodes"][SEARCH_START] = END_IS_EXACT
    arrays["meta"][BLOCKS_WANTED] = blocks
    arrays["meta"][FIRST_END] = NEVER
    arrays["meta"][TIMER_COUNT] = timers
    return arrays


def set_timer(miners: MinerArrays, timer: Number, node: Number, time: Number) -> None:
    """Set or move a node's timer.

    Queue entries are never removed early. A timer moved from 5 to 8 keeps its entry at 5, where `take_timer` queues it
    again. One moved from 5 to 3 gets a second entry, and `take_timer` skips that at 5.
    """
    miners.timers[timer, DUE_AT, node] = time
    queued = miners.timers[timer, QUEUED_AT, node]
    if queued == 0 or time < queued:
        miners.timers[timer, QUEUED_AT, node] = time
        code = TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS
        miners.sizes[timer] = push(miners.queues[timer], miners.sizes[timer], time, code)


def take_timer(miners: MinerArrays, timer: Number) -> Number:
    """Pop the timer's first queue entry; return the node at which the timer fires, or -1 if the entry is outdated."""
    time = miners.queues[timer, 0, WHEN]
    code = miners.queues[timer, 0, PAYLOAD]
    node = code >> NODE_BITS & NODE_MASK
    miners.sizes[timer] = drop_first(miners.queues[timer], miners.sizes[timer])
    if miners.timers[timer, QUEUED_AT, node] != time:  # an earlier entry has replaced this one
        return -1
    due = miners.timers[timer, DUE_AT, node]
    miners.timers[timer, QUEUED_AT, node] = 0
    if due == time:
        miners.timers[timer, DUE_AT, node] = 0
        _trace_fired(miners, time, TIMER << KIND_SHIFT | timer << SLOT_SHIFT | node << NODE_BITS)
        return node
    if due != 0:  # postponed, not cancelled
        miners.timers[timer, QUEUED_AT, node] = due
        miners.sizes[timer] = push(miners.queues[timer], miners.sizes[timer], due, code)
    return -1


def first_timer(miners: MinerArrays) -> Number:
    """Return the timer with the earliest queue entry: the lowest in a tie, and 0 if all queues are empty."""
    first, soonest = 0, NEVER
    for timer in range(miners.meta[TIMER_COUNT]):
        if miners.sizes[timer] > 0 and miners.queues[timer, 0, WHEN] < soonest:
            first, soonest = timer, miners.queues[timer, 0, WHEN]
    return first


# Searches. Each block makes all nodes start a new search, and most of these are stopped before they end. So the exact
# end, which costs a logarithm, is computed only if a cheap lower bound leaves open that the search ends first.


def _end(miners: MinerArrays, node: Number, began: Number, length: Number) -> Number:
    """Return the end of a search that takes `length` / 2**FRACTION times the node's mean, plus 1 ns."""
    # The mean is in ns or, if negative, in units of 2**LONG_SEARCH_BITS ns (`hash_rates.packed_search`).
    # `product3(a, b, c, shift)` is a * b * c >> shift without overflow.
    mean = miners.nodes[MEAN_SEARCH, node]
    if mean < 0:
        return min(began + 1 + product3(-mean, length, 1, FRACTION - LONG_SEARCH_BITS), NEVER)
    return min(began + 1 + product3(mean, length, 1, FRACTION), NEVER)


def _compute_exact_end(net: RelayArrays, miners: MinerArrays, node: Number) -> Number:
    """Compute the exact end of a search of which only a bound was known."""
    # The draw depends only on its arguments, so it is the one that `start_search` used for the bound.
    uniform = search_uniform(miners.seed[0], node, miners.nodes[SEARCHES_DRAWN, node])
    end = _end(miners, node, miners.nodes[SEARCH_START, node], unit_exponential(uniform, net.tables))
    miners.nodes[SEARCH_END, node] = end
    miners.nodes[SEARCH_START, node] = END_IS_EXACT
    return end


def _earliest_searcher(miners: MinerArrays) -> Number:
    """Return the node with the earliest search end, exact or a lower bound. In a tie the lowest node wins."""
    ends = miners.nodes[SEARCH_END]
    soonest = NEVER
    for node in range(len(ends)):
        soonest = min(soonest, ends[node])
    node = 0
    while ends[node] != soonest:
        node += 1
    return node


def stop_search(net: RelayArrays, miners: MinerArrays, node: Number) -> None:
    """Stop the search of `node`. If it was to end first, find the search that now does."""
    miners.nodes[SEARCH_END, node] = NEVER
    miners.nodes[SEARCH_START, node] = END_IS_EXACT
    if miners.meta[FIRST_NODE] == node:
        first = _earliest_searcher(miners)
        # Make bounds exact until the earliest end is an exact one.
        while miners.nodes[SEARCH_START, first] != END_IS_EXACT:
            _compute_exact_end(net, miners, first)
            first = _earliest_searcher(miners)
        miners.meta[FIRST_NODE] = first
        miners.meta[FIRST_END] = miners.nodes[SEARCH_END, first]


def start_search(net: RelayArrays, miners: MinerArrays, time: Number, node: Number) -> None:
    """Start a new search and draw its end."""
    stop_search(net, miners, node)
    miners.nodes[SEARCHES_DRAWN, node] += 1
    uniform = search_uniform(miners.seed[0], node, miners.nodes[SEARCHES_DRAWN, node])
    miners.nodes[SEARCH_START, node] = time
    miners.nodes[SEARCH_END, node] = _end(miners, node, time, unit_exponential_least(uniform))  # a lower bound
    if miners.nodes[SEARCH_END, node] > miners.meta[FIRST_END]:
        return
    end = _compute_exact_end(net, miners, node)
    if end < miners.meta[FIRST_END] or (end == miners.meta[FIRST_END] and node < miners.meta[FIRST_NODE]):
        miners.meta[FIRST_END] = end
        miners.meta[FIRST_NODE] = node


def end_search(net: RelayArrays, miners: MinerArrays) -> Number:
    """End the search that is due first; return its node."""
    time, node = miners.meta[FIRST_END], miners.meta[FIRST_NODE]
    _trace_fired(miners, time, SEAL << KIND_SHIFT | node << NODE_BITS)
    stop_search(net, miners, node)
    miners.meta[BLOCKS_MINED] += 1
    miners.meta[LAST_BLOCK_AT] = time
    return node


def _trace_fired(miners: MinerArrays, time: Number, code: Number) -> None:
    """Add an event to the trace."""
    index = miners.meta[TRACE_USED]
    miners.trace[index, TRACE_TIME] = time
    miners.trace[index, TRACE_CODE] = code
    miners.meta[TRACE_USED] = index + 1
    miners.meta[FIRED] += 1


def end_of_run(net: RelayArrays, miners: MinerArrays) -> Number:
    """Return the time after which no timer fires, or NEVER while blocks are mined or relayed (`sim.relay.Relay`).

    A run goes on for `LOOKAHEAD_MAX_NS` after its last delivery. No implementation of the simulation works further
    ahead than that, so all of them stop at the same event.
    """
    if miners.meta[BLOCKS_MINED] < miners.meta[BLOCKS_WANTED]:
        return NEVER
    if net.meta[INCOMPLETE] == 0:  # every block has reached every node
        return miners.meta[LAST_BLOCK_AT] + LOOKAHEAD_MAX_NS
    # Some node lacks a block. Wait for it only while messages are in flight.
    return NEVER if net.meta[HEAP_SIZE] > 0 else net.meta[NOW] + LOOKAHEAD_MAX_NS


# The kinds of event that `peek_next_event` returns.
NOTHING, MESSAGE, TIMER_DUE, SEARCH_ENDS = range(4)


def peek_next_event(net: RelayArrays, miners: MinerArrays) -> tuple[Number, Number, Number]:
    """Return (kind, timer, time) of the next event; the kind is NOTHING if the run is over.

    At equal times messages come first, then timers, then searches. The result's timer is meaningful only for TIMER_DUE,
    and its time only for TIMER_DUE and SEARCH_ENDS: a message's time is in `net.heap`.
    """
    timer = first_timer(miners)
    due = miners.queues[timer, 0, WHEN] if miners.sizes[timer] > 0 else NEVER
    kind = TIMER_DUE
    if miners.meta[BLOCKS_MINED] < miners.meta[BLOCKS_WANTED] and miners.meta[FIRST_END] < due:
        kind, due = SEARCH_ENDS, miners.meta[FIRST_END]
    is_over = due > end_of_run(net, miners)  # this ends the timers, but messages in flight are still handled
    if net.meta[HEAP_SIZE] > 0 and (is_over or net.heap[0, WHEN] <= due):
        return MESSAGE, timer, due
    if is_over or due == NEVER:
        return NOTHING, timer, due
    return kind, timer, due


def handle_message(net: RelayArrays, miners: MinerArrays) -> Number:
    """Handle the first message; return True if it delivered a block, which is then in `RelayArrays.out[0]`."""
    time, code = net.heap[0, WHEN], net.heap[0, PAYLOAD]
    net.meta[HEAP_SIZE] = drop_first(net.heap, net.meta[HEAP_SIZE])
    step(net, time, code)  # the relay processes the message
    if net.meta[OUT_COUNT] == 0:
        return False
    net.meta[OUT_COUNT] = 0
    miners.meta[LAST_BLOCK_AT] = time
    return True


def room_needed(net: RelayArrays, miners: MinerArrays) -> Number:
    """Return what `make_room` must do before the next event. Here FINISHED means that nothing is needed."""
    # Keep room for the messages of one event: HEAP_RESERVE, and for a link that comes back after an outage, two
    # announcements of each block (`SLOT_COUNT` counts the blocks).
    if net.meta[HEAP_SIZE] + net.const[HEAP_RESERVE] + 2 * net.meta[SLOT_COUNT] > len(net.heap):
        return HEAP_FULL
    if net.meta[TRACED] == TRACE_ROWS or miners.meta[TRACE_USED] == TRACE_ROWS:
        return TRACE_FULL
    for timer in range(miners.meta[TIMER_COUNT]):
        if miners.sizes[timer] + QUEUE_RESERVE > miners.queues.shape[1]:
            return QUEUE_FULL
    return ROW_DONE if net.meta[DONE_ROW] != NO_ROW else FINISHED


class FiredDigest:
    """A rolling hash over the fired timers and ended searches, by which runs are compared."""

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=32)

    def flush_trace(self, miners: MinerArrays) -> None:
        """Add the events in `miners.trace` to the hash, and empty the trace."""
        self._hash.update(miners.trace[: miners.meta[TRACE_USED]].astype("<i8", copy=False).data)
        miners.meta[TRACE_USED] = 0

    def hexdigest(self) -> str:
        """Return the hex digest of the events flushed so far."""
        return self._hash.hexdigest()


def make_room[Arrays: Any](reason: int, storage: RelayStorage, miners: Arrays, fired: FiredDigest) -> Arrays:
    """Handle a result of `room_needed`; return the `miners` to continue with. `storage` owns the relay's arrays."""
    if reason == HEAP_FULL:
        storage.grow_heap()
    elif reason == TRACE_FULL:
        storage.flush_trace()
        fired.flush_trace(miners)
    elif reason == ROW_DONE:
        storage.free_finished_row()
    elif reason == QUEUE_FULL:
        miners = miners._replace(queues=np.concatenate((miners.queues, np.empty_like(miners.queues)), axis=1))
    return miners
