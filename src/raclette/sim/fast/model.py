"""Proof of work without engines: mining, fork choice and relay in one compiled loop, for up to a million nodes.

It models the blocks, links and timing of the `nakamoto` protocol. The longer branch wins, and in a tie the one seen
first. A node that moves to a new head begins its *search* for a nonce 2 ms later, and restarts it every hour. With the
same seed, the model gives the same events and digest as that protocol's state machines (*engines*).

It leaves out headers and their timestamps, difficulty rules (every block weighs the same), finality, and the bounds on
what a node keeps (orphans, window of the tree).

`mine` is the event loop; it and its helpers are compiled, and cannot allocate. So it returns whenever it needs memory,
and `Model.run` provides that and calls it again. The state is in arrays: `miners` for the nodes, and `net` for the
network (`block_relay`), which forwards received blocks by itself. The module `pending` has the timers and searches.

A block is identified by its *slot*, a serial number; genesis has 0. Until all nodes have it, it also occupies a
reusable *row* of per-node state in `net`. An *orphan* is a block that waits for its parent. Times are in ns.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.units import MILLISECOND
from raclette.protocols.nakamoto.engine import SETTLE_NS
from raclette.sim.fast.block_relay import (
    EVENTS,
    HELD_BY,
    LOST,
    OUT_NODE,
    OUT_SLOT,
    OUT_TIME,
    ROW,
    SKIPPED,
    SLOT_COUNT,
    RelayArrays,
    announce,
    mark_held,
)
from raclette.sim.fast.heap import grown
from raclette.sim.fast.pending import (
    DUE_AT,
    FINISHED,
    FIRED,
    FIRST_END,
    HEAD,
    MEAN_SEARCH,
    MESSAGE,
    NOTHING,
    SEARCH_ENDS,
    SHARED_META,
    SHARED_REASONS,
    SHARED_ROWS,
    FiredDigest,
    allocate_shared,
    end_search,
    handle_message,
    make_room,
    peek_next_event,
    room_needed,
    set_timer,
    start_search,
    stop_search,
    take_timer,
)
from raclette.sim.fast.relay import RelayStorage
from raclette.sim.miners import TIME_REFRESH_MS
from raclette.sim.relay_network import KEPT, RelayNetwork

Ints = npt.NDArray[Any]
type ProgressCallback = Callable[[int], object]

# Timers by number, in the order in which the engine first sets them. Both start a new search: REFRESH_TIMER when an
# engine would renew its block's timestamp, and MINE_TIMER `SETTLE_NS` (the 2 ms) after a change of head.
REFRESH_TIMER, MINE_TIMER = 0, 1
REFRESH_NS = TIME_REFRESH_MS * MILLISECOND
# Indices of `Miners.meta` after those of `pending`: the slot allocated for the next block (0: none), and the first
# unused entry of `waiting`. META_LENGTH is the array's length.
NEXT_SLOT, NEXT_FREE_ENTRY, META_LENGTH = range(SHARED_META, SHARED_META + 3)
# Rows of `Miners.nodes` after those of `pending`: the first and last entry of the node's list of orphans (0: none).
FIRST_ORPHAN, LAST_ORPHAN, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Miners.blocks`.
PARENT, HEIGHT, MINER, TIME = range(4)
# Columns of `Miners.waiting`.
ORPHAN, NEXT_ENTRY = range(2)
# Why `mine` returned, besides the reasons of `pending`: the next block needs a slot, or `waiting` is full.
SLOT_NEEDED, ORPHANS_FULL = range(SHARED_REASONS, SHARED_REASONS + 2)


class Miners(NamedTuple):
    """The miners' state. `pending` manages the fields from `meta` to `sizes`, and `trace`."""

    meta: Ints  # the run's scalar variables
    seed: Ints
    nodes: Ints  # [attribute, node], such as HEAD
    timers: Ints  # [timer, DUE_AT, node]: when it fires (0: not set)
    queues: Ints  # for each timer, a heap of all nodes' events
    sizes: Ints  # the lengths of those heaps
    blocks: Ints  # [slot, column]
    known: Ints  # [slot, node]: 1 if the node has the block and all its ancestors
    waiting: Ints  # [entry, column]: a linked list of orphans' slots for each node; entries are never reused
    branch: Ints  # scratch space: the queue of blocks in `_connect`
    trace: Ints  # fired timers and ended searches that the digest does not cover yet


def make_miners(seed: int, means: list[int], blocks: int) -> Miners:
    """Allocate the arrays for a run that mines `blocks` blocks. `means` has each node's mean search time."""
    count = len(means)
    miners = Miners(
        **allocate_shared(seed, count, NODE_ROWS, timers=2, blocks=blocks, meta_length=META_LENGTH),
        blocks=np.zeros((blocks + 1, 4), dtype=np.int64),
        known=np.zeros((blocks + 1, count), dtype=np.uint8),
        waiting=np.zeros((1024, 2), dtype=np.int64),  # `Model.run` doubles it when it is full
        branch=np.zeros(blocks + 1, dtype=np.int64),
    )
    miners.nodes[MEAN_SEARCH] = means
    miners.meta[NEXT_FREE_ENTRY] = 1  # entry 0 means none
    miners.known[0] = 1  # every node has genesis
    return miners


# Searches


def _start_mining(net: RelayArrays, miners: Miners, time: Number, node: Number) -> None:
    """Start a search on the head, to be renewed in an hour."""
    start_search(net, miners, time, node)
    set_timer(miners, REFRESH_TIMER, node, time + REFRESH_NS)


# The tree


def _connect(miners: Miners, node: Number, slot: Number) -> Number:
    """Add a block and its waiting descendants to the node's tree; return the highest, or the head if none is higher."""
    best = miners.nodes[HEAD, node]
    miners.branch[0] = slot
    count = 1
    position = 0
    while position < count:
        block = miners.branch[position]
        position += 1
        miners.known[block, node] = 1
        if miners.blocks[block, HEIGHT] > miners.blocks[best, HEIGHT]:
            best = block
        # Move the block's children from the node's list of orphans to the queue.
        entry, previous = miners.nodes[FIRST_ORPHAN, node], 0
        while entry != 0:
            following = miners.waiting[entry, NEXT_ENTRY]
            if miners.blocks[miners.waiting[entry, ORPHAN], PARENT] == block:
                miners.branch[count] = miners.waiting[entry, ORPHAN]
                count += 1
                if previous == 0:
                    miners.nodes[FIRST_ORPHAN, node] = following
                else:
                    miners.waiting[previous, NEXT_ENTRY] = following
                if following == 0:
                    miners.nodes[LAST_ORPHAN, node] = previous
            else:
                previous = entry
            entry = following
    return best


def _add_block(net: RelayArrays, miners: Miners, time: Number, node: Number, slot: Number) -> None:
    """Add a block to the node's tree or its orphans, and switch to a better head."""
    if miners.known[miners.blocks[slot, PARENT], node] == 0:
        entry = miners.meta[NEXT_FREE_ENTRY]
        miners.meta[NEXT_FREE_ENTRY] = entry + 1
        miners.waiting[entry, ORPHAN] = slot
        miners.waiting[entry, NEXT_ENTRY] = 0
        last = miners.nodes[LAST_ORPHAN, node]
        if last == 0:
            miners.nodes[FIRST_ORPHAN, node] = entry
        else:
            miners.waiting[last, NEXT_ENTRY] = entry
        miners.nodes[LAST_ORPHAN, node] = entry
        return
    best = _connect(miners, node, slot)
    if best != miners.nodes[HEAD, node]:
        miners.nodes[HEAD, node] = best
        stop_search(net, miners, node)
        miners.timers[REFRESH_TIMER, DUE_AT, node] = 0  # cancels the timer
        set_timer(miners, MINE_TIMER, node, time + SETTLE_NS)


def _create_block(net: RelayArrays, miners: Miners) -> None:
    """Create the block of the search that ends first."""
    time = miners.meta[FIRST_END]  # read before `end_search` moves it on to the next search
    node = end_search(net, miners)
    slot = miners.meta[NEXT_SLOT]
    parent = miners.nodes[HEAD, node]
    miners.blocks[slot, PARENT] = parent
    miners.blocks[slot, HEIGHT] = miners.blocks[parent, HEIGHT] + 1
    miners.blocks[slot, MINER] = node
    miners.blocks[slot, TIME] = time
    miners.meta[NEXT_SLOT] = 0  # used up: `mine` will ask for another
    mark_held(net, time, slot, net.slots[slot, ROW], node, KEPT)  # KEPT: not announced yet
    _add_block(net, miners, time, node, slot)
    announce(net, time, slot, node)


# The run


@compiled
def start_all(net: RelayArrays, miners: Miners) -> None:
    """Start the search of every node."""
    for node in range(miners.nodes.shape[1]):
        _start_mining(net, miners, 0, node)


@compiled
def mine(net: RelayArrays, miners: Miners) -> Number:
    """Handle events until all blocks are mined and relayed (FINISHED), or return what `Model.run` must do first."""
    while True:
        reason = room_needed(net, miners)
        if reason != FINISHED:  # here FINISHED only means that all arrays have room
            return reason
        if miners.meta[NEXT_FREE_ENTRY] == len(miners.waiting):
            return ORPHANS_FULL
        kind, timer, due = peek_next_event(net, miners)
        if kind == MESSAGE:
            if handle_message(net, miners):  # True if a block arrived; `out[0]` describes it
                _add_block(net, miners, net.out[0, OUT_TIME], net.out[0, OUT_NODE], net.out[0, OUT_SLOT])
        elif kind == NOTHING:
            return FINISHED
        elif kind == SEARCH_ENDS:
            if miners.meta[NEXT_SLOT] == 0:
                return SLOT_NEEDED  # the event was only peeked at, so the next call finds it again
            _create_block(net, miners)
        else:  # a timer is due
            node = take_timer(miners, timer)
            if node >= 0:  # -1: the queue entry was outdated
                _start_mining(net, miners, due, node)


class Model:
    """One run of the model. Call `run` once, then read the results."""

    def __init__(self, wiring: RelayNetwork, means: list[int], blocks: int) -> None:
        """Set up a run; `means` are the nodes' mean search times from `hash_rates.packed_search`."""
        self.rows = RelayStorage(wiring, wiring.lookahead)  # owns `net`; `lookahead` is the least message delay
        self._miners = make_miners(wiring.seed, means, blocks)
        self._fired = FiredDigest()

    def run(self, on_progress: ProgressCallback | None = None) -> None:
        """Run to the end, periodically passing the number of block arrivals so far to `on_progress`."""
        storage = self.rows
        start_all(storage.net, self._miners)
        while (reason := mine(storage.net, self._miners)) != FINISHED:
            if reason == SLOT_NEEDED:
                self._miners.meta[NEXT_SLOT] = storage.allocate_slot()
            elif reason == ORPHANS_FULL:
                waiting = self._miners.waiting
                self._miners = self._miners._replace(waiting=grown(waiting, 2 * len(waiting)))
            else:
                # Grow a heap, hash a full trace, or free the row of a block that all nodes have.
                self._miners = make_room(reason, storage, self._miners, self._fired)
                if on_progress is not None:
                    # HELD_BY counts the nodes that have a block; sum it over all slots in use but genesis.
                    on_progress(int(storage.net.slots[1 : storage.net.meta[SLOT_COUNT], HELD_BY].sum()))
        self._fired.flush_trace(self._miners)

    def trace_digest(self) -> str:
        """Return the hex digest of the fired timers and finished searches."""
        return self._fired.hexdigest()

    def column(self, which: int) -> list[int]:
        """Return PARENT, HEIGHT, MINER or TIME of each block."""
        values: list[int] = self._miners.blocks[:, which].tolist()
        return values

    def heads(self) -> list[int]:
        """Return each node's head."""
        slots: list[int] = self._miners.nodes[HEAD].tolist()
        return slots

    def arrivals(self, slot: int) -> list[int]:
        """Return when each node had the block (-1: never)."""
        times: list[int] = self.rows.arrivals(slot).tolist()
        return times

    @property
    def events(self) -> int:
        """The number of events: all announcements, even skipped ones, and all other events that had an effect."""
        return int(self.rows.net.meta[EVENTS] + self._miners.meta[FIRED])

    @property
    def skipped(self) -> int:
        """The number of redundant announcements, which were counted but not queued."""
        return int(self.rows.net.meta[SKIPPED])

    @property
    def lost(self) -> int:
        """Messages sent and not received."""
        return int(self.rows.net.meta[LOST])
