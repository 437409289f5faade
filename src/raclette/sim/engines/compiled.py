"""Compiled loops that simulate voting protocols: arrival times of a broadcast, and sorted lists of votes in flight.

A round among n nodes has n * n votes, too many for one Python event each. These loops avoid that in two steps.

1. `launch` computes each receiver's arrival time already when a message is sent; all crashes and partitions are planned
   in advance. A *frame* is one message on a *link* (one direction), and its *fate* is its arrival time or loss. It
   queues at the sender's *uplink*, is delayed by the link, and occupies the receiver's *port*. The port's *calendar*
   lists its booked spans by their *edges*: [10, 20, 35, 40] is busy from 10 to 20 and from 35 to 40. The results must
   equal those of `links.LinkModel`, the reference in plain Python.
2. `insert_broadcast` sorts a vote into each receiver's list by that time. A *row* of the `VoteTable` has these lists
   for one value in one phase, view and height. A consensus engine acts only at certain counts of votes, the row's
   ascending `thresholds`. For a quorum of 67, `next_wake` thus finds the time of the 67th vote, and one event then (a
   *wake*) calls `wake_up` to hand over all 67. The lists are nearly sorted, so this is cheaper than a heap.

`@compiled` translates a function, with the helpers that it calls, to machine code. All therefore use only integers
(`Number`) and arrays that `fast_links` and `rows` allocate; named column indexes take the place of records.

Times are in ns. A *draw* is a random 64-bit number, which `draw(key, counter)` computes from its arguments alone. Frame
k of a link owns eight counters from 8 * k + 1 on. By offset they decide: 0 its delay, 1 loss, 2 reordering, 3 the extra
delay of that, 4 duplication, and 5 the duplicate's delay. The other two are unused.
"""

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from raclette.compiler.arrays.compiled import Number, compiled
from raclette.sim.engines.fault_plan import MILLION, NEVER
from raclette.sim.fast.arithmetic import draw, mix, product3
from raclette.sim.models import PHASE_SHIFT
from raclette.sim.ports import BURST_NS, PAUSE_SHIFT

IntArray = npt.NDArray[Any]

U64 = np.uint64
# A vote is three integers (see `VoteTable`): its arrival time, an order to break ties, and its author with two flags.
SENDER_SHIFT = 40
ALONE, OWN = 1 << 20, 1 << 21
VOTE_TIME, VOTE_ORDER, VOTE_TAG = 0, 1, 2
AUTHOR_MASK = ALONE - 1
# Delay laws: a constant plus uniform jitter, a table of quantiles, or a call of the network model in Python.
CONSTANT, QUANTILES, FROM_MODEL = 0, 1, 2
# Why `launch` returned early.
DELAY_WANTED, CALENDAR_FULL = 0, 1
# Columns of `LinkArrays.ports`: two rates in bits per second (0: no such port), and the calendar's edges in use.
UPLOAD, DOWNLOAD, EDGES = 0, 1, 2
# Columns of `LinkArrays.state`: the next frame's number, the last in-order arrival, the bits per second, and how long
# the link has occupied the receiving port without a pause.
NEXT_NUMBER, LAST_ARRIVAL, RATE, BURST = range(4)
# Indices of `LinkArrays.figures`:
# - LAW: one of the delay laws. BASE_DELAY is its constant part, and JITTER the range of the jitter under CONSTANT.
# - HAS_TAIL: whether quantile 0, the distribution's tail, is computed by the model instead of read from the table.
# - QUANTILE_SHIFT: the right shift that turns a draw into the index of a quantile.
# - DELAY_PERIOD: how long a link keeps one draw of its delay (0: for one frame).
LAW, BASE_DELAY, JITTER, HAS_TAIL, QUANTILE_SHIFT, DELAY_PERIOD = range(6)
# Columns of `LinkArrays.noise`, in the order of `fault_plan.LinkNoise`. `LinkArrays.spans` has the first two.
BEGIN, END, LOSS_PPM, DUPLICATE_PPM, REORDER_PPM, LATE = range(6)
# Columns of `LinkArrays.down`.
DOWN_NODE, DOWN_BEGIN, DOWN_END = range(3)
# Rows of `LinkArrays.fates`, in the order of `links.Fate`.
FATE_ARRIVAL, FATE_DUPLICATE, FATE_NUMBER = range(3)
# Columns of `VoteTable.limits`: the finalised height from which a row's votes are irrelevant, and the height from which
# they are irrelevant at a node that has also reached the last threshold.
USELESS_FROM, SPENT_FROM = range(2)
# Columns of `VoteTable.again`, which `insert_broadcast` describes.
AGAIN_NODE, AGAIN_TIME, AGAIN_NUMBER, AGAIN_OVERTAKEN = range(4)
_PHASE_SHIFT = U64(PHASE_SHIFT)  # turns a link's key into the time offset of its delay periods
_MASK63 = np.int64((1 << 63) - 1)  # keeps a sum of hashes a non-negative int64
# Negative arrival times, as in `links`: random loss, a blocked link, or a crash.
_LOST, _BLOCKED, _DOWN = -1, -2, -3


def _chance(key: Number, counter: Number, ppm: Number) -> bool:
    """Return True with a probability of `ppm` in a million."""
    # Here and below, `product3(u, n, 1, 64)` is u * n >> 64: it scales a 64-bit draw u to the range [0, n).
    return bool(ppm > 0 and product3(draw(key, U64(counter)), MILLION, 1, 64) < ppm)


def _noise_at(noise: IntArray, time: Number) -> Number:
    """Return the index of the period in `noise` that contains `time`, or -1."""
    for index in range(len(noise) - 1, -1, -1):
        if noise[index, BEGIN] <= time < noise[index, END]:
            return index
    return -1


def _is_blocked(
    spans: IntArray, pairs: IntArray, sender: Number, receiver: Number, sent_at: Number, arrival: Number
) -> bool:
    """Return whether the link is blocked when the frame leaves or when it arrives."""
    for index in range(len(spans)):
        begin, end = spans[index, BEGIN], spans[index, END]
        if (begin <= sent_at < end or begin <= arrival < end) and pairs[index, sender, receiver]:
            return True
    return False


def _is_down(down: IntArray, node: Number, time: Number) -> bool:
    is_down = False
    for index in range(len(down)):
        is_down |= down[index, DOWN_NODE] == node and down[index, DOWN_BEGIN] <= time < down[index, DOWN_END]
    return is_down


def _crashes_between(down: IntArray, node: Number, after: Number, until: Number) -> bool:
    crashes = False
    for index in range(len(down)):
        crashes |= down[index, DOWN_NODE] == node and after < down[index, DOWN_BEGIN] <= until
    return crashes


def _summarise_fates(fates: IntArray, count: Number) -> tuple[Number, Number, Number, Number, Number, Number]:
    """Return (arrivals, lost to noise, to blocked links, to crashes, last arrival time, duplicates)."""
    arriving, lost, blocked, down, latest, duplicates = 0, 0, 0, 0, 0, 0
    for index in range(count):
        arrival, duplicate_at = fates[FATE_ARRIVAL, index], fates[FATE_DUPLICATE, index]
        arriving += arrival > 0
        lost += arrival == _LOST
        blocked += arrival == _BLOCKED
        down += arrival == _DOWN
        latest = max(latest, arrival, duplicate_at)
        duplicates += duplicate_at > 0
    return arriving + duplicates, lost, blocked, down, latest, duplicates


class LinkArrays(NamedTuple):
    """The arrays of `launch`. A link's index is sender * nodes + receiver."""

    state: IntArray  # by link
    keys: IntArray  # by link: its random key
    free: IntArray  # by node: when its uplink is idle
    figures: IntArray  # the parameters of delays
    quantiles: IntArray  # delays by the sender's region, the receiver's region and quantile
    places: IntArray  # by node: its region
    noise: IntArray  # the periods of random loss, duplication and reordering
    spans: IntArray  # the periods in which links are blocked
    pairs: IntArray  # by such a period, sender and receiver: whether the link is blocked
    down: IntArray  # the periods in which a node is down
    fates: IntArray  # the output, with a column for each receiver
    ports: IntArray  # by node
    edges: IntArray  # by node: its calendar, ascending


def _book_port(net: LinkArrays, node: Number, begin: Number, length: Number) -> Number:
    """Book `length` of free port time from `begin` on, and return its end, as `ports.Calendar.book` does.

    The booking fills the gaps between booked spans, and merges with those that it touches: the merged span replaces
    `edges[first:after]`. There must be room for one more span.
    """
    edges, count = net.edges[node], net.ports[node, EDGES]
    first = count
    while first > 0 and edges[first - 1] >= begin:
        first -= 1
    after, merged_begin, time = first, begin, begin
    if first & 1:  # `begin` lies within a booked span
        merged_begin, time = edges[first - 1], edges[first]
        first, after = first - 1, first + 1
    # Use up each gap that is too short for the remaining `length`, and continue after the span that ends the gap.
    while after < count and edges[after] - time < length:
        length -= edges[after] - time
        time = edges[after + 1]
        after += 2
    end = time + length
    merged_end = end
    if after < count and edges[after] == end:
        merged_end = edges[after + 1]
        after += 2
    # Move the later edges, so that exactly two places remain for the merged span.
    shift = first + 2 - after
    if shift > 0:
        for at in range(count - 1, after - 1, -1):
            edges[at + 2] = edges[at]
    elif shift < 0:
        for at in range(after, count):
            edges[at + shift] = edges[at]
    edges[first], edges[first + 1] = merged_begin, merged_end
    net.ports[node, EDGES] = count + shift
    return end


def _prune_calendar(net: LinkArrays, node: Number, now: Number) -> bool:
    """Remove the past spans of a calendar; return whether half of it is free then."""
    edges, count = net.edges[node], net.ports[node, EDGES]
    past = 0
    while past < count and edges[past + 1] < now:
        past += 2
    for at in range(past, count):
        edges[at - past] = edges[at]
    net.ports[node, EDGES] = count - past
    return bool(2 * (count - past) <= len(edges))


def _next_port_start(net: LinkArrays, link: Number, begin: Number, port_ns: Number) -> Number:
    """Return when a frame may begin at the receiving port, and add the frame to the link's burst.

    The frame follows the link's last one. After a burst of `BURST_NS`, the link pauses to let other links use the port.
    The pause is the burst's length divided by 2**PAUSE_SHIFT.
    """
    burst = 0
    if begin <= net.state[link, LAST_ARRIVAL]:
        begin, burst = net.state[link, LAST_ARRIVAL], net.state[link, BURST]
        if burst >= BURST_NS:
            begin, burst = begin + (burst >> PAUSE_SHIFT), 0
    net.state[link, BURST] = burst + port_ns
    return begin


def _fault_on_path(
    net: LinkArrays, now: Number, sender: Number, receiver: Number, sent_at: Number, arrival: Number
) -> Number:
    """Return _BLOCKED or _DOWN if a blocked link or a crash drops the frame, else 0."""
    if _is_blocked(net.spans, net.pairs, sender, receiver, sent_at, arrival):
        return _BLOCKED
    if _crashes_between(net.down, sender, now, sent_at) or _is_down(net.down, receiver, arrival):
        return _DOWN
    return 0


def _fault_while_queued(
    net: LinkArrays, now: Number, sender: Number, receiver: Number, flight_ns: Number, due: Number, arrival: Number
) -> Number:
    """Return _BLOCKED or _DOWN if a fault begins while a frame waits for the port from `due` to `arrival`, else 0."""
    for index in range(len(net.spans)):
        if due < net.spans[index, BEGIN] <= arrival and net.pairs[index, sender, receiver]:
            return _BLOCKED
    # A queued frame counts as leaving its sender `flight_ns` before it arrives.
    if _crashes_between(net.down, sender, now, arrival - flight_ns) or _crashes_between(
        net.down, receiver, due, arrival
    ):
        return _DOWN
    return 0


@compiled
def delay_draw(net: LinkArrays, link: Number, start: Number) -> Number:
    """Return the draw behind the delay of the link's next frame, whose first bit leaves at `start`."""
    number = net.state[link, NEXT_NUMBER]
    if net.figures[DELAY_PERIOD]:
        # Frames of one period share a draw. The key offsets the periods, so that links do not all change together.
        number = (start + np.int64(net.keys[link] >> _PHASE_SHIFT)) // net.figures[DELAY_PERIOD]
    return draw(net.keys[link], U64(8 * number + 1))  # the first of the frame's eight draws


def _decide_fate(
    net: LinkArrays,
    now: Number,
    sender: Number,
    receiver: Number,
    sent_at: Number,
    due: Number,
    flight_ns: Number,
    port_ns: Number,
) -> tuple[Number, Number]:
    """Return a frame's arrival (or why there is none), and that of its duplicate (0: none).

    Its last bit leaves at `sent_at`. On an idle path it arrives at `due`, `flight_ns` after its transfer ends. It
    occupies the receiving port for `port_ns` (0: no port is modelled).

    The steps are: draw loss and reordering; book the port, unless a planned fault drops the frame first; keep the
    link's order; check the planned faults again with the final arrival time; draw a duplicate.
    """
    link = sender * len(net.free) + receiver
    number = net.state[link, NEXT_NUMBER]
    first_draw = 8 * number + 1  # the module's docstring lists the offsets
    net.state[link, NEXT_NUMBER] = number + 1
    period = _noise_at(net.noise, sent_at)
    if period >= 0 and _chance(net.keys[link], first_draw + 1, net.noise[period, LOSS_PPM]):
        return _LOST, 0
    is_reordered = period >= 0 and bool(_chance(net.keys[link], first_draw + 2, net.noise[period, REORDER_PPM]))
    if is_reordered:
        extra_ns = product3(draw(net.keys[link], U64(first_draw + 3)), net.noise[period, LATE], 1, 64)
        due, flight_ns = due + extra_ns, flight_ns + extra_ns
    arrival = due
    if port_ns:
        # A booking cannot be undone, so first rule out the faults that strike even if no other link uses the port.
        reason = _fault_on_path(net, now, sender, receiver, sent_at, due)
        if not reason:
            earliest = due if is_reordered else max(due, net.state[link, LAST_ARRIVAL] + port_ns)
            reason = _fault_while_queued(net, now, sender, receiver, flight_ns, due, earliest)
        if reason:
            return reason, 0
        begin = arrival - port_ns
        if not is_reordered:
            begin = _next_port_start(net, link, begin, port_ns)
        arrival = _book_port(net, receiver, begin, port_ns)
    if not is_reordered:
        arrival = max(arrival, net.state[link, LAST_ARRIVAL] + 1)
        net.state[link, LAST_ARRIVAL] = arrival
    reason = _fault_while_queued(net, now, sender, receiver, flight_ns, due, arrival) if port_ns else 0
    if not reason:
        reason = _fault_on_path(net, now, sender, receiver, sent_at, arrival)
    if reason:
        return reason, 0
    duplicate_at = 0
    if period >= 0 and _chance(net.keys[link], first_draw + 4, net.noise[period, DUPLICATE_PPM]):
        net.state[link, NEXT_NUMBER] = number + 2  # the duplicate takes the next frame number
        duplicate_at = arrival + 1 + product3(draw(net.keys[link], U64(first_draw + 5)), net.noise[period, LATE], 1, 64)
        if port_ns:
            duplicate_at = _book_port(net, receiver, max(arrival, duplicate_at - port_ns), port_ns)
        if _is_down(net.down, receiver, duplicate_at):
            duplicate_at = 0
    return arrival, duplicate_at


@compiled
def launch(
    net: LinkArrays, now: Number, sender: Number, first: Number, model_delay: Number, bits: Number, receivers: IntArray
) -> tuple[Number, Number, Number, Number, Number, Number, Number]:
    """Send one frame to each of `receivers[first:]`, and write the outcomes to `fates`.

    When done, it returns `len(receivers)` followed by the results of `_summarise_fates`. If it needs Python's help, it
    returns (position, reason, zeros) instead, and the caller resumes it with that position as `first`:

    - after CALENDAR_FULL, with a larger `edges`;
    - after DELAY_WANTED, with that receiver's delay from the network model as `model_delay`, which is otherwise 0.

    `bits` is the frame's bits times 10**9, so that dividing it by a rate gives ns.
    """
    nodes = len(net.free)
    law, base_delay, jitter = net.figures[LAW], net.figures[BASE_DELAY], net.figures[JITTER]
    send_start = max(now, net.free[sender])
    upload_rate = net.ports[sender, UPLOAD]
    upload_ns = bits // upload_rate if upload_rate else 0
    for position in range(first, len(receivers)):
        receiver = receivers[position]
        link = sender * nodes + receiver
        net.free[sender] = send_start  # saved for the call that resumes after an early return
        # A frame and its duplicate add at most four edges.
        if net.ports[receiver, EDGES] + 4 > net.edges.shape[1] and not _prune_calendar(net, receiver, now):
            return position, CALENDAR_FULL, 0, 0, 0, 0, 0
        if law == CONSTANT:
            delay = base_delay
            if jitter:
                delay += product3(delay_draw(net, link, send_start), jitter, 1, 64)
        elif model_delay:
            delay, model_delay = model_delay, 0
        elif law == QUANTILES:
            quantile = np.int64(delay_draw(net, link, send_start) >> U64(net.figures[QUANTILE_SHIFT]))
            if quantile == 0 and net.figures[HAS_TAIL]:
                return position, DELAY_WANTED, 0, 0, 0, 0, 0
            delay = base_delay + net.quantiles[net.places[sender], net.places[receiver], quantile]
        else:
            return position, DELAY_WANTED, 0, 0, 0, 0, 0
        # Compute the frame's time on an idle path, at the receiving port and on the uplink. The results equal those of
        # `models.transfer_times`, but a quotient is reused where two rates are equal.
        rate, download_rate = net.state[link, RATE], net.ports[receiver, DOWNLOAD]
        path_ns, port_ns = upload_ns, 0
        if rate != upload_rate:
            path_ns = bits // rate if rate else 0
        if download_rate:
            port_ns = max(1, path_ns if download_rate == rate else bits // download_rate)
        sending_ns = upload_ns if upload_rate else path_ns
        # The three stages overlap, so only the slowest counts.
        due = send_start + max(path_ns, max(sending_ns, port_ns)) + max(1, delay)
        send_start += sending_ns  # this frame's last bit leaves, and the next frame starts
        net.fates[FATE_NUMBER, position] = net.state[link, NEXT_NUMBER]
        arrival, duplicate_at = _decide_fate(net, now, sender, receiver, send_start, due, max(1, delay), port_ns)
        net.fates[FATE_ARRIVAL, position], net.fates[FATE_DUPLICATE, position] = arrival, duplicate_at
    net.free[sender] = send_start
    arriving, lost, blocked, down, latest, duplicates = _summarise_fates(net.fates, len(receivers))
    return len(receivers), arriving, lost, blocked, down, latest, duplicates


@compiled
def link_keys(seed_key: Number, nodes: Number, keys: IntArray) -> None:
    """Fill `keys` with `links.link_key` of every direction."""
    for sender in range(nodes):
        for receiver in range(nodes):
            keys[sender * nodes + receiver] = mix(seed_key ^ U64(sender << 24 | receiver))


# --- rows of votes ------------------------------------------------------------------------------------------------


class VoteTable(NamedTuple):
    """Arrays of all rows. `votes[row, receiver]` holds arrived and in-flight votes in order of arrival.

    A vote is (VOTE_TIME, VOTE_ORDER, VOTE_TAG). Its *order* breaks ties in time: sender << SENDER_SHIFT | frame number.
    Its *tag* is the author's index with two flags: ALONE if an event of its own delivers the vote, as when its message
    carries more than the vote, and OWN for the receiver's own vote. Both kinds count towards thresholds, but are never
    handed over from the row. The flags lie above the index, so `tag < ALONE` means that neither is set.
    """

    votes: IntArray
    filled: IntArray  # by row and node: the number of votes
    handed: IntArray  # by row and node: how many of the first votes the engine has received
    stage: IntArray  # by row and node: the index of the next threshold; `len(thresholds)` after the last
    contents: IntArray  # by row and author: 63 bits of the vote's hash, for the run's trace
    spoke: IntArray  # by row and author: whether it has sent a vote
    limits: IntArray  # by row: the final heights that make its votes irrelevant (`VoteInfo`)
    listeners: IntArray  # by node: whether any vote was sent by it or to it
    again: IntArray  # the surplus copies of a vote, from the last `insert_broadcast`
    authors: IntArray  # the output of `take_votes`


def _insert(table: VoteTable, row: Number, node: Number, time: Number, order: Number, tag: Number) -> Number:
    """Insert a vote, sorted by time and order and after any equal votes; return its index."""
    votes = table.votes[row, node]
    index = table.filled[row, node]
    while index > 0 and (
        votes[index - 1, VOTE_TIME] > time
        or (votes[index - 1, VOTE_TIME] == time and votes[index - 1, VOTE_ORDER] > order)
    ):
        before = index - 1
        votes[index, VOTE_TIME], votes[index, VOTE_ORDER], votes[index, VOTE_TAG] = (
            votes[before, VOTE_TIME],
            votes[before, VOTE_ORDER],
            votes[before, VOTE_TAG],
        )
        index -= 1
    votes[index, VOTE_TIME], votes[index, VOTE_ORDER], votes[index, VOTE_TAG] = time, order, tag
    table.filled[row, node] += 1
    return index


@compiled
def find_vote(table: VoteTable, row: Number, node: Number, author: Number) -> Number:
    """Return the index of an author's vote, or -1."""
    votes = table.votes[row, node]
    for index in range(table.filled[row, node]):
        if votes[index, VOTE_TAG] & AUTHOR_MASK == author:
            return index
    return -1


@compiled
def is_closed(table: VoteTable, row: Number, node: Number, final_height: Number, thresholds: IntArray) -> Number:
    """Return whether the row's votes can no longer affect `node`, which has finalised `final_height`."""
    return table.limits[row, USELESS_FROM] <= final_height or (
        table.limits[row, SPENT_FROM] <= final_height and table.stage[row, node] == len(thresholds)
    )


@compiled
def next_wake(table: VoteTable, row: Number, thresholds: IntArray) -> tuple[Number, Number, Number]:
    """Return (time, node, order) of the earliest vote that completes a node's next threshold; time NEVER if none."""
    earliest, earliest_node, order = NEVER, 0, 0
    for node in range(table.filled.shape[1]):
        stage = table.stage[row, node]
        if stage == len(thresholds) or table.filled[row, node] < thresholds[stage]:
            continue
        index = thresholds[stage] - 1
        time = table.votes[row, node, index, VOTE_TIME]
        if time < earliest:
            earliest, earliest_node, order = time, node, table.votes[row, node, index, VOTE_ORDER]
    return earliest, earliest_node, order


@compiled
def insert_broadcast(
    table: VoteTable,
    row: Number,
    sender: Number,
    tag: Number,
    content: Number,
    final_height: Number,
    now: Number,
    own_order: Number,
    receivers: IntArray,
    fates: IntArray,
    thresholds: IntArray,
) -> tuple[Number, Number, Number, Number, Number]:
    """Insert a vote into the row, at its sender and at every receiver that it reaches according to `fates`.

    `content` is the vote's entry in `contents`. `final_height` is the sender's, and `own_order` is the vote's order
    at the sender.

    If a receiver gets several copies, all but the earliest are written to `again` for the caller to schedule, as
    (receiver, time, frame number, overtaken). `overtaken` is 1 for a copy that was sent before this one but arrives no
    earlier.

    Returns (the threshold reached at the sender or 0, the entries written to `again`, *the result of `next_wake`).
    """
    is_repeated = table.spoke[row, sender]
    table.spoke[row, sender], table.listeners[sender] = 1, 1
    if tag < ALONE:
        table.contents[row, sender] = content
    reached = 0
    if not is_closed(table, row, sender, final_height, thresholds):
        reached = insert_now(table, row, sender, now, own_order, sender | OWN, thresholds)
    repeats = 0
    for position in range(len(receivers)):
        arrival, duplicate_at, number = (
            fates[FATE_ARRIVAL, position],
            fates[FATE_DUPLICATE, position],
            fates[FATE_NUMBER, position],
        )
        node = receivers[position]
        table.listeners[node] = 1
        if arrival < 0:  # the frame was dropped
            continue
        # A row keeps only the copy of an author's vote that arrives first.
        existing = find_vote(table, row, node, sender) if is_repeated else -1
        if existing >= 0 and table.votes[row, node, existing, VOTE_TIME] < arrival:
            repeats = _append_repeat(table, repeats, node, arrival, number, 0)
        else:
            if existing >= 0:
                if table.votes[row, node, existing, VOTE_TAG] < ALONE:  # else it needs no new event
                    old_number = table.votes[row, node, existing, VOTE_ORDER] & ((1 << SENDER_SHIFT) - 1)
                    repeats = _append_repeat(
                        table, repeats, node, table.votes[row, node, existing, VOTE_TIME], old_number, 1
                    )
                _remove(table, row, node, existing)
            _insert(table, row, node, arrival, sender << SENDER_SHIFT | number, tag)
        if duplicate_at:
            repeats = _append_repeat(table, repeats, node, duplicate_at, number + 1, 0)
    time, node, order = next_wake(table, row, thresholds)
    return reached, repeats, time, node, order


def _append_repeat(
    table: VoteTable, repeats: Number, node: Number, time: Number, number: Number, overtaken: Number
) -> Number:
    """Append a copy to `again`, which has `repeats` entries so far; return their new number."""
    again = table.again
    (
        again[repeats, AGAIN_NODE],
        again[repeats, AGAIN_TIME],
        again[repeats, AGAIN_NUMBER],
        again[repeats, AGAIN_OVERTAKEN],
    ) = node, time, number, overtaken
    return repeats + 1


def _remove(table: VoteTable, row: Number, node: Number, index: Number) -> None:
    votes = table.votes[row, node]
    last = table.filled[row, node] - 1
    for at in range(index, last):
        votes[at, VOTE_TIME] = votes[at + 1, VOTE_TIME]
        votes[at, VOTE_ORDER] = votes[at + 1, VOTE_ORDER]
        votes[at, VOTE_TAG] = votes[at + 1, VOTE_TAG]
    table.filled[row, node] = last


@compiled
def count_arrived(table: VoteTable, row: Number, node: Number, now: Number, last_order: Number) -> Number:
    """Count the votes that have arrived by `now`, including those of that instant up to order `last_order`."""
    votes = table.votes[row, node]
    count = table.filled[row, node]
    while count > 0 and (
        votes[count - 1, VOTE_TIME] > now
        or (votes[count - 1, VOTE_TIME] == now and votes[count - 1, VOTE_ORDER] > last_order)
    ):
        count -= 1
    return count


@compiled
def take_votes(table: VoteTable, row: Number, node: Number, count: Number) -> tuple[Number, Number]:
    """Hand over the first `count` votes, except those already handed over, delivered singly or the node's own.

    Writes their authors to `authors`; returns their number and the sum of their contents.
    """
    taken = 0
    content_sum = 0
    for index in range(table.handed[row, node], count):
        tag = table.votes[row, node, index, VOTE_TAG]
        if tag < ALONE:
            table.authors[taken] = tag  # without flags, the tag is the author
            content_sum = (content_sum + table.contents[row, tag]) & _MASK63
            taken += 1
    table.handed[row, node] = max(table.handed[row, node], count)
    return taken, content_sum


@compiled
def wake_up(
    table: VoteTable, row: Number, node: Number, final_height: Number, thresholds: IntArray
) -> tuple[Number, Number, Number, Number, Number]:
    """Hand over the votes of the threshold that `node` has reached, and advance to its next threshold.

    Returns the two results of `take_votes` (zeros if the row is closed), followed by the three of `next_wake`.
    """
    reached = thresholds[table.stage[row, node]]
    taken, content_sum = 0, 0
    if not is_closed(table, row, node, final_height, thresholds):
        taken, content_sum = take_votes(table, row, node, reached)
    table.stage[row, node] += 1
    time, next_node, order = next_wake(table, row, thresholds)
    return taken, content_sum, time, next_node, order


@compiled
def insert_now(
    table: VoteTable, row: Number, node: Number, now: Number, order: Number, tag: Number, thresholds: IntArray
) -> Number:
    """Insert a vote that arrives `now`, unless its author has one; return the threshold that it reaches, or 0.

    `order` is the vote's order, which puts it after the votes that have already arrived in this instant.
    """
    if find_vote(table, row, node, tag & AUTHOR_MASK) >= 0:
        return 0
    index = _insert(table, row, node, now, order, tag)
    stage = table.stage[row, node]
    if stage < len(thresholds) and index + 1 == thresholds[stage]:
        table.stage[row, node] = stage + 1
        return index + 1
    return 0


@compiled
def drop_arrived(table: VoteTable, row: Number, node: Number, now: Number) -> None:
    """Make a crashed node forget the votes that arrived before `now`, and its thresholds. Those in flight stay."""
    votes = table.votes[row, node]
    dropped = 0
    while dropped < table.filled[row, node] and votes[dropped, VOTE_TIME] < now:
        dropped += 1
    for at in range(dropped, table.filled[row, node]):
        votes[at - dropped, VOTE_TIME] = votes[at, VOTE_TIME]
        votes[at - dropped, VOTE_ORDER] = votes[at, VOTE_ORDER]
        votes[at - dropped, VOTE_TAG] = votes[at, VOTE_TAG]
    table.filled[row, node] -= dropped
    table.handed[row, node] = 0
    table.stage[row, node] = 0
