"""Proof of work without engines: mining, fork choice and relay in one compiled loop, for up to a million nodes.

It models the blocks, links and timing of the `nakamoto` protocol. The longer branch wins, and in a tie the one seen
first. A node that moves to a new head begins its *search* for a nonce 2 ms later, and restarts it every hour. With the
same seed, the model gives the same events and digest as that protocol's state machines (*engines*).

It leaves out headers and their timestamps, difficulty rules (every block weighs the same), finality, and the bounds on
what a node keeps (orphans, window of the tree).

A block is identified by its *slot*, a serial number; genesis has 0. An *orphan* waits for its parent. `w` holds the
network's arrays (`block_relay`) and `m` the miners'. Times are in ns.
"""

from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias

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
    SLOTS,
    RelayArrays,
    announce,
    hold,
)
from raclette.sim.fast.heap import grown
from raclette.sim.fast.pending import (
    DUE_AT,
    FINISHED,
    FIRED,
    FIRST_END,
    HEAD,
    MEAN,
    MESSAGE,
    NOTHING,
    SEARCH_ENDS,
    SHARED,
    SHARED_REASONS,
    SHARED_ROWS,
    Fired,
    coming,
    deliver,
    end_search,
    idle,
    lacking,
    make_room,
    set_timer,
    start_search,
    stop_search,
    take_timer,
)
from raclette.sim.fast.relay import Rows
from raclette.sim.miners import TIME_REFRESH_MS
from raclette.sim.relay_network import KEPT, RelayNetwork

Ints = npt.NDArray[Any]
Heard: TypeAlias = Callable[[int], object]

# Timers by number, in the order in which the engine first sets them. REFRESH restarts a search; MINE starts one.
REFRESH, MINE = 0, 1
REFRESH_NS = TIME_REFRESH_MS * MILLISECOND
# Indices of `Miners.meta` after those of `pending`: the slot allocated for the next block (0: none), and the first
# unused entry of `waiting`. META is the array's length.
SPARE, WAITING, META = range(SHARED, SHARED + 3)
# Rows of `Miners.nodes` after those of `pending`: the first and last entry of the node's list of orphans (0: none).
FIRST_WAIT, LAST_WAIT, NODE_ROWS = range(SHARED_ROWS, SHARED_ROWS + 3)
# Columns of `Miners.blocks`.
PARENT, HEIGHT, MINER, TIME = range(4)
# Columns of `Miners.waiting`.
ORPHAN, NEXT_ENTRY = range(2)
# Why `mine` returned, besides the reasons of `pending`: the next block needs a slot, or `waiting` is full.
ROW_WANTED, WAITING_FULL = range(SHARED_REASONS, SHARED_REASONS + 2)


class Miners(NamedTuple):
    """Per-node arrays; `pending` describes the shared ones.

    `known[slot, node]` marks blocks in the node's tree. `waiting` holds linked lists of orphans: (block, next entry).
    """

    meta: Ints
    seed: Ints
    nodes: Ints
    timers: Ints
    queues: Ints
    sizes: Ints
    blocks: Ints  # by slot
    known: Ints
    waiting: Ints
    branch: Ints  # scratch space: the queue of blocks in `_connect`
    trace: Ints


def make_miners(seed: int, means: list[int], blocks: int) -> Miners:
    """Allocate nodes with mean search times of `means` ns that are to mine `blocks`."""
    count = len(means)
    miners = Miners(
        **idle(seed, count, NODE_ROWS, 2, blocks, META),
        blocks=np.zeros((blocks + 1, 4), dtype=np.int64),
        known=np.zeros((blocks + 1, count), dtype=np.uint8),
        waiting=np.zeros((1024, 2), dtype=np.int64),
        branch=np.zeros(blocks + 1, dtype=np.int64),
    )
    miners.nodes[MEAN] = means
    miners.meta[WAITING] = 1  # entry 0 means none
    miners.known[0] = 1  # every node has genesis
    return miners


# Searches


def _search(w: RelayArrays, m: Miners, time: Number, node: Number) -> None:
    """Start a search on the head, to be renewed in an hour."""
    start_search(w, m, time, node)
    set_timer(m, REFRESH, node, time + REFRESH_NS)


# The tree


def _connect(m: Miners, node: Number, slot: Number) -> Number:
    """Add a block and its waiting descendants to the node's tree; return the best block."""
    best = m.nodes[HEAD, node]
    m.branch[0] = slot
    count = 1
    position = 0
    while position < count:
        block = m.branch[position]
        position += 1
        m.known[block, node] = 1
        if m.blocks[block, HEIGHT] > m.blocks[best, HEIGHT]:
            best = block
        # Move the block's children from the node's list of orphans to the queue.
        entry, previous = m.nodes[FIRST_WAIT, node], 0
        while entry != 0:
            following = m.waiting[entry, NEXT_ENTRY]
            if m.blocks[m.waiting[entry, ORPHAN], PARENT] == block:
                m.branch[count] = m.waiting[entry, ORPHAN]
                count += 1
                if previous == 0:
                    m.nodes[FIRST_WAIT, node] = following
                else:
                    m.waiting[previous, NEXT_ENTRY] = following
                if following == 0:
                    m.nodes[LAST_WAIT, node] = previous
            else:
                previous = entry
            entry = following
    return best


def _add_block(w: RelayArrays, m: Miners, time: Number, node: Number, slot: Number) -> None:
    """Add a block to the node's tree or its orphans, and switch to a better head."""
    if m.known[m.blocks[slot, PARENT], node] == 0:
        entry = m.meta[WAITING]
        m.meta[WAITING] = entry + 1
        m.waiting[entry, ORPHAN] = slot
        m.waiting[entry, NEXT_ENTRY] = 0
        last = m.nodes[LAST_WAIT, node]
        if last == 0:
            m.nodes[FIRST_WAIT, node] = entry
        else:
            m.waiting[last, NEXT_ENTRY] = entry
        m.nodes[LAST_WAIT, node] = entry
        return
    best = _connect(m, node, slot)
    if best != m.nodes[HEAD, node]:
        m.nodes[HEAD, node] = best
        stop_search(w, m, node)
        m.timers[REFRESH, DUE_AT, node] = 0  # cancels the timer
        set_timer(m, MINE, node, time + SETTLE_NS)


def _seal(w: RelayArrays, m: Miners) -> None:
    """Create the block of the search that ends first."""
    time = m.meta[FIRST_END]
    node = end_search(w, m)
    slot = m.meta[SPARE]
    parent = m.nodes[HEAD, node]
    m.blocks[slot, PARENT] = parent
    m.blocks[slot, HEIGHT] = m.blocks[parent, HEIGHT] + 1
    m.blocks[slot, MINER] = node
    m.blocks[slot, TIME] = time
    m.meta[SPARE] = 0
    hold(w, time, slot, w.slots[slot, ROW], node, KEPT)
    _add_block(w, m, time, node, slot)
    announce(w, time, slot, node)


# The run


@compiled
def begin(w: RelayArrays, m: Miners) -> None:
    """Start the search of every node."""
    for node in range(m.nodes.shape[1]):
        _search(w, m, 0, node)


@compiled
def mine(w: RelayArrays, m: Miners) -> Number:
    """Run until the end or until Python must grow an array; return the reason."""
    while True:
        reason = lacking(w, m)
        if reason != FINISHED:
            return reason
        if m.meta[WAITING] == len(m.waiting):
            return WAITING_FULL
        kind, timer, due = coming(w, m)
        if kind == MESSAGE:
            if deliver(w, m):
                _add_block(w, m, w.out[0, OUT_TIME], w.out[0, OUT_NODE], w.out[0, OUT_SLOT])
        elif kind == NOTHING:
            return FINISHED
        elif kind == SEARCH_ENDS:
            if m.meta[SPARE] == 0:
                return ROW_WANTED
            _seal(w, m)
        else:
            node = take_timer(m, timer)
            if node >= 0:
                _search(w, m, due, node)


class Model:
    """A run of the model: `run` it once."""

    def __init__(self, wiring: RelayNetwork, means: list[int], blocks: int) -> None:
        """Set up a run; `means` are the nodes' mean search times from `hash_rates.packed_search`."""
        self.rows = Rows(wiring, wiring.lookahead)
        self._miners = make_miners(wiring.seed, means, blocks)
        self._fired = Fired()

    def run(self, heard: Heard | None = None) -> None:
        """Run to the end, periodically passing the number of block arrivals so far to `heard`."""
        rows = self.rows
        begin(rows.wires, self._miners)
        while (reason := mine(rows.wires, self._miners)) != FINISHED:
            if reason == ROW_WANTED:
                self._miners.meta[SPARE] = rows.open()
            elif reason == WAITING_FULL:
                waiting = self._miners.waiting
                self._miners = self._miners._replace(waiting=grown(waiting, 2 * len(waiting)))
            else:
                self._miners = make_room(reason, rows, self._miners, self._fired)
                if heard is not None:
                    heard(int(rows.wires.slots[1 : rows.wires.meta[SLOTS], HELD_BY].sum()))
        self._fired.fold(self._miners)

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
        """Return when each node had the block."""
        times: list[int] = self.rows.arrivals(slot).tolist()
        return times

    @property
    def events(self) -> int:
        """The number of events: all announcements, even skipped ones, and all other events that had an effect."""
        return int(self.rows.wires.meta[EVENTS] + self._miners.meta[FIRED])

    @property
    def skipped(self) -> int:
        """The number of redundant announcements, which were counted but not queued."""
        return int(self.rows.wires.meta[SKIPPED])

    @property
    def lost(self) -> int:
        """Messages sent and not received."""
        return int(self.rows.wires.meta[LOST])
