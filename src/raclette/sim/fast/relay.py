"""The Python side of the compiled block relay: it drives `fast.block_relay` and manages that module's arrays.

The relay simulates the network between consensus engines. It delivers blocks in batches, running ahead of the engines
by at most the *look-ahead*, the shortest delay of a message; `sim.block_relay` explains why that is safe.

The *wiring* describes the network, and the *wires* (`w`) are the arrays of a run. A block's *slot* is its serial
number. Until all nodes have the block, it also has a *row* of per-node state. Times are in ns.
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
    INCOMPLETE,
    LIMIT,
    LOST,
    NO_ROW,
    NOW,
    OUT,
    RESERVE,
    ROW,
    SIZE,
    SKIPPED,
    SLOTS,
    TRACE_ROWS,
    TRACED,
    RelayArrays,
    announce,
    hold,
    make_wires,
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

# Search durations that are drawn at once for a node: a call from Python costs as much as a few draws.
DRAWS_AHEAD = 16
# Why `advance` returned: no event is left before the limit; the heap, the trace or the batch of deliveries is full; or
# a block has reached all nodes, so its row can be freed.
LIMIT_REACHED, GROW, TRACE_FULL, BATCH_FULL, ROW_DONE = range(5)


@compiled
def advance(w: RelayArrays) -> int:
    """Run up to `meta[LIMIT]`, which deliveries lower; return the reason for stopping."""
    meta = w.meta
    while meta[SIZE] > 0 and w.heap[0, WHEN] < meta[LIMIT]:
        # A restored link can add two announcements for each block.
        if meta[SIZE] + w.const[RESERVE] + 2 * meta[SLOTS] > len(w.heap):
            return GROW
        if meta[TRACED] == TRACE_ROWS:
            return TRACE_FULL
        if meta[OUT] == BATCH_ROWS:
            return BATCH_FULL
        time, code = w.heap[0, WHEN], w.heap[0, PAYLOAD]
        meta[SIZE] = drop_first(w.heap, meta[SIZE])
        step(w, time, code)
        if meta[DONE_ROW] != NO_ROW:
            return ROW_DONE
    return LIMIT_REACHED


class Rows:
    """Owner of a run's arrays, which it grows and recycles for `advance`."""

    def __init__(self, wiring: RelayNetwork, lookahead: int) -> None:
        self.wires = make_wires(wiring, lookahead)
        self.wires.meta[DONE_ROW] = NO_ROW
        self._free_rows = list(range(len(self.wires.state)))[::-1]
        self._arrivals_by_slot: dict[int, npt.NDArray[np.int64]] = {}  # of blocks that all nodes have
        self._hash = blake2b(digest_size=32)

    def open(self) -> int:
        """Allocate a slot and its row; return the slot."""
        w = self.wires
        slot = int(w.meta[SLOTS])
        if slot > SLOT_MASK:
            raise Misuse(f"at most {SLOT_MASK} blocks in a run")
        if slot == len(w.slots):
            self.wires = w = w._replace(slots=grown(w.slots, 2 * slot))
        if not self._free_rows:
            row_count = len(w.state)
            self._free_rows = list(range(row_count, 2 * row_count))[::-1]
            self.wires = w = w._replace(
                state=grown(w.state, 2 * row_count),
                times=grown(w.times, 2 * row_count),
                who=grown(w.who, 2 * row_count),
            )
        row = self._free_rows.pop()
        w.state[row] = UNKNOWN
        w.times[row] = NEVER
        w.who[row] = -1
        w.slots[slot] = row, 0  # no node has the block yet
        w.meta[SLOTS] += 1
        w.meta[INCOMPLETE] += 1
        return slot

    def close(self) -> None:
        """Save the arrival times and free the row of a block that all nodes have, if there is one."""
        w = self.wires
        row = int(w.meta[DONE_ROW])
        if row != NO_ROW:
            self._arrivals_by_slot[int(w.meta[DONE_SLOT])] = w.times[row].copy()
            self._free_rows.append(row)
            w.meta[DONE_ROW] = NO_ROW

    def grow(self) -> None:
        """Double the event heap."""
        self.wires = self.wires._replace(heap=grown(self.wires.heap, 2 * len(self.wires.heap)))

    def fold(self) -> None:
        """Add the traced events to the run's digest, and empty the trace."""
        w = self.wires
        self._hash.update(w.trace[: w.meta[TRACED]].astype("<i8", copy=False).data)
        w.meta[TRACED] = 0

    def digest(self) -> str:
        """Return the hex digest so far."""
        self.fold()
        return self._hash.hexdigest()

    def arrivals(self, slot: int) -> npt.NDArray[np.int64]:
        """Return when each node had the block; -1 if it does not."""
        finished = self._arrivals_by_slot.get(slot)
        if finished is not None:
            return finished
        row = int(self.wires.slots[slot, ROW])
        return np.where(self.wires.state[row] >= HELD, self.wires.times[row], -1)


class FastRelay:
    """`sim.block_relay.ReferenceRelay`, compiled. The first one in a process loads or compiles the code.

    `relay_network.RelayKernel` documents the members.
    """

    name = "fast"

    def __init__(self, wiring: RelayNetwork, lookahead: int | None = None) -> None:
        self.nodes = wiring.nodes
        self.lookahead = min(wiring.lookahead, LOOKAHEAD_MAX_NS, lookahead or NEVER)
        self.rows = Rows(wiring, self.lookahead)

    @property
    def now(self) -> int:
        return int(self.rows.wires.meta[NOW])

    @property
    def events(self) -> int:
        return int(self.rows.wires.meta[EVENTS])

    @property
    def skipped(self) -> int:
        return int(self.rows.wires.meta[SKIPPED])

    @property
    def lost(self) -> int:
        return int(self.rows.wires.meta[LOST])

    @property
    def incomplete(self) -> int:
        return int(self.rows.wires.meta[INCOMPLETE])

    @property
    def pending(self) -> bool:
        return bool(self.rows.wires.meta[SIZE])

    def add(self, time: int, node: int) -> int:
        rows = self.rows
        slot = rows.open()
        hold(rows.wires, time, slot, int(rows.wires.slots[slot, ROW]), node, KEPT)
        rows.close()
        return slot

    def announce(self, time: int, slot: int, node: int) -> None:
        rows = self.rows
        while rows.wires.meta[SIZE] + rows.wires.const[RESERVE] > len(rows.wires.heap):
            rows.grow()
        announce(rows.wires, time, slot, node)

    def run(self, due: int) -> Batch:
        rows = self.rows
        meta = rows.wires.meta
        meta[LIMIT] = due + self.lookahead
        meta[OUT] = 0
        limit = None
        while (reason := advance(rows.wires)) != LIMIT_REACHED:
            if reason == BATCH_FULL:
                limit = int(rows.wires.heap[0, WHEN])  # the batch ends before the next event
                break
            self._make_room(reason)
        columns = rows.wires.out[: meta[OUT]].T.tolist()
        return Batch(int(meta[LIMIT]) if limit is None else limit, zip(*columns, strict=True))

    def finish(self) -> None:
        rows = self.rows
        while self.pending:
            rows.wires.meta[LIMIT] = NEVER  # each delivery brings the limit nearer
            rows.wires.meta[OUT] = 0
            self._make_room(advance(rows.wires))

    def _make_room(self, reason: int) -> None:
        if reason == GROW:
            self.rows.grow()
        elif reason == TRACE_FULL:
            self.rows.fold()
        elif reason == ROW_DONE:
            self.rows.close()

    def arrivals(self, slot: int) -> list[int]:
        times: list[int] = self.rows.arrivals(slot).tolist()
        return times

    def digest(self) -> str:
        return self.rows.digest()


class FastDraws(Draws):
    """The durations of miners' nonce searches as in `Draws`, computed `DRAWS_AHEAD` at a time for each node."""

    def __init__(self, nodes: int, seed: int) -> None:
        super().__init__(nodes, seed)
        self._table = tables()
        self._ahead = np.zeros((nodes, DRAWS_AHEAD), dtype=np.int64)
        draw_ahead(self._ahead, U64(seed & (1 << 64) - 1), 0, nodes, 0, self._table)
        # A flat memoryview yields Python integers directly, without creating numpy scalars.
        self._flat = self._ahead.data.cast("B").cast("q")

    def next(self, node: int) -> int:
        drawn = self._drawn[node]
        self._drawn[node] = drawn + 1
        column = drawn % DRAWS_AHEAD
        if not column and drawn:
            draw_ahead(self._ahead, U64(self._seed & (1 << 64) - 1), node, node + 1, drawn, self._table)
        return self._flat[node * DRAWS_AHEAD + column]
