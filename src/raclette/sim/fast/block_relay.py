"""Compiled block relay over flat arrays, equivalent to `sim.block_relay`, which describes the model.

This is a discrete-event simulation of blocks spreading among thousands of nodes. `step` carries out one event:

- INV: an announcement arrives. A node that lacks the block requests it.
- GETDATA: a request arrives. The block leaves as soon as the sender's uplink is free.
- PORT: the block reaches the receiver's port (its downlink), where it waits for earlier blocks.
- BLOCK: it has arrived. READY: it is validated, and is announced in turn. Unless SERIAL is set, BLOCK does both.
- RETRY: a timeout expires. LINK: a *cut*, a link's outage, ends.

In the *pushed* relay, nodes send blocks unasked; INV, RETRY and LINK then all mean "push now" (`_on_push`). A push at
time t is computed late, by an event at t plus the *look-ahead*, the shortest delay of any message. The block cannot
arrive sooner anyway, and uplinks are thus used in the same order however far the relay runs ahead of the miners.

A block's *slot* is its serial number. Until all nodes have the block, it also has a *row* of per-node state, which is
then reused. An event is (time, code); times are in ns, and the *code* is
`kind << KIND_SHIFT | slot << SLOT_SHIFT | receiver << NODE_BITS | sender`.

`sim.fast.relay` runs events in *batches*, passes the delivered blocks on to the miners' engines, and grows the arrays.
All functions that take `net` become machine code, so they must keep to the subset of Python in
`compiler.arrays.translate`; `@compiled` marks those that Python calls. `Number` stands for integers and Booleans.
Random draws are hashes (`draw`, `mix`) of a message's code, so they do not depend on the order of events.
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

# Indices of `RelayArrays.meta`, the run's variables. META_LENGTH is their number.
# - HEAP_SIZE, OUT_COUNT, TRACED, SLOT_COUNT: the entries in use of `heap`, `out`, `trace` and `slots`.
# - NOW: the time of the last event. LIMIT: the time before which the current batch of events ends.
# - EVENTS, SKIPPED, LOST, INCOMPLETE: the numbers of events, redundant announcements, lost messages, and blocks that
#   some node still lacks.
# - DONE_SLOT, DONE_ROW: a block that has just reached all nodes, whose row the caller must free (NO_ROW: none).
(
    HEAP_SIZE,
    NOW,
    EVENTS,
    SKIPPED,
    LOST,
    INCOMPLETE,
    SLOT_COUNT,
    LIMIT,
    OUT_COUNT,
    TRACED,
    DONE_SLOT,
    DONE_ROW,
    META_LENGTH,
) = range(13)
# Indices of `RelayArrays.const`, the run's settings, mostly from `RelayNetwork`. CONST_LENGTH is their number.
# - OVERHEAD: a fixed delay per message. PROCESSING: a block's validation time. PRUNE: skip redundant announcements.
# - STOP_AND_WAIT: a sender's uplink is busy until its block has arrived.
# - IMPAIRED: messages can be lost. CLEAN: they are neither lost nor duplicated.
# - PUSHED: the relay is pushed. PUSH_OFFSET: the look-ahead. RETRY_AFTER: the timeout for a lost message.
# - LOOKAHEAD: how far a batch may run beyond its first delivery; at most the look-ahead.
# - HEAP_RESERVE: the free heap entries to keep for one event.
# - DEFER_RETRY: a node repeats no request while the block is under way.
# - INLINE_VALIDATION: the validation time added to an arrival; 0 if blocks queue for validation instead (SERIAL).
OVERHEAD, PROCESSING, SERIAL, PRUNE, IMPAIRED, CLEAN, RETRY_AFTER, LOOKAHEAD, HEAP_RESERVE, STOP_AND_WAIT = range(10)
PUSHED, PUSH_OFFSET, DEFER_RETRY, INLINE_VALIDATION, NOISE_UNTIL, CONST_LENGTH = range(10, 16)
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

# `_GOLDEN` is the increment of splitmix64. The salts derive two more draws from the draw for loss: whether a message is
# duplicated, and how late the copy is. `_LATE_SHIFT` scales the latter to at most 67 ms.
_GOLDEN, _SALT_DUPLICATE, _SALT_LATE = U64(GOLDEN), U64(SALT_DUPLICATE), U64(SALT_LATE)
_LATE_SHIFT = U64(LATE_SHIFT)
_INV_BITS = INV << KIND_SHIFT
TRACE_ROWS = 1 << 16  # the capacity of `trace`
BATCH_ROWS = 1 << 12  # the capacity of `out`


class RelayArrays(NamedTuple):
    """All arrays of a run. Those without a comment are described above, with their indices."""

    meta: Ints
    const: Ints
    keys: Ints
    heap: Ints  # the queued events
    offsets: Ints  # by node: where its neighbours begin in `edges`
    edges: Ints  # the neighbour's region << NODE_BITS | the neighbour
    places: Ints  # by node: its region
    transmit: Ints  # by the regions of sender and receiver
    kinds: Ints  # by the regions of sender and receiver: the index into `laws` and `quantiles` (not an event's kind)
    laws: Ints  # the distinct distributions of delays as rows of `_pareto_parameters`
    quantiles: Ints  # by law: the delay for each value of a draw's top bits
    tables: Ints  # logarithms and powers, for `exact_delay`
    clocks: Ints
    # By row and node: UNKNOWN < REQUESTED < RECEIVED (awaits validation) < HELD (validated and announced) < KEPT (mined
    # here, not announced yet).
    state: Ints
    # By row and node: a time, at first NEVER, whose meaning depends on `state`.
    # - UNKNOWN: when the earliest announcement (if PRUNE) or pushed copy (if PUSHED) is due.
    # - REQUESTED: when the block is due (if DEFER_RETRY).
    # - HELD, KEPT: since when the node has the block.
    times: Ints
    who: Ints  # by row, role and node: a peer or -1; used only if IMPAIRED
    slots: Ints
    cuts: Ints
    out: Ints  # the deliveries of blocks that the caller has yet to read
    trace: Ints  # the events that are not yet hashed into the run's digest


def make_arrays(wiring: RelayNetwork, lookahead: int, rows: int = 4) -> RelayArrays:
    """Allocate the arrays for `wiring`, for `rows` blocks in flight. `lookahead` becomes `const[LOOKAHEAD]`."""
    nodes = wiring.nodes
    degrees = np.fromiter(map(len, wiring.graph), dtype=np.int64, count=nodes)
    offsets = np.concatenate((np.zeros(1, dtype=np.int64), np.cumsum(degrees)))
    regions = np.array(wiring.places, dtype=np.uint8)
    peers = np.fromiter(chain.from_iterable(wiring.graph), dtype=np.int32, count=int(offsets[-1]))
    laws = sorted({delay for row in wiring.delays for delay in row})
    heap_reserve = 2 * int(degrees.max(initial=0)) + 8 + len(wiring.cuts)
    clean = not (wiring.is_impaired or wiring.duplicate_ppm)
    const = np.zeros(CONST_LENGTH, dtype=np.int64)
    const[:] = (  # in the order of the indices OVERHEAD to NOISE_UNTIL
        wiring.overhead,
        wiring.processing,
        wiring.serial,
        wiring.is_pruned,
        wiring.is_impaired,
        clean,
        wiring.retry,
        lookahead,
        heap_reserve,
        wiring.stop_and_wait,
        wiring.is_pushed,
        wiring.lookahead,
        wiring.is_impaired and not (wiring.eager_retry or wiring.is_pushed),
        0 if wiring.serial else wiring.processing,
        wiring.noise_until,
    )
    arrays = RelayArrays(
        meta=np.zeros(META_LENGTH, dtype=np.int64),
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
        heap=make_heap(2 * heap_reserve + 4 * nodes),
        offsets=offsets,
        edges=peers | (regions[peers].astype(np.int32) << NODE_BITS),
        places=regions,
        transmit=np.array(wiring.transfers(), dtype=np.int64),
        kinds=np.array([[laws.index(delay) for delay in row] for row in wiring.delays], dtype=np.int64),
        laws=np.array([_pareto_parameters(delay) for delay in laws], dtype=np.int64).reshape(len(laws), LAW),
        quantiles=np.array([delay.quantiles() for delay in laws], dtype=np.int64),
        tables=tables(),
        clocks=np.zeros((3, nodes), dtype=np.int64),
        state=np.zeros((rows, nodes), dtype=np.uint8),
        times=np.zeros((rows, nodes), dtype=np.int64),
        who=np.zeros((rows, 2, nodes if wiring.is_impaired else 1), dtype=np.int32),
        slots=np.full((128, 2), NO_ROW, dtype=np.int64),
        cuts=_cut_rows(wiring),
        out=np.zeros((BATCH_ROWS, 4), dtype=np.int64),
        trace=np.zeros((TRACE_ROWS, 2), dtype=np.int64),
    )
    arrays.meta[SLOT_COUNT] = 1  # slot 0 is genesis
    for cut in wiring.cuts:
        code = pack(LINK, 0, min(cut.a, cut.b), max(cut.a, cut.b))
        arrays.meta[HEAP_SIZE] = push(arrays.heap, int(arrays.meta[HEAP_SIZE]), wiring.link_time(cut), code)
    return arrays


def _pareto_parameters(delay: Delay) -> tuple[int, int, int]:
    """Return the scale of a Pareto delay, and its shape, `mean_ms` / 5, as numerator and denominator."""
    shape = Fraction(delay.mean_ms)
    return delay.scale, shape.numerator, 5 * shape.denominator


def _cut_rows(wiring: RelayNetwork) -> Ints:
    """Return rows (link, start, end), sorted by link."""
    rows = sorted((min(cut.a, cut.b) << NODE_BITS | max(cut.a, cut.b), cut.start, cut.end) for cut in wiring.cuts)
    return np.array(rows, dtype=np.int64).reshape(len(rows), 3)


# Draws


def delay_of(net: RelayArrays, code: Number, from_region: Number, to_region: Number) -> Number:
    """Return the delay of the message with this code."""
    uniform = draw(net.keys[DELAY_KEY], U64(code))
    law = net.kinds[from_region, to_region]
    quantile = uniform >> TAIL_SHIFT
    if quantile:
        return net.quantiles[law, quantile]
    return exact_delay(net.laws[law], uniform, net.tables)  # quantile 0 is the long tail, which is not tabulated


def _loss_draw(net: RelayArrays, time: Number, code: Number) -> Number:
    """Return the draw that decides whether a message sent at `time` is lost or duplicated."""
    return mix(draw(net.keys[FATE_KEY], U64(code)) + U64(time) * _GOLDEN)


def _is_cut(net: RelayArrays, a: Number, b: Number, start: Number, end: Number) -> Number:
    """Return whether the link is down at any moment from `start` to `end`."""
    link = min(a, b) << NODE_BITS | max(a, b)
    # Find the link's first cut by binary search, then test each of its cuts.
    low, high = 0, len(net.cuts)
    while low < high:
        middle = (low + high) >> 1
        if net.cuts[middle, CUT_LINK] < link:
            low = middle + 1
        else:
            high = middle
    while low < len(net.cuts) and net.cuts[low, CUT_LINK] == link:
        if net.cuts[low, CUT_START] <= end and start < net.cuts[low, CUT_END]:
            return True
        low += 1
    return False


# Sending


def _trace_event(net: RelayArrays, time: Number, code: Number) -> None:
    """Add an event to the trace, whose digest must equal that of the reference implementation."""
    index = net.meta[TRACED]
    net.trace[index, TRACE_TIME] = time
    net.trace[index, TRACE_CODE] = code
    net.meta[TRACED] = index + 1


def _queue(net: RelayArrays, time: Number, code: Number) -> None:
    net.meta[HEAP_SIZE] = push(net.heap, net.meta[HEAP_SIZE], time, code)


@compiled
def announce(net: RelayArrays, time: Number, slot: Number, node: Number) -> None:
    """Announce a block to the node's neighbours. The heap must have room for `HEAP_RESERVE` events."""
    first, last = net.offsets[node], net.offsets[node + 1]
    net.meta[EVENTS] += last - first  # one for each neighbour, even if its announcement is skipped
    row = net.slots[slot, ROW]
    if row == NO_ROW:
        net.meta[SKIPPED] += last - first
        return
    net.state[row, node] = HELD
    if net.const[PUSHED]:
        # This event starts `_push_round` at the first neighbour.
        _queue(net, time + net.const[PUSH_OFFSET], _INV_BITS | slot << SLOT_SHIFT | node)
        return
    if net.const[PRUNE]:
        _announce_pruned(net, time + net.const[OVERHEAD], slot, row, node)
        return
    for edge in range(first, last):
        _send_inv(net, time, slot, net.edges[edge] & NODE_MASK, node)


def _announce_pruned(net: RelayArrays, time: Number, slot: Number, row: Number, node: Number) -> None:
    """Announce a block, except to neighbours that know of it or will get an earlier announcement.

    `time` already includes OVERHEAD.
    """
    partial_code = _INV_BITS | slot << SLOT_SHIFT | node
    region = net.places[node]
    state, earliest = net.state[row], net.times[row]
    skipped = 0
    for position in range(net.offsets[node], net.offsets[node + 1]):
        edge = np.int64(net.edges[position])
        peer = edge & NODE_MASK
        if state[peer] != UNKNOWN:
            skipped += 1
            continue
        code = partial_code | peer << NODE_BITS
        arrival = time + delay_of(net, code, region, edge >> NODE_BITS)
        if arrival > earliest[peer]:
            skipped += 1
            continue
        earliest[peer] = arrival
        _queue(net, arrival, code)
    net.meta[SKIPPED] += skipped


def _send_inv(net: RelayArrays, time: Number, slot: Number, peer: Number, node: Number) -> None:
    """Send one announcement from `node` to `peer`, without pruning; the caller counts it."""
    code = _INV_BITS | slot << SLOT_SHIFT | peer << NODE_BITS | node
    arrival = time + net.const[OVERHEAD] + delay_of(net, code, net.places[node], net.places[peer])
    if net.const[IMPAIRED]:
        loss_draw = _loss_draw(net, time, code)
        noisy_until = net.const[NOISE_UNTIL] + arrival - time  # as a time of arrival
        # A lost announcement is repeated until it gets through.
        while loss_draw < net.keys[LOSS] and arrival < noisy_until:
            loss_draw = mix(loss_draw + _GOLDEN)
            arrival += net.const[RETRY_AFTER]
            net.meta[LOST] += 1
        if _is_cut(net, peer, node, time, arrival):
            net.meta[LOST] += 1
            return
    _queue(net, arrival, code)


def _send(net: RelayArrays, start: Number, arrival: Number, code: Number, port_lead_ns: Number) -> Number:
    """Send a request or a block that travels from `start` to `arrival`; return False if it is lost.

    If `port_lead_ns` is not 0, a PORT event is queued that long before `arrival`, in place of the event `code`.
    """
    # PORT has all bits of the kind set, so the OR replaces the kind.
    event = code | PORT << KIND_SHIFT if port_lead_ns else code
    if net.const[CLEAN]:
        _queue(net, arrival - port_lead_ns, event)
        return True
    loss_draw = _loss_draw(net, start, code)
    is_noisy = start < net.const[NOISE_UNTIL]
    is_lost = is_noisy and loss_draw < net.keys[LOSS]
    if is_lost or _is_cut(net, code >> NODE_BITS & NODE_MASK, code & NODE_MASK, start, arrival):
        net.meta[LOST] += 1
        return False
    _queue(net, arrival - port_lead_ns, event)
    if is_noisy and mix(loss_draw ^ _SALT_DUPLICATE) < net.keys[DUPLICATE]:
        _queue(net, arrival - port_lead_ns + 1 + np.int64(mix(loss_draw ^ _SALT_LATE) >> _LATE_SHIFT), event)
    return True


def _send_getdata(net: RelayArrays, time: Number, slot: Number, row: Number, node: Number, peer: Number) -> None:
    """Request the block from `peer`, and schedule a retry if messages can be lost."""
    code = GETDATA << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node
    _send(net, time, time + net.const[OVERHEAD] + delay_of(net, code, net.places[node], net.places[peer]), code, 0)
    if net.const[IMPAIRED]:
        net.who[row, ASKED_PEER, node] = peer
        retry = RETRY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer
        _queue(net, time + net.const[RETRY_AFTER], retry)


# Receiving. `node` is an event's receiver and `peer` its sender. A handler that returns a Boolean reports whether the
# event had an effect; `step` traces it only then.


def _on_inv(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Request an unknown block, or remember a second source for one that is already requested."""
    row = net.slots[slot, ROW]
    if row == NO_ROW:
        return False
    if net.state[row, node] == UNKNOWN:
        net.state[row, node] = REQUESTED
        _send_getdata(net, time, slot, row, node, peer)
        return True
    if not net.const[IMPAIRED] or net.state[row, node] != REQUESTED:
        return False
    if net.who[row, OTHER_PEER, node] < 0 and net.who[row, ASKED_PEER, node] != peer:
        net.who[row, OTHER_PEER, node] = peer
        return True
    return False


def _on_getdata(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> None:
    """Send the requested block as soon as the uplink is free."""
    start = max(time, net.clocks[UPLINK_FREE, node])
    arrival = _arrival_time(net, start, slot, node, peer)
    _postpone_retry(net, slot, peer, arrival)
    _transfer(net, start, arrival, slot, node, peer)


def _arrival_time(net: RelayArrays, start: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Return when `peer` has a block that begins to leave `node` at `start`, if its receiving port is idle."""
    sender_region, receiver_region = net.places[node], net.places[peer]
    code = BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node
    arrival = (
        start
        + net.transmit[sender_region, receiver_region, PATH]
        + delay_of(net, code, sender_region, receiver_region)
        + net.const[INLINE_VALIDATION]
    )
    return arrival if net.const[STOP_AND_WAIT] else arrival + net.const[OVERHEAD]


def _transfer(net: RelayArrays, start: Number, arrival: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Occupy the uplink of `node` with a block for `peer`; return whether the block will arrive."""
    sender_region, receiver_region = net.places[node], net.places[peer]
    net.clocks[UPLINK_FREE, node] = (
        arrival if net.const[STOP_AND_WAIT] else start + net.transmit[sender_region, receiver_region, SENDING]
    )
    port_lead_ns = net.transmit[sender_region, receiver_region, RECEIVING]
    # `arrival` includes the time in the receiving port and any inline validation. PORT comes before both, and
    # `_on_port` adds them again after any wait. A time of 0 means that receiving ports are not modelled.
    if port_lead_ns:
        port_lead_ns += net.const[INLINE_VALIDATION]
    return _send(net, start, arrival, BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node, port_lead_ns)


def _on_port(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> None:
    """Queue a block at the receiving port of `node`."""
    free_at = max(time, net.clocks[PORT_FREE, node]) + net.transmit[net.places[peer], net.places[node], RECEIVING]
    net.clocks[PORT_FREE, node] = free_at
    _postpone_retry(net, slot, node, free_at + net.const[INLINE_VALIDATION])
    _queue(
        net, free_at + net.const[INLINE_VALIDATION], BLOCK << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer
    )


def _postpone_retry(net: RelayArrays, slot: Number, node: Number, arrival: Number) -> None:
    """Postpone the node's next request for a block until `arrival`."""
    if net.const[DEFER_RETRY]:
        row = net.slots[slot, ROW]
        if row != NO_ROW and net.state[row, node] == REQUESTED:
            net.times[row, node] = arrival


def _push(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Send the block unless `peer` has it or gets it sooner; return False only if it is skipped for that reason."""
    row = net.slots[slot, ROW]
    if row == NO_ROW or net.state[row, peer] != UNKNOWN:
        return False
    start = max(time, net.clocks[UPLINK_FREE, node])
    arrival = _arrival_time(net, start, slot, node, peer)
    if arrival >= net.times[row, peer]:
        return False
    if _is_cut(net, node, peer, start, start):
        net.meta[LOST] += 1  # no retry: the LINK event pushes again
    elif _transfer(net, start, arrival, slot, node, peer):
        net.times[row, peer] = arrival
    else:
        retry_at = max(start + net.const[RETRY_AFTER], arrival)
        _queue(
            net, retry_at + net.const[PUSH_OFFSET], RETRY << KIND_SHIFT | slot << SLOT_SHIFT | peer << NODE_BITS | node
        )
    return True


def _push_round(net: RelayArrays, time: Number, slot: Number, node: Number, first: Number) -> None:
    """Push to the neighbours from position `first` on; continue later when the uplink is busy."""
    row, first_edge = net.slots[slot, ROW], net.offsets[node]
    for position in range(first, net.offsets[node + 1] - first_edge):
        peer = np.int64(net.edges[first_edge + position]) & NODE_MASK
        free_at = net.clocks[UPLINK_FREE, node]
        if row != NO_ROW and net.state[row, peer] == UNKNOWN and free_at > time:
            _queue(net, free_at + net.const[PUSH_OFFSET], _INV_BITS | slot << SLOT_SHIFT | position << NODE_BITS | node)
            return
        if not _push(net, time, slot, node, peer):
            net.meta[SKIPPED] += 1


def _on_push(net: RelayArrays, time: Number, kind: Number, slot: Number, node: Number, peer: Number) -> None:
    """Carry out an INV, RETRY or LINK event of the pushed relay; `time` is one look-ahead before the event.

    For INV and RETRY, the pushing node is the event's sender `peer`, so the calls swap the two names.
    """
    if kind == INV:
        _push_round(net, time, slot, peer, node)  # the receiver's field holds a position among the sender's neighbours
    elif kind == RETRY:
        _push(net, time, slot, peer, node)
    else:  # LINK: both ends push the blocks that they hold
        for each_slot in range(1, net.meta[SLOT_COUNT]):
            row = net.slots[each_slot, ROW]
            if row == NO_ROW:
                continue
            if net.state[row, node] == HELD and net.times[row, node] <= time:
                _push(net, time, each_slot, node, peer)
            if net.state[row, peer] == HELD and net.times[row, peer] <= time:
                _push(net, time, each_slot, peer, node)


def _on_block(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Queue an arrived block for validation."""
    row = net.slots[slot, ROW]
    if row == NO_ROW or net.state[row, node] >= RECEIVED:
        return False
    net.state[row, node] = RECEIVED
    ready = max(time, net.clocks[CPU_FREE, node]) + net.const[PROCESSING]
    net.clocks[CPU_FREE, node] = ready
    _queue(net, ready, READY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer)
    return True


def _on_ready(net: RelayArrays, time: Number, slot: Number, node: Number, peer: Number) -> Number:
    """Announce a validated block and output it for the engine."""
    row = net.slots[slot, ROW]
    if row == NO_ROW or net.state[row, node] >= HELD:
        return False
    mark_held(net, time, slot, row, node, HELD)
    announce(net, time, slot, node)
    index = net.meta[OUT_COUNT]
    net.out[index, OUT_TIME] = time
    net.out[index, OUT_NODE] = node
    net.out[index, OUT_PEER] = peer
    net.out[index, OUT_SLOT] = slot
    net.meta[OUT_COUNT] = index + 1
    # End the batch before anything that the engine sends in response could arrive.
    net.meta[LIMIT] = min(net.meta[LIMIT], time + net.const[LOOKAHEAD])
    return True


@compiled
def mark_held(net: RelayArrays, time: Number, slot: Number, row: Number, node: Number, state: Number) -> None:
    """Record that `node` has the block, in the `state` HELD or KEPT; after the last node, set `DONE_ROW`."""
    net.state[row, node] = state
    net.times[row, node] = time
    net.slots[slot, HELD_BY] += 1
    if net.slots[slot, HELD_BY] == len(net.places):
        net.meta[INCOMPLETE] -= 1
        net.meta[DONE_SLOT] = slot
        net.meta[DONE_ROW] = row
        net.slots[slot, ROW] = NO_ROW


def _on_retry(net: RelayArrays, time: Number, slot: Number, node: Number) -> Number:
    """Repeat an unanswered request, alternating between two sources if there are two."""
    row = net.slots[slot, ROW]
    if row == NO_ROW or net.state[row, node] != REQUESTED:
        return False
    peer = net.who[row, ASKED_PEER, node]
    if time < net.times[row, node] < NEVER:  # the block is under way, so wait for it
        _queue(net, net.times[row, node], RETRY << KIND_SHIFT | slot << SLOT_SHIFT | node << NODE_BITS | peer)
        return False
    if net.who[row, OTHER_PEER, node] >= 0:
        peer = net.who[row, OTHER_PEER, node]
        net.who[row, OTHER_PEER, node] = net.who[row, ASKED_PEER, node]
    _send_getdata(net, time, slot, row, node, peer)
    return True


def _on_link(net: RelayArrays, time: Number, node: Number, peer: Number) -> None:
    """Let both ends of a restored link announce their blocks to each other."""
    for slot in range(1, net.meta[SLOT_COUNT]):
        row = net.slots[slot, ROW]
        if row == NO_ROW:
            continue
        if net.state[row, node] == HELD:
            net.meta[EVENTS] += 1
            _send_inv(net, time, slot, peer, node)
        if net.state[row, peer] == HELD:
            net.meta[EVENTS] += 1
            _send_inv(net, time, slot, node, peer)


def step(net: RelayArrays, time: Number, code: Number) -> None:
    """Carry out one event, already taken from the queue."""
    kind = code >> KIND_SHIFT
    slot = code >> SLOT_SHIFT & SLOT_MASK
    node = code >> NODE_BITS & NODE_MASK
    peer = code & NODE_MASK
    net.meta[NOW] = time
    is_traced = True
    if kind == PORT:
        _on_port(net, time, slot, node, peer)
        is_traced = False
    elif net.const[PUSHED] and kind != BLOCK and kind != READY:
        _on_push(net, time - net.const[PUSH_OFFSET], kind, slot, node, peer)
        is_traced = False
    elif kind == INV:
        is_traced = _on_inv(net, time, slot, node, peer)
        net.meta[EVENTS] -= is_traced  # cancels the count below: an announcement is counted when it is sent
    elif kind == GETDATA:
        _on_getdata(net, time, slot, node, peer)
    elif kind == BLOCK and net.const[SERIAL]:
        is_traced = _on_block(net, time, slot, node, peer)
    elif kind == RETRY:
        is_traced = _on_retry(net, time, slot, node)
    elif kind == LINK:
        _on_link(net, time, node, peer)
    else:  # READY, or a BLOCK whose arrival time includes its validation
        is_traced = _on_ready(net, time, slot, node, peer)
    if is_traced:
        _trace_event(net, time, code)
        net.meta[EVENTS] += 1
