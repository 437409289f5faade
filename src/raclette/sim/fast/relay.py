"""The Python side of the compiled block relay: it drives `fast.block_relay` and manages that module's arrays.

The relay simulates how blocks spread among miners, over the network that the `wiring` describes. Its event loop,
`advance`, is machine code that works in arrays of fixed size (`net`) and returns when one is full. `FastRelay` then has
`RelayStorage` make room, and resumes it. The miners' consensus logic (*engines*) stays with the caller, which gets the
*deliveries* of blocks in batches. The relay may run ahead of the engines by the *look-ahead*, at most the shortest
delay of a message, since nothing that they send can arrive sooner. Times are in ns.

A block's *slot* is its serial number. Until all nodes have the block, it also has a *row* in the per-node arrays
`state`, `times` and `who` (see `RelayArrays`); the row is then reused. `net.slots` holds its (row, number of holders).

`net.meta` holds the run's counters and `net.const` its constants, each indexed by names such as `HEAP_SIZE`. `net.heap`
is the event queue, whose row 0 is the next event. The *trace* buffers past events for the *digest*, the run's hash.
"""

from hashlib import blake2b

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import compiled
from raclette.primitives.errors import Misuse
from raclette.sim.fast.arithmetic import U64, draw_ahead, tables
from raclette.sim.fast.block_relay import (
    BATCH_ROWS,
    DONE_ROW,
    DONE_SLOT,
    EVENTS,
    HEAP_RESERVE,
    HEAP_SIZE,
    INCOMPLETE,
    LIMIT,
    LOST,
    NO_ROW,
    NOW,
    OUT_COUNT,
    ROW,
    SKIPPED,
    SLOT_COUNT,
    TRACE_ROWS,
    TRACED,
    RelayArrays,
    announce,
    make_arrays,
    mark_held,
    step,
)
from raclette.sim.fast.heap import PAYLOAD, WHEN, drop_first, grown
from raclette.sim.relay import Draws
from raclette.sim.relay_network import (
    HELD,
    KEPT,
    LOOKAHEAD_MAX_NS,
    NEVER,
    SLOT_MASK,
    UNKNOWN,
    Batch,
    RelayNetwork,
)

# A node's mining times are drawn in batches of this size, because a call from Python costs as much as a few draws.
DRAWS_AHEAD = 16
# Why `advance` returned: no event is left before the limit; the heap, the trace or the batch of deliveries is full; or
# a block has reached all nodes, so its row can be freed.
LIMIT_REACHED, HEAP_FULL, TRACE_FULL, BATCH_FULL, ROW_DONE = range(5)


@compiled
def advance(net: RelayArrays) -> int:
    """Run the events before the time `meta[LIMIT]`, and return why it stopped. Each delivery may lower the limit."""
    meta = net.meta
    while meta[HEAP_SIZE] > 0 and net.heap[0, WHEN] < meta[LIMIT]:
        # `step` needs room: `HEAP_RESERVE` events, plus two announcements for each block if it restores a cut link.
        if meta[HEAP_SIZE] + net.const[HEAP_RESERVE] + 2 * meta[SLOT_COUNT] > len(net.heap):
            return HEAP_FULL
        if meta[TRACED] == TRACE_ROWS:
            return TRACE_FULL
        if meta[OUT_COUNT] == BATCH_ROWS:
            return BATCH_FULL
        time, code = net.heap[0, WHEN], net.heap[0, PAYLOAD]  # `code` packs kind, slot, receiver and sender
        meta[HEAP_SIZE] = drop_first(net.heap, meta[HEAP_SIZE])
        step(net, time, code)
        if meta[DONE_ROW] != NO_ROW:
            return ROW_DONE
    return LIMIT_REACHED


class RelayStorage:
    """Owner of a run's arrays. Growing one replaces the tuple `net`, so read `net` anew afterwards; `meta` stays."""

    def __init__(self, wiring: RelayNetwork, lookahead: int) -> None:
        self.net = make_arrays(wiring, lookahead)
        self.net.meta[DONE_ROW] = NO_ROW
        self._free_rows = list(range(len(self.net.state)))[::-1]  # a stack, with row 0 on top
        self._arrivals_by_slot: dict[int, npt.NDArray[np.int64]] = {}  # of blocks that all nodes have
        self._hash = blake2b(digest_size=32)

    def allocate_slot(self) -> int:
        """Allocate a slot and its row; return the slot."""
        net = self.net
        slot = int(net.meta[SLOT_COUNT])
        if slot > SLOT_MASK:  # it would not fit into an event's code
            raise Misuse(f"a run can have at most {SLOT_MASK} blocks; simulate fewer blocks")
        if slot == len(net.slots):
            self.net = net = net._replace(slots=grown(net.slots, 2 * slot))
        if not self._free_rows:
            row_count = len(net.state)
            self._free_rows = list(range(row_count, 2 * row_count))[::-1]
            self.net = net = net._replace(
                state=grown(net.state, 2 * row_count),
                times=grown(net.times, 2 * row_count),
                who=grown(net.who, 2 * row_count),
            )
        row = self._free_rows.pop()
        net.state[row] = UNKNOWN
        net.times[row] = NEVER
        net.who[row] = -1  # no peer has been asked for the block
        net.slots[slot] = row, 0  # no node has the block yet
        net.meta[SLOT_COUNT] += 1
        net.meta[INCOMPLETE] += 1
        return slot

    def free_finished_row(self) -> None:
        """Save the arrival times and free the row of a block that all nodes have, if there is one."""
        net = self.net
        row = int(net.meta[DONE_ROW])
        if row != NO_ROW:
            self._arrivals_by_slot[int(net.meta[DONE_SLOT])] = net.times[row].copy()
            self._free_rows.append(row)
            net.meta[DONE_ROW] = NO_ROW

    def grow_heap(self) -> None:
        """Double the event heap."""
        self.net = self.net._replace(heap=grown(self.net.heap, 2 * len(self.net.heap)))

    def flush_trace(self) -> None:
        """Add the traced events to the run's digest, and empty the trace."""
        net = self.net
        self._hash.update(net.trace[: net.meta[TRACED]].astype("<i8", copy=False).data)
        net.meta[TRACED] = 0

    def digest(self) -> str:
        """Return the hex digest so far."""
        self.flush_trace()
        return self._hash.hexdigest()

    def arrivals(self, slot: int) -> npt.NDArray[np.int64]:
        """Return when each node had the block; -1 if it does not."""
        finished = self._arrivals_by_slot.get(slot)
        if finished is not None:
            return finished
        row = int(self.net.slots[slot, ROW])
        # The states from HELD on mean that the node has checked the block, or has made it.
        return np.asarray(np.where(self.net.state[row] >= HELD, self.net.times[row], -1))


class FastRelay:
    """`sim.block_relay.ReferenceRelay`, compiled. The first instance in a process loads or compiles the code.

    It implements `relay_network.RelayKernel`. Of the counters, `skipped` has the redundant announcements, `lost` the
    lost messages, and `incomplete` the blocks that some node lacks.
    """

    name = "fast"

    def __init__(self, wiring: RelayNetwork, lookahead: int | None = None) -> None:
        self.nodes = wiring.nodes
        self.lookahead = min(wiring.lookahead, LOOKAHEAD_MAX_NS, lookahead or NEVER)  # NEVER is huge: no extra cap
        self.rows = RelayStorage(wiring, self.lookahead)

    @property
    def now(self) -> int:
        return int(self.rows.net.meta[NOW])

    @property
    def events(self) -> int:
        return int(self.rows.net.meta[EVENTS])

    @property
    def skipped(self) -> int:
        return int(self.rows.net.meta[SKIPPED])

    @property
    def lost(self) -> int:
        return int(self.rows.net.meta[LOST])

    @property
    def incomplete(self) -> int:
        return int(self.rows.net.meta[INCOMPLETE])

    @property
    def pending(self) -> bool:
        return bool(self.rows.net.meta[HEAP_SIZE])

    def add(self, time: int, node: int) -> int:
        """Record a block that `node` has mined, and return its slot. It spreads only after `announce`."""
        storage = self.rows
        slot = storage.allocate_slot()
        mark_held(storage.net, time, slot, int(storage.net.slots[slot, ROW]), node, KEPT)  # KEPT: not announced yet
        storage.free_finished_row()  # with a single node, all have the block already
        return slot

    def announce(self, time: int, slot: int, node: int) -> None:
        storage = self.rows
        while storage.net.meta[HEAP_SIZE] + storage.net.const[HEAP_RESERVE] > len(storage.net.heap):
            storage.grow_heap()
        announce(storage.net, time, slot, node)

    def run(self, due: int) -> Batch:
        """Return a time limit and all new deliveries before it. `due` is the engines' next event."""
        storage = self.rows
        meta = storage.net.meta
        meta[LIMIT] = due + self.lookahead
        meta[OUT_COUNT] = 0
        limit = None
        while (reason := advance(storage.net)) != LIMIT_REACHED:
            if reason == BATCH_FULL:
                limit = int(storage.net.heap[0, WHEN])  # the batch ends before the next event
                break
            self._make_room(reason)
        columns = storage.net.out[: meta[OUT_COUNT]].T.tolist()  # a delivery is (time, node, peer, slot)
        return Batch(int(meta[LIMIT]) if limit is None else limit, zip(*columns, strict=True))

    def finish(self) -> None:
        """Run all remaining events, recording the arrival times but discarding the deliveries."""
        storage = self.rows
        while self.pending:
            storage.net.meta[LIMIT] = NEVER  # in every round, since deliveries lower it
            storage.net.meta[OUT_COUNT] = 0
            self._make_room(advance(storage.net))

    def _make_room(self, reason: int) -> None:
        if reason == HEAP_FULL:
            self.rows.grow_heap()
        elif reason == TRACE_FULL:
            self.rows.flush_trace()
        elif reason == ROW_DONE:
            self.rows.free_finished_row()

    def arrivals(self, slot: int) -> list[int]:
        times: list[int] = self.rows.arrivals(slot).tolist()
        return times

    def digest(self) -> str:
        return self.rows.digest()


class FastDraws(Draws):
    """The same mining times as in `Draws` (exponential, of mean 2**48), computed `DRAWS_AHEAD` at a time per node."""

    def __init__(self, nodes: int, seed: int) -> None:
        super().__init__(nodes, seed)  # sets `_seed`, and `_drawn`: each node's number of draws so far
        self._table = tables()  # fixed-point logarithms and powers
        self._ahead = np.zeros((nodes, DRAWS_AHEAD), dtype=np.int64)
        # The arguments after the seed are the range of nodes to fill, and the number of draws that each has used.
        draw_ahead(self._ahead, U64(seed & (1 << 64) - 1), 0, nodes, 0, self._table)
        # A flat memoryview yields Python integers directly, without creating numpy scalars.
        self._flat = self._ahead.data.cast("B").cast("q")

    def next(self, node: int) -> int:
        drawn = self._drawn[node]
        self._drawn[node] = drawn + 1
        column = drawn % DRAWS_AHEAD
        if not column and drawn:  # the node has used up its batch
            draw_ahead(self._ahead, U64(self._seed & (1 << 64) - 1), node, node + 1, drawn, self._table)
        return self._flat[node * DRAWS_AHEAD + column]
