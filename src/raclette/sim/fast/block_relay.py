"""Compiled block relay over flat arrays, equivalent to `sim.block_relay`, which describes the model.

A node announces a block (INV), and a neighbour requests it (GETDATA). The block reaches the neighbour's receiving port
(PORT), arrives (BLOCK) and is validated (READY). RETRY is a timeout, and LINK the end of a *cut*, a link's outage. In
the *pushed* relay, nodes send blocks unasked. A push is carried out one *look-ahead* (the shortest delay) late.

A block's *slot* is its serial number. Until all nodes have the block, it also has a *row* of per-node state, which is
then reused. An event is (time, code); the *code* packs kind, slot, receiver and sender. A node's *place* is its region.
Times are in ns, and `w` is the run's `RelayArrays`, also called its *wires*.
"""

from fractions import Fraction
from itertools import chain
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.primitives.randomness import draw64
from raclette.sim.fast.arithmetic import LAW, TAIL_SHIFT, U64, draw, exact_delay, mix, tables
from raclette.sim.fast.heap import make_heap, push
from raclette.sim.relay_network import (
    BLOCK,
    GETDATA,
    GOLDEN,
    HELD,
    INV,
    KIND_SHIFT,
    LATE_SHIFT,
    LINK,
    NEVER,
    NODE_BITS,
    NODE_MASK,
    PORT,
    READY,
    RECEIVED,
    REQUESTED,
    RETRY,
    SALT_DUPLICATE,
    SALT_LATE,
    SLOT_MASK,
    SLOT_SHIFT,
    STREAM_DELAY,
    STREAM_FATE,
    UNKNOWN,
    Delay,
    RelayNetwork,
    pack,
    threshold,
)

Ints = npt.NDArray[Any]

# Indices of `RelayArrays.meta`, the run's variables. META is their number.
# - SIZE, OUT, TRACED, SLOTS: the entries in use of `heap`, `out`, `trace` and `slots`.
# - NOW: the time of the last event. LIMIT: the time before which the current batch of events ends.
# - EVENTS, SKIPPED, LOST, INCOMPLETE: the counters of `relay_network.RelayKernel`.
# - DONE_SLOT, DONE_ROW: a block that has just reached all nodes, whose row the caller must free.
SIZE, NOW, EVENTS, SKIPPED, LOST, INCOMPLETE, SLOTS, LIMIT, OUT, TRACED, DONE_SLOT, DONE_ROW, META = range(13)
# Indices of `RelayArrays.const`, the run's settings, mostly from `RelayNetwork`. CONST is their number.
# - IMPAIRED: messages can be lost. CLEAN: they are neither lost nor duplicated.
# - LEAD: the network's look-ahead. LOOKAHEAD: how far a batch may run beyond its first delivery.
# - RESERVE: the free heap entries to keep for one event.
# - PATIENT: a node repeats no request while the block is under way.
# - CHECKING: the validation time that is added to an arrival; 0 if blocks queue for validation instead (SERIAL).
OVERHEAD, PROCESSING, SERIAL, PRUNE, IMPAIRED, CLEAN, RETRY_AFTER, LOOKAHEAD, RESERVE, STOP_AND_WAIT = range(10)
PUSHED, LEAD, PATIENT, CHECKING, CONST = range(10, 15)
# Rows of `RelayArrays.clocks`: when a node's uplink, processor and receiving port are free.
UPLINK_FREE, CPU_FREE, PORT_FREE = range(3)
# Indices of `RelayArrays.transmit[a, b]`: a block's time at the sender, at the receiving port, and on an idle path.
SENDING, RECEIVING, PATH = range(3)
# Indices of `RelayArrays.keys`: two random keys, and the bounds below which a draw means a loss or a duplicate.
DELAY_KEY, FATE_KEY, LOSS, DUPLICATE = range(4)
# Columns of `RelayArrays.slots`: the row of a block in flight (NO_ROW: all nodes have it), and how many have it.
ROW, HELD_BY = 0, 1
NO_ROW = -1
# Second index of `RelayArrays.who`: the peer that a node asked for the block, and another that announced it.
ASKED_PEER, OTHER_PEER = range(2)
# Columns of `RelayArrays.cuts`, `RelayArrays.out` and `RelayArrays.trace`.
CUT_LINK, CUT_START, CUT_END = range(3)
OUT_TIME, OUT_NODE, OUT_PEER, OUT_SLOT = range(4)
TRACE_TIME, TRACE_CODE = range(2)

_GOLDEN, _SALT_DUPLICATE, _SALT_LATE = U64(GOLDEN), U64(SALT_DUPLICATE), U64(SALT_LATE)
_LATE_SHIFT = U64(LATE_SHIFT)
_INV = INV << KIND_SHIFT
TRACE_ROWS = 1 << 16
BATCH_ROWS = 1 << 12


class RelayArrays(NamedTuple):
    """All arrays of a run."""

    meta: Ints
    const: Ints
    keys: Ints
    heap: Ints  # the queued events
    offsets: Ints  # by node: where its neighbours begin in `edges`
    edges: Ints  # the neighbour's place << NODE_BITS | the neighbour
    places: Ints  # by node
    transmit: Ints  # by the places of sender and receiver
    kinds: Ints  # by the places of sender and receiver: the index into `laws` and `quantiles`
    laws: Ints  # the distinct distributions of delays (`arithmetic.LAW`)
    quantiles: Ints
    tables: Ints
    clocks: Ints
    state: Ints  # by row and node: UNKNOWN < REQUESTED < RECEIVED < HELD < KEPT (mined here, not announced yet)
    # By row and node: since when it has the block. Before that, when an announcement or the block is due, or NEVER.
    times: Ints
    who: Ints  # by row, role and node: a peer or -1; used only if IMPAIRED
    slots: Ints
    cuts: Ints
    out: Ints  # the deliveries of blocks that the caller has yet to read
    trace: Ints  # the events that are not yet hashed into the run's digest


def make_wires(wiring: RelayNetwork, lookahead: int, rows: int = 4) -> RelayArrays:
    """Allocate the arrays for `wiring`."""
    nodes = wiring.nodes
    degrees = np.fromiter(map(len, wiring.graph), dtype=np.int64, count=nodes)
    offsets = np.concatenate((np.zeros(1, dtype=np.int64), np.cumsum(degrees)))
    places = np.array(wiring.places, dtype=np.uint8)
    peers = np.fromiter(chain.from_iterable(wiring.graph), dtype=np.int32, count=int(offsets[-1]))
    laws = sorted({delay for row in wiring.delays for delay in row})
    reserve = 2 * int(degrees.max(initial=0)) + 8 + len(wiring.cuts)
    clean = not (wiring.is_impaired or wiring.duplicate_ppm)
    const = np.zeros(CONST, dtype=np.int64)
    const[:] = (
        wiring.overhead,
        wiring.processing,
        wiring.serial,
        wiring.is_pruned,
        wiring.is_impaired,
        clean,
        wiring.retry,
        lookahead,
        reserve,
        wiring.stop_and_wait,
        wiring.is_pushed,
        wiring.lookahead,
        wiring.is_impaired and not (wiring.eager_retry or wiring.is_pushed),
        0 if wiring.serial else wiring.processing,
    )
    arrays = RelayArrays(
        meta=np.zeros(META, dtype=np.int64),
        const=const,
        keys=np.array(
            [
                draw64(wiring.seed, STREAM_DELAY, 0),
                draw64(wiring.seed, STREAM_FATE, 0),
                threshold(wiring.loss_ppm),
                threshold(wiring.duplicate_ppm),
            ],
            dtype=np.uint64,
        ),
        heap=make_heap(2 * reserve + 4 * nodes),
        offsets=offsets,
        edges=peers | (places[peers].astype(np.int32) << NODE_BITS),
        places=places,
        transmit=np.array(wiring.transfers(), dtype=np.int64),
        kinds=np.array([[laws.index(delay) for delay in row] for row in wiring.delays], dtype=np.int64),
        laws=np.array([_law(delay) for delay in laws], dtype=np.int64).reshape(len(laws), LAW),
        quantiles=np.array([delay.quantiles() for delay in laws], dtype=np.int64),
        tables=tables(),
        clocks=np.zeros((3, nodes), dtype=np.int64),
        state=np.zeros((rows, nodes), dtype=np.uint8),
        times=np.zeros((rows, nodes), dtype=np.int64),
        who=np.zeros((rows, 2, nodes if wiring.is_impaired else 1), dtype=np.int32),
        slots=np.full((128, 2), NO_ROW, dtype=np.int64),
        cuts=_cuts(wiring),
        out=np.zeros((BATCH_ROWS, 4), dtype=np.int64),
        trace=np.zeros((TRACE_ROWS, 2), dtype=np.int64),
    )
    arrays.meta[SLOTS] = 1  # slot 0 is genesis
    for cut in wiring.cuts:
        code = pack(LINK, 0, min(cut.a, cut.b), max(cut.a, cut.b))
        arrays.meta[SIZE] = push(arrays.heap, int(arrays.meta[SIZE]), wiring.link_time(cut), code)
    return arrays


def _law(delay: Delay) -> tuple[int, int, int]:
    """Return the scale of a Pareto delay, and its shape, `mean_ms` / 5, as numerator and denominator."""
    shape = Fraction(delay.mean_ms)
    return delay.scale, shape.numerator, 5 * shape.denominator


def _cuts(wiring: RelayNetwork) -> Ints:
    """Return rows (link, start, end), sorted by link."""
    rows = sorted((min(cut.a, cut.b) << NODE_BITS | max(cut.a, cut.b), cut.start, cut.end) for cut in wiring.cuts)
    return np.array(rows, dtype=np.int64).reshape(len(rows), 3)


# Draws


def delay_of(w: RelayArrays, code: Number, sender_place: Number, receiver_place: Number) -> Number:
    """Return the delay of the message with this code."""
    uniform = draw(w.keys[DELAY_KEY], U64(code))
    law = w.kinds[sender_place, receiver_place]
    quantile = uniform >> TAIL_SHIFT
    if quantile:
        return w.quantiles[law, quantile]
    return exact_delay(w.laws[law], uniform, w.tables)  # the tail is not tabulated


def _fate(w: RelayArrays, time: Number, code: Number) -> Number:
    """Return the draw that decides whether a message sent at `time` is lost or duplicated."""
    return mix(draw(w.keys[FATE_KEY], U64(code)) + U64(time) * _GOLDEN)


def _is_cut(w: RelayArrays, a: Number, b: Number, start: Number, end: Number) -> Number:
    """Return whether the link is down at any moment from `start` to `end`."""
    link = min(a, b) << NODE_BITS | max(a, b)
    low, high = 0, len(w.cuts)
    while low < high:
        middle = (low + high) >> 1
        if w.cuts[middle, CUT_LINK] < link:
            low = middle + 1
        else:
            high = middle
    while low < len(w.cuts) and w.cuts[low, CUT_LINK] == link:
        if w.cuts[low, CUT_START] <= end and start < w.cuts[low, CUT_END]:
            return True
        low += 1
    return False


# Sending


def note(w: RelayArrays, time: Number, code: Number) -> None:
    """Add an event to the trace."""
    index = w.meta[TRACED]
    w.trace[index, TRACE_TIME] = time
    w.trace[index, TRACE_CODE] = code
    w.meta[TRACED] = index + 1


def _queue(w: RelayArrays, time: Number, code: Number) -> None:
    w.meta[SIZE] = push(w.heap, w.meta[SIZE], time, code)


@compiled
def announce(w: RelayArrays, time: Number, slot: Number, node: Number) -> None:
    """Announce a block to the node's neighbours. The heap must have room for `RESERVE` events."""
    first, last = w.offsets[node], w.offsets[node + 1]
    w.meta[EVENTS] += last - first
    row = w.slots[slot, ROW]
    if row == NO_ROW:
        w.meta[SKIPPED] += last - first
        return
    w.state[row, node] = HELD
    if w.const[PUSHED]:
        _queue(w, time + w.const[LEAD], _INV | slot << SLOT_SHIFT | node)
        return
    if w.const[PRUNE]:
        _announce_pruned(w, time + w.const[OVERHEAD], slot, row, node)
        return
    for edge in range(first, last):
        _tell(w, time, slot, w.edges[edge] & NODE_MASK, node)


def _announce_pruned(w: RelayArrays, time: Number, slot: Number, row: Number, node: Number) -> None:
    """Announce a block, except to neighbours that know of it or will get an earlier announcement."""
    base = _INV | slot << SLOT_SHIFT | node
    place = w.places[node]
    state, earliest = w.state[row], w.times[row]
    skipped = 0
    for position in range(w.offsets[node], w.offsets[node + 1]):
        edge = np.int64(w.edges[position])
        peer = edge & NODE_MASK
        if state[peer] != UNKNOWN:
            skipped += 1
            continue
        code = base | peer << NODE_BITS
        arrival = time + delay_of(w, code, place, edge >> NODE_BITS)
        if arrival > earliest[peer]:
            skipped += 1
            continue
        earliest[peer] = arrival
        _queue(w, arrival, code)
    w.meta[SKIPPED] += skipped


def _tell(w: RelayArrays, time: Number, slot: Number, peer: Number, node: Number) -> None:
    """Send one announcement without pruning; the caller counts it."""
    code = _INV | slot << SLOT_SHIFT | peer << NODE_BITS | node
    arrival = time + w.const[OVERHEAD] + delay_of(w, code, w.places[node], w.places[peer])
    if w.const[IMPAIRED]:
        fate = _fate(w, time, code)
        while fate < w.keys[LOSS]:  # a lost announcement is repeated until it gets through
            fate = mix(fate + _GOLDEN)
            arrival += w.const[RETRY_AFTER]
            w.meta[LOST] += 1
        if _is_cut(w, peer, node, time, arrival):
            w.meta[LOST] += 1
            return
    _queue(w, arrival, code)


def _send(w: RelayArrays, start: Number, arrival: Number, code: Number, early: Number) -> Number:
    """Send a request or a block that travels from `start` to `arrival`; return False if it is lost.

    With `early`, the block reaches a receiving port that long before `arrival`.
    """
    # PORT has all bits of the kind set, so the OR replaces the kind.
    event = code | PORT << KIND_SHIFT if early else code
    if w.const[CLEAN]:
        _queue(w, arrival - early, event)
        return True
    fate = _fate(w, start, code)
    if fate < w.keys[LOSS] or _is_cut(w, code >> NODE_BITS & NODE_MASK, code & NODE_MASK, start, arrival):
        w.meta[LOST] += 1
        return False
    _queue(w, arrival - early, event)
    if mix(fate ^ _SALT_DUPLICATE) < w.keys[DUPLICATE]:
        _queue(w, arrival - early + 1 + np.int64(mix(fate ^ _SALT_LATE) >> _LATE_SHIFT), event)
    return True


def _ask(w: RelayArrays, time: Number, slot: Number, row: Number, node: Number, peer: Number) -> None:
    """Request the block from `peer`, and schedule a retry if messages can be lost."""
    code = GETDATA << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node
    _send(w, time, time + w.const[OVERHEAD] + delay_of(w, code, w.places[node], w.places[peer]), code, 0)
    if w.const[IMPAIRED]:
        w.who[row, ASKED_PEER, node] = peer
        retry = RETRY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer
        _queue(w, time + w.const[RETRY_AFTER], retry)


# Receiving. `node` is an event's receiver and `peer` its sender. `_on_…` returns, if anything, whether it had an
# effect.


def _on_inv(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Request an unknown block, or remember a second source for one that is already requested."""
    row = w.slots[slot, ROW]
    if row == NO_ROW:
        return False
    if w.state[row, node] == UNKNOWN:
        w.state[row, node] = REQUESTED
        _ask(w, time, slot, row, node, peer)
        return True
    if not w.const[IMPAIRED] or w.state[row, node] != REQUESTED:
        return False
    if w.who[row, OTHER_PEER, node] < 0 and w.who[row, ASKED_PEER, node] != peer:
        w.who[row, OTHER_PEER, node] = peer
        return True
    return False


def _on_getdata(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> None:
    start = max(time, w.clocks[UPLINK_FREE, node])
    arrival = _arrival(w, start, slot, node, peer)
    _expect(w, slot, peer, arrival)
    _transfer(w, start, arrival, slot, node, peer)


def _arrival(w: RelayArrays, start: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Return when `peer` has a block that begins to leave `node` at `start`, if its receiving port is idle."""
    here, there = w.places[node], w.places[peer]
    code = BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node
    arrival = start + w.transmit[here, there, PATH] + delay_of(w, code, here, there) + w.const[CHECKING]
    return arrival if w.const[STOP_AND_WAIT] else arrival + w.const[OVERHEAD]


def _transfer(w: RelayArrays, start: Number, arrival: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Occupy the uplink of `node` with a block for `peer`; return whether the block will arrive."""
    here, there = w.places[node], w.places[peer]
    w.clocks[UPLINK_FREE, node] = arrival if w.const[STOP_AND_WAIT] else start + w.transmit[here, there, SENDING]
    early = w.transmit[here, there, RECEIVING]
    if early:
        early += w.const[CHECKING]
    return _send(w, start, arrival, BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node, early)


def _on_port(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> None:
    """Queue a block at the receiving port of `node`."""
    free = max(time, w.clocks[PORT_FREE, node]) + w.transmit[w.places[peer], w.places[node], RECEIVING]
    w.clocks[PORT_FREE, node] = free
    _expect(w, slot, node, free + w.const[CHECKING])
    _queue(w, free + w.const[CHECKING], BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer)


def _expect(w: RelayArrays, slot: Number, node: Number, arrival: Number) -> None:
    """Postpone the node's next request for a block until `arrival`."""
    if w.const[PATIENT]:
        row = w.slots[slot, ROW]
        if row != NO_ROW and w.state[row, node] == REQUESTED:
            w.times[row, node] = arrival


def _push(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Send the block unless `peer` has it or gets it sooner; return whether it was sent."""
    row = w.slots[slot, ROW]
    if row == NO_ROW or w.state[row, peer] != UNKNOWN:
        return False
    start = max(time, w.clocks[UPLINK_FREE, node])
    arrival = _arrival(w, start, slot, node, peer)
    if arrival >= w.times[row, peer]:
        return False
    if _is_cut(w, node, peer, start, start):
        w.meta[LOST] += 1
    elif _transfer(w, start, arrival, slot, node, peer):
        w.times[row, peer] = arrival
    else:
        again = max(start + w.const[RETRY_AFTER], arrival)
        _queue(w, again + w.const[LEAD], RETRY << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node)
    return True


def _push_round(w: RelayArrays, time: Number, slot: Number, node: Number, first: Number) -> None:
    """Push to the neighbours from position `first` on; continue later when the uplink is busy."""
    row, base = w.slots[slot, ROW], w.offsets[node]
    for position in range(first, w.offsets[node + 1] - base):
        peer = np.int64(w.edges[base + position]) & NODE_MASK
        free = w.clocks[UPLINK_FREE, node]
        if row != NO_ROW and w.state[row, peer] == UNKNOWN and free > time:
            _queue(w, free + w.const[LEAD], _INV | slot << SLOT_SHIFT | position << NODE_BITS | node)
            return
        if not _push(w, time, slot, node, peer):
            w.meta[SKIPPED] += 1


def _on_push(w: RelayArrays, time: Number, kind: Number, slot: Number, node: Number, peer: Number) -> None:
    """Carry out an INV, RETRY or LINK event of the pushed relay; `time` is one look-ahead before the event."""
    if kind == INV:
        _push_round(w, time, slot, peer, node)  # the receiver's field holds a position among the sender's neighbours
    elif kind == RETRY:
        _push(w, time, slot, peer, node)
    else:
        for each_slot in range(1, w.meta[SLOTS]):
            row = w.slots[each_slot, ROW]
            if row == NO_ROW:
                continue
            if w.state[row, node] == HELD and w.times[row, node] <= time:
                _push(w, time, each_slot, node, peer)
            if w.state[row, peer] == HELD and w.times[row, peer] <= time:
                _push(w, time, each_slot, peer, node)


def _on_body(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Queue an arrived block for validation."""
    row = w.slots[slot, ROW]
    if row == NO_ROW or w.state[row, node] >= RECEIVED:
        return False
    w.state[row, node] = RECEIVED
    ready = max(time, w.clocks[CPU_FREE, node]) + w.const[PROCESSING]
    w.clocks[CPU_FREE, node] = ready
    _queue(w, ready, READY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer)
    return True


def _on_ready(w: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Announce a validated block and output it for the engine."""
    row = w.slots[slot, ROW]
    if row == NO_ROW or w.state[row, node] >= HELD:
        return False
    hold(w, time, slot, row, node, HELD)
    announce(w, time, slot, node)
    index = w.meta[OUT]
    w.out[index, OUT_TIME] = time
    w.out[index, OUT_NODE] = node
    w.out[index, OUT_PEER] = peer
    w.out[index, OUT_SLOT] = slot
    w.meta[OUT] = index + 1
    w.meta[LIMIT] = min(w.meta[LIMIT], time + w.const[LOOKAHEAD])
    return True


@compiled
def hold(w: RelayArrays, time: Number, slot: Number, row: Number, node: Number, state: Number) -> None:
    """Record that `node` has the block; after the last node, set `DONE_ROW`."""
    w.state[row, node] = state
    w.times[row, node] = time
    w.slots[slot, HELD_BY] += 1
    if w.slots[slot, HELD_BY] == len(w.places):
        w.meta[INCOMPLETE] -= 1
        w.meta[DONE_SLOT] = slot
        w.meta[DONE_ROW] = row
        w.slots[slot, ROW] = NO_ROW


def _on_retry(w: RelayArrays, time: Number, slot: Number, node: Number) -> Number:
    """Repeat an unanswered request, alternating between two sources if there are two."""
    row = w.slots[slot, ROW]
    if row == NO_ROW or w.state[row, node] != REQUESTED:
        return False
    peer = w.who[row, ASKED_PEER, node]
    if time < w.times[row, node] < NEVER:  # the block is under way, so wait for it
        _queue(w, w.times[row, node], RETRY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer)
        return False
    if w.who[row, OTHER_PEER, node] >= 0:
        peer = w.who[row, OTHER_PEER, node]
        w.who[row, OTHER_PEER, node] = w.who[row, ASKED_PEER, node]
    _ask(w, time, slot, row, node, peer)
    return True


def _on_link(w: RelayArrays, time: Number, node: Number, peer: Number) -> None:
    """Let both ends of a restored link announce their blocks to each other."""
    for slot in range(1, w.meta[SLOTS]):
        row = w.slots[slot, ROW]
        if row == NO_ROW:
            continue
        if w.state[row, node] == HELD:
            w.meta[EVENTS] += 1
            _tell(w, time, slot, peer, node)
        if w.state[row, peer] == HELD:
            w.meta[EVENTS] += 1
            _tell(w, time, slot, node, peer)


def step(w: RelayArrays, time: Number, code: Number) -> None:
    """Carry out one event, already taken from the queue."""
    kind = code >> KIND_SHIFT
    slot = code >> SLOT_SHIFT & SLOT_MASK
    node = code >> NODE_BITS & NODE_MASK
    peer = code & NODE_MASK
    w.meta[NOW] = time
    is_traced = True
    if kind == PORT:
        _on_port(w, time, slot, node, peer)
        is_traced = False
    elif w.const[PUSHED] and kind != BLOCK and kind != READY:
        _on_push(w, time - w.const[LEAD], kind, slot, node, peer)
        is_traced = False
    elif kind == INV:
        is_traced = _on_inv(w, time, slot, node, peer)
        w.meta[EVENTS] -= is_traced  # an announcement was counted when it was made
    elif kind == GETDATA:
        _on_getdata(w, time, slot, node, peer)
    elif kind == BLOCK and w.const[SERIAL]:
        is_traced = _on_body(w, time, slot, node, peer)
    elif kind == RETRY:
        is_traced = _on_retry(w, time, slot, node)
    elif kind == LINK:
        _on_link(w, time, node, peer)
    else:
        is_traced = _on_ready(w, time, slot, node, peer)
    if is_traced:
        note(w, time, code)
        w.meta[EVENTS] += 1
